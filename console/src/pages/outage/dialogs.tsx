// The dialogs behind the banner's button.

import { useNavigate } from '@tanstack/react-router'
import { useState } from 'react'
import { useChange, useConfiguration } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { numberOf, useForm } from '../../ui/useForm'
import { Restore } from '../backups/Restore'
import { DeleteInstance } from '../DeleteInstance'
import { useShownInstance } from '../instance/context'
import { Recover } from '../instance/Recover'
import { bytes } from '../snapshots/backups'
import type { Change } from './fix'

interface Props {
  onClose: () => void
}

export function FixDialog({ change, onClose }: Props & { change: Change }) {
  const instance = useShownInstance()
  const navigate = useNavigate()
  const request = { InstanceId: instance.InstanceId }
  switch (change.kind) {
    case 'recover':
      return <Recover id={instance.InstanceId} onClose={onClose} />
    case 'restore':
      return (
        <Restore
          instance={instance}
          into={change.into}
          preset={change.snapshot}
          skipBackup={change.skipBackup}
          onClose={onClose}
        />
      )
    case 'resume':
      return <Send kind="resume" action="ResumeEtcdInstance" request={request} onClose={onClose} />
    case 'wake':
      return <Send kind="wake" action="WakeEtcdInstance" request={request} onClose={onClose} />
    case 'defragment':
      return <Send kind="defragment" action="DefragmentEtcdMembers" request={request} onClose={onClose} />
    case 'cancel':
      return <Send kind="cancel" action="CancelEtcdTask" request={{ TaskID: change.task }} onClose={onClose} />
    case 'renew':
      return <Renew onClose={onClose} />
    case 'password':
    case 'auth':
      return <Password kind={change.kind} onClose={onClose} />
    case 'acceptLoss':
      return <Send kind="acceptLoss" action="AcceptEtcdDataLoss" request={request} onClose={onClose} />
    case 'disk':
      return <DiskSize onClose={onClose} />
    case 'unprotect':
    case 'delete':
      return (
        <DeleteInstance instance={instance} onClose={onClose} onDeleted={() => void navigate({ to: '/instances' })} />
      )
  }
}

interface SendProps extends Props {
  kind: 'resume' | 'wake' | 'defragment' | 'cancel' | 'acceptLoss'
  action: string
  request: object
}

/** Confirms a request that needs no input. */
function Send({ kind, action, request, onClose }: SendProps) {
  const t = useT()
  const change = useChange()
  const title = t(`fix.action.${kind}`)
  return (
    <Confirm title={title} action={title} onClose={onClose} onConfirm={() => change(action, request)}>
      <p>{t(`fix.hint.${kind}`)}</p>
    </Confirm>
  )
}

function Renew({ onClose }: Props) {
  const t = useT()
  const [months, setMonths] = useState('1')
  const form = useForm('RenewEtcdInstance', { InstanceId: useShownInstance().InstanceId, Period: numberOf(months) })
  return (
    <FormDialog title={t('fix.action.renew')} form={form} submit={t('fix.action.renew')} onClose={onClose}>
      <Field label={t('fix.months')} problem={form.problem('Period')} required>
        {(control) => <Input {...control} value={months} onChange={setMonths} inputMode="numeric" autoFocus />}
      </Field>
    </FormDialog>
  )
}

function Password({ kind, onClose }: Props & { kind: 'password' | 'auth' }) {
  const t = useT()
  const [password, setPassword] = useState('')
  const request = { InstanceId: useShownInstance().InstanceId, Password: password }
  const form = useForm('ModifyEtcdAttribute', kind === 'auth' ? { ...request, EnableAuth: true } : request)
  return (
    <FormDialog
      title={t(`fix.action.${kind}`)}
      form={form}
      submit={t('form.apply')}
      disabled={!password}
      onClose={onClose}
    >
      <Field label={t('fix.password')} hint={t(`fix.hint.${kind}`)} problem={form.problem('Password')} required>
        {(control) => (
          <Input {...control} type="password" autoComplete="off" value={password} onChange={setPassword} autoFocus />
        )}
      </Field>
    </FormDialog>
  )
}

function DiskSize({ onClose }: Props) {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const current = useConfiguration(id).data
  const [size, setSize] = useState('')
  const form = useForm('ModifyEtcdSettings', { InstanceId: id, DiskSize: numberOf(size) })
  return (
    <FormDialog
      title={t('fix.action.disk')}
      form={form}
      submit={t('form.apply')}
      disabled={!size.trim()}
      onClose={onClose}
    >
      {current && <p>{t('fix.diskNow', { size: current.DiskSize, quota: bytes(current.QuotaBytes) })}</p>}
      <Field label={t('form.diskSize')} hint={t('fix.hint.disk')} problem={form.problem('DiskSize')} required>
        {(control) => <Input {...control} value={size} onChange={setSize} inputMode="numeric" autoFocus />}
      </Field>
    </FormDialog>
  )
}
