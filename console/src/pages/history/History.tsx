// The writes of the selected key. The Changes tab has those of all keys and of a prefix.

import { useEffect, useEffectEvent, useRef, useState } from 'react'
import type { DescribeEtcdHistoryRequest, EtcdKeyChange } from '../../api/types'
import { useT } from '../../i18n'
import { Failure, Waiting } from '../../ui/States'
import { Scrolling, Table, useDisclosure } from '../../ui/Table'
import { ExactTime } from '../../ui/Time'
import { Button, Checkbox, RowButton } from '../../ui/td'
import { useShownInstance } from '../instance/context'
import { escaped } from '../keys/value'
import { ArchiveOffer, Coverage } from './Coverage'
import { causeOf } from './cause'
import { Difference } from './Difference'
import { Earlier, operationOf, useChanges } from './pages'
import { Undo, type UndoTarget } from './Undo'
import { Writer } from './Writer'

const PAGE = 20
/** A change whose time is less certain than this, in milliseconds, is shown with its earliest time too. */
const UNCERTAIN = 2000

/** The read of the value that is shown above the history. */
export interface ShownValue {
  /** The cluster's revision at that read. */
  revision: number
  /** The revision of the key's last write. Absent if the key does not exist. */
  written: number | undefined
  refresh: () => void
}

interface Props {
  /** The selected key, in base64. */
  selected: string
  /** Absent while the value is loading. */
  value: ShownValue | undefined
  writable: boolean
}

export function History({ selected, value, writable }: Props) {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const [isShown, setShown] = useState(false)
  const [onlyDeletions, setOnlyDeletions] = useState(false)
  const [undoing, setUndoing] = useState<UndoTarget>()
  const key = escaped(selected)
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
          <Button needs="DescribeEtcdHistory" size="small" variant="outline" onClick={() => setShown(!isShown)}>
            {t(isShown ? 'history.hide' : 'history.show')}
          </Button>
          {writable && (
            <Button
              needs="UndoEtcdKeys"
              size="small"
              variant="outline"
              onClick={() => setUndoing({ key, isPrefix: false, moment: { kind: 'Time', text: '' } })}
            >
              {t('undo.title')}
            </Button>
          )}
        </div>
      </div>
      {isShown && (
        <>
          <ArchiveOffer id={id} />
          <Checkbox checked={onlyDeletions} onChange={setOnlyDeletions}>
            {t('history.onlyDeletions')}
          </Checkbox>
          <Timeline
            key={key}
            request={{ InstanceId: id, Key: key, OnlyDeletions: onlyDeletions }}
            value={value}
            onUndo={writable ? undo : undefined}
          />
        </>
      )}
      {undoing && <Undo id={id} target={undoing} onClose={() => setUndoing(undefined)} />}
    </section>
  )
}

interface TimelineProps {
  request: DescribeEtcdHistoryRequest
  value: ShownValue | undefined
  onUndo: ((change: EtcdKeyChange) => void) | undefined
}

/** The value and the history are separate reads. If either shows a write that the other lacks, the other is repeated. */
function useSameMoment(value: ShownValue | undefined, newest: number | undefined, refreshHistory: () => void) {
  const isValueOlder = value !== undefined && newest !== undefined && newest > value.revision
  const refreshValue = useEffectEvent(() => value?.refresh())
  // biome-ignore lint/correctness/useExhaustiveDependencies: each newer write takes another read.
  useEffect(() => {
    if (isValueOlder) refreshValue()
  }, [isValueOlder, newest])

  const written = value && (value.written ?? 0)
  const seen = useRef(written)
  const onWrite = useEffectEvent(refreshHistory)
  useEffect(() => {
    if (written === undefined) return
    if (seen.current !== undefined && seen.current !== written && written !== newest) onWrite()
    seen.current = written
  }, [written, newest])
}

function Timeline({ request, value, onUndo }: TimelineProps) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  const { read, coverage, changes } = useChanges({ ...request, WithValues: true, Limit: PAGE })
  useSameMoment(
    value,
    changes.find((change) => !change.RolledBack)?.Revision,
    () => void read.refetch({ cancelRefetch: false }),
  )
  const idOf = (change: EtcdKeyChange) => `${change.Timeline}/${change.Revision}/${change.Encoded}`
  const operation = (change: EtcdKeyChange) =>
    change.RolledBack ? t('history.rolledBack', { change: t(operationOf(change)) }) : t(operationOf(change))
  const user = ({ Caller, User, PossibleUsers }: EtcdKeyChange) => {
    const users = PossibleUsers.map((name) => name || '–').join(', ')
    return <Writer callers={Caller ? [Caller] : []} client={User ?? (users && t('history.oneOf', { users }))} />
  }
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
              { title: t('metrics.time'), cell: (change) => <When change={change} /> },
              { title: t('audit.who'), cell: user },
              { title: t('history.cause'), cell: (change) => t.word('cause', causeOf(change)) },
              { title: t('column.revision'), cell: (change) => change.Revision },
            ]}
            actions={
              onUndo &&
              ((change) => (
                <RowButton needs="UndoEtcdKeys" className="row-link" onClick={() => onUndo(change)}>
                  {t('history.undo')}
                </RowButton>
              ))
            }
          />
        </Scrolling>
      )}
      <Earlier read={read} />
    </>
  )
}

function When({ change }: { change: EtcdKeyChange }) {
  if (!change.Time) return '–'
  return (
    <span>
      {Date.parse(change.Time) - Date.parse(change.NotBefore) > UNCERTAIN && (
        <>
          <ExactTime at={change.NotBefore} precise /> –{' '}
        </>
      )}
      <ExactTime at={change.Time} precise />
    </span>
  )
}
