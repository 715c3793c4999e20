// Reads history page by page. Without an archive, it has the changes that etcd has not compacted.

import { useInfiniteQuery } from '@tanstack/react-query'
import { call } from '../../api/client'
import type { DescribeEtcdHistoryRequest } from '../../api/types'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'

export function useChanges(request: DescribeEtcdHistoryRequest) {
  const read = useInfiniteQuery({
    queryKey: [useSession()?.region, 'history', request],
    queryFn: ({ pageParam, signal }) =>
      call('DescribeEtcdHistory', { ...request, IncludeUncompacted: true, ...given({ After: pageParam }) }, signal),
    initialPageParam: '',
    getNextPageParam: (page) => page.Next ?? undefined,
    refetchInterval: ({ state }) => (!state.error && state.data?.pages[0]?.Coverage.Indexing ? 1000 : false),
    refetchOnWindowFocus: false,
  })
  const pages = read.data?.pages ?? []
  return { read, coverage: pages[0]?.Coverage, changes: pages.flatMap((page) => page.Changes) }
}

/** The button for the next page, if there is one. */
export function Earlier({ read }: { read: ReturnType<typeof useChanges>['read'] }) {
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
        {t('history.more')}
      </Button>
    </div>
  )
}
