// Instances with their health, and the orders in which they are listed.

import type { Etcd, EtcdHealthSummary } from '../api/types'
import { compareVersions } from '../api/versions'

export interface Row extends Etcd {
  health?: EtcdHealthSummary
}

/** The most urgent first. One that was not observed yet may be in any state. */
export const GRADES = [
  { name: 'critical', label: 'fleet.critical', tone: 'bad' },
  { name: 'warning', label: 'fleet.warning', tone: 'warn' },
  { name: 'info', label: 'fleet.info', tone: 'busy' },
  { name: 'unknown', label: 'fleet.unknown', tone: 'idle' },
  { name: 'well', label: 'instances.well', tone: 'good' },
  { name: 'hibernated', label: 'status.hibernated', tone: 'idle' },
] as const

export function grade({ health }: Row): string {
  if (health?.Severity) return health.Severity
  if (health?.Healthy) return 'well'
  return health?.Hibernation ? 'hibernated' : 'unknown'
}

const rank = (row: Row) => GRADES.findIndex(({ name }) => name === grade(row))
const backup = (row: Row) => row.health?.LastBackupAt ?? ''
const size = (row: Row) => row.health?.DatabaseSize ?? 0

/** The first is the default. The server answers with the oldest first, and rows that are equal stay so. */
export const ORDERS = [
  { name: '', label: 'fleet.byHealth', compare: (a: Row, b: Row) => rank(a) - rank(b) },
  { name: 'name', label: 'fleet.byName', compare: (a: Row, b: Row) => a.Name.localeCompare(b.Name) },
  { name: 'age', label: 'fleet.byAge', compare: () => 0 },
  { name: 'size', label: 'fleet.bySize', compare: (a: Row, b: Row) => size(b) - size(a) },
  { name: 'version', label: 'fleet.byVersion', compare: (a: Row, b: Row) => compareVersions(a.Version, b.Version) },
  { name: 'backup', label: 'fleet.byBackup', compare: (a: Row, b: Row) => backup(a).localeCompare(backup(b)) },
] as const

export function fleet(instances: Etcd[], summaries: EtcdHealthSummary[], order = ''): Row[] {
  const health = new Map(summaries.map((summary) => [summary.InstanceId, summary]))
  const rows = instances.map((instance) => ({ ...instance, health: health.get(instance.InstanceId) }))
  return rows.sort((ORDERS.find(({ name }) => name === order) ?? ORDERS[0]).compare)
}
