// Keys as a tree. The server groups them by `/`, and each open folder loads its own pages.

import { useInfiniteQuery } from '@tanstack/react-query'
import { useEffect, useState } from 'react'
import { call } from '../../api/client'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Failure, Waiting } from '../../ui/States'
import { Button, RowButton } from '../../ui/td'
import { given } from '../../ui/useForm'
import { KeyRow } from './KeyRow'
import { printed } from './names'
import { placeOf, savePlace } from './place'
import { decoded } from './value'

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
  onExport: (folder: string) => void
  /** Absent if the user may not change keys. */
  onDelete: ((folder: string) => void) | undefined
}

export function KeyTree(props: Props) {
  const { id, prefix, selected, depth = 0, onExport, onDelete } = props
  const t = useT()
  const level = useLevel(id, prefix)
  const [toggled, setToggled] = useState<Record<string, boolean>>({})
  const [before] = useState(() => placeOf(id).folders)
  useEffect(() => savePlace(id, { folders: { ...placeOf(id).folders, ...toggled } }), [id, toggled])
  const isOpen = (folder: string) => (toggled[folder] ?? before[folder]) === true
  const folders = level.data?.pages.flatMap((page) => page.Prefixes ?? []) ?? []
  const keys = level.data?.pages.flatMap((page) => page.Keys ?? []) ?? []
  const isAlone = folders.length === 1 && keys.length === 0 && depth < OPEN_DEPTH
  // A folder that opened by itself stays open when the selection or its siblings change.
  const opening = folders.find(
    (folder) =>
      !(folder in toggled) && ((isAlone && !(folder in before)) || decoded(selected ?? '').startsWith(folder)),
  )
  if (opening) setToggled({ ...toggled, [opening]: true })
  const label = (name: string) => printed((depth > 0 && name.slice(prefix.length)) || name)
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
                aria-expanded={isOpen(folder)}
                onClick={() => setToggled({ ...toggled, [folder]: !isOpen(folder) })}
              >
                {label(folder)}
              </button>
              {isOpen(folder) && <FolderActions folder={folder} onExport={onExport} onDelete={onDelete} />}
            </div>
            {isOpen(folder) && <KeyTree {...props} prefix={folder} depth={depth + 1} />}
          </li>
        ))}
        {keys.map((one) => (
          <KeyRow key={one.Encoded} found={one} selected={selected} folder={depth > 0 ? prefix : ''} />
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

/** The actions appear on request, so that a tree of open folders is not a column of Delete buttons. */
function FolderActions({ folder, onExport, onDelete }: { folder: string } & Pick<Props, 'onExport' | 'onDelete'>) {
  const t = useT()
  const [isShown, setShown] = useState(false)
  const name = printed(folder)
  return (
    <span className="folder-actions">
      <RowButton aria-label={t('folder.actions', { name })} aria-expanded={isShown} onClick={() => setShown(!isShown)}>
        …
      </RowButton>
      {isShown && (
        <RowButton aria-label={`${t('folder.export')} ${name}`} onClick={() => onExport(folder)}>
          {t('folder.export')}
        </RowButton>
      )}
      {isShown && onDelete && (
        <RowButton
          needs="DeleteEtcdKey"
          danger
          aria-label={`${t('folder.delete')} ${name}`}
          onClick={() => onDelete(folder)}
        >
          {t('folder.delete')}
        </RowButton>
      )}
    </span>
  )
}
