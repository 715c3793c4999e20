// The fields for a user's own CA, as in a cert-manager Secret.

import type { EtcdCaInput } from '../api/types'
import type { Problem } from '../api/validate'
import { useT } from '../i18n'
import { Field } from '../ui/Field'
import { Textarea } from '../ui/Input'
import { Alert } from '../ui/Notice'
import { Checkbox } from '../ui/td'
import { NO_FILES } from './ca'

const PARTS = [
  ['Certificate', 'ca.certificate'],
  ['Key', 'ca.key'],
  ['Root', 'ca.root'],
] as const

interface FieldsProps {
  value: EtcdCaInput
  onChange: (value: EtcdCaInput) => void
  problem?: ((path: string) => Problem | undefined) | undefined
}

export function CaFields({ value, onChange, problem }: FieldsProps) {
  const t = useT()
  return (
    <>
      <Alert theme="warning" message={t('ca.access')} />
      {PARTS.map(([part, label]) => (
        <Field key={part} label={t(label)} required={part !== 'Root'} problem={problem?.(`ClientCa.${part}`)}>
          {(control) => (
            <Textarea
              {...control}
              className="mono"
              rows={3}
              autoComplete="off"
              spellCheck={false}
              value={value[part] ?? ''}
              onChange={(text) => onChange({ ...value, [part]: text })}
            />
          )}
        </Field>
      ))}
    </>
  )
}

interface Props extends Pick<FieldsProps, 'problem'> {
  /** Undefined if cetcd is to generate the CA. */
  value: EtcdCaInput | undefined
  onChange: (value: EtcdCaInput | undefined) => void
}

/** The choice of a CA for a new instance. */
export function OwnCa({ value, onChange, problem }: Props) {
  const t = useT()
  return (
    <>
      <Checkbox checked={value !== undefined} onChange={(checked) => onChange(checked ? NO_FILES : undefined)}>
        {t('ca.own')}
      </Checkbox>
      {value && <CaFields value={value} onChange={onChange} problem={problem} />}
    </>
  )
}
