// Options of etcd. The server knows their names and checks their values.

import { useState } from 'react'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Textarea } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Warnings } from '../../ui/Warnings'
import { malformedLine, type Option, optionChanges, toLines } from './optionLines'
import { type Config, Editor, Setting, type State, useConfigSubject } from './Setting'

export function Options({ config }: State) {
  const t = useT()
  const current = config?.Options ?? []
  const lines = toLines(current).map((line) => <div key={line}>{line}</div>)
  return (
    <Setting
      needs="ModifyEtcdSettings"
      title={t('options.title')}
      value={config && (lines.length > 0 ? lines : t('options.none'))}
      note={config?.Warnings && <Warnings texts={config.Warnings} />}
      editor={config && <OptionsEditor config={config} />}
    />
  )
}

function OptionsEditor({ config }: { config: Config }) {
  const t = useT()
  const [current, setCurrent] = useState(config.Options ?? [])
  const [text, setText] = useDraft('options', toLines(current).join('\n'))
  const changes = optionChanges(current, text)
  const line = malformedLine(text)
  const malformed = line === undefined ? undefined : ({ path: 'Options', rule: 'option', values: { line } } as const)
  const show = (present: Option[]) => {
    setCurrent(present)
    setText(toLines(present).join('\n'))
  }
  const subject = useConfigSubject(config, (one) => one.Options ?? [], show)
  const raisesQuota = changes?.some(({ Name, Value }) => Name === 'quota-backend-bytes' && Value)
  return (
    <Editor
      action="ModifyEtcdSettings"
      request={{ Options: changes ?? [] }}
      subject={subject}
      hint={t('options.hint')}
      disabled={!changes?.length}
    >
      {(form) => (
        <>
          <Field label={t('options.lines')} problem={malformed ?? form.problem('Options')}>
            {(control) => <Textarea {...control} value={text} onChange={setText} />}
          </Field>
          {raisesQuota && <Alert theme="warning" message={t('options.quota')} />}
        </>
      )}
    </Editor>
  )
}
