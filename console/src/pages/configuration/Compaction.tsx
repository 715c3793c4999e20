// How much history etcd keeps.

import type { EtcdAutoCompactionSettings } from '../../api/types'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Select } from '../../ui/Select'
import { describeCompaction } from './describe'
import { retentionOf } from './retention'
import { Editor, Setting, type State } from './Setting'

type Current = EtcdAutoCompactionSettings | null | undefined

export function Compaction({ config }: State) {
  const t = useT()
  const current = config?.AutoCompactionSettings
  return (
    <Setting
      needs="ModifyEtcdConfiguration"
      title={t('compaction.title')}
      value={config && (config.HistoryBudget ? t('compaction.budget') : describeCompaction(t, current))}
      note={config && !current && t(config.HistoryBudget ? 'compaction.budgetNote' : 'compaction.offNote')}
      editor={config && <CompactionEditor current={current} />}
    />
  )
}

function CompactionEditor({ current }: { current: Current }) {
  const t = useT()
  const [mode, setMode] = useDraft('compaction mode', current?.AutoCompactionMode ?? 'periodic')
  const [text, setText] = useDraft('compaction retention', current?.AutoCompactionRetention ?? '')
  const retention = text.trim()
  const unchanged = mode === current?.AutoCompactionMode && retention === current.AutoCompactionRetention
  const modes = [
    { value: 'periodic', label: t('compaction.periodic') },
    { value: 'revision', label: t('compaction.revision') },
  ]
  return (
    <Editor
      action="ModifyEtcdConfiguration"
      request={{ AutoCompactionSettings: { AutoCompactionMode: mode, AutoCompactionRetention: retentionOf(text) } }}
      hint={t('compaction.hint')}
      disabled={!retention || unchanged}
    >
      {(form) => (
        <div className="row">
          <Field label={t('compaction.mode')}>
            {(control) => <Select {...control} value={mode} onChange={setMode} choices={modes} />}
          </Field>
          <Field
            label={t('compaction.retention')}
            hint={t(mode === 'periodic' ? 'compaction.periodicHint' : 'compaction.revisionHint')}
            problem={form.problem('AutoCompactionSettings.AutoCompactionRetention')}
          >
            {(control) => <Input {...control} value={text} onChange={setText} />}
          </Field>
        </div>
      )}
    </Editor>
  )
}
