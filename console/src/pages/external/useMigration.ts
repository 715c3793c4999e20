import type { ResponseOf } from '../../api/client'
import { useRead } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { isOpen } from './migration'

export function useMigration(id: string, enabled = true): ResponseOf<'DescribeEtcdMigration'> | undefined {
  const { data } = useRead('DescribeEtcdMigration', { InstanceId: id }, { enabled, interval: 3000 })
  return enabled ? data : undefined
}

/** Returns the state of the migration in progress, if any. A running or hibernated instance has none, and is not polled. */
export function useOpenMigration(instance: Etcd): string | undefined {
  const state = useMigration(instance.InstanceId, !['running', 'hibernated'].includes(instance.Status))?.State
  return isOpen(state) ? state : undefined
}
