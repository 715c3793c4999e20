// Keys and leases. Whether they can be read, and whether changed, is the server's setting.

import { useQueryClient, type UseQueryResult } from '@tanstack/react-query'
import { Link, useNavigate, useSearch } from '@tanstack/react-router'
import { useEffect, useLayoutEffect, useState } from 'react'
import { ApiError } from '../../api/client'
import { useRead } from '../../api/queries'
import type { DescribeEtcdKeysResponse, EtcdKey } from '../../api/types'
import { useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { Copyable } from '../../ui/Copy'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Empty, Failure, Waiting } from '../../ui/States'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'
import { History } from '../history/History'
import { DeleteKey } from '../keys/DeleteKey'
import { EditKey } from '../keys/EditKey'
import { DeleteFolder, ExportFolder, ImportKeys } from '../keys/folders'
import { KeyTree, useLevel } from '../keys/KeyTree'
import { Leases } from '../keys/Leases'
import { Matches } from '../keys/Matches'
import { printedKey } from '../keys/names'
import { savePlace } from '../keys/place'
import { SearchBox } from '../keys/SearchBox'
import { showValue } from '../keys/showValue'
import { StoredValue } from '../keys/StoredValue'
import { shown } from '../keys/value'
import { bytes } from '../snapshots/backups'
import { useShownInstance } from './context'

/** The editor is outside the browser, so that a deleted key or a failed refresh cannot close it. */
export function Keys() {
  const { InstanceId: id } = useShownInstance()
  const navigate = useNavigate({ from: '/instances/$id/keys' })
  const [editing, setEditing] = useOpened<{ seen?: EtcdKey } | undefined>('key', undefined)
  const select = (key: string) => void navigate({ search: (search) => ({ ...search, key }), resetScroll: false })
  return (
    <>
      <Browser onEdit={(seen) => setEditing({ seen })} />
      {editing && <EditKey id={id} seen={editing.seen} onCreated={select} onClose={() => setEditing(undefined)} />}
    </>
  )
}

/** Opens the editor, for a new key if there is no argument. */
type OnEdit = (seen?: EtcdKey) => void

function Browser({ onEdit }: { onEdit: OnEdit }) {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const queries = useQueryClient()
  const { prefix = '', contains, key } = useSearch({ from: '/shell/instances/$id/keys' })
  const [importing, setImporting] = useState(false)
  const [exporting, setExporting] = useState<string>()
  const [deleting, setDeleting] = useState<string>()
  useEffect(() => savePlace(id, { search: given({ prefix, contains, key }) }), [id, prefix, contains, key])
  const refresh = () => {
    void queries.resetQueries({ predicate: ({ queryKey }) => queryKey[1] === 'matches' })
    void queries.invalidateQueries({ predicate: ({ queryKey }) => queryKey[1] !== 'matches' })
  }
  const found = useLevel(id, prefix)
  const first = found.data?.pages[0]
  // A text that starts no key is looked for anywhere in the names.
  const isPart = !contains && prefix !== '' && first?.Count === 0
  const showsTree = first !== undefined && first.Count > 0 && !contains
  // A folder whose keys were all deleted still has its changes.
  const isFolder = prefix !== '' && (showsTree || (isPart && prefix.endsWith('/')))
  if (found.error instanceof ApiError && found.error.isUnauthorized)
    return <Empty title={t('keys.off')}><Prose text={found.error.message} /></Empty>
  return (
    <div className="keys">
      <section className="card stack" aria-labelledby="keys">
        <div className="bar">
          <h2 id="keys">{t('keys.title')}</h2>
          <span className="quiet small">
            {first && !isPart && !contains && t('keys.count', { count: first.Count, revision: first.Revision })}
          </span>
          <div className="inline">
            {first?.Writable && (
              <>
                <Button needs="SetEtcdKey" size="small" variant="outline" onClick={() => onEdit()}>
                  {t('keys.new')}
                </Button>
                <Button needs="SetEtcdKey" size="small" variant="outline" onClick={() => setImporting(true)}>
                  {t('folder.import')}
                </Button>
              </>
            )}
            {showsTree && (
              <Button size="small" variant="outline" onClick={() => setExporting(prefix)}>
                {t('folder.export')}
              </Button>
            )}
          </div>
        </div>
        <div className="search">
          <SearchBox />
          <Button variant="outline" loading={found.isRefetching} onClick={refresh}>
            {t('keys.refresh')}
          </Button>
        </div>
        {found.isPending && <Waiting />}
        {!first && found.error && <Failure error={found.error} retry={() => void found.refetch()} />}
        {showsTree && prefix && (
          <p className="quiet small">
            {t('keys.byPrefix')}{' '}
            <Link from="/instances/$id/keys" to="." search={{ contains: prefix }} className="underlined" resetScroll={false}>
              {t('keys.anywhere')}
            </Link>
          </p>
        )}
        {isFolder && (
          <p className="small">
            <Link to="/instances/$id/changes" params={{ id }} search={{ prefix }} className="underlined">
              {t('keys.changes')}
            </Link>
          </p>
        )}
        {isPart && <Matches id={id} prefix="" text={prefix} selected={key} />}
        {first?.Count === 0 && !isPart && (
          <Empty title={t(prefix ? 'keys.noMatch' : 'keys.none')}>{t(prefix ? 'keys.noMatchHint' : 'keys.noneHint')}</Empty>
        )}
        {first && first.Count > 0 && contains && <Matches id={id} prefix={prefix} text={contains} selected={key} />}
        {showsTree && (
          <KeyTree
            key={`${id} ${prefix}`}
            id={id}
            prefix={prefix}
            selected={key}
            onExport={setExporting}
            onDelete={first.Writable ? setDeleting : undefined}
          />
        )}
      </section>
      {key ? (
        <Selected key={id} id={id} encoded={key} writable={first?.Writable === true} onEdit={onEdit} />
      ) : (
        <section className="card stack" aria-labelledby="value">
          <Empty title={t('keys.choose')}>{t('keys.chooseHint')}</Empty>
        </section>
      )}
      {first && <Leases id={id} writable={first.Writable} />}
      {importing && <ImportKeys onClose={() => setImporting(false)} />}
      {exporting !== undefined && <ExportFolder prefix={exporting} onClose={() => setExporting(undefined)} />}
      {deleting !== undefined && <DeleteFolder prefix={deleting} onClose={() => setDeleting(undefined)} />}
    </div>
  )
}

interface SelectedProps {
  id: string
  encoded: string
  writable: boolean
  onEdit: OnEdit
}

/** The value of the selected key, and its history. */
function Selected({ id, encoded, writable, onEdit }: SelectedProps) {
  // The previous key stays until this one is loaded. Otherwise the page would shrink and lose its scroll position.
  const read = useRead('DescribeEtcdKeys', { InstanceId: id, Key: encoded }, { keepsPrevious: true })
  const current = read.isPlaceholderData ? undefined : read.data
  const value = current && {
    revision: current.Revision,
    written: current.Keys?.[0]?.ModRevision,
    refresh: () => void read.refetch(),
  }
  return (
    <>
      <div className="key-value">
        <section className="card stack" aria-labelledby="value">
          {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
          <Value id={id} encoded={encoded} read={read} onEdit={onEdit} />
        </section>
      </div>
      <History selected={encoded} value={value} writable={writable} />
    </>
  )
}

interface ValueProps extends Omit<SelectedProps, 'writable'> {
  read: UseQueryResult<DescribeEtcdKeysResponse>
}

function Value({ id, encoded, read, onEdit }: ValueProps) {
  const t = useT()
  const loaded = read.isPending || read.isPlaceholderData ? undefined : encoded
  useLayoutEffect(() => {
    if (loaded) showValue()
  }, [loaded])
  if (read.isPending) return <Waiting />
  if (!read.data) return null
  const found = read.data.Keys?.[0]
  if (!found) return <Empty title={t('keys.gone')}>{t('keys.goneHint')}</Empty>
  const [content, encoding] = [found.Value ?? '', found.ValueEncoding ?? 'utf-8']
  const { kind } = shown(content, encoding)
  return (
    <div key={found.Encoded} className="stack" inert={read.isPlaceholderData}>
      <h2 id="value" className="mono wrap">
        {printedKey(found.Encoded)}
      </h2>
      <Facts found={found} kind={t(`keys.kind.${kind}`)} />
      {read.data.Writable && <Changes id={id} found={found} onEdit={onEdit} />}
      {found.Truncated && <Alert theme="warning" message={t('keys.truncated', { size: bytes(found.ValueSize) })} />}
      <StoredValue content={content} encoding={encoding} object={found.Object} />
    </div>
  )
}

function Changes({ id, found, onEdit }: { id: string; found: EtcdKey; onEdit: OnEdit }) {
  const t = useT()
  const [deleting, setDeleting] = useState<EtcdKey>()
  return (
    <div className="inline">
      {/* Saving the beginning of a value would cut off its end. */}
      <Button
        needs="SetEtcdKey"
        size="small"
        variant="outline"
        disabled={found.Truncated === true}
        onClick={() => onEdit(found)}
      >
        {t('keys.edit')}
      </Button>
      <Button needs="DeleteEtcdKey" size="small" variant="outline" theme="danger" onClick={() => setDeleting(found)}>
        {t('keys.delete')}
      </Button>
      {deleting && <DeleteKey id={id} seen={deleting} onClose={() => setDeleting(undefined)} />}
    </div>
  )
}

function Facts({ found, kind }: { found: EtcdKey; kind: string }) {
  const t = useT()
  return (
    <dl className="facts">
      <dt>{t('keys.value')}</dt>
      <dd data-testid="kind">
        {kind}, {bytes(found.ValueSize)}
      </dd>
      <dt>{t('keys.version')}</dt>
      <dd>{found.Version}</dd>
      <dt>{t('keys.created')}</dt>
      <dd>{found.CreateRevision}</dd>
      <dt>{t('keys.modified')}</dt>
      <dd>{found.ModRevision}</dd>
      {found.Lease && (
        <>
          <dt>{t('keys.lease')}</dt>
          <dd>
            <Copyable text={found.Lease} />
          </dd>
        </>
      )}
    </dl>
  )
}
