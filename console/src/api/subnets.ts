// Where instances can be. A user who may not list subnets gets none, and types their IDs.

import { useRead } from './queries'
import type { EtcdSubnet } from './types'

export function useSubnets(): EtcdSubnet[] {
  return useRead('DescribeEtcdSubnets', {}, { staleTime: 300_000 }).data?.Subnets ?? []
}

export function vpcsOf(subnets: EtcdSubnet[]): string[] {
  return [...new Set(subnets.map((subnet) => subnet.VpcId))]
}

/** A VPC is shown only if there are several. */
export function useHasVpcs(): boolean {
  return vpcsOf(useSubnets()).length > 1
}

export function hasZones(placed: { Zone: string }[]): boolean {
  return new Set(placed.map(({ Zone }) => Zone)).size > 1
}
