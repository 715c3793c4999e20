// The list of changes, each with its differences and its undo.

import { useNavigate, useSearch } from '@tanstack/react-router'
import { useState } from 'react'
import { useMay } from '../../api/caller'
import { ApiError } from '../../api/client'
import type { EtcdChange } from '../../api/types'
import { useT } from '../../i18n'
import { Prose } from '../../ui/Prose'
import { SearchInput } from '../../ui/SearchInput'
import { Select } from '../../ui/Select'
import { Empty, Failure, Waiting } from '../../ui/States'
import { Scrolling, Table, useDisclosure } from '../../ui/Table'
import { ExactTime } from '../../ui/Time'
import { Button, RowButton } from '../../ui/td'
import { given } from '../../ui/useForm'
import { useShownInstance } from '../instance/context'
import { encoded, escaped } from '../keys/value'
import { ArchiveOffer, Coverage } from './Coverage'
import { Difference } from './Difference'
import { Earlier, isChange, LARGE_DELETION, type Line, operationOf, useChangeList, useChanges } from './pages'
import { Undo, UndoChange } from './Undo'
import { Writer } from './Writer'

const KEYS_PER_PAGE = 10
const PARTS_PER_PAGE = 20

const idOf = (line: Line) => (isChange(line) ? `${line.Timeline}/${line.Id}` : `restore/${line.Time}`)

export function Changes() {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const { prefix = '', deletions, large } = useSearch({ from: '/shell/instances/$id/changes' })
  const writable = useMay()('UndoEtcdKeys')
  const [isUndoing, setUndoing] = useState(false)
  const key = escaped(encoded(prefix))
  const filter = given({ Prefix: key, OnlyDeletions: deletions, MinDeletions: large ? LARGE_DELETION : undefined })
  const list = useChangeList({ InstanceId: id, ...filter })
  const { read, hidden } = list
  const isFiltered = prefix !== '' || deletions === true
  const refusal = read.error instanceof ApiError && read.error.isUnauthorized ? read.error : undefined
  const undo = writable && (
    <Button needs="UndoEtcdKeys" size="small" variant="outline" onClick={() => setUndoing(true)}>
      {t('undo.title')}
    </Button>
  )
  const target = { key, isPrefix: true, moment: { kind: 'Time', text: '' } } as const
  return (
    <>
      {refusal ? (
        <Empty title={t('keys.off')} action={undo}>
          <Prose text={refusal.message} />
        </Empty>
      ) : (
        <section className="card stack" aria-labelledby="changes">
          <div className="bar">
            <h2 id="changes">{t('changes.title')}</h2>
            {hidden > 0 && !large && !isFiltered && (
              <span className="quiet small">{t('changes.hidden', { count: hidden })}</span>
            )}
            <div className="inline">
              {undo}
              <Button size="small" variant="outline" loading={read.isRefetching} onClick={() => void read.refetch()}>
                {t('keys.refresh')}
              </Button>
            </div>
          </div>
          <Filters />
          <Listed id={id} list={list} writable={writable} />
          {isFiltered && <p className="quiet small">{t('changes.routineHidden')}</p>}
          <ArchiveOffer id={id} />
        </section>
      )}
      {isUndoing && <Undo id={id} target={target} onClose={() => setUndoing(false)} />}
    </>
  )
}

function Filters() {
  const t = useT()
  const search = useSearch({ from: '/shell/instances/$id/changes' })
  const navigate = useNavigate({ from: '/instances/$id/changes' })
  const narrow = (change: typeof search) => void navigate({ search: { ...search, ...change }, replace: true })
  const deletions = search.deletions ? 'deletions' : ''
  return (
    <div className="filters">
      <SearchInput
        label={t('keys.prefix')}
        applied={search.prefix ?? ''}
        onApply={(prefix) => narrow({ prefix: prefix || undefined })}
      />
      <Select
        aria-label={t('changes.which')}
        value={search.large ? 'large' : deletions}
        onChange={(kind) =>
          narrow({ deletions: kind === 'deletions' || undefined, large: kind === 'large' || undefined })
        }
        choices={[
          { value: '', label: t('changes.all') },
          { value: 'deletions', label: t('history.onlyDeletions') },
          { value: 'large', label: t('changes.onlyLarge') },
        ]}
      />
    </div>
  )
}

function Listed({ id, list, writable }: { id: string; list: ReturnType<typeof useChangeList>; writable: boolean }) {
  const t = useT()
  const [undoing, setUndoing] = useState<EtcdChange>()
  const { read, coverage, lines } = list
  return (
    <>
      {read.isPending && <Waiting />}
      {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
      {coverage?.Indexing === false && lines.length === 0 && !read.hasNextPage && <p>{t('history.none')}</p>}
      {lines.length > 0 && (
        <Scrolling label={t('changes.title')}>
          <Lines id={id} changes={lines} writable={writable} onUndo={setUndoing} />
        </Scrolling>
      )}
      <Earlier read={read} />
      {coverage && <Coverage coverage={coverage} />}
      {undoing && <UndoChange id={id} change={undoing} writable={writable} onClose={() => setUndoing(undefined)} />}
    </>
  )
}

interface LinesProps {
  id: string
  changes: Line[]
  writable: boolean
  onUndo: (change: EtcdChange) => void
  /** The folded line that has these changes. Its ID can equal that of one of them. */
  parent?: string
}

function Lines({ changes, parent = '', ...shared }: LinesProps) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  const rowId = (change: Line) => `${parent}${idOf(change)}`
  const writer = ({ Callers, Tools, Users }: EtcdChange) => (
    <Writer callers={Callers ?? []} client={Tools.join(', ') || Users.join(', ')} />
  )
  const details = (change: EtcdChange) =>
    change.ChangeCount > 1 ? <Parts line={change} {...shared} /> : <Writes id={shared.id} change={change} />
  return (
    <Table
      rows={changes}
      id={rowId}
      below={(change) => isChange(change) && isOpen(rowId(change)) && details(change)}
      columns={[
        {
          title: t('history.change'),
          className: 'wrap',
          cell: (change) =>
            isChange(change) ? disclose(rowId(change), change.Summary) : <strong>{change.Summary}</strong>,
        },
        { title: t('metrics.time'), cell: ({ Time }) => <ExactTime at={Time} precise /> },
        { title: t('changes.by'), cell: (change) => (isChange(change) ? writer(change) : '–') },
        { title: t('changes.id'), className: 'mono wrap', cell: (change) => (isChange(change) ? change.Id : '–') },
      ]}
      actions={(change) =>
        isChange(change) &&
        !change.RolledBack && (
          <RowButton needs="DescribeEtcdUndo" className="row-link" onClick={() => shared.onUndo(change)}>
            {t(shared.writable ? 'history.undo' : 'undo.preview')}
          </RowButton>
        )
      }
    />
  )
}

/** The changes of a folded line. */
function Parts({ line, ...shared }: { line: EtcdChange } & Omit<LinesProps, 'changes' | 'parent'>) {
  const t = useT()
  const { read, coverage, changes } = useChangeList({
    InstanceId: shared.id,
    Open: line.Id,
    Timeline: line.Timeline,
    Limit: PARTS_PER_PAGE,
  })
  return (
    <div className="stack">
      <p className="quiet small">{t('changes.parts')}</p>
      {read.isPending && <Waiting />}
      {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
      {coverage && <Coverage coverage={coverage} />}
      {changes.length > 0 && <Lines changes={changes} parent={`${idOf(line)}/`} {...shared} />}
      <Earlier read={read} />
    </div>
  )
}

function Writes({ id, change }: { id: string; change: EtcdChange }) {
  const t = useT()
  const { read, coverage, changes } = useChanges({
    InstanceId: id,
    ChangeId: change.Id,
    Timeline: change.Timeline,
    WithValues: true,
    Limit: KEYS_PER_PAGE,
  })
  return (
    <div className="stack">
      {read.isPending && <Waiting />}
      {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
      {coverage && <Coverage coverage={coverage} />}
      {changes.map((write) => (
        // A whole object is long, so only updates and small changes start open.
        <details
          key={`${write.Revision}/${write.Encoded}`}
          open={changes.length <= 3 || !!(write.Previous && write.Value)}
        >
          <summary>
            <span className="mono wrap">{write.Key}</span> <span className="quiet">{t(operationOf(write))}</span>
          </summary>
          <Difference before={write.Previous} after={write.Value} />
        </details>
      ))}
      <Earlier read={read} label="changes.moreKeys" />
    </div>
  )
}
