// Describes settings in words.

import type { EtcdAutoCompactionSettings } from '../../api/types'
import type { Translate } from '../../i18n'

export function describeCompaction(t: Translate, current: EtcdAutoCompactionSettings | null | undefined): string {
  const retention = current?.AutoCompactionRetention
  if (!retention) return t('configuration.off')
  if (current.AutoCompactionMode === 'revision') return t('compaction.keepsRevisions', { retention })
  // etcd reads a plain number as hours.
  return t('compaction.keepsTime', { retention: /^\d+$/.test(retention) ? `${retention}h` : retention })
}
