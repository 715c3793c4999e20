// The requests of an undo.

import { basisOf } from '../../api/basis'
import { call } from '../../api/client'
import { pause } from '../../api/repeat'
import type {
  DescribeEtcdUndoRequest,
  EtcdKeyBasis,
  EtcdKeyUndo,
  EtcdReadProgress,
  EtcdUndoSummary,
  UndoEtcdKeysRequest,
} from '../../api/types'

const MOST_ROWS = 100
/** The time that Kubernetes' controllers get to remove an object again, in milliseconds. */
const SETTLE = 5000
/** The most further undos of objects that a deletion removed before it stopped. */
const MOST_ROUNDS = 5
/** How often objects are written again that Kubernetes removed. */
const REWRITES = 2

const settle = () => new Promise((resolve) => setTimeout(resolve, SETTLE))

export interface Totals {
  /** Keys that are written or deleted. */
  count: number
  skipped: number
  /** The first keys of a preview, or the first keys that an undo skipped. */
  rows: EtcdKeyUndo[]
  isComplete: boolean
}

export interface Preview extends Totals {
  /** The request that applies this preview. */
  request: UndoEtcdKeysRequest
  summary: EtcdUndoSummary
  /** The history that the preview has read. */
  basis: EtcdKeyBasis | undefined
}

export interface Applied extends Totals {
  /** The keys among `count` that were deleted. */
  deleted: number
  /** The objects that were removed or changed again, once that was checked. */
  removed?: number
  /** Whether another program changed some of them. */
  isContested?: boolean
  /** The totals of the last preview, if the undo was repeated. */
  last?: EtcdUndoSummary
}

/** Yields `undefined` while the server reads the earlier keys. */
export async function* preview(
  first: DescribeEtcdUndoRequest,
  report?: (progress: EtcdReadProgress | undefined) => void,
): AsyncGenerator<Preview | undefined> {
  const { Time: _, ...scope } = first
  for (;;) {
    const page = await call('DescribeEtcdUndo', { ...first, WithValues: true })
    const summary = page.Summary
    report?.(page.Progress ?? undefined)
    if (summary) {
      const sum = (isCounted: (group: EtcdUndoSummary['Groups'][number]) => boolean) =>
        summary.Groups.filter(isCounted).reduce((total, group) => total + group.Count, 0)
      yield {
        count: sum((group) => !group.SkipReason),
        skipped: sum((group) => !!group.SkipReason),
        rows: page.Changes.slice(0, MOST_ROWS),
        isComplete: true,
        summary,
        basis: basisOf(page.Branch, page.PreviewRevision),
        request: {
          ...scope,
          Revision: page.Revision,
          PreviewRevision: page.PreviewRevision,
          Timeline: page.Timeline ?? undefined,
        },
      }
      return
    }
    yield undefined
    await pause()
  }
}

/** Yields the totals after every batch. */
async function* write(request: UndoEtcdKeysRequest, before: Applied): AsyncGenerator<Applied, Applied> {
  let totals = before
  let after: string | undefined
  for (;;) {
    const batch = await call('UndoEtcdKeys', { ...request, After: after })
    if (batch.Preparing) {
      await pause()
    } else {
      totals = {
        ...totals,
        count: totals.count + batch.DoneCount,
        deleted: totals.deleted + batch.DeletedCount,
        skipped: totals.skipped + batch.Skipped.length,
        rows: [...totals.rows, ...batch.Skipped].slice(0, MOST_ROWS),
      }
      if (!batch.Next) return totals
      after = batch.Next
    }
    yield totals
  }
}

async function removedBy(request: UndoEtcdKeysRequest): Promise<EtcdKeyUndo[]> {
  const removed: EtcdKeyUndo[] = []
  let after: string | undefined
  for (;;) {
    const page = await call('DescribeEtcdUndo', { ...request, Check: true, After: after })
    if (page.Preparing) {
      await pause()
      continue
    }
    removed.push(...page.Changes)
    if (!page.Next) return removed
    after = page.Next
  }
}

/** Writes the keys, puts back what a stopped deletion still removed, and checks that Kubernetes keeps its objects. */
export async function* apply({ request, summary, basis: BasedOn }: Preview): AsyncGenerator<Applied> {
  const nothing = { count: 0, deleted: 0, skipped: 0, rows: [], isComplete: false }
  let totals: Applied = yield* write({ ...request, BasedOn }, nothing)
  yield totals
  if (summary.StopsDeletion || (summary.NeedsCheck && totals.count > 0)) {
    const applied = [request]
    while (applied.length <= MOST_ROUNDS) {
      await settle()
      if (!summary.StopsDeletion || request.Reverse) break
      let again: Preview | undefined
      const OnlyDeleted = request.ChangeIds ? request.OnlyDeleted : true
      for await (const step of preview({ ...request, PreviewRevision: undefined, OnlyDeleted })) again = step
      if (again && (request.ChangeIds || again.summary.RemainingCount > 0)) totals = { ...totals, last: again.summary }
      if (!again?.count) break
      const { count, deleted } = yield* write({ ...again.request, BasedOn }, totals)
      totals = { ...totals, count, deleted }
      applied.push(again.request)
    }
    const check = async () => (await Promise.all(applied.map(removedBy))).flat()
    let removed = await check()
    const isContested = () => removed.some((one) => one.SkipReason === 'changed-again')
    // Soon after a deletion, the garbage collector may still have the objects in its queue.
    for (let rewrites = 0; removed.length > 0 && !isContested() && rewrites < REWRITES; rewrites++) {
      for (const one of applied) for await (const _ of write({ ...one, BasedOn }, totals)) yield totals
      await settle()
      removed = await check()
    }
    totals = {
      ...totals,
      removed: removed.length,
      isContested: isContested(),
      rows: [...removed, ...totals.rows].slice(0, MOST_ROWS),
    }
  }
  yield { ...totals, isComplete: true }
}
