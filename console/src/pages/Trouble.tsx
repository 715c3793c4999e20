// What is wrong with an instance, its cause and the command to begin with: in the list, and above each of its views.

import type { EtcdHealthSummary } from '../api/types'
import { useT } from '../i18n'
import { Copyable } from '../ui/Copy'
import { capitalized, reasonLines } from './health'

export function Trouble({ summary }: { summary: EtcdHealthSummary }) {
  const t = useT()
  return (
    <div className="trouble" data-trouble={summary.InstanceId} data-severity={summary.Severity}>
      <strong>{capitalized(summary.Trouble)}</strong>
      <div className="cause small" title={summary.Reason}>
        {reasonLines(summary.Reason)}
      </div>
      <div>
        {t('health.next')} <Copyable text={summary.NextCommand} />
      </div>
    </div>
  )
}
