// Reads history page by page. Without an archive, it has the changes that etcd has not compacted.

import { type UseInfiniteQueryResult, useInfiniteQuery } from '@tanstack/react-query'
import { call } from '../../api/client'
import type {
  DescribeEtcdChangesRequest,
  DescribeEtcdChangesResponse,
  DescribeEtcdHistoryRequest,
  EtcdChange,
  EtcdHistoryCoverage,
  EtcdKeyChange,
  EtcdPastRestore,
} from '../../api/types'
import { type Key, useT } from '../../i18n'
import { useSession } from '../../session'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'

/** The number of keys from which a deletion counts as large. */
export const LARGE_DELETION = 10

interface Page {
  Next?: string | null | undefined
  Coverage: EtcdHistoryCoverage
}

function usePages<P extends Page>(
  key: unknown[],
  readPage: (after: string, signal: AbortSignal) => Promise<P>,
  enabled = true,
) {
  const read = useInfiniteQuery({
    queryKey: [useSession()?.region, ...key],
    queryFn: ({ pageParam, signal }) => readPage(pageParam, signal),
    initialPageParam: '',
    getNextPageParam: (page) => page.Next ?? undefined,
    refetchInterval: ({ state }) => (!state.error && state.data?.pages.some(isIndexing) ? 1000 : false),
    refetchOnWindowFocus: false,
    enabled,
  })
  const pages = read.data?.pages ?? []
  return { read, pages, coverage: (pages.find(isIndexing) ?? pages[0])?.Coverage }
}

const isIndexing = (page: Page) => page.Coverage.Indexing

/** The writes of single keys. */
export function useChanges(request: DescribeEtcdHistoryRequest) {
  const { pages, ...rest } = usePages(['history', request], (After, signal) =>
    call('DescribeEtcdHistory', { ...request, IncludeUncompacted: true, ...given({ After }) }, signal),
  )
  return { ...rest, changes: pages.flatMap((page) => page.Changes) }
}

export type Line = EtcdChange | EtcdPastRestore

export const isChange = (line: Line): line is EtcdChange => 'Id' in line

/** The changes of a page, with its restores between them. */
function withRestores({ Changes, Restores }: DescribeEtcdChangesResponse): Line[] {
  const before = (position: number) => Restores.filter((restore) => restore.Position === position)
  return [...Changes.flatMap((change, position) => [...before(position), change]), ...before(Changes.length)]
}

/** Changes as the server groups them. */
export function useChangeList(request: DescribeEtcdChangesRequest, enabled = true) {
  const { pages, ...rest } = usePages(
    ['changes', request],
    (After, signal) => call('DescribeEtcdChanges', { ...request, ...given({ After }) }, signal),
    enabled,
  )
  const hidden = pages.reduce((sum, page) => sum + page.HiddenCount, 0)
  return { ...rest, hidden, changes: pages.flatMap((page) => page.Changes), lines: pages.flatMap(withRestores) }
}

export function operationOf(change: EtcdKeyChange): Key {
  if (change.MarksDeletion) return 'history.marked'
  if (change.Operation === 'delete') return 'history.deleted'
  return change.Previous ? 'history.changed' : 'history.created'
}

/** The button for the next page, if there is one. */
export function Earlier({ read, label = 'history.more' }: { read: UseInfiniteQueryResult; label?: Key }) {
  const t = useT()
  if (!read.hasNextPage) return null
  return (
    <div className="pages">
      <Button
        variant="outline"
        size="small"
        loading={read.isFetchingNextPage}
        onClick={() => void read.fetchNextPage()}
      >
        {t(label)}
      </Button>
    </div>
  )
}
