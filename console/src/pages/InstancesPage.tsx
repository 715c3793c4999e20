import { Link, useNavigate, useSearch } from '@tanstack/react-router'
import { useMemo, useState } from 'react'
import { useHasRegions } from '../api/features'
import { useInstances, useRead, useSummaries } from '../api/queries'
import { useHasVpcs } from '../api/subnets'
import type { Etcd, EtcdHealthSummary } from '../api/types'
import { useT } from '../i18n'
import { DEFAULT_REGION, useSession } from '../session'
import { usePermit } from '../ui/usePermit'
import { addressesOf } from './addresses'
import { AddressList } from './AddressList'
import { DeletedInstances } from './DeletedInstances'
import { AttachCluster } from './external/AttachCluster'
import { isExternal } from './external/external'
import { fleet, grade, GRADES, ORDERS, type Row } from './fleet'
import { isUnobserved } from './health'
import { bytes } from './snapshots/backups'
import { ImportSnapshot } from './snapshots/ImportSnapshot'
import { matches, type ListSearch } from './match'
import { ProductionGaps } from './ProductionGaps'
import { Trouble } from './Trouble'
import { Pager } from '../ui/Pager'
import { Select } from '../ui/Select'
import { RegionSelect } from '../ui/Shell'
import { Empty, Failure, Waiting } from '../ui/States'
import { InstanceStatus, statusOf } from '../ui/Status'
import { Input } from '../ui/Input'
import { Scrolling, Table } from '../ui/Table'
import { Time } from '../ui/Time'
import { Button, RowButton } from '../ui/td'
import { runningVersion } from './runningVersion'

/** How many rows are shown at once: drawing hundreds again and again would keep the browser busy. */
const ROWS = 25

export function InstancesPage() {
  const t = useT()
  const instances = useInstances()
  const quota = useRead('DescribeEtcdQuota', {}, { staleTime: 60_000 }).data?.QuotaLimit
  const search = useSearch({ from: '/shell/instances' })
  const navigate = useNavigate({ from: '/instances' })
  const [page, setPage] = useState(0)
  const [importing, setImporting] = useState(false)
  const [attaching, setAttaching] = useState(false)
  const all = instances.data
  const summaries = useSummaries()
  const rows = useMemo(() => fleet(all ?? [], summaries ?? [], search.order), [all, summaries, search.order])
  const found = rows.filter((row) => matches(row, search) && (!search.health || grade(row) === search.health))
  const pages = Math.max(1, Math.ceil(found.length / ROWS))
  const current = Math.min(page, pages - 1)
  const narrow = (change: ListSearch) => {
    setPage(0)
    void navigate({ search: (before) => ({ ...before, ...change }), replace: true })
  }

  return (
    <>
      <div className="heading">
        <h1>{t('instances.title')}</h1>
        {all && (
          <span className="quiet">
            {quota === undefined ? all.length : t('instances.quota', { count: all.length, limit: quota })}
          </span>
        )}
        <div className="heading-actions">
          <Button needs="ImportEtcdSnapshot" variant="outline" onClick={() => setImporting(true)}>
            {t('import.title')}
          </Button>
          <Button needs="AttachEtcdCluster" variant="outline" onClick={() => setAttaching(true)}>
            {t('external.attach')}
          </Button>
          <CreateLink />
        </div>
      </div>
      {importing && <ImportSnapshot onClose={() => setImporting(false)} />}
      {attaching && <AttachCluster onClose={() => setAttaching(false)} />}
      {instances.error && <Failure error={instances.error} retry={() => void instances.refetch()} />}
      {instances.isPending && <Waiting />}
      {all?.length === 0 && (
        <Empty title={t('instances.none')} action={<CreateLink />}>
          {t('instances.noneHint')}
        </Empty>
      )}
      {all && all.length > 0 && (
        <>
          <Counts all={rows} search={search} narrow={narrow} />
          <Filters all={all} search={search} narrow={narrow} />
          {found.length === 0 ? (
            <Empty
              title={t('instances.noMatch')}
              action={
                <Button variant="outline" onClick={() => void navigate({ search: {} })}>
                  {t('instances.clear')}
                </Button>
              }
            />
          ) : (
            <Instances rows={found.slice(current * ROWS, (current + 1) * ROWS)} />
          )}
          <Pager page={current} pages={pages} onChange={setPage} />
        </>
      )}
      <DeletedInstances />
      <ProductionGaps />
      <OtherRegions />
    </>
  )
}

/** A server without configured regions accepts all of the API's, so an SDK may have created instances in another. */
function OtherRegions() {
  const t = useT()
  const region = useSession()?.region ?? DEFAULT_REGION
  const [isOpen, setOpen] = useState(false)
  if (useHasRegions()) return null
  return (
    <details className="other-regions quiet small" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{t('nav.otherRegion')}</summary>
      {isOpen && <RegionSelect region={region} />}
    </details>
  )
}

interface FiltersProps {
  all: Row[]
  search: ListSearch
  narrow: (change: ListSearch) => void
}

/** How many instances are in each state of health; each is a filter too. */
function Counts({ all, search, narrow }: FiltersProps) {
  const t = useT()
  const counted = GRADES.map((one) => ({ ...one, count: all.filter((row) => grade(row) === one.name).length }))
  return (
    <div className="counts" role="group" aria-label={t('fleet.counts')}>
      <button type="button" aria-pressed={!search.health} onClick={() => narrow({ health: '' })}>
        {t('fleet.all')} <strong>{all.length}</strong>
      </button>
      {counted
        .filter(({ name, count }) => count > 0 || name === search.health)
        .map(({ name, label, tone, count }) => (
          <button key={name} type="button" aria-pressed={search.health === name} onClick={() => narrow({ health: name })}>
            <span className={`status status-${tone}`}>{t(label)}</span> <strong>{count}</strong>
          </button>
        ))}
    </div>
  )
}

function Filters({ all, search, narrow }: FiltersProps) {
  const t = useT()
  const hasVpcs = useHasVpcs()
  const some = (values: string[], chosen: string | undefined) => [...new Set([...values, ...(chosen ? [chosen] : [])])].sort()
  const statuses = some(all.map((instance) => statusOf(instance, instance.health)), search.status)
  const vpcs = some(all.map((instance) => instance.VpcId), search.vpc)
  return (
    <div className="filters" role="search">
      <Input
        aria-label={t('instances.search')}
        placeholder={t('instances.search')}
        value={search.q ?? ''}
        onChange={(q) => narrow({ q })}
        type="search"
      />
      <Select
        aria-label={t('instances.filterStatus')}
        value={search.status ?? ''}
        onChange={(status) => narrow({ status })}
        choices={[
          { value: '', label: t('instances.anyStatus') },
          ...statuses.map((value) => ({ value, label: t.word('status', value) })),
        ]}
      />
      {(hasVpcs || search.vpc) && (
        <Select
          aria-label={t('instances.filterVpc')}
          value={search.vpc ?? ''}
          onChange={(vpc) => narrow({ vpc })}
          choices={[{ value: '', label: t('instances.anyVpc') }, ...vpcs.map((value) => ({ value, label: value }))]}
        />
      )}
      <Select
        aria-label={t('fleet.sort')}
        value={search.order ?? ''}
        onChange={(order) => narrow({ order })}
        choices={ORDERS.map(({ name, label }) => ({ value: name, label: t(label) }))}
      />
    </div>
  )
}

function Instances({ rows }: { rows: Row[] }) {
  const t = useT()
  const navigate = useNavigate()
  const hasVpcs = useHasVpcs()
  return (
    <Scrolling label={t('instances.title')}>
      <Table
        rows={rows}
        id={(instance) => instance.InstanceId}
        columns={[
          {
            title: t('column.instance'),
            cell: (instance) => (
              <>
                <Link to="/instances/$id" params={{ id: instance.InstanceId }}>
                  {instance.Name}
                </Link>
                <div className="quiet mono small">{instance.InstanceId}</div>
                {isExternal(instance) && <span className="pill">{t('external.label')}</span>}
              </>
            ),
          },
          { title: t('column.health'), cell: (instance) => <Health summary={instance.health} /> },
          { title: t('column.status'), cell: (instance) => <InstanceStatus instance={instance} health={instance.health} /> },
          { title: t('column.version'), cell: runningVersion },
          { title: t('column.members'), cell: (instance) => <MemberCount instance={instance} /> },
          { title: t('fleet.size'), cell: (instance) => bytes(instance.health?.DatabaseSize) },
          { title: t('fleet.backup'), cell: (instance) => <Time at={instance.health?.LastBackupAt} /> },
          {
            title: t('column.endpoint'),
            cell: (instance) => (
              <div>
                <Addresses instance={instance} />
                {hasVpcs && !isExternal(instance) && <div className="quiet mono small">{instance.VpcId}</div>}
              </div>
            ),
          },
        ]}
        actions={(instance) => !isExternal(instance) && (
          <RowButton
            className="row-link"
            aria-label={t('instances.connectTo', { name: instance.Name })}
            onClick={() => void navigate({ to: '/instances/$id/connect', params: { id: instance.InstanceId } })}
          >
            {t('instance.connect')}
          </RowButton>
        )}
      />
    </Scrolling>
  )
}

function Addresses({ instance }: { instance: Row }) {
  if (isExternal(instance)) return <span className="mono small pre">{instance.Endpoint?.replaceAll(',', '\n')}</span>
  const addresses = addressesOf(instance.Endpoint, instance.health?.PublicEndpoint, location.hostname)
  return addresses.length > 0 ? <AddressList addresses={addresses} /> : <span className="quiet">–</span>
}

/** What is wrong, if anything, beside the word for what is being done. */
function Health({ summary }: { summary: EtcdHealthSummary | undefined }) {
  const t = useT()
  if (summary?.Trouble) return <Trouble summary={summary} />
  return summary?.Healthy ? <span>{t('instances.well')}</span> : <span className="quiet">–</span>
}

function MemberCount({ instance }: { instance: Etcd }) {
  const t = useT()
  const members = instance.Members ?? []
  if (isUnobserved(members)) return <span className="strong">{t('instances.unknown', { size: members.length })}</span>
  const running = members.filter((member) => member.Status === 'Running').length
  return (
    <span className={running === members.length ? '' : 'strong'}>
      {t('instances.running', { running, size: members.length })}
    </span>
  )
}

function CreateLink() {
  const t = useT()
  const denied = usePermit('CreateEtcdInstance')
  if (denied) return <Button {...denied}>{t('instances.create')}</Button>
  return (
    <Link to="/instances/new" className="button-link">
      {t('instances.create')}
    </Link>
  )
}
