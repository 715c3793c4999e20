// An instance's snapshots and their policies.

import { useQuery } from '@tanstack/react-query'
import { call } from '../../api/client'
import { paced } from '../../api/live'
import type { EtcdBackup, EtcdBackupPolicy } from '../../api/types'
import { useSession } from '../../session'

export type Snapshot = EtcdBackup
export type Policy = EtcdBackupPolicy

export interface Backups {
  snapshots: Snapshot[]
  policies: Policy[]
  total: number
  /** What the owner has to know about a recent restore. */
  restoreNotes: string[]
}

/** The snapshots on one page. */
export const PAGE = 100

async function backupsOf(id: string, page: number, signal: AbortSignal): Promise<Backups> {
  const answer = await call('DescribeEtcdBackups', { InstanceId: id, Offset: page * PAGE, Limit: PAGE }, signal)
  return {
    snapshots: answer.Backups,
    policies: answer.Policies,
    total: answer.TotalCount,
    restoreNotes: answer.RestoreNotes,
  }
}

const UNDER_WAY = ['pending', 'running', 'deleting']

export function useBackups(id: string, enabled = true, page = 0) {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, 'backups', id, page],
    queryFn: ({ signal }) => backupsOf(id, page, signal),
    enabled: enabled && session !== undefined,
    refetchInterval: (query) =>
      query.state.error
        ? false
        : query.state.data?.snapshots.some((snapshot) => UNDER_WAY.includes(snapshot.State)) ? paced(1500) : paced(5000),
  })
}

/** The time of a snapshot's data. A late backup was scheduled for an earlier time. */
export function takenAt(snapshot: Snapshot): string {
  return snapshot.StartedAt ?? snapshot.RequestedAt
}

/** What matters of all snapshots at a glance. */
export interface Digest {
  /** The newest that was restored for proof, and how that ended. */
  proved?: Snapshot
  /** Bytes that all of them take in storage. */
  stored: number
}

export function digest(snapshots: Snapshot[]): Digest {
  const proved = snapshots.reduce<Snapshot | undefined>((last, one) => ((one.ProvedAt ?? '') > (last?.ProvedAt ?? '') ? one : last), undefined)
  const stored = snapshots.reduce((sum, one) => sum + (one.StoredSize ?? 0), 0)
  return { ...(proved ? { proved } : {}), stored }
}

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']

/** A size in binary units with at most one decimal, as the server writes it: `512 B`, `1.5 MiB`, `20 GiB`. */
export function bytes(size: number | null | undefined): string {
  if (size === null || size === undefined) return '–'
  const rounded = (power: number) => (power === 0 ? Math.round(size) : Math.round((size / 1024 ** power) * 10) / 10)
  let power = 0
  while (power < UNITS.length - 1 && rounded(power) >= 1024) power++
  return `${rounded(power)} ${UNITS[power]}`
}

/** Seconds in words that fit the interval: `1 h`, `90 s`. */
export function interval(seconds: number): string {
  const [unit, size] = [['d', 86_400] as const, ['h', 3600] as const, ['min', 60] as const].find(
    ([, size]) => seconds >= size && seconds % size === 0,
  ) ?? ['s', 1]
  return `${seconds / size} ${unit}`
}
