// The fields of a structure, those of nested ones below them.

import { resolve, type Node, type Schema } from '../../api/schema'
import { useT } from '../../i18n'
import { Prose } from '../../ui/Prose'
import { Scrolling, Table } from '../../ui/Table'

interface Row {
  path: string
  type: string
  required: boolean
  description: string
  limits: string
}

/** Deeper than the API goes; a structure that held itself would have no end. */
const DEPTH = 6

export function rows(schema: Schema, node: Node, prefix = '', depth = 0): Row[] {
  const target = resolve(schema, node)
  return Object.entries(target.properties ?? {}).flatMap(([name, property]) => {
    const inner = resolve(schema, property)
    const item = inner.type === 'array' ? resolve(schema, inner.items ?? {}) : undefined
    const path = `${prefix}${name}`
    const row: Row = {
      path,
      type: item ? `${item.type ?? ''}[]` : (inner.type ?? ''),
      required: target.required?.includes(name) === true,
      description: property.description ?? inner.description ?? '',
      limits: limits(item ?? inner),
    }
    const nested = item?.properties ? item : inner.properties ? inner : undefined
    const below = nested && depth < DEPTH ? rows(schema, nested, `${path}${item ? '[]' : ''}.`, depth + 1) : []
    return [row, ...below]
  })
}

function limits(node: Node): string {
  if (node.enum) return node.enum.join(' | ')
  if (node.type === 'integer' && Math.abs(node.maximum ?? Infinity) < 2 ** 53) return `${node.minimum} – ${node.maximum}`
  if (node['x-format']) return node['x-format']
  return ''
}

export function FieldTable({ schema, node, label }: { schema: Schema; node: Node; label: string }) {
  const t = useT()
  const found = rows(schema, node)
  if (found.length === 0) return <p className="quiet">{t('explorer.noFields')}</p>
  return (
    <Scrolling label={label}>
      <Table
        rows={found}
        id={(row) => row.path}
        columns={[
          {
            title: t('column.field'),
            className: 'mono small field-path',
            cell: (row) => (
              <>
                {row.path}
                {row.required && <span className="required"> *</span>}
              </>
            ),
          },
          { title: t('column.type'), className: 'mono small', cell: (row) => row.type },
          {
            title: t('column.meaning'),
            cell: (row) => (
              <div className="wrap">
                <Prose text={row.description} />
                {row.limits && <div className="quiet small mono">{row.limits}</div>}
              </div>
            ),
          },
        ]}
      />
    </Scrolling>
  )
}
