import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { ApiError, call, type RequestOf } from '../api/client'
import { useChange } from '../api/queries'
import type { Etcd } from '../api/types'
import { useT } from '../i18n'
import { Confirm } from '../ui/Confirm'
import { Alert } from '../ui/Notice'
import { Checkbox } from '../ui/td'
import { LastBackup } from './backups/NewestData'
import { isExternal } from './external/external'
import { useOpenMigration } from './external/useMigration'

interface Props {
  instance: Etcd
  onClose: () => void
  onDeleted?: () => void
}

type Deletion = RequestOf<'DeleteEtcdInstance'>

/** What the server would keep after this deletion, or null if it would refuse it. */
async function askWhatIsKept(request: Deletion): Promise<string | null> {
  try {
    await call('DeleteEtcdInstance', { ...request, DryRun: true })
  } catch (error) {
    if (error instanceof ApiError) return error.outcome ?? null
    throw error
  }
  return null
}

function useKept(request: Deletion, enabled: boolean) {
  const { data, isPending } = useQuery({ queryKey: ['kept', request], queryFn: () => askWhatIsKept(request), enabled, gcTime: 0 })
  return { outcome: data, isPending: enabled && isPending }
}

/** Deletes an instance; one that is protected is said to be, before anything is typed. */
export function DeleteInstance({ instance, onClose, onDeleted }: Props) {
  const t = useT()
  const change = useChange()
  const id = instance.InstanceId
  const isFinishing = useOpenMigration(instance) === 'finishing'
  const [discards, setDiscards] = useState(false)
  const [wantsFinal, setWantsFinal] = useState(true)
  const request = { InstanceId: id, ...(discards && { DiscardData: true }) }
  const kept = useKept(request, !instance.DeletionProtection)
  const keptIfSkipped = useKept({ ...request, SkipBackup: true }, !wantsFinal)
  const losesBackups = kept.outcome === 'keeps-nothing'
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
  const offersFinal = kept.outcome === 'keeps-everything'
  const remove = async () => {
    const givesUp = offersFinal && !wantsFinal
    // DiscardData would also lift the guard of a migration that this page does not know of yet.
    const skips = keptIfSkipped.outcome === 'keeps-everything' ? { DiscardData: true } : { SkipBackup: true }
    await change('DeleteEtcdInstance', { ...request, ...(givesUp && skips) })
    onDeleted?.()
  }
  return (
    <Confirm
      title={t(detaches ? 'external.detachTitle' : 'delete.title', { name: instance.Name })}
      name={instance.Name}
      action={t(detaches ? 'external.detach' : 'delete.confirm')}
      danger
      onClose={onClose}
      disabled={kept.isPending || keptIfSkipped.isPending}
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
