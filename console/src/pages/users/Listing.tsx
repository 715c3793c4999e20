// A list with a button to make one more, each row of which opens and can be deleted.

import type { UseQueryResult } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import type { ActionName } from '../../api/client'
import { useChange } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Alert } from '../../ui/Notice'
import { Empty, Failure, Waiting } from '../../ui/States'
import { Scrolling, Table, useDisclosure, type Column } from '../../ui/Table'
import { Button } from '../../ui/td'

interface Props<Row> {
  title: string
  query: UseQueryResult<unknown>
  rows: Row[]
  name: (row: Row) => string
  columns: Column<Row>[]
  details: (row: Row) => ReactNode
  /** What is shown where there is nothing. */
  none: { title: string; hint: string }
  create?: { action: ActionName; label: string; open: () => void }
  /** How a row is deleted, and what is lost then; some rows stay. */
  remove: { action: ActionName; request: (row: Row) => Record<string, unknown>; lost: string; stays?: (row: Row) => boolean }
  /** Receives the response to a deletion. */
  onRemoved?: (answer: unknown) => void
}

export function Listing<Row>({ title, query, rows, name, columns, details, none, create, remove, onRemoved }: Props<Row>) {
  const t = useT()
  const change = useChange()
  const { isOpen, disclose } = useDisclosure()
  const [going, setGoing] = useState<Row>()
  if (query.isPending) return <Waiting />
  const failure = query.error && <Failure error={query.error} retry={() => void query.refetch()} />
  // The rows stay after a failed refresh, because they may have a dialog open.
  if (failure && rows.length === 0) return failure
  const button = create && (
    <Button needs={create.action} theme="primary" onClick={create.open}>
      {create.label}
    </Button>
  )
  if (rows.length === 0) {
    return (
      <Empty title={none.title} action={button}>
        {none.hint}
      </Empty>
    )
  }
  return (
    <div className="stack">
      {failure}
      <div>{button}</div>
      <Scrolling label={title}>
        <Table
          rows={rows}
          id={name}
          marks={(row) => ({ 'data-name': name(row) })}
          below={(row) => isOpen(name(row)) && details(row)}
          columns={[{ title: t('users.name'), cell: (row) => disclose(name(row), name(row)) }, ...columns]}
          actions={(row) =>
            !remove.stays?.(row) && (
              <Button needs={remove.action} size="small" variant="text" theme="danger" onClick={() => setGoing(row)}>
                {t('delete.action')}
              </Button>
            )
          }
        />
      </Scrolling>
      {going && (
        <Confirm
          title={t('delete.title', { name: name(going) })}
          name={name(going)}
          action={t('delete.confirm')}
          danger
          onClose={() => setGoing(undefined)}
          onConfirm={() => change(remove.action, remove.request(going)).then(onRemoved)}
        >
          <Alert theme="warning" message={remove.lost} />
        </Confirm>
      )}
    </div>
  )
}
