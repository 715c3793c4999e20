// Who loads an instance: its clients, its busiest keys and its slow requests.

import { useQuery, useQueryClient } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { useState } from 'react'
import { call } from '../../api/client'
import { useRead } from '../../api/queries'
import type { EtcdWriteLoad } from '../../api/types'
import { seconds } from '../../charts/list'
import { useT } from '../../i18n'
import { useSession } from '../../session'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { Failure, Waiting } from '../../ui/States'
import { Scrolling, Table } from '../../ui/Table'
import { Time } from '../../ui/Time'
import { Button } from '../../ui/td'
import { Warnings } from '../../ui/Warnings'
import { isExternal } from '../external/external'
import { Coverage, WithArchive } from '../history/Coverage'
import { useShownInstance } from '../instance/context'
import { bytes } from '../snapshots/backups'

const PERIODS = { '900': 'metrics.15m', '3600': 'metrics.1h', '86400': 'load.day' } as const

export function Load() {
  const t = useT()
  const instance = useShownInstance()
  const id = instance.InstanceId
  // cetcd has neither the endpoint nor the logs of an attached cluster.
  const isHosted = !isExternal(instance)
  const [period, setPeriod] = useState('900')
  const [typed, setTyped] = useState('')
  const [prefix, setPrefix] = useState('')
  const queries = useQueryClient()
  const filter = { id, period: Number(period), prefix }
  return (
    <div className="stack">
      {isHosted && (
        <Card title={t('load.clients')} orders={['total', 'in', 'out', 'connections']}>
          {(order) => <Clients id={id} order={order} />}
        </Card>
      )}
      <form
        className="filters"
        onSubmit={(event) => {
          event.preventDefault()
          if (typed === prefix) void queries.invalidateQueries()
          setPrefix(typed)
        }}
      >
        <Input
          aria-label={t('keys.prefix')}
          placeholder={t('keys.prefix')}
          value={typed}
          onChange={setTyped}
          spellCheck={false}
        />
        <Select
          aria-label={t('metrics.range')}
          value={period}
          onChange={setPeriod}
          choices={Object.entries(PERIODS).map(([value, label]) => ({ value, label: t(label) }))}
        />
        <Button type="submit" variant="outline">
          {t('keys.refresh')}
        </Button>
      </form>
      <Card title={t('load.busy')} orders={['writes', 'bytes']}>
        {(order) => (
          <WithArchive id={id}>
            <BusyKeys {...filter} order={order} />
          </WithArchive>
        )}
      </Card>
      {isHosted && (
        <Card title={t('load.slow')} orders={['time', 'count', 'size']}>
          {(order) => <SlowRequests {...filter} order={order} />}
        </Card>
      )}
    </div>
  )
}

interface CardProps<Order> {
  title: string
  orders: [Order, ...Order[]]
  children: (order: Order) => ReactNode
}

function Card<Order extends string>({ title, orders, children }: CardProps<Order>) {
  const t = useT()
  const [order, setOrder] = useState(orders[0])
  return (
    <section className="card stack" aria-label={title}>
      <div className="bar">
        <h2>{title}</h2>
        <div>
          <Select
            aria-label={t('fleet.sort')}
            value={order}
            onChange={(next) => setOrder(next as Order)}
            choices={orders.map((value) => ({ value, label: t.word('sort', value) }))}
          />
        </div>
      </div>
      {children(order)}
    </section>
  )
}

function Clients({ id, order }: { id: string; order: 'total' | 'in' | 'out' | 'connections' }) {
  const t = useT()
  const { data, error } = useRead('DescribeEtcdClients', { InstanceId: id, SortBy: order }, { interval: 3000 })
  if (error) return <Failure error={error} />
  if (!data) return <Waiting />
  return (
    <>
      {data.MissingProxies.length > 0 && (
        <Alert theme="warning" message={t('load.missing', { proxies: data.MissingProxies.join(', ') })} />
      )}
      {data.Clients.length === 0 ? (
        <p>{t('load.noClients')}</p>
      ) : (
        <Table
          rows={data.Clients}
          id={(client) => client.Address ?? ''}
          columns={[
            { title: t('load.address'), className: 'mono', cell: (client) => client.Address ?? t('load.others') },
            { title: t('load.connections'), cell: (client) => client.Connections },
            { title: t('load.in'), cell: (client) => `${bytes(client.BytesInPerSecond)}/s` },
            { title: t('load.out'), cell: (client) => `${bytes(client.BytesOutPerSecond)}/s` },
          ]}
        />
      )}
      {data.TotalCount > data.Clients.length && (
        <p className="quiet">{t('load.first', { count: data.Clients.length, total: data.TotalCount })}</p>
      )}
    </>
  )
}

interface Filter<Order> {
  id: string
  /** In seconds. */
  period: number
  prefix: string
  order: Order
}

function BusyKeys({ id, period, prefix, order }: Filter<'writes' | 'bytes'>) {
  const t = useT()
  const request = { InstanceId: id, Prefix: prefix, SortBy: order }
  const { data, error } = useQuery({
    queryKey: [useSession()?.region, 'busy', request, period],
    queryFn: ({ signal }) =>
      call('DescribeEtcdBusyKeys', { ...request, From: new Date(Date.now() - period * 1000).toISOString() }, signal),
    refetchInterval: ({ state }) => (!state.error && state.data?.Coverage.Indexing ? 1000 : false),
    refetchOnWindowFocus: false,
  })
  if (error) return <Failure error={error} />
  if (!data) return <Waiting />
  const table = (title: string, rows: EtcdWriteLoad[]) => (
    <div>
      <Table
        rows={rows}
        id={(row) => row.Name}
        columns={[
          { title, className: 'mono wrap', cell: (row) => row.Name || '–' },
          { title: t('load.puts'), cell: (row) => row.Puts },
          { title: t('load.deletes'), cell: (row) => row.Deletes },
          { title: t('column.size'), cell: (row) => bytes(row.Bytes) },
        ]}
      />
    </div>
  )
  const { Earliest } = data.Coverage
  const counted = {
    ...data.Coverage,
    Earliest: Earliest && Date.parse(Earliest) < Date.parse(data.From) ? data.From : Earliest,
  }
  return (
    <>
      <Coverage coverage={counted} />
      {data.Prefixes.length === 0 ? (
        !counted.Indexing && <p>{t('history.none')}</p>
      ) : (
        <>
          <div className="row">
            {table(t('load.prefix'), data.Prefixes)}
            {table(t('history.user'), data.Users)}
          </div>
          {data.Keys && table(t('keys.key'), data.Keys)}
        </>
      )}
    </>
  )
}

function SlowRequests({ id, period, prefix, order }: Filter<'time' | 'count' | 'size'>) {
  const t = useT()
  const { data, error } = useRead(
    'DescribeEtcdSlowRequests',
    { InstanceId: id, Seconds: period, Prefix: prefix, SortBy: order },
    { staleTime: 60_000 },
  )
  if (error) return <Failure error={error} />
  if (!data) return <Waiting />
  return (
    <>
      <p className="quiet">{t('load.slowHint')}</p>
      <Warnings texts={data.Warnings} />
      {data.Groups.length === 0 ? (
        <p>{t('load.noSlow')}</p>
      ) : (
        <Scrolling label={t('load.slow')}>
          <Table
            rows={data.Groups}
            id={(group) => `${group.Operation} ${group.Prefix}`}
            columns={[
              { title: t('load.operation'), cell: (group) => group.Operation },
              { title: t('load.prefix'), className: 'mono wrap', cell: (group) => group.Prefix || '–' },
              { title: t('metric.Requests'), cell: (group) => group.Count },
              { title: t('load.total'), cell: (group) => seconds(group.TotalMilliseconds / 1000) },
              { title: t('load.longest'), cell: (group) => seconds(group.MaxMilliseconds / 1000) },
              { title: t('load.largest'), cell: (group) => bytes(group.MaxResponseBytes) },
              {
                title: t('load.clients'),
                className: 'pre',
                cell: (group) =>
                  group.Clients.map(({ Address, Count }) => `${Address ?? t('load.unknown')} (${Count})`).join('\n'),
              },
              { title: t('load.last'), cell: (group) => <Time at={group.LastTime} /> },
            ]}
          />
        </Scrolling>
      )}
      {data.TotalCount > data.Groups.length && (
        <p className="quiet">{t('load.first', { count: data.Groups.length, total: data.TotalCount })}</p>
      )}
    </>
  )
}
