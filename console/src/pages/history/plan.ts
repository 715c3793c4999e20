// Describes what an undo will do.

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
