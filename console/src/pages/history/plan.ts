// Describes what an undo will do, and what it did.

import type { EtcdUndoGroup } from '../../api/types'
import type { Translate } from '../../i18n'

const OPERATIONS = ['create', 'update', 'delete'] as const

export function describePlan(t: Translate, groups: EtcdUndoGroup[]): string {
  const phrase = (name: (typeof OPERATIONS)[number] | 'skip', counted: EtcdUndoGroup[]) => {
    const count = counted.reduce((sum, group) => sum + group.Count, 0)
    return count === 0
      ? []
      : [t(`plan.${name}.${count === 1 ? 'one' : 'many'}`, { count: count.toLocaleString(t.language) })]
  }
  const written = groups.filter((group) => !group.SkipReason)
  const steps = OPERATIONS.flatMap((name) =>
    phrase(
      name,
      written.filter((group) => group.Operation === name),
    ),
  )
  const plan =
    steps.length > 0 ? t('undo.plan', { steps: new Intl.ListFormat(t.language).format(steps) }) : t('undo.nothing')
  return [
    plan,
    ...phrase(
      'skip',
      groups.filter((group) => group.SkipReason),
    ),
  ].join(t.language === 'zh' ? '' : ' ')
}

/** The numbers of keys that an undo will write and delete. */
function planned(groups: EtcdUndoGroup[]) {
  const sum = (isDeletion: boolean) =>
    groups
      .filter((group) => !group.SkipReason && (group.Operation === 'delete') === isDeletion)
      .reduce((total, group) => total + group.Count, 0)
  return { writes: sum(false), deletions: sum(true) }
}

/** The label of the button that applies an undo. It names any deletions. */
export function describeAction(t: Translate, groups: EtcdUndoGroup[]): string {
  const { writes, deletions } = planned(groups)
  if (deletions === 0) return t('undo.apply')
  const count = deletions.toLocaleString(t.language)
  if (writes > 0) return t('undo.applyBoth', { count })
  return deletions === 1 ? t('undo.applyDeletion') : t('undo.applyDeletions', { count })
}

export function describeResult(
  t: Translate,
  groups: EtcdUndoGroup[],
  { count, deleted, skipped }: { count: number; deleted: number; skipped: number },
): string {
  const { writes, deletions } = planned(groups)
  if (deletions === 0) return t('undo.applied', { count, skipped })
  if (writes === 0) return t('undo.appliedDeletions', { deleted, skipped })
  return t('undo.appliedBoth', { count: count - deleted, deleted, skipped })
}
