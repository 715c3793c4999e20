import { useCreation, useHealth, useInternet, useSummaries, useTasks } from '../../api/queries'
import { useHasVpcs } from '../../api/subnets'
import type { Etcd, EtcdActivity, EtcdCondition } from '../../api/types'
import { useT } from '../../i18n'
import { exactTime } from '../../ui/moments'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Failure, Waiting } from '../../ui/States'
import { ExactTime } from '../../ui/Time'
import { addressesOf } from '../addresses'
import { AddressList } from '../AddressList'
import { BackupsCard } from '../backups/NewestData'
import { isExternal } from '../external/external'
import { adviceOf, capitalized, problemTitle, reasonLines } from '../health'
import { Reason } from '../Reason'
import { runningVersion } from '../runningVersion'
import { Steps } from '../Steps'
import { ChiefCharts } from './ChiefCharts'
import { useShownInstance } from './context'
import { DataCard } from './DataCard'
import { Silences } from './Silences'
import { Topology } from './Topology'
import { UnderWay } from './UnderWay'

export function Overview() {
  const t = useT()
  const instance = useShownInstance()
  const hasVpcs = useHasVpcs()
  const internet = useInternet(instance.InstanceId).data
  const addresses = addressesOf(instance.Endpoint, internet?.Open ? internet.Endpoint : null, location.hostname)
  return (
    <div className="columns">
      <div className="stack aside">
        <Health id={instance.InstanceId} />
        <Silences id={instance.InstanceId} />
        {internet?.Open && internet.Anonymous && (
          <Alert theme="warning" message={t('facts.anonymous', { networks: internet.AllowedNetworks?.join(', ') ?? '' })} />
        )}
        <section className="card" aria-labelledby="facts">
          <h2 id="facts">{t('facts.title')}</h2>
          <dl className="facts">
            <dt>{t('column.endpoint')}</dt>
            {isExternal(instance) ? (
              <dd className="mono pre">{instance.Endpoint?.replaceAll(',', '\n')}</dd>
            ) : (
              <dd>{instance.Endpoint ? <AddressList addresses={addresses} /> : t('facts.noEndpoint')}</dd>
            )}
            <dt>{t('column.version')}</dt>
            <dd>
              {runningVersion(instance)}
              <VersionNotice id={instance.InstanceId} />
            </dd>
            <dt>{t('column.members')}</dt>
            <dd>{instance.Members?.length ?? 0}</dd>
            {hasVpcs && !isExternal(instance) && (
              <>
                <dt>{t('column.vpc')}</dt>
                <dd className="mono">{instance.VpcId}</dd>
              </>
            )}
            <Owner id={instance.InstanceId} />
            <dt>{t('facts.protection')}</dt>
            <dd>{t(instance.DeletionProtection ? 'common.on' : 'common.off')}</dd>
            {instance.Description && (
              <>
                <dt>{t('form.description')}</dt>
                <dd className="pre">{instance.Description}</dd>
              </>
            )}
          </dl>
        </section>
      </div>
      <div className="stack">
        <Progress instance={instance} />
        <DataCard instance={instance} />
        <section className="card" aria-labelledby="topology">
          <h2 id="topology">{t('column.members')}</h2>
          <Topology instance={instance} />
        </section>
        <BackupsCard id={instance.InstanceId} />
        <ChiefCharts id={instance.InstanceId} />
      </div>
    </div>
  )
}

function Owner({ id }: { id: string }) {
  const t = useT()
  const owner = useHealth(id).data?.Owner
  if (!owner) return null
  const resource = `${owner.Namespace}/${owner.Name}`
  const text = owner.Retained ? t('facts.retained', { resource }) : resource
  return (
    <>
      <dt>{t('facts.owner')}</dt>
      <dd>{owner.Name ? text : t('facts.assigned', { namespace: owner.Namespace })}</dd>
    </>
  )
}

function VersionNotice({ id }: { id: string }) {
  const health = useHealth(id).data
  if (!health?.VersionNotice || health.VersionNeedsAction === false) return null
  return (
    <div className="quiet small" data-version-notice title={health.Conditions?.find(({ Type }) => Type === 'VersionSupported')?.Reason}>
      <Prose text={health.VersionNotice} />
    </div>
  )
}

/** What is being done to the instance now. */
function Progress({ instance }: { instance: Etcd }) {
  const t = useT()
  const tasks = useTasks(instance.InstanceId)
  const newest = tasks.data?.[0]
  const isCreation = newest ? newest.TaskType === 'create_instance' : instance.Status === 'creating'
  const creation = useCreation(instance.InstanceId, isCreation && !isExternal(instance))
  const underWay = newest?.LifeState === 'process' || instance.Status === 'creating'
  // A creation stays in sight until something else has been done: its steps say how the cluster came to be.
  if (isCreation && creation.data && (underWay || newest?.LifeState === 'failed' || tasks.data?.length === 1)) {
    return (
      <section className={underWay || newest?.LifeState === 'failed' ? 'card' : 'card last'} aria-labelledby="progress">
        <h2 id="progress">{t('progress.creation')}</h2>
        <Steps steps={creation.data} />
      </section>
    )
  }
  return newest && underWay ? <UnderWay task={newest} /> : null
}

function Health({ id }: { id: string }) {
  const t = useT()
  const health = useHealth(id)
  // After a failed refresh the last answer is out of date.
  const current = health.error ? undefined : health.data
  const conditions = current?.Conditions ?? []
  const bad = conditions
    .filter((condition) => !condition.Holds && !condition.CausedBy)
    .filter((condition) => !(condition.Type === 'VersionSupported' && current?.VersionNotice))
    .sort((a, b) => Number(b.Type === current?.MainCondition) - Number(a.Type === current?.MainCondition))
  const summary = useSummaries(id)?.[0]
  // The banner above the tabs already has the title and the cause of an outage.
  const hasBanner = Boolean(summary?.Trouble)
  const isOutage = hasBanner && conditions.some((condition) => condition.Type === 'Quorum' && !condition.Holds)
  const good = conditions.filter((condition) => condition.Holds)
  return (
    <section className="card" aria-labelledby="health" data-healthy={current?.Healthy}>
      <h2 id="health">{t('health.title')}</h2>
      {health.isPending && <Waiting />}
      {health.error && <Failure error={health.error} retry={() => void health.refetch()} />}
      {current && conditions.length === 0 && <p className="quiet">{t('health.unknown')}</p>}
      {current?.StaleSince && (
        <Alert theme="warning" message={t('health.stale', { time: exactTime(current.StaleSince) })} />
      )}
      {current?.Hibernation && <p className="status status-idle">{t.word('hibernation', current.Hibernation)}</p>}
      {current?.Activity && !(isOutage && current.Activity.Waiting) && <Activity activity={current.Activity} />}
      <ul className="conditions" aria-live="polite">
        {bad.map((condition) => (
          <ConditionRow
            key={condition.Type}
            condition={condition}
            onlyAdvice={isOutage && condition.Type === current?.MainCondition && condition.Advice !== ''}
          />
        ))}
      </ul>
      {good.length > 0 && (
        <details className="holding">
          <summary>
            <span className="status status-good">
              {t(bad.length === 0 && !current?.Hibernation ? 'health.allHold' : 'health.othersHold', { count: good.length })}
            </span>
          </summary>
          {current?.VersionNeedsAction === false && (
            <p className="quiet small" data-version-remark>
              <Prose text={current.VersionNotice} />
            </p>
          )}
          <ul className="conditions">
            {good.map((condition) => (
              <ConditionRow key={condition.Type} condition={condition} />
            ))}
          </ul>
        </details>
      )}
    </section>
  )
}

/** What the service does or waits for, and why. */
function Activity({ activity }: { activity: EtcdActivity }) {
  const t = useT()
  return (
    <div className="activity" data-rule={activity.Rule}>
      <div className="inline">
        <strong>{t(activity.Waiting ? 'health.waiting' : 'health.doing')}</strong>
        <span className="quiet small">
          <ExactTime at={activity.Since} />
        </span>
      </div>
      <div className="small">
        <Prose text={activity.Purpose} />
      </div>
      {activity.Reason && <div className="small quiet"><Reason of={activity} text={t('health.because', { reason: activity.Reason })} /></div>}
    </div>
  )
}

interface ConditionRowProps {
  condition: EtcdCondition
  onlyAdvice?: boolean
}

function ConditionRow({ condition, onlyAdvice = false }: ConditionRowProps) {
  const t = useT()
  const members = useShownInstance().Members ?? []
  const isPlanned = condition.Planned === true
  const failing = isPlanned ? 'busy' : 'bad'
  const problem = condition.Title ? capitalized(condition.Title) : problemTitle(t, condition.Type, members)
  const title = condition.Holds ? t.word('condition', condition.Type) : problem
  const reason = reasonLines(condition, title)
  return (
    <li className={condition.Holds || isPlanned ? 'condition' : 'condition condition-bad'} data-condition={condition.Type}>
      {!onlyAdvice && (
        <div className="inline">
          <span className={`status status-${condition.Holds ? 'good' : failing}`}>
            {title}
            {condition.Holds && <span className="hidden"> {t('health.holds')}</span>}
          </span>
          <span className="quiet small">
            <ExactTime at={condition.Since} />
          </span>
        </div>
      )}
      {reason && !onlyAdvice && <div className="cause small"><Reason of={condition} text={reason} /></div>}
      {condition.Advice && (
        <div className="small advice">
          <strong>{t('health.advice')}</strong> <Prose text={adviceOf(condition)} />
        </div>
      )}
    </li>
  )
}
