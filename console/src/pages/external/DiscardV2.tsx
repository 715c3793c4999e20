// Consent to lose the data in etcd's v2 store.

import { useHealth } from '../../api/queries'
import { useT } from '../../i18n'
import { Checkbox } from '../../ui/td'
import { useShownInstance } from '../instance/context'

export function DiscardV2({ checked, onChange }: { checked: boolean; onChange: (checked: boolean) => void }) {
  const t = useT()
  const conditions = useHealth(useShownInstance().InstanceId).data?.Conditions
  if (!conditions?.some(({ Type, Holds }) => Type === 'V2DataAbsent' && !Holds)) return null
  return (
    <Checkbox checked={checked} onChange={onChange}>
      {t('migration.discardV2')}
    </Checkbox>
  )
}
