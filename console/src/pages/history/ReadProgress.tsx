// The work that a request for history or an undo waits for.

import type { EtcdReadProgress } from '../../api/types'
import { useT } from '../../i18n'

export function ReadProgress({ progress: { Step, Done, Total } }: { progress: EtcdReadProgress }) {
  const t = useT()
  const amount = Total ? `${Math.min(100, Math.floor((100 * Done) / Total))}%` : Done || ''
  return (
    <p className="quiet">
      {t.word('reading', Step)} {amount}
    </p>
  )
}
