// The totals and the tables of a keyspace analysis. The server has already escaped the names.

import type { EtcdKeyspace, EtcdSpace, EtcdSpaceRow, EtcdSpaceTable } from '../../api/types'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Table } from '../../ui/Table'
import { Time } from '../../ui/Time'
import { bytes } from '../snapshots/backups'

const TITLES = {
  resources: 'space.kind.resources',
  namespaces: 'space.kind.namespaces',
  namespaced_resources: 'space.kind.namespaced_resources',
  prefixes: 'space.kind.prefixes',
  largest_keys: 'space.kind.largest_keys',
  history: 'space.kind.history',
  leases: 'space.kind.leases',
} as const

const total = (usage: EtcdSpace) => usage.Bytes + usage.OldBytes
const signed = (change: number, format: (size: number) => string = String) =>
  `${change < 0 ? '−' : '+'}${format(Math.abs(change))}`

export function Totals({
  name,
  takenAt,
  prefix,
  analysis,
}: {
  name: string
  takenAt: string
  prefix: string
  analysis: EtcdKeyspace
}) {
  const t = useT()
  const { Usage: usage, Growth: growth } = analysis
  return (
    <section className="card stack" aria-labelledby="space-totals">
      <h2 id="space-totals">{t('space.of', { name })}</h2>
      <dl className="facts">
        <dt>{t('space.taken')}</dt>
        <dd>
          <Time at={takenAt} />
        </dd>
        <dt>{t('space.database')}</dt>
        <dd>
          {t('space.databaseValue', { size: bytes(analysis.DatabaseBytes), revision: String(analysis.Revision) })}
        </dd>
        <dt>{t('space.free')}</dt>
        <dd>{t('space.freeValue', { size: bytes(analysis.FreeBytes) })}</dd>
        <dt>{t('space.kind.leases')}</dt>
        <dd>{analysis.LeaseCount}</dd>
        <dt>{prefix ? t('space.keysBelow', { prefix }) : t('space.keys')}</dt>
        <dd>{t('space.keysValue', { count: usage.KeyCount, size: bytes(usage.Bytes), leased: usage.LeasedCount })}</dd>
        <dt>{t('space.oldRevisions')}</dt>
        <dd>{t('space.oldValue', { count: usage.OldRevisions, size: bytes(usage.OldBytes) })}</dd>
        {growth && (
          <>
            <dt>{t('space.growth')}</dt>
            <dd>
              {t('space.growthValue', {
                size: signed(growth.Bytes, bytes),
                keys: signed(growth.KeyCount),
                database: signed(analysis.DatabaseGrowthBytes ?? 0, bytes),
              })}
            </dd>
          </>
        )}
      </dl>
    </section>
  )
}

export function UsageTable({ table, onPrefix }: { table: EtcdSpaceTable; onPrefix: (prefix: string) => void }) {
  const t = useT()
  const kind = table.Kind in TITLES ? (table.Kind as keyof typeof TITLES) : undefined
  const isGroup = !['largest_keys', 'history', 'leases'].includes(table.Kind)
  const isCompared = table.Rows.some((row) => row.Growth)
  const rows: EtcdSpaceRow[] =
    total(table.Rest) > 0 ? [...table.Rows, { Name: t('space.rest'), Usage: table.Rest }] : table.Rows
  const name = ({ Name, Prefix }: EtcdSpaceRow) => {
    if (!Prefix) return Name || t(kind === 'namespaces' ? 'space.clusterScope' : 'space.noPrefix')
    return (
      <button type="button" className="link-button" title={Prefix} onClick={() => onPrefix(Prefix)}>
        {Name || Prefix}
      </button>
    )
  }
  return (
    <section className="card stack" aria-labelledby={`space-${table.Kind}`}>
      <h2 id={`space-${table.Kind}`}>{kind ? t(TITLES[kind]) : table.Kind}</h2>
      {table.MaxErrorBytes > 0 && (
        <Alert theme="warning" message={t('space.approximate', { size: bytes(table.MaxErrorBytes) })} />
      )}
      <Table
        rows={rows}
        id={(row) => String(rows.indexOf(row))}
        columns={[
          { title: t('space.name'), className: 'mono wrap', cell: name },
          {
            title: t('space.namespace'),
            className: 'mono wrap',
            shown: kind === 'namespaced_resources',
            cell: (row) => (row.Namespace === '' ? t('space.clusterScope') : row.Namespace),
          },
          { title: t('space.growth'), shown: isCompared, cell: (row) => row.Growth && signed(row.Growth.Bytes, bytes) },
          { title: t('space.newKeys'), shown: isCompared, cell: (row) => row.Growth && signed(row.Growth.KeyCount) },
          { title: t('space.size'), cell: (row) => bytes(total(row.Usage)) },
          { title: t('space.keys'), shown: isGroup || kind === 'leases', cell: (row) => row.Usage.KeyCount },
          { title: t('space.current'), shown: isGroup, cell: (row) => bytes(row.Usage.Bytes) },
          {
            title: t('space.oldRevisions'),
            shown: isGroup || kind === 'history',
            cell: (row) => row.Usage.OldRevisions,
          },
          { title: t('space.old'), shown: isGroup, cell: (row) => bytes(row.Usage.OldBytes) },
          { title: t('space.ttl'), shown: kind === 'leases', cell: (row) => row.GrantedSeconds },
        ]}
      />
    </section>
  )
}
