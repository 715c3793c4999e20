// The overview's count of keys and gauge of the quota.

import { Link } from '@tanstack/react-router'
import { useConfiguration, useHealth, useMemberStates } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { useMetrics } from '../../charts/useMetrics'
import { useT } from '../../i18n'
import { isExternal } from '../external/external'
import { bytes } from '../snapshots/backups'
import { databaseSize, keyCount, percentage } from './figures'

const QUOTA_CONDITIONS = ['QuotaLeft', 'SpaceLeft']

export function DataCard({ instance }: { instance: Etcd }) {
  const t = useT()
  const id = instance.InstanceId
  // The count comes from the metrics, because a read of keys is audited and needs another permission.
  const metrics = useMetrics(id, 120, ['Keys'])
  const members = useMemberStates(instance)
  // After a failed refresh the last response is out of date.
  const keys = metrics.error ? undefined : keyCount(metrics.history)
  const size = members.error ? undefined : databaseSize(members.data?.Members ?? [])
  return (
    <section className="card" aria-labelledby="data">
      <div className="bar">
        <h2 id="data">{t('data.title')}</h2>
        <Link to="/instances/$id/space" params={{ id }}>
          {t('data.space')}
        </Link>
      </div>
      <dl className="figures">
        <div data-figure="keys" title={t('data.keysHint')}>
          <dt>{t('metric.Keys')}</dt>
          <dd>
            <strong>{keys === undefined ? t('data.unknown') : Math.round(keys).toLocaleString(t.language)}</strong>
          </dd>
        </div>
        <div data-figure="size">
          <dt>{t('metric.DatabaseSize')}</dt>
          <dd>
            <strong>{size === undefined ? t('data.unknown') : bytes(size)}</strong>{' '}
            {!isExternal(instance) && <Quota id={id} size={size} />}
          </dd>
        </div>
      </dl>
    </section>
  )
}

function Quota({ id, size }: { id: string; size: number | undefined }) {
  const t = useT()
  const quota = useConfiguration(id).data?.QuotaBytes
  const conditions = useHealth(id).data?.Conditions ?? []
  if (!quota) return null
  if (size === undefined) return <span className="quiet">{t('settings.quota', { quota: bytes(quota) })}</span>
  const share = t('data.share', { percent: percentage(size, quota), quota: bytes(quota) })
  const isShort = conditions.some(({ Type, Holds }) => QUOTA_CONDITIONS.includes(Type) && !Holds)
  return (
    <>
      <span className="quiet">{share}</span>
      <meter className={isShort ? 'gauge gauge-bad' : 'gauge'} max={quota} value={size} aria-label={share} />
    </>
  )
}
