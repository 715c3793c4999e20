import { useState } from 'react'
import { useChange, useHealth } from '../api/queries'
import type { Etcd } from '../api/types'
import { useT } from '../i18n'
import { Confirm } from '../ui/Confirm'
import { Alert } from '../ui/Notice'
import { Checkbox } from '../ui/td'
import { isExternal } from './external/external'
import { useOpenMigration } from './external/useMigration'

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
  const health = useHealth(id).data
  // The deletion reads the final backup, and can find a fault that the health does not show yet.
  const [wasRefused, setWasRefused] = useState(false)
  const lacksBackup = health?.Hibernation === 'hibernated' && (!health.FinalBackupComplete || wasRefused)
  const isFinishing = useOpenMigration(instance) === 'finishing'
  const [discards, setDiscards] = useState(false)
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
  return (
    <Confirm
      title={t(detaches ? 'external.detachTitle' : 'delete.title', { name: instance.Name })}
      name={instance.Name}
      action={t(detaches ? 'external.detach' : 'delete.confirm')}
      danger
      onClose={onClose}
      onConfirm={async () => {
        try {
          await change('DeleteEtcdInstance', discards ? { InstanceId: id, DiscardData: true } : { InstanceId: id })
        } catch (error) {
          setWasRefused(true)
          throw error
        }
        onDeleted?.()
      }}
    >
      <Alert theme="warning" message={detaches ? t('external.detachHint') : t('delete.lost', { id, members: instance.Members?.length ?? 0 })} />
      {(lacksBackup || isFinishing) && (
        <Checkbox checked={discards} onChange={setDiscards}>
          {t(isFinishing ? 'migration.discard' : 'delete.discard')}
        </Checkbox>
      )}
    </Confirm>
  )
}
