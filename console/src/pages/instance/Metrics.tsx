// Charts of up to seven days, from the metrics that the server keeps itself.

import { useNavigate, useSearch } from '@tanstack/react-router'
import { Chart } from '../../charts/Chart'
import { CHARTS } from '../../charts/list'
import { useMetrics } from '../../charts/useMetrics'
import { useT } from '../../i18n'
import { Empty, Failure, Waiting } from '../../ui/States'
import { usePrometheus } from '../PrometheusChoice'
import { useShownInstance } from './context'
import { RANGES, rangeOf } from './ranges'

export function Metrics() {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const { range } = useSearch({ from: '/shell/instances/$id/metrics' })
  const navigate = useNavigate({ from: '/instances/$id/metrics' })
  const chosen = rangeOf(range)
  const { history, error, isPending, refetch } = useMetrics(id, chosen.seconds)
  return (
    <div className="stack">
      <div className="bar">
        <p className="quiet">{t('metrics.hint')}</p>
        <Elsewhere id={id} />
        <div className="segments" role="group" aria-label={t('metrics.range')}>
          {RANGES.map(({ name, words }) => (
            <button
              key={name}
              type="button"
              aria-pressed={name === chosen.name}
              onClick={() => void navigate({ search: { range: name }, replace: true })}
            >
              {t(words)}
            </button>
          ))}
        </div>
      </div>
      {isPending && <Waiting />}
      {error && !history && <Failure error={error} retry={() => void refetch()} />}
      {history && CHARTS.every(({ metric }) => history.table(metric).members.length === 0) ? (
        <Empty title={t('metrics.none')}>{t('metrics.noneHint')}</Empty>
      ) : (
        history && (
          <div className="charts">
            {CHARTS.map((info) => (
              <Chart
                key={info.metric}
                info={info}
                table={history.table(info.metric)}
                from={history.from}
                to={history.to}
                period={history.period}
              />
            ))}
          </div>
        )
      )}
    </div>
  )
}

/** The way to the Prometheus that watches the instance, and to its Grafana. Each asks for a login of its own. */
function Elsewhere({ id }: { id: string }) {
  const t = useT()
  const watching = usePrometheus().data?.Prometheus?.find((one) => one.Watched?.some(({ InstanceId }) => InstanceId === id))
  const link = (href: string, text: string) => (
    <a href={href} target="_blank" rel="noreferrer">
      {text}
    </a>
  )
  return (
    <p className="inline">
      {watching?.GrafanaUrl && link(`${watching.GrafanaUrl}/dashboards`, t('metrics.grafana'))}
      {watching?.Url && link(`${watching.Url}/alerts`, t('metrics.alerts'))}
    </p>
  )
}
