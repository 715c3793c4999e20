import { Link, Outlet, useParams } from '@tanstack/react-router'
import { useInstance, useSummaries } from '../../api/queries'
import { useHasAction } from '../../api/schema'
import { useT } from '../../i18n'
import { Copyable } from '../../ui/Copy'
import { Empty, Failure, Waiting } from '../../ui/States'
import { Status } from '../../ui/Status'
import { RestoreWarnings } from '../backups/RestoreWarnings'
import { isExternal } from '../external/external'
import { MigrationNotice } from '../external/MigrationNotice'
import { Banner, Hibernated } from '../outage/Banner'
import { InstanceContext } from './context'
import { FailedTask } from './FailedTask'

export function InstancePage() {
  const t = useT()
  const { id } = useParams({ from: '/shell/instances/$id' })
  const instance = useInstance(id)
  const tellsEvents = useHasAction('DescribeEtcdEvents')
  const health = useSummaries(id)?.[0]
  const shown = instance.data
  if (instance.isPending) return <Waiting />
  if (shown === null) {
    return (
      <>
        <RestoreWarnings id={id} />
        <FailedTask key={id} id={id} />
        <Empty title={t('instance.gone', { id })} action={<Link to="/instances">{t('instances.back')}</Link>}>
          {t('instance.goneHint')}
        </Empty>
      </>
    )
  }
  if (!shown) {
    return (
      <div className="stack">
        <RestoreWarnings id={id} />
        <Failure error={instance.error} retry={() => void instance.refetch()} />
      </div>
    )
  }
  const isHosted = !isExternal(shown)
  return (
    <InstanceContext value={shown}>
      <p className="crumbs">
        <Link to="/instances">{t('instances.title')}</Link>
      </p>
      <div className="heading">
        <h1>{shown.Name}</h1>
        <Status of="status" value={shown.Status} />
        <Copyable text={shown.InstanceId} />
        {isHosted ? (
          <Link to="/instances/$id/connect" params={{ id }} className="button-link heading-action">
            {t('instance.connect')}
          </Link>
        ) : (
          <span className="status status-warn heading-action">{t('external.label')}</span>
        )}
      </div>
      {instance.error && <Failure error={instance.error} retry={() => void instance.refetch()} />}
      <div className="headline" aria-live="polite">
        {health?.Trouble && <Banner summary={health} />}
        {shown.Status === 'hibernated' && <Hibernated />}
        <MigrationNotice />
        <RestoreWarnings id={id} />
      </div>
      <nav className="subnav" aria-label={t('instance.views')}>
        <Link to="/instances/$id" params={{ id }} activeOptions={{ exact: true }}>
          {t('instance.overview')}
        </Link>
        {isHosted && (
          <Link to="/instances/$id/connect" params={{ id }}>
            {t('instance.connect')}
          </Link>
        )}
        <Link to="/instances/$id/metrics" params={{ id }} search={{}}>
          {t('instance.metrics')}
        </Link>
        <Link to="/instances/$id/load" params={{ id }}>
          {t('load.title')}
        </Link>
        <Link to="/instances/$id/configuration" params={{ id }}>
          {t('instance.configuration')}
        </Link>
        {isHosted && (
          <Link to="/instances/$id/access" params={{ id }}>
            {t('instance.access')}
          </Link>
        )}
        <Link to="/instances/$id/keys" params={{ id }} search={{}}>
          {t('instance.keys')}
        </Link>
        <Link to="/instances/$id/space" params={{ id }}>
          {t('space.title')}
        </Link>
        <Link to="/instances/$id/backups" params={{ id }}>
          {t('instance.backups')}
        </Link>
        <Link to="/instances/$id/tasks" params={{ id }}>
          {t('instance.tasks')}
        </Link>
        {tellsEvents && (
          <Link to="/instances/$id/events" params={{ id }} search={{}}>
            {t('instance.events')}
          </Link>
        )}
        {isHosted && (
          <Link to="/instances/$id/logs" params={{ id }}>
            {t('logs.title')}
          </Link>
        )}
      </nav>
      <FailedTask key={id} id={id} />
      <Outlet />
    </InstanceContext>
  )
}
