import type { Etcd } from '../api/types'

/** The versions that the members run. The instance's own `Version` is already the new one when an upgrade begins. */
export function runningVersion({ Members, Version }: Pick<Etcd, 'Members' | 'Version'>): string {
  const versions = new Set((Members ?? []).map((member) => member.Version).filter(Boolean))
  return [...versions].sort((a, b) => a.localeCompare(b, 'en', { numeric: true })).join(', ') || Version
}
