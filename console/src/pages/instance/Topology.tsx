// Members by zone: what would be lost if a zone were, which leads, and which is behind.

import { useConfiguration, useHealth, useMemberStates } from '../../api/queries'
import type { Etcd, EtcdMember, EtcdMemberState } from '../../api/types'
import { useT } from '../../i18n'
import { Prose } from '../../ui/Prose'
import { Status } from '../../ui/Status'
import { useOpenMigration } from '../external/useMigration'
import { capitalized, isUnobserved } from '../health'
import { bytes } from '../snapshots/backups'
import { byZone, isSpread, role, shownStatus } from './quorum'

export function Topology({ instance }: { instance: Etcd }) {
  const t = useT()
  const { data } = useMemberStates(instance)
  const report = useHealth(instance.InstanceId)
  const health = report.data
  const desiredSize = useConfiguration(instance.InstanceId).data?.Size
  // The source's members vote too, and the card lists only the hosted ones.
  const isMigrating = useOpenMigration(instance) !== undefined
  const sharedHosts = health?.SharedHosts ?? []
  const members = instance.Members ?? []
  if (members.length === 0) return <p className="quiet">{t('topology.none')}</p>
  // What a member said last may be seconds old: one that has stopped since leads no more.
  const stopped = members.filter((member) => member.Status === 'Stopped').map((member) => member.Name)
  const states = new Map(data?.Members?.filter((state) => !stopped.includes(state.Name)).map((state) => [state.Name, state]))
  const hibernation = instance.Status === 'hibernated' ? instance.Status : health?.Hibernation
  // After a failed refresh the last report is out of date.
  const conditions = report.error ? undefined : (health?.Conditions ?? undefined)
  const quorum = isUnobserved(members) ? undefined : conditions?.find(({ Type }) => Type === 'Quorum')
  const isGrowing = instance.Status === 'resizing' && (desiredSize ?? members.length) >= members.length
  const summary = () => {
    if (isMigrating) return t('migration.hostedOnly')
    if (hibernation && (hibernation === 'hibernated' || !quorum?.Holds)) return t.word('hibernation', hibernation)
    if (!quorum) return report.isPending || instance.Status === 'creating' ? null : t('topology.unknown')
    if (quorum.Holds) return <Prose text={capitalized(quorum.Reason)} />
    if (quorum.Title) return capitalized(quorum.Title)
    return t(quorum.Planned ? 'topology.planned' : 'topology.noQuorum')
  }
  const list = (listed: EtcdMember[]) => (
    <ul className="members">
      {listed.map((member) => {
        const state = data?.Members?.find(({ Name }) => Name === member.Name)
        const status = shownStatus(member, state, { conditions, isGrowing })
        return <Member key={member.Name} member={member} status={status} state={states.get(member.Name)} />
      })}
    </ul>
  )
  return (
    <>
      <p className="quiet" data-quorum={quorum?.Holds}>
        {summary()}
      </p>
      {sharedHosts.map((host) => (
        <p key={host.Node ?? ''}>{host.Summary}</p>
      ))}
      <div className="zones">
        {health && isSpread(members, sharedHosts)
          ? byZone(members).map(([zone, inZone]) => (
              <section key={zone} className="zone" aria-label={zone}>
                <h3>{zone || t('topology.noZone')}</h3>
                {list(inZone)}
              </section>
            ))
          : list(members)}
      </div>
    </>
  )
}

function Member({ member, status, state }: { member: EtcdMember; status: string; state: EtcdMemberState | undefined }) {
  const t = useT()
  const is = role(member, state)
  const lag = state?.Lag ?? undefined
  return (
    <li className="member" data-member={member.Name} data-status={status} data-role={is}>
      <div className="mono small">{member.Name}</div>
      {state?.EtcdName && <div className="quiet mono small">{state.EtcdName}</div>}
      <div className="inline">
        <Status of="member" value={status} />
        <span className={is === 'Leader' ? 'pill pill-leader' : 'pill'}>{t.word('role', is)}</span>
      </div>
      <div className="quiet small">
        {member.Version}
        {state?.RaftIndex !== undefined && state.RaftIndex !== null && (
          <>
            {' · '}
            {lag ? t('topology.behind', { lag }) : t('topology.inStep')}
            {' · '}
            {bytes(state.DatabaseSize)}
          </>
        )}
      </div>
    </li>
  )
}
