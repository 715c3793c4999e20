// Rows under headings. On a narrow screen each row is a card, in which every cell has its heading beside it.

import { Fragment, useState, type HTMLAttributes, type ReactNode } from 'react'
import { useT } from '../i18n'

export interface Column<Row> {
  title: string
  cell: (row: Row) => ReactNode
  className?: string
  /** Left out where false. */
  shown?: boolean
}

interface Props<Row> {
  rows: Row[]
  /** Tells rows apart. */
  id: (row: Row) => string
  /** The first names the row. */
  columns: Column<Row>[]
  /** Buttons at the end of a row. */
  actions?: (row: Row) => ReactNode
  /** What is shown below a row, if anything; its element has the ID `below-{id}`. */
  below?: (row: Row) => ReactNode
  /** Marks a row for tests. */
  marks?: (row: Row) => Record<`data-${string}`, string | null | undefined>
}

export function Table<Row>({ rows, id, columns, actions, below, marks }: Props<Row>) {
  const t = useT()
  const [name, ...others] = columns.filter((column) => column.shown !== false)
  if (!name) return null
  return (
    <table className="table cards">
      <thead>
        <tr>
          {[name, ...others].map((column) => (
            <th key={column.title} scope="col">
              {column.title}
            </th>
          ))}
          {actions && (
            <th scope="col">
              <span className="hidden">{t('column.actions')}</span>
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => {
          const more = below?.(row)
          return (
            <Fragment key={id(row)}>
              <tr {...(marks?.(row) as HTMLAttributes<HTMLTableRowElement>)}>
                <th scope="row" className={name.className}>
                  {name.cell(row)}
                </th>
                {others.map((column) => (
                  <td key={column.title} data-label={column.title} className={column.className}>
                    {column.cell(row)}
                  </td>
                ))}
                {actions && <td className="row-actions">{actions(row)}</td>}
              </tr>
              {more && (
                <tr id={`below-${id(row)}`}>
                  <td colSpan={others.length + (actions ? 2 : 1)}>{more}</td>
                </tr>
              )}
            </Fragment>
          )
        })}
      </tbody>
    </table>
  )
}

/** Lets a table wider than the page be scrolled, also by keys. */
export function Scrolling({ label, children }: { label: string; children: ReactNode }) {
  return (
    <div className="table-scroll" tabIndex={0} role="group" aria-label={label}>
      {children}
    </div>
  )
}

/** The rows that show what is below them, and the button that shows it. */
export function useDisclosure() {
  const [open, setOpen] = useState<readonly string[]>([])
  const isOpen = (id: string) => open.includes(id)
  const toggle = (id: string) => setOpen(isOpen(id) ? open.filter((one) => one !== id) : [...open, id])
  const disclose = (id: string, text: string) => (
    <button
      type="button"
      className="disclose"
      aria-expanded={isOpen(id)}
      aria-controls={`below-${id}`}
      onClick={() => toggle(id)}
    >
      {text}
    </button>
  )
  return { isOpen, disclose }
}
