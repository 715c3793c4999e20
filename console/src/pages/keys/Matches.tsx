// The keys whose names contain a text. One request searches a bounded number of keys, and only the user asks for more.

import { useInfiniteQuery } from '@tanstack/react-query'
import { call } from '../../api/client'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Empty, Failure, Waiting } from '../../ui/States'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'
import { KeyRow } from './KeyRow'

interface Props {
  id: string
  prefix: string
  text: string
  /** The selected key, in base64. */
  selected: string | undefined
}

export function Matches({ id, prefix, text, selected }: Props) {
  const t = useT()
  const session = useSession()
  const search = useInfiniteQuery({
    queryKey: [session?.region, 'matches', id, prefix, text],
    queryFn: ({ pageParam, signal }) =>
      call(
        'DescribeEtcdKeys',
        { InstanceId: id, Contains: text, ...given({ Prefix: prefix, After: pageParam }) },
        signal,
      ),
    initialPageParam: '',
    getNextPageParam: (page) => page.Next ?? undefined,
    enabled: session !== undefined,
    refetchOnWindowFocus: false,
    // Otherwise each saved key would repeat every request of a continued search.
    staleTime: (query) => ((query.state.data?.pages.length ?? 0) > 1 ? 'static' : 0),
    gcTime: 0,
  })
  const pages = search.data?.pages ?? []
  const last = pages.at(-1)
  const keys = pages.flatMap((page) => page.Keys ?? [])
  const searched = pages.reduce((sum, page) => sum + (page.Searched ?? 0), 0)
  const left = last?.Next ? Math.max(0, last.Count - (last.Searched ?? 0)) : 0
  const figure = (count: number) => count.toLocaleString(t.language)
  return (
    <>
      {search.isPending && <Waiting />}
      {last && (
        <p className="quiet small" role="status">
          {t('keys.searched', { count: figure(keys.length), searched: figure(searched), all: figure(searched + left) })}
        </p>
      )}
      {last && !last.Next && keys.length === 0 && <Empty title={t('keys.notFound')}>{t('keys.notFoundHint')}</Empty>}
      {keys.length > 0 && (
        <ul className="key-list">
          {keys.map((one) => (
            <KeyRow key={one.Encoded} found={one} selected={selected} />
          ))}
        </ul>
      )}
      {search.error && (
        <Failure
          error={search.error}
          retry={() => void (search.isFetchNextPageError ? search.fetchNextPage() : search.refetch())}
        />
      )}
      {search.hasNextPage && (
        <div className="inline">
          <Button
            variant="outline"
            size="small"
            loading={search.isFetching}
            onClick={() => void search.fetchNextPage()}
          >
            {t('keys.continue')}
          </Button>
          <span className="quiet small">{t('keys.continueHint')}</span>
        </div>
      )}
    </>
  )
}
