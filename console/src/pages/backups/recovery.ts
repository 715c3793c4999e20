// What can be restored. The server decides it, and the console only turns a person's choice into a request.

import { type UseQueryResult, useQuery } from '@tanstack/react-query'
import { ApiError, call } from '../../api/client'
import { CALM } from '../../api/queries'
import type {
  DescribeEtcdRecoveryRequest,
  DescribeEtcdRecoveryResponse,
  EtcdRecoveryPoint,
  RestoreEtcdSnapshotRequest,
} from '../../api/types'
import type { Translate } from '../../i18n'
import { useSession } from '../../session'
import { preciseTime } from '../../ui/moments'

export type Recovery = DescribeEtcdRecoveryResponse

/** A snapshot or a moment of the archive. A moment that was chosen by its time has no index or revision. */
export type Point = Pick<EtcdRecoveryPoint, 'Source' | 'Time'> & Partial<EtcdRecoveryPoint>

export type Source = Pick<RestoreEtcdSnapshotRequest, 'SnapshotName' | 'PointInTime' | 'Latest' | 'AcceptLoss'>

/** Returns `null` if the user's policies deny the action. Pages work without it. */
async function describe(request: DescribeEtcdRecoveryRequest, signal: AbortSignal): Promise<Recovery | null> {
  try {
    return await call('DescribeEtcdRecovery', request, signal)
  } catch (error) {
    if (error instanceof ApiError && error.code.includes('UnauthorizedOperation')) return null
    throw error
  }
}

/** After a failed refresh, the last answer is out of date and is not returned. */
function resultOf({ data, error, isFetched, dataUpdatedAt, refetch }: UseQueryResult<Recovery | null>) {
  const recovery = (!error && data) || undefined
  return { recovery, error, isDenied: data === null, isPending: !isFetched, readAt: dataUpdatedAt, retry: refetch }
}

/** Polls the service's records, which costs no storage request. */
export function useRecovery(id: string) {
  const session = useSession()
  const read = useQuery({
    queryKey: [session?.region, 'recovery', id],
    queryFn: ({ signal }) => describe({ InstanceId: id }, signal),
    enabled: session !== undefined,
    refetchInterval: ({ state }) => (state.data === null ? false : CALM),
  })
  return resultOf(read)
}

/** Reads the backup storage once, when the caller appears. */
export function useRefreshedRecovery(id: string) {
  const read = useQuery({
    queryKey: ['refreshed-recovery', id],
    queryFn: ({ signal }) => describe({ InstanceId: id, Refresh: true }, signal),
    staleTime: 'static',
    gcTime: 0,
  })
  return { ...resultOf(read), isPending: read.isFetching }
}

export function sourceOf({ Source, SnapshotName, Timeline, Index, Time }: Point): Source {
  if (Source === 'snapshot') return { SnapshotName }
  return { PointInTime: Index === undefined ? { Timeline, Time } : { Timeline, Index } }
}

/** Where the data is: `Snapshot nightly, revision 12`. */
export function placeOf(t: Translate, { Source, SnapshotName = '', Revision }: Point): string {
  const place = Source === 'snapshot' ? t('backups.inSnapshot', { name: SnapshotName }) : t('backups.inArchive')
  return Revision === undefined ? place : t('backups.atRevision', { place, revision: Revision })
}

export function labelOf(t: Translate, point: Point): string {
  return `${preciseTime(point.Time)} · ${placeOf(t, point)}`
}
