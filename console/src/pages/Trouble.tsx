// What is wrong with an instance, its cause and the command to begin with: in the list, and above each of its views.

import type { ReactNode } from 'react'
import type { EtcdHealthSummary } from '../api/types'
import { useT } from '../i18n'
import { Copyable } from '../ui/Copy'
import { capitalized, reasonLines } from './health'
import { Reason } from './Reason'

/** `children` are shown before the command, as another way to take the same step. */
export function Trouble({ summary, children }: { summary: EtcdHealthSummary; children?: ReactNode }) {
  const t = useT()
  return (
    <div className="trouble" data-trouble={summary.InstanceId} data-severity={summary.Severity}>
      <strong>{capitalized(summary.Trouble)}</strong>
      <div className="cause small">
        <Reason of={summary} text={reasonLines(summary)} />
      </div>
      <div className="inline">
        {children}
        <div>
          {t('health.next')} <Copyable text={summary.NextCommand} />
        </div>
      </div>
    </div>
  )
}
