// States, always in words beside their colour.

import type { Etcd, EtcdHealthSummary } from '../api/types'
import { useT } from '../i18n'

export type Tone = 'good' | 'busy' | 'warn' | 'bad' | 'idle'

const INSTANCE: Record<string, Tone> = {
  running: 'good',
  creating: 'busy',
  updating: 'busy',
  resizing: 'busy',
  upgrading: 'busy',
  restoring: 'busy',
  deleting: 'busy',
  abnormal: 'warn',
  degraded: 'warn',
  not_serving: 'bad',
  data_lost: 'bad',
  isolated: 'warn',
  hibernated: 'idle',
}
const MEMBER: Record<string, Tone> = {
  Running: 'good',
  Joining: 'busy',
  Learner: 'busy',
  Pending: 'busy',
  Unhealthy: 'bad',
  DataLost: 'bad',
  NoQuorum: 'warn',
  Stopped: 'idle',
  Unknown: 'warn',
}
const STATE: Record<string, Tone> = {
  process: 'busy',
  running: 'busy',
  done: 'good',
  success: 'good',
  failed: 'bad',
  missing: 'bad',
  pending: 'idle',
}
const CERTIFICATE: Record<string, Tone> = { valid: 'good', revoking: 'busy' }
const ARCHIVER: Record<string, Tone> = { starting: 'busy', archiving: 'good', failing: 'bad' }

const TONES = { archiver: ARCHIVER, member: MEMBER, state: STATE, certificate: CERTIFICATE }

/** A state of the API's: of a member, a certificate, or a task and its steps. */
export function Status({ of, value }: { of: keyof typeof TONES; value: string }) {
  const t = useT()
  const tone: Tone = TONES[of][value] ?? 'idle'
  return (
    <span className={`status status-${tone}`} data-status={value}>
      {t.word(of, value)}
    </span>
  )
}

const NAMED_STATES = ['degraded', 'not_serving', 'data_lost', 'unknown']

/** The API's status `abnormal` covers every problem, so the server's state of health takes its place. */
export function statusOf({ Status }: Pick<Etcd, 'Status'>, health: Pick<EtcdHealthSummary, 'State'> | undefined): string {
  return Status === 'abnormal' && health?.State && NAMED_STATES.includes(health.State) ? health.State : Status
}

export function InstanceStatus({ instance, health }: { instance: Etcd; health: EtcdHealthSummary | undefined }) {
  const t = useT()
  const shown = statusOf(instance, health)
  const tone = shown === 'abnormal' && health?.Severity === 'critical' ? 'bad' : (INSTANCE[shown] ?? 'idle')
  return (
    <span className={`status status-${tone}`} data-status={instance.Status}>
      {t.word('status', shown)}
    </span>
  )
}
