// The requests of an undo. Each generator yields its totals after every batch.

import { call } from '../../api/client'
import { pause } from '../../api/repeat'
import type { DescribeEtcdUndoRequest, EtcdKeyUndo, UndoEtcdKeysRequest } from '../../api/types'

const MOST_ROWS = 100

export interface Totals {
  /** Keys that are put back. */
  count: number
  /** Of a preview: how many of them are deleted. */
  deleted: number
  skipped: number
  /** The first keys of a preview, or the first keys that an undo skipped. */
  rows: EtcdKeyUndo[]
  isComplete: boolean
}

export interface Preview extends Totals {
  /** The request that applies this preview. */
  request: UndoEtcdKeysRequest
}

const NONE: Totals = { count: 0, deleted: 0, skipped: 0, rows: [], isComplete: false }

export async function* preview(first: DescribeEtcdUndoRequest): AsyncGenerator<Preview> {
  const { Time: _, ...scope } = first
  let next = first
  let totals = NONE
  while (!totals.isComplete) {
    const page = await call('DescribeEtcdUndo', { ...next, WithValues: totals.rows.length < MOST_ROWS })
    const request = {
      ...scope,
      Revision: page.Revision,
      PreviewRevision: page.PreviewRevision,
      Timeline: page.Timeline ?? undefined,
    }
    if (page.Preparing) {
      await pause()
    } else {
      const changed = page.Changes.filter(({ SkipReason }) => !SkipReason)
      totals = {
        count: totals.count + changed.length,
        deleted: totals.deleted + changed.filter(({ Operation }) => Operation === 'delete').length,
        skipped: totals.skipped + page.Changes.length - changed.length,
        rows: [...totals.rows, ...page.Changes].slice(0, MOST_ROWS),
        isComplete: !page.Next,
      }
      next = { ...request, After: page.Next }
    }
    yield { ...totals, request }
  }
}

export async function* apply(request: UndoEtcdKeysRequest): AsyncGenerator<Totals> {
  let next = request
  let totals = NONE
  while (!totals.isComplete) {
    const batch = await call('UndoEtcdKeys', next)
    if (batch.Preparing) {
      await pause()
    } else {
      totals = {
        ...totals,
        count: totals.count + batch.DoneCount,
        skipped: totals.skipped + batch.Skipped.length,
        rows: [...totals.rows, ...batch.Skipped].slice(0, MOST_ROWS),
        isComplete: !batch.Next,
      }
      next = { ...request, After: batch.Next }
    }
    yield totals
  }
}
