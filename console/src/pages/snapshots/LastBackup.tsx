import { useT } from '../../i18n'
import { Time } from '../../ui/Time'
import { restorable } from '../outage/fix'
import { takenAt, useBackups } from './backups'

/** The age of the backup that remains after a destructive step. `except` is a snapshot that the step deletes. */
export function LastBackup({ id, except }: { id: string; except?: string }) {
  const t = useT()
  const { data, error } = useBackups(id)
  if (!data && !error) return null
  const last = restorable(data?.snapshots ?? []).find(({ Name }) => Name !== except)
  if (error || !data || (!last && data.total > data.snapshots.length)) return <p>{t('snapshots.unknownGood')}</p>
  if (!last) return <p className="strong">{t(except ? 'snapshots.noOther' : 'snapshots.noGood')}</p>
  return (
    <p>
      {t(except ? 'snapshots.lastOther' : 'snapshots.lastGood')} <Time at={takenAt(last)} />
    </p>
  )
}
