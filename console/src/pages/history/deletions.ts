// Groups deletions by namespace or prefix.

import type { DescribeEtcdUndoRequest, EtcdKeyChange } from '../../api/types'

/** Deletions in one place belong together if they are this close: in milliseconds, or in revisions if they have no time. */
const NEAR = { time: 60_000, revisions: 1000 }
const DEFINITIONS = 'customresourcedefinitions.apiextensions.k8s.io/'

export interface Deletion {
  kind: 'Namespace' | 'Object' | 'Prefix' | 'Key'
  /** The namespace, the object, or the escaped prefix or key. */
  name: string
  /** Newest first. */
  changes: EtcdKeyChange[]
}

function placeOf({ Key, Namespace, Object: object }: EtcdKeyChange): Omit<Deletion, 'changes'> {
  if (Namespace) return { kind: 'Namespace', name: Namespace }
  if (object) return { kind: 'Object', name: object }
  const folder = Key.slice(0, Key.lastIndexOf('/') + 1)
  return folder ? { kind: 'Prefix', name: folder } : { kind: 'Key', name: Key }
}

function isNear(newer: EtcdKeyChange, older: EtcdKeyChange): boolean {
  if (newer.Timeline !== older.Timeline) return false
  return newer.Time
    ? Date.parse(newer.Time) - Date.parse(older.Time) <= NEAR.time
    : newer.Revision - older.Revision <= NEAR.revisions
}

/** `changes` are deletions, newest first. The resources of a deleted CRD join the CRD. */
export function grouped(changes: EtcdKeyChange[]): Deletion[] {
  const groups: Deletion[] = []
  const open = new Map<string, Deletion>()
  for (const change of changes) {
    const place = placeOf(change)
    const definition = `Object ${DEFINITIONS}${change.Object?.split('/')[0]}`
    const id = `${place.kind} ${place.name}`
    const group = [open.get(definition), open.get(id)].find((one) => {
      const last = one?.changes.at(-1)
      return last && isNear(last, change)
    })
    if (group) {
      group.changes.push(change)
    } else {
      const started = { ...place, changes: [change] }
      groups.push(started)
      open.set(id, started)
    }
  }
  return groups
}

/** The parameters that put a group back. The server finds the start of a namespace's or an object's deletion. */
export function requestOf({ kind, name, changes }: Deletion): Omit<DescribeEtcdUndoRequest, 'InstanceId'> {
  const whole = changes.find((change) => kind === 'Object' || change.Object === `namespaces/${name}`)
  const first = whole ?? changes.at(-1)
  return { [kind]: name, OnlyDeleted: true, Revision: (first?.Revision ?? 2) - 1, Timeline: first?.Timeline }
}
