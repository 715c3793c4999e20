// The fields that choose a moment to restore or to return keys to.

import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Select } from '../../ui/Select'
import { timeZone } from '../../ui/Time'
import { type Moment, parametersOf } from './moment'

interface Props {
  kinds: Moment['kind'][]
  value: Moment
  onChange: (moment: Moment) => void
}

export function MomentFields({ kinds, value, onChange }: Props) {
  const t = useT()
  const { kind, text } = value
  const zone = timeZone()
  // UTC shows which hour is meant when daylight saving time ends.
  const hint = kind === 'Time' && `${t('moment.zone', { zone })} ${parametersOf(value)?.Time ?? ''}`
  return (
    <div className="row">
      <Field label={t('moment.label')}>
        {(control) => (
          <Select
            {...control}
            value={kind}
            onChange={(next) => onChange({ kind: next as Moment['kind'], text: '' })}
            choices={kinds.map((one) => ({ value: one, label: t(`moment.kind.${one}`) }))}
          />
        )}
      </Field>
      <Field label={t(`moment.field.${kind}`)} hint={hint}>
        {(control) => (
          <Input
            {...control}
            {...(kind === 'Time' ? { type: 'datetime-local', step: 1 } : {})}
            value={text}
            onChange={(next) => onChange({ kind, text: next })}
            spellCheck={false}
          />
        )}
      </Field>
    </div>
  )
}
