// Lists the region's instances, and keeps the console from giving two of them the same name. The published API accepts a
// duplicate, but the name then selects neither instance.

import { ApiError, call } from './client'
import { isObject } from './reply'
import type { Etcd } from './types'

/** The longest page that DescribeEtcdInstances answers with. */
export const PAGE = 50

export async function everyInstance(signal?: AbortSignal): Promise<Etcd[]> {
  const found: Etcd[] = []
  for (;;) {
    const page = await call('DescribeEtcdInstances', { Offset: found.length, Limit: PAGE }, signal)
    found.push(...(page.Etcds ?? []))
    if (!page.Etcds?.length || found.length >= page.TotalCount) return found
  }
}

/** Other instances have the name. */
export class NameTaken extends Error {
  constructor(
    readonly instanceName: string,
    readonly ids: string[],
  ) {
    super(`an instance named ${instanceName} already exists`)
    this.name = 'NameTaken'
  }
}

/** Returns the refusal of a name that any of `instances` has. */
export function nameConflict(instances: Etcd[], name: string): NameTaken | undefined {
  const ids = instances.filter(({ Name }) => Name.trim() === name.trim()).map(({ InstanceId }) => InstanceId)
  return ids.length > 0 ? new NameTaken(name, ids) : undefined
}

/** The name that a request gives to an instance, and the instance's ID if it exists already. */
function namingOf(action: string, request: unknown): { Name?: unknown; InstanceId?: unknown } {
  if (!isObject(request)) return {}
  const { NewInstance } = request
  if (isObject(NewInstance)) return NewInstance
  return ['CreateEtcdInstance', 'AttachEtcdCluster', 'ModifyEtcdAttribute'].includes(action) ? request : {}
}

/**
 * Throws `NameTaken` if the request would give an instance the name of another. If the list cannot be read, that error
 * is thrown, unless the user may not list instances: that user could otherwise never name one.
 */
export async function refuseTakenName(action: string, request: unknown, signal?: AbortSignal): Promise<void> {
  const { Name: name, InstanceId: id } = namingOf(action, request)
  if (typeof name !== 'string') return

  const instances = await everyInstance(signal).catch((error: unknown) => {
    if (error instanceof ApiError && error.isUnauthorized) return []
    throw error
  })
  const others = instances.filter(({ InstanceId }) => InstanceId !== id)
  const conflict = nameConflict(others, name)
  if (conflict) throw conflict
}
