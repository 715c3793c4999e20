// What members are to their cluster.

import { hasZones } from '../../api/subnets'
import type { EtcdCondition, EtcdMember, EtcdMemberState, EtcdSharedHost } from '../../api/types'

/** Whether the zones of the members mean anything. On a single host they are only labels. */
export function isSpread(members: EtcdMember[], sharedHosts: Pick<EtcdSharedHost, 'Members'>[]): boolean {
  return hasZones(members) && !sharedHosts.some((host) => host.Members?.length === members.length)
}

export function byZone(members: EtcdMember[]): [string, EtcdMember[]][] {
  const zones = new Map<string, EtcdMember[]>()
  for (const member of members) zones.set(member.Zone, [...(zones.get(member.Zone) ?? []), member])
  return [...zones].sort(([a], [b]) => (a < b ? -1 : 1))
}

/** What a member is to the cluster: as it says itself, else as far as its status tells. */
export function role(member: EtcdMember, state?: EtcdMemberState): string {
  if (state?.Role) return state.Role
  return member.Status === 'Learner' ? 'Learner' : 'Voter'
}

/** The server's diagnosis, as far as it explains the status of a member. */
export interface Diagnosis {
  /** Undefined if the health report could not be read. */
  conditions: Pick<EtcdCondition, 'Type' | 'Holds' | 'Planned'>[] | undefined
  isGrowing: boolean
}

/**
 * Refines the API's status. It calls a member without data `Stopped`, and both the survivor of a lost quorum and a
 * member that is still starting `Unhealthy`.
 */
export function shownStatus(member: EtcdMember, state: EtcdMemberState | undefined, diagnosis: Diagnosis): string {
  const { conditions, isGrowing } = diagnosis
  if (state?.DataLost && member.Status !== 'Running') return 'DataLost'
  if (member.Status !== 'Unhealthy' || !conditions) return member.Status

  const fails = (type: string) => conditions.some(({ Type, Holds, Planned }) => Type === type && !Holds && !Planned)
  if (fails('Quorum')) return state?.Role ? 'NoQuorum' : member.Status
  if (fails('MembersHealthy')) return member.Status
  if (isGrowing) return 'Joining'
  return conditions.some(({ Type, Planned }) => Type === 'MembersHealthy' && Planned) ? 'Pending' : member.Status
}
