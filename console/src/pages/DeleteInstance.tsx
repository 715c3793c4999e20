import { useState } from 'react'
import { useChange } from '../api/queries'
import type { Etcd } from '../api/types'
import { useT } from '../i18n'
import { Confirm } from '../ui/Confirm'
import { Alert } from '../ui/Notice'
import { Checkbox } from '../ui/td'
import { LastBackup } from './backups/NewestData'
import { isExternal } from './external/external'
import { useOpenMigration } from './external/useMigration'
import { useBackups } from './snapshots/backups'

interface Props {
  instance: Etcd
  onClose: () => void
  onDeleted?: () => void
}

/** Deletes an instance; one that is protected is said to be, before anything is typed. */
export function DeleteInstance({ instance, onClose, onDeleted }: Props) {
  const t = useT()
  const change = useChange()
  const id = instance.InstanceId
  const isFinishing = useOpenMigration(instance) === 'finishing'
  const [discards, setDiscards] = useState(false)
  const backups = useBackups(id)
  const losesBackups = backups.data?.deletedWithInstance
  const [wantsFinal, setWantsFinal] = useState(true)
  if (instance.DeletionProtection) {
    return (
      <Confirm
        title={t('delete.title', { name: instance.Name })}
        action={t('delete.unprotect')}
        onClose={onClose}
        onConfirm={() => change('DisableEtcdInstanceDeletionProtection', { InstanceId: id })}
      >
        <Alert theme="warning" message={t('delete.protected')} />
      </Confirm>
    )
  }
  const detaches = isExternal(instance)
  const offersFinal = !detaches && !losesBackups && !isFinishing
  const remove = async () => {
    const givesUp = offersFinal && !wantsFinal
    // DiscardData would also lift the guard of a migration that this page does not know of yet.
    const skips = instance.Status === 'hibernated' ? { DiscardData: true } : { SkipBackup: true }
    await change('DeleteEtcdInstance', { InstanceId: id, ...(givesUp && skips), ...(discards && { DiscardData: true }) })
    onDeleted?.()
  }
  return (
    <Confirm
      title={t(detaches ? 'external.detachTitle' : 'delete.title', { name: instance.Name })}
      name={instance.Name}
      action={t(detaches ? 'external.detach' : 'delete.confirm')}
      danger
      onClose={onClose}
      disabled={backups.isPending}
      onConfirm={remove}
    >
      <Alert theme="warning" message={detaches ? t('external.detachHint') : t('delete.lost', { name: instance.Name, id, members: instance.Members?.length ?? 0 })} />
      {losesBackups ? <p className="strong">{t('delete.backupsLost')}</p> : <LastBackup id={id} />}
      {offersFinal && (
        <div>
          <Checkbox checked={wantsFinal} onChange={setWantsFinal}>
            {t('delete.final')}
          </Checkbox>
          <div className="hint">{t('delete.finalHint')}</div>
        </div>
      )}
      {isFinishing && (
        <Checkbox checked={discards} onChange={setDiscards}>
          {t('migration.discard')}
        </Checkbox>
      )}
    </Confirm>
  )
}
