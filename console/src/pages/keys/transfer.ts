// The requests that export and import keys.

import { basisOf } from '../../api/basis'
import { type ActionName, call, type RequestOf, type ResponseOf } from '../../api/client'
import { CHANGES, LIMITS } from '../../api/services.gen'
import type { EtcdKey, EtcdKeyBasis } from '../../api/types'
import { given } from '../../ui/useForm'
import { contentOf, Refusal, type Stored } from './file'
import { printedKey, textOf } from './names'

/** The limits of the console. The CLI handles more. */
const EXPORT_KEYS = 10_000
const IMPORT_KEYS = 1000
export const FILE_BYTES = 64 << 20
const PAGE = 100
const ATTEMPTS = 3
/** The size of one request of an import. */
const BATCH_KEYS = 128
const BATCH_BYTES = 1 << 20

export interface Step extends Stored {
  verdict: 'create' | 'update' | 'unchanged' | 'hadLease' | 'hasLease' | 'changed'
  /** In the preview. It is 0 if the key did not exist. */
  modRevision: number
  /** Makes all keys of the file one change in the history. */
  importId: number
  /** The history that the preview has read. */
  basis: EtcdKeyBasis | undefined
}

export const isWrite = ({ verdict }: Step) => verdict === 'create' || verdict === 'update'

/** Sends one request of a transfer, unless that was stopped. */
function callUnlessStopped<A extends ActionName>(
  action: A,
  request: RequestOf<A>,
  signal: AbortSignal,
): Promise<ResponseOf<A>> {
  signal.throwIfAborted()
  // A write that was sent is awaited, so that its outcome is known.
  return call(action, request, CHANGES.has(action) ? undefined : signal)
}

/** All pages are from the history `basis`, or else from that of the first page. */
async function* pages(id: string, prefix: string, signal: AbortSignal, basis?: EtcdKeyBasis) {
  let after: string | null | undefined = ''
  let BasedOn = basis
  while (after != null) {
    const request = { InstanceId: id, Limit: PAGE, WithValues: true, ...given({ Prefix: prefix, After: after }) }
    const page: ResponseOf<'DescribeEtcdKeys'> = await callUnlessStopped(
      'DescribeEtcdKeys',
      { ...request, BasedOn },
      signal,
    )
    BasedOn ??= basisOf(page.Branch, page.Revision)
    yield page
    after = page.Next
  }
}

/** Reads all keys with a prefix, as they were at one revision. */
export async function readFolder(id: string, prefix: string, signal: AbortSignal): Promise<EtcdKey[]> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const keys: EtcdKey[] = []
    let first: { Count: number; Revision: number } | undefined
    let bytes = 0
    for await (const page of pages(id, prefix, signal)) {
      first ??= page
      for (const key of page.Keys ?? []) {
        if (key.Truncated) throw new Refusal('folder.largeValue', { key: printedKey(key.Encoded) })
        bytes += key.ValueSize ?? 0
        keys.push(key)
      }
      if (Math.max(first.Count, keys.length) > EXPORT_KEYS || bytes > FILE_BYTES)
        throw new Refusal('folder.tooMany', { count: EXPORT_KEYS })
    }
    // A write after the first page shows as a newer key, and a deletion as a missing one.
    const revision = first?.Revision ?? 0
    if (keys.length === first?.Count && keys.every((key) => key.ModRevision <= revision)) return keys
  }
  throw new Refusal('folder.busy')
}

/** The longest folder that has all the keys. */
function commonFolder(stored: Stored[]): string {
  const names = stored.map(({ key }) => textOf(key) ?? '')
  const parts = (names[0] ?? '').match(/[^/\p{Cc}]*\//guy) ?? []
  while (!names.every((name) => name.startsWith(parts.join(''))) || parts.join('').length > 1024) parts.pop()
  return parts.join('')
}

/** Compares the keys of a file with those of the cluster. */
export async function compare(id: string, stored: Stored[], signal: AbortSignal): Promise<Step[]> {
  if (stored.length > IMPORT_KEYS) throw new Refusal('folder.tooMany', { count: IMPORT_KEYS })
  const large = stored.find(({ value }) => atob(value).length > LIMITS.ValueBytes)
  if (large) throw new Refusal('folder.largeValue', { key: printedKey(large.key) })
  const [prefix, current] = [commonFolder(stored), new Map<string, EtcdKey>()]
  const keep = (keys: EtcdKey[] | null | undefined) => {
    for (const key of keys ?? []) current.set(key.Encoded, key)
  }
  const { Count, Branch, Revision } = await callUnlessStopped(
    'DescribeEtcdKeys',
    { InstanceId: id, Limit: 1, ...given({ Prefix: prefix }) },
    signal,
  )
  const basis = basisOf(Branch, Revision)
  // Pages are faster, unless most of their keys are not in the file.
  if (Count <= 10 * stored.length) {
    for await (const page of pages(id, prefix, signal, basis)) keep(page.Keys)
  } else {
    for (const { key } of stored) {
      keep((await callUnlessStopped('DescribeEtcdKeys', { InstanceId: id, Key: key, BasedOn: basis }, signal)).Keys)
    }
  }
  // Steps that are compared again keep their number, so a resumed import stays one change.
  const importId = 100_000_000 + Math.floor(Math.random() * 900_000_000)
  return stored.map((one) => {
    const found = current.get(one.key)
    return { importId, ...one, basis, verdict: verdictOf(one, found), modRevision: found?.ModRevision ?? 0 }
  })
}

function verdictOf({ value, hadLease }: Stored, found: EtcdKey | undefined): Step['verdict'] {
  if (found && !found.Truncated && contentOf(found) === value) return 'unchanged'
  if (found?.Lease) return 'hasLease'
  if (hadLease) return 'hadLease'
  return found ? 'update' : 'create'
}

/** Divides the keys to write into requests. */
export function batches(steps: Step[]): Step[][] {
  const all: Step[][] = []
  let bytes = 0
  for (const step of steps) {
    const last = all.at(-1)
    const size = step.key.length + step.value.length
    const fits = last !== undefined && last.length < BATCH_KEYS && bytes + size <= BATCH_BYTES
    if (fits) last.push(step)
    else all.push([step])
    bytes = fits ? bytes + size : size
  }
  return all
}

/** The history of a step's preview, up to the highest revision that the import has written. */
const reached = (step: Step | undefined, revision: number) =>
  step?.basis && { ...step.basis, Revision: Math.max(step.basis.Revision, revision), Lasting: true }

/**
 * Writes a batch of keys after the import has written up to `revision`. Returns the keys that were skipped, because they
 * changed after the preview, and the highest revision so far.
 */
export async function write(id: string, batch: Step[], revision: number, signal: AbortSignal) {
  const [first, ...OtherKeys] = batch.map((step) => ({
    Key: step.key,
    Content: step.value,
    ModRevision: step.modRevision,
  }))
  if (!first) return { changed: [], revision }
  const BasedOn = reached(batch[0], revision)
  const request = { InstanceId: id, ...first, OtherKeys, ImportId: batch[0]?.importId, BasedOn }
  const { Imported, Revision } = await callUnlessStopped('SetEtcdKey', request, signal)
  return {
    changed: batch.filter((step) => Imported?.SkippedKeys.includes(step.key)),
    revision: Math.max(revision, Revision ?? 0),
  }
}

/** Fails if the history that the steps were written to has been replaced, or is about to be. */
export async function confirm(id: string, [step]: Step[], revision: number, signal: AbortSignal) {
  const BasedOn = reached(step, revision)
  if (step && BasedOn) await callUnlessStopped('DescribeEtcdKeys', { InstanceId: id, Key: step.key, BasedOn }, signal)
}
