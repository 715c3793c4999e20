// Recent deletions, grouped by namespace or prefix, each with its undo.

import { useState } from 'react'
import { useT } from '../../i18n'
import { Failure, Waiting } from '../../ui/States'
import { Scrolling, Table, useDisclosure } from '../../ui/Table'
import { ExactTime } from '../../ui/Time'
import { RowButton } from '../../ui/td'
import { Coverage } from './Coverage'
import { type Deletion, grouped, requestOf } from './deletions'
import { Earlier, useChanges } from './pages'
import { UndoDeletion } from './Undo'

const PAGE = 1000
const LISTED = 20

export function Deleted({ id, writable }: { id: string; writable: boolean }) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  const [undoing, setUndoing] = useState<Deletion>()
  const { read, coverage, changes } = useChanges({
    InstanceId: id,
    OnlyDeletions: true,
    WithoutRoutine: true,
    Limit: PAGE,
  })
  const groups = grouped(changes)
  const idOf = (group: Deletion) => `deleted-${groups.indexOf(group)}`
  const newest = (group: Deletion) => group.changes[0]
  return (
    <>
      {read.isPending && <Waiting />}
      {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
      {coverage && <Coverage coverage={coverage} />}
      {coverage?.Indexing === false && groups.length === 0 && !read.hasNextPage && <p>{t('recent.none')}</p>}
      {groups.length > 0 && (
        <Scrolling label={t('recent.title')}>
          <Table
            rows={groups}
            id={idOf}
            below={(group) => isOpen(idOf(group)) && <Keys group={group} />}
            columns={[
              { title: t('recent.place'), className: 'mono wrap', cell: (group) => disclose(idOf(group), group.name) },
              { title: t('recent.kind'), cell: (group) => t.word('undoing', group.kind) },
              { title: t('recent.keys'), cell: (group) => group.changes.length },
              {
                title: t('metrics.time'),
                cell: (group) => (newest(group)?.Time ? <ExactTime at={newest(group)?.Time ?? ''} /> : '–'),
              },
              { title: t('column.revision'), cell: (group) => newest(group)?.Revision },
            ]}
            actions={(group) => (
              <RowButton className="row-link" onClick={() => setUndoing(group)}>
                {t(writable ? 'history.undo' : 'undo.preview')}
              </RowButton>
            )}
          />
        </Scrolling>
      )}
      <Earlier read={read} />
      {undoing && (
        <UndoDeletion
          name={undoing.name}
          request={{ InstanceId: id, ...requestOf(undoing) }}
          writable={writable}
          onClose={() => setUndoing(undefined)}
        />
      )}
    </>
  )
}

function Keys({ group: { changes } }: { group: Deletion }) {
  const t = useT()
  return (
    <div className="stack">
      <pre className="mono wrap">
        {changes
          .slice(0, LISTED)
          .map((change) => change.Key)
          .join('\n')}
      </pre>
      {changes.length > LISTED && <p className="quiet">{t('load.first', { count: LISTED, total: changes.length })}</p>}
    </div>
  )
}
