// All that ModifyEtcdSettings changes, filled in with what is in force. Only what was edited is sent.

import { useState } from 'react'
import { useConfiguration } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormCard } from '../../ui/FormCard'
import { Input } from '../../ui/Input'
import { Select } from '../../ui/Select'
import { Failure } from '../../ui/States'
import { numberOf, useForm } from '../../ui/useForm'

const NUMBERS = ['DiskSize', 'MaxRequestBytes', 'MaxTxnOps', 'SnapshotCount', 'HeartbeatInterval', 'ElectionTimeout'] as const
const TYPED = [...NUMBERS, 'CustomDomains', 'CustomIPs', 'MaintenanceWindow'] as const
type Name = (typeof TYPED)[number] | 'AutoUpgrade'

export function Settings({ instance: { InstanceId } }: { instance: Etcd }) {
  const t = useT()
  const inForce = useConfiguration(InstanceId)
  const [edited, setEdited] = useState<Partial<Record<Name, string>>>({})
  const changes = Object.entries(edited).map(([name, text]) => [name, NUMBERS.some((one) => one === name) ? numberOf(text) : text])
  const form = useForm('ModifyEtcdSettings', { InstanceId, ...Object.fromEntries(changes) })
  const bound = (name: Name) => ({
    value: edited[name] ?? String(inForce.data?.[name] ?? ''),
    onChange: (text: string) => setEdited({ ...edited, [name]: text }),
  })
  const upgrades = [
    { value: 'off', label: t('common.off') },
    { value: 'patch', label: t('common.on') },
  ]
  return (
    <FormCard title={t('settings.title')} hint={t('settings.hint')} form={form} submit={t('form.apply')} disabled={changes.length === 0}>
      {inForce.error && <Failure error={inForce.error} />}
      <div className="fields">
        {TYPED.map((name) => (
          <Field key={name} label={t(`settings.${name}`)} problem={form.problem(name)}>
            {(control) => <Input {...control} {...bound(name)} placeholder={name === 'MaintenanceWindow' ? 'HH:MM-HH:MM UTC' : ''} />}
          </Field>
        ))}
        <Field label={t('settings.AutoUpgrade')}>
          {(control) => <Select {...control} {...bound('AutoUpgrade')} choices={upgrades} />}
        </Field>
      </div>
    </FormCard>
  )
}
