// Deletes one key. The request names the revision that the user saw, so that no newer write is lost.

import { useQueryClient } from '@tanstack/react-query'
import { useChange } from '../../api/queries'
import type { EtcdKey } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { isConflict } from '../../ui/useUnchanged'
import { printedKey } from './names'

export function DeleteKey({ id, seen, onClose }: { id: string; seen: EtcdKey; onClose: () => void }) {
  const t = useT()
  const change = useChange()
  const queries = useQueryClient()
  const remove = () =>
    change('DeleteEtcdKey', { InstanceId: id, Key: seen.Encoded, ModRevision: seen.ModRevision }).catch(
      (error: unknown) => {
        if (isConflict(error))
          void queries.invalidateQueries({ predicate: ({ queryKey }) => queryKey[1] !== 'matches' })
        throw error
      },
    )
  return (
    <Confirm title={t('keys.delete')} action={t('keys.delete')} danger onConfirm={remove} onClose={onClose}>
      <p className="wrap">{t('keys.deleteHint', { key: printedKey(seen.Encoded) })}</p>
    </Confirm>
  )
}
