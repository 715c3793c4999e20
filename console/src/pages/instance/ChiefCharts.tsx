// The few charts that the overview shows.

import { Link } from '@tanstack/react-router'
import { Chart } from '../../charts/Chart'
import { CHIEF } from '../../charts/list'
import { useMetrics } from '../../charts/useMetrics'
import { useT } from '../../i18n'

export function ChiefCharts({ id }: { id: string }) {
  const t = useT()
  const { history } = useMetrics(id, 900, CHIEF.map(({ metric }) => metric))
  if (!history) return null
  return (
    <section className="card" aria-labelledby="chief">
      <div className="bar">
        <h2 id="chief">{t('metrics.chief')}</h2>
        <Link to="/instances/$id/metrics" params={{ id }} search={{}}>
          {t('metrics.all')}
        </Link>
      </div>
      <div className="charts charts-few">
        {CHIEF.map((info) => (
          <Chart
            key={info.metric}
            info={info}
            table={history.table(info.metric)}
            from={history.from}
            to={history.to}
            period={history.period}
            height={110}
            plain
          />
        ))}
      </div>
    </section>
  )
}
