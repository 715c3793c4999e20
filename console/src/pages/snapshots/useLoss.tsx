// Counts the snapshots that other numbers in a policy would delete.

import type { ReactNode } from 'react'
import { useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import type { Form } from '../../ui/useForm'
import type { Policy } from './backups'

const COUNTS = ['MaxBackupCount', 'KeepHourly', 'KeepDaily', 'KeepWeekly'] as const

/** Returns the warning for the form, and whether the form must wait for it. */
export function useLoss(
  id: string,
  policy: Policy | undefined,
  form: Form,
  typed: Record<string, unknown>,
): [ReactNode, boolean] {
  const t = useT()
  const wanted = COUNTS.flatMap((name) => (typeof typed[name] === 'number' ? [[name, typed[name]] as const] : []))
  // The policy may have been raised since the dialog was opened, so the server is asked about every number.
  const isAsked = policy !== undefined && form.problems.length === 0
  const request = { InstanceId: id, SnapshotPolicyName: policy?.Name ?? '', ...Object.fromEntries(wanted) }
  const { data, error, isPending } = useRead('DescribeEtcdRetentionChange', request, { enabled: isAsked })
  if (!isAsked) return [null, false]

  const isLower = wanted.some(([name, count]) => count < policy[name])
  const count = data?.DeletedCount ?? 0
  const message = error ? isLower && t('retention.mayDelete') : count > 0 && t('retention.deletes', { count })
  return [message && <Alert theme="warning" role="alert" message={message} />, isLower && isPending]
}
