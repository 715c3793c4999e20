// The timeline of the selected key, or of all keys with the prefix.

import { useInfiniteQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { call } from '../../api/client'
import type { DescribeEtcdHistoryRequest, EtcdKeyChange } from '../../api/types'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Failure, Waiting } from '../../ui/States'
import { Scrolling, Table, useDisclosure } from '../../ui/Table'
import { ExactTime } from '../../ui/Time'
import { Button, Checkbox, RowButton } from '../../ui/td'
import { given } from '../../ui/useForm'
import { useShownInstance } from '../instance/context'
import { encoded, escaped } from '../keys/value'
import { Coverage, WithArchive } from './Coverage'
import { Difference } from './Difference'
import { Undo, type UndoTarget } from './Undo'

const PAGE = 20
/** A change whose time is less certain than this, in milliseconds, is shown with its earliest time too. */
const UNCERTAIN = 2000

interface Props {
  prefix: string
  /** The selected key, in base64. */
  selected: string | undefined
  writable: boolean
}

export function History({ prefix, selected, writable }: Props) {
  const t = useT()
  const instance = useShownInstance()
  const id = instance.InstanceId
  const [isOpen, setOpen] = useState(false)
  const [showsAll, setShowsAll] = useState(false)
  const [onlyDeletions, setOnlyDeletions] = useState(false)
  const [undoing, setUndoing] = useState<UndoTarget>()
  const isPrefix = showsAll || !selected
  const key = escaped(isPrefix ? encoded(prefix) : selected)
  const undo = (change: EtcdKeyChange) =>
    setUndoing({
      key: escaped(change.Encoded),
      isPrefix: false,
      moment: { kind: 'Revision', text: String(change.Revision - 1) },
      timeline: change.Timeline,
    })
  return (
    <section className="card stack" aria-labelledby="history">
      <div className="bar">
        <h2 id="history">{t('history.title')}</h2>
        <div className="inline">
          <Button size="small" variant="outline" onClick={() => setOpen(!isOpen)}>
            {t(isOpen ? 'history.hide' : 'history.show')}
          </Button>
          {writable && (
            <Button
              size="small"
              variant="outline"
              onClick={() => setUndoing({ key, isPrefix, moment: { kind: 'Time', text: '' } })}
            >
              {t('undo.title')}
            </Button>
          )}
        </div>
      </div>
      {isOpen && (
        <WithArchive id={id}>
          <div className="choices">
            {selected && (
              <Checkbox checked={!showsAll} onChange={(only) => setShowsAll(!only)}>
                {t('history.onlySelected')}
              </Checkbox>
            )}
            <Checkbox checked={onlyDeletions} onChange={setOnlyDeletions}>
              {t('history.onlyDeletions')}
            </Checkbox>
          </div>
          <Timeline
            request={{ InstanceId: id, OnlyDeletions: onlyDeletions, ...given({ [isPrefix ? 'Prefix' : 'Key']: key }) }}
            onUndo={writable ? undo : undefined}
          />
        </WithArchive>
      )}
      {undoing && <Undo id={id} target={undoing} onClose={() => setUndoing(undefined)} />}
    </section>
  )
}

interface TimelineProps {
  request: DescribeEtcdHistoryRequest
  onUndo: ((change: EtcdKeyChange) => void) | undefined
}

function Timeline({ request, onUndo }: TimelineProps) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  const read = useInfiniteQuery({
    queryKey: [useSession()?.region, 'history', request],
    queryFn: ({ pageParam, signal }) =>
      call(
        'DescribeEtcdHistory',
        { ...request, WithValues: true, Limit: PAGE, ...given({ After: pageParam }) },
        signal,
      ),
    initialPageParam: '',
    getNextPageParam: (page) => page.Next ?? undefined,
    refetchInterval: ({ state }) => (!state.error && state.data?.pages[0]?.Coverage.Indexing ? 1000 : false),
    refetchOnWindowFocus: false,
  })
  const coverage = read.data?.pages[0]?.Coverage
  const changes = read.data?.pages.flatMap((page) => page.Changes) ?? []
  const idOf = (change: EtcdKeyChange) => `${change.Timeline}/${change.Revision}/${change.Encoded}`
  const operation = (change: EtcdKeyChange) =>
    t(change.Operation === 'delete' ? 'history.deleted' : change.Previous ? 'history.changed' : 'history.created')
  const user = ({ User, PossibleUsers }: EtcdKeyChange) =>
    User ??
    (PossibleUsers.length > 0
      ? t('history.oneOf', { users: PossibleUsers.map((name) => name || '–').join(', ') })
      : '–')
  return (
    <>
      {read.isPending && <Waiting />}
      {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
      {coverage && <Coverage coverage={coverage} />}
      {coverage?.Indexing === false && changes.length === 0 && !read.hasNextPage && <p>{t('history.none')}</p>}
      {changes.length > 0 && (
        <Scrolling label={t('history.title')}>
          <Table
            rows={changes}
            id={idOf}
            below={(change) => isOpen(idOf(change)) && <Difference before={change.Previous} after={change.Value} />}
            columns={[
              { title: t('history.change'), cell: (change) => disclose(idOf(change), operation(change)) },
              { title: t('keys.key'), className: 'mono wrap', cell: (change) => change.Key },
              { title: t('metrics.time'), cell: (change) => <When change={change} /> },
              { title: t('history.user'), cell: user },
              { title: t('history.cause'), cell: (change) => t.word('cause', change.Cause) },
              { title: t('column.revision'), cell: (change) => change.Revision },
            ]}
            actions={
              onUndo &&
              ((change) => (
                <RowButton className="row-link" onClick={() => onUndo(change)}>
                  {t('history.undo')}
                </RowButton>
              ))
            }
          />
        </Scrolling>
      )}
      {read.hasNextPage && (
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
      )}
    </>
  )
}

function When({ change }: { change: EtcdKeyChange }) {
  return (
    <span>
      {Date.parse(change.Time) - Date.parse(change.NotBefore) > UNCERTAIN && (
        <>
          <ExactTime at={change.NotBefore} /> –{' '}
        </>
      )}
      <ExactTime at={change.Time} />
    </span>
  )
}
