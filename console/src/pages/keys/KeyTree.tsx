// Keys as a tree. The server groups them by `/`, and each open folder loads its own pages.

import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import { useState } from 'react'
import { call } from '../../api/client'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Failure, Waiting } from '../../ui/States'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'
import { decoded, visible } from './value'

const PAGE = 50
/** A folder without siblings opens by itself, down to this depth. */
const OPEN_DEPTH = 8

/** The keys and folders directly under `prefix`. */
export function useLevel(id: string, prefix: string) {
  const session = useSession()
  return useInfiniteQuery({
    queryKey: [session?.region, 'keys', id, prefix],
    queryFn: ({ pageParam, signal }) =>
      call(
        'DescribeEtcdKeys',
        { InstanceId: id, Limit: PAGE, Delimiter: '/', ...given({ Prefix: prefix, After: pageParam }) },
        signal,
      ),
    initialPageParam: '',
    getNextPageParam: (page) => page.Next ?? undefined,
    enabled: session !== undefined,
    refetchOnWindowFocus: false,
  })
}

interface Props {
  id: string
  prefix: string
  /** The selected key, in base64. */
  selected: string | undefined
  depth?: number
}

export function KeyTree({ id, prefix, selected, depth = 0 }: Props) {
  const t = useT()
  const level = useLevel(id, prefix)
  const [toggled, setToggled] = useState<Record<string, boolean>>({})
  const folders = level.data?.pages.flatMap((page) => page.Prefixes ?? []) ?? []
  const keys = level.data?.pages.flatMap((page) => page.Keys ?? []) ?? []
  const isAlone = folders.length === 1 && keys.length === 0 && depth < OPEN_DEPTH
  // A folder that opened by itself stays open when the selection or its siblings change.
  const opening = folders.find(
    (folder) => !(folder in toggled) && (isAlone || decoded(selected ?? '').startsWith(folder)),
  )
  if (opening) setToggled({ ...toggled, [opening]: true })
  const label = (name: string) => visible((depth > 0 && name.slice(prefix.length)) || name)
  return (
    <div>
      {level.isPending && <Waiting />}
      {level.error && <Failure error={level.error} retry={() => void level.refetch()} />}
      <ul className="key-list">
        {folders.map((folder) => (
          <li key={folder}>
            <div className="key-row mono">
              <button
                type="button"
                className="disclose"
                data-folder={folder}
                aria-expanded={toggled[folder] === true}
                onClick={() => setToggled({ ...toggled, [folder]: !toggled[folder] })}
              >
                {label(folder)}
              </button>
            </div>
            {toggled[folder] && <KeyTree id={id} prefix={folder} selected={selected} depth={depth + 1} />}
          </li>
        ))}
        {keys.map((one) => (
          <li key={one.Encoded} className="key-row">
            <Link
              from="/instances/$id/keys"
              to="."
              search={(search) => ({ ...search, key: one.Encoded })}
              className={one.Encoded === selected ? 'mono active' : 'mono'}
              data-key={one.Key}
            >
              {label(one.Key)}
            </Link>
            <span className="quiet small" title={t('keys.modified')}>
              {one.ModRevision}
            </span>
          </li>
        ))}
      </ul>
      {level.hasNextPage && (
        <div className="pages">
          <Button
            variant="outline"
            size="small"
            loading={level.isFetchingNextPage}
            onClick={() => void level.fetchNextPage()}
          >
            {t('keys.more')}
          </Button>
        </div>
      )}
    </div>
  )
}
