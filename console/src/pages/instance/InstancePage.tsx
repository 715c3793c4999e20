import { Link, Outlet, useParams } from '@tanstack/react-router'
import { AllowedActions, usePermissions } from '../../api/caller'
import { useHasRegions } from '../../api/features'
import { useInstance, useSummaries } from '../../api/queries'
import { useT } from '../../i18n'
import { Copyable } from '../../ui/Copy'
import { Empty, Failure, Waiting } from '../../ui/States'
import { InstanceStatus } from '../../ui/Status'
import { RestoreWarnings } from '../backups/RestoreWarnings'
import { isExternal } from '../external/external'
import { MigrationNotice } from '../external/MigrationNotice'
import { Banner, Hibernated } from '../outage/Banner'
import { InstanceContext } from './context'
import { FailedTask } from './FailedTask'
import { InstanceTabs } from './InstanceTabs'

export function InstancePage() {
  const { id } = useParams({ from: '/shell/instances/$id' })
  const permissions = usePermissions(id)
  return (
    <AllowedActions value={permissions.data?.Actions}>
      <Instance id={id} hasPermissions={permissions.isFetched} />
    </AllowedActions>
  )
}

function Instance({ id, hasPermissions }: { id: string; hasPermissions: boolean }) {
  const t = useT()
  const instance = useInstance(id)
  const health = useSummaries(id)?.[0]
  const hasRegions = useHasRegions()
  const shown = instance.data
  if (instance.isPending || !hasPermissions) return <Waiting />
  if (shown === null) {
    return (
      <>
        <RestoreWarnings id={id} />
        <FailedTask key={id} id={id} />
        <Empty title={t('instance.gone', { id })} action={<Link to="/instances">{t('instances.back')}</Link>}>
          {t('instance.goneHint')} {hasRegions && t('instance.otherRegion')}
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
        <InstanceStatus instance={shown} health={health} />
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
        <Banner key={id} summary={health} />
        {shown.Status === 'hibernated' && <Hibernated />}
        <MigrationNotice />
        <RestoreWarnings id={id} />
      </div>
      <InstanceTabs id={id} isHosted={isHosted} />
      <FailedTask key={id} id={id} />
      <Outlet />
    </InstanceContext>
  )
}
