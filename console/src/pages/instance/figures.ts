// The figures at the top of the overview. Each is undefined if it is unknown.

import type { EtcdMemberState } from '../../api/types'
import { staleSince, summarize } from '../../charts/series'
import type { History } from '../../charts/useMetrics'

/** The last count of a cluster that has stopped reporting is not its current count. */
export function keyCount(history: History | undefined): number | undefined {
  if (!history) return undefined
  const table = history.table('Keys')
  return staleSince(table, history.period, history.to) ? undefined : summarize(table, 'max', history.period)
}

/** etcd compares each member's database with the quota, so the largest one counts. */
export function databaseSize(members: Pick<EtcdMemberState, 'Status' | 'DatabaseSize'>[]): number | undefined {
  const sizes = members.flatMap(({ Status, DatabaseSize }) => (Status !== 'Stopped' && DatabaseSize) || [])
  return sizes.length > 0 ? Math.max(...sizes) : undefined
}

/** Rounds down, so that only a full database shows 100%. */
export function percentage(size: number, quota: number): string {
  const percent = Math.floor((size * 100) / quota)
  return percent < 1 ? '< 1%' : `${percent}%`
}
