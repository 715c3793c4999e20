// Deletes one key. The request names the revision that the user saw, so that no newer write is lost.

import { useChange } from '../../api/queries'
import type { EtcdKey } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { printedKey } from './names'

export function DeleteKey({ id, seen, onClose }: { id: string; seen: EtcdKey; onClose: () => void }) {
  const t = useT()
  const change = useChange()
  const remove = () => change('DeleteEtcdKey', { InstanceId: id, Key: seen.Encoded, ModRevision: seen.ModRevision })
  return (
    <Confirm title={t('keys.delete')} action={t('keys.delete')} danger onConfirm={remove} onClose={onClose}>
      <p className="wrap">{t('keys.deleteHint', { key: printedKey(seen.Encoded) })}</p>
    </Confirm>
  )
}
