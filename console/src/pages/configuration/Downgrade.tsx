// Going back to an earlier etcd version.

import { useRead } from '../../api/queries'
import { downgradeTargets, versionRanges } from '../../api/versions'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Select } from '../../ui/Select'
import { Editor, Setting, type State } from './Setting'

export function Downgrade({ instance: { Version: version }, config }: State) {
  const t = useT()
  const offered = useRead('DescribeEtcdAvailableVersions', {}, { staleTime: 60_000 }).data
  const targets = downgradeTargets(
    version,
    (offered?.Versions ?? []).map((known) => known.Version ?? ''),
  )
  return (
    <Setting
      needs="DowngradeEtcdInstance"
      title={t('downgrade.title')}
      value={offered && (versionRanges(targets) || t('downgrade.none'))}
      note={config?.SkippedPatch && t('downgrade.skipped', { version: config.SkippedPatch })}
      action={t('downgrade.submit')}
      editor={targets.length > 0 && <DowngradeEditor version={version} targets={targets} />}
    />
  )
}

function DowngradeEditor({ version, targets }: { version: string; targets: string[] }) {
  const t = useT()
  const [chosen, choose] = useDraft('downgrade', targets[0] ?? '')
  const choices = targets.map((value) => ({ value, label: value }))
  return (
    <Editor
      action="DowngradeEtcdInstance"
      request={{ EtcdVersion: chosen }}
      hint={t('downgrade.hint')}
      submit={t('downgrade.submit')}
    >
      {() => (
        <Field label={t('downgrade.to', { version })}>
          {(control) => <Select {...control} value={chosen} onChange={choose} choices={choices} />}
        </Field>
      )}
    </Editor>
  )
}
