// Changes and reads of secrets, with their users and results.

import { useInfiniteQuery } from '@tanstack/react-query'
import { Link, useNavigate, useSearch } from '@tanstack/react-router'
import { call } from '../api/client'
import type { EtcdAuditRecord } from '../api/types'
import { useHasRegions } from '../api/features'
import { useT } from '../i18n'
import { useSession } from '../session'
import { Code, Copyable } from '../ui/Copy'
import { Input } from '../ui/Input'
import { Prose } from '../ui/Prose'
import { SearchInput } from '../ui/SearchInput'
import { Empty, Failure, Waiting } from '../ui/States'
import { Scrolling, Table, useDisclosure } from '../ui/Table'
import { Button, Checkbox } from '../ui/td'
import { ExactTime } from '../ui/Time'
import { given } from '../ui/useForm'
import { indented } from './keys/text'
import { InstanceName } from './InstanceName'

const PAGE = 50
const INSTANCE_ID = /^etcd-[a-z0-9]{8}$/

export function AuditPage() {
  const t = useT()
  const session = useSession()
  const { instance, user, action, key, changes = true } = useSearch({ from: '/shell/audit' })
  const navigate = useNavigate({ from: '/audit' })
  const narrow = (change: { instance?: string; user?: string; action?: string; key?: string; changes?: boolean }) =>
    void navigate({ search: (before) => ({ ...before, ...change }), replace: true })
  const named = instance?.trim() ?? ''
  const filters = given({
    ...(INSTANCE_ID.test(named) ? { InstanceId: named } : { InstanceName: named }),
    User: user,
    ActionName: action?.trim(),
    KeyContains: key,
    OnlyChanges: changes || undefined,
  })
  const log = useInfiniteQuery({
    queryKey: [session?.region, 'audit', filters],
    queryFn: ({ pageParam, signal }) =>
      call('DescribeEtcdAuditLog', { Limit: PAGE, ...filters, ...given({ Before: pageParam }) }, signal),
    initialPageParam: '',
    getNextPageParam: (page) => page.Next ?? undefined,
    enabled: session !== undefined,
  })
  const records = log.data?.pages.flatMap((page) => page.Records ?? []) ?? []
  return (
    <>
      <div className="heading">
        <h1>{t('audit.title')}</h1>
        <span className="quiet">{t('audit.hint')}</span>
      </div>
      <div className="filters" role="search">
        <SearchInput label={t('audit.instance')} applied={instance ?? ''} onApply={(text) => narrow({ instance: text || undefined })} />
        <SearchInput label={t('audit.action')} applied={action ?? ''} onApply={(text) => narrow({ action: text || undefined })} />
        <SearchInput label={t('keys.key')} applied={key ?? ''} onApply={(text) => narrow({ key: text || undefined })} />
        <Input
          aria-label={t('audit.user')}
          placeholder={t('audit.who')}
          value={user ?? ''}
          onChange={(text) => narrow({ user: text || undefined })}
          spellCheck={false}
        />
        <Checkbox checked={!changes} onChange={(withReads) => narrow({ changes: withReads ? false : undefined })}>
          {t('audit.withReads')}
        </Checkbox>
      </div>
      {log.isPending && <Waiting />}
      {log.error && <Failure error={log.error} retry={() => void log.refetch()} />}
      {log.data && records.length === 0 && !log.hasNextPage && (
        <Empty title={t('audit.none')} action={<Link to="/instances">{t('instances.back')}</Link>}>
          {t('audit.noneHint')}
        </Empty>
      )}
      {log.data?.pages[0]?.Dropped?.map((dropped) => (
        <p key={dropped.Reason} className="quiet">
          <Prose text={t('audit.dropped', { count: dropped.Count, from: dropped.From, to: dropped.To, reason: dropped.Message })} />
        </p>
      ))}
      {records.length > 0 && <Records records={records} />}
      {log.hasNextPage && (
        <div className="pages">
          <Button variant="outline" size="small" loading={log.isFetchingNextPage} onClick={() => void log.fetchNextPage()}>
            {t('audit.older')}
          </Button>
        </div>
      )}
    </>
  )
}

function Records({ records }: { records: EtcdAuditRecord[] }) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  return (
    <Scrolling label={t('audit.title')}>
      <Table
        rows={records}
        id={(record) => record.Request}
        marks={(record) => ({ 'data-action': record.Action })}
        below={(record) => isOpen(record.Request) && <Details record={record} />}
        columns={[
          { title: t('audit.action'), cell: (record) => disclose(record.Request, record.Action) },
          { title: t('column.instance'), cell: (record) => <Instance record={record} /> },
          { title: t('keys.key'), className: 'mono small wrap', cell: (record) => <Key record={record} /> },
          { title: t('audit.outcome'), cell: (record) => <Outcome record={record} /> },
          { title: t('audit.who'), cell: (record) => <Who record={record} /> },
          { title: t('audit.when'), cell: (record) => <ExactTime at={record.Time} /> },
        ]}
      />
    </Scrolling>
  )
}

function Who({ record }: { record: EtcdAuditRecord }) {
  const t = useT()
  const user = record.UserName ?? record.User
  const { Actor: actor, ActorName: person } = record
  return (
    <div>
      <bdi>{person ?? user}</bdi> <span className="quiet small">{record.SourceIp}</span>
      {person && person !== user && <div className="quiet small">{user}</div>}
      {!person && actor && actor !== user && <div className="quiet small">{t('audit.actor', { actor })}</div>}
    </div>
  )
}

function Instance({ record }: { record: EtcdAuditRecord }) {
  const { InstanceId: id, InstanceName: name } = record
  // A refused request may name anything as its instance.
  if (!id || !INSTANCE_ID.test(id)) return '–'
  return <InstanceName id={id} name={name} />
}

function Key({ record: { KeyName: name, KeyIsPrefix: isPrefix } }: { record: EtcdAuditRecord }) {
  const t = useT()
  if (name === null || name === undefined) return '–'
  return (
    <>
      <bdi>{name}</bdi>
      {isPrefix && <div className="quiet">{t(name ? 'scope.prefix' : 'scope.all')}</div>}
    </>
  )
}

function Outcome({ record }: { record: EtcdAuditRecord }) {
  const t = useT()
  const ok = record.Outcome === 'OK' || record.Outcome === 'DryRunOperation'
  if (record.DryRun) {
    return <span className="status status-idle">{ok ? t('audit.dryRun') : `${t('audit.dryRun')} · ${record.Outcome}`}</span>
  }
  return <span className={`status status-${ok ? 'good' : 'bad'}`}>{ok ? t('audit.ok') : record.Outcome}</span>
}

function Details({ record }: { record: EtcdAuditRecord }) {
  const t = useT()
  const hasRegions = useHasRegions([record.Region])
  return (
    <div className="stack facts-wide">
      {record.Message && record.Outcome !== 'DryRunOperation' && <p className="problem"><Prose text={record.Message} /></p>}
      <dl className="facts">
        <dt>{t('audit.userId')}</dt>
        <dd className="mono small">{record.User}</dd>
        {record.Actor && (
          <>
            <dt>{t('audit.identity')}</dt>
            <dd className="mono small wrap">{record.Actor}</dd>
          </>
        )}
        <dt>SecretId</dt>
        <dd className="mono small">{record.SecretId}</dd>
        {hasRegions && (
          <>
            <dt>{t('nav.region')}</dt>
            <dd>{record.Region}</dd>
          </>
        )}
        <dt>RequestId</dt>
        <dd>
          <Copyable text={record.Request} />
        </dd>
        <dt>{t('column.took')}</dt>
        <dd>{record.Milliseconds} ms</dd>
      </dl>
      {record.Parameters && <Code code={indented(record.Parameters) ?? record.Parameters} label={t('explorer.request')} />}
      {record.Withheld ? <p className="quiet">{t('audit.withheld')}</p> : record.Truncated && <p className="quiet">{t('audit.truncated')}</p>}
    </div>
  )
}
