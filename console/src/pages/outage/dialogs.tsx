// The dialogs behind the banner's button.

import { useNavigate } from '@tanstack/react-router'
import { useState } from 'react'
import { useChange, useConfiguration } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { Failure, Waiting } from '../../ui/States'
import { numberOf, useForm } from '../../ui/useForm'
import { DeleteInstance } from '../DeleteInstance'
import { useShownInstance } from '../instance/context'
import { Recover } from '../instance/Recover'
import { bytes, choiceOf, useBackups } from '../snapshots/backups'
import { type Change, restorable } from './fix'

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
      return <Restore suggested={change.snapshot} skipBackup={change.skipBackup} onClose={onClose} />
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
      return <Password onClose={onClose} />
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
  kind: 'resume' | 'wake' | 'defragment' | 'cancel'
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

function Password({ onClose }: Props) {
  const t = useT()
  const [password, setPassword] = useState('')
  const form = useForm('ModifyEtcdAttribute', { InstanceId: useShownInstance().InstanceId, Password: password })
  return (
    <FormDialog
      title={t('fix.action.password')}
      form={form}
      submit={t('form.apply')}
      disabled={!password}
      onClose={onClose}
    >
      <Field label={t('fix.password')} hint={t('fix.hint.password')} problem={form.problem('Password')} required>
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

function Restore({ suggested, skipBackup, onClose }: Props & { suggested: string | undefined; skipBackup: boolean }) {
  const t = useT()
  const { InstanceId: id, Name: name } = useShownInstance()
  const change = useChange()
  const backups = useBackups(id)
  const choices = restorable(backups.data?.snapshots ?? []).map((one) => choiceOf(one, t.language))
  // The suggested snapshot may be older than the page of snapshots that is loaded.
  if (suggested && !choices.some(({ value }) => value === suggested))
    choices.push({ value: suggested, label: suggested })
  const [snapshot = suggested ?? choices[0]?.value, setSnapshot] = useState<string>()
  return (
    <Confirm
      title={t('fix.restoreTitle', { name })}
      name={name}
      action={t('snapshots.restore')}
      danger
      disabled={!snapshot}
      onClose={onClose}
      onConfirm={() =>
        change('RestoreEtcdSnapshot', { InstanceId: id, SnapshotName: snapshot, SkipBackup: skipBackup })
      }
    >
      <Alert theme="warning" message={t('fix.hint.restore')} />
      {skipBackup && <Alert theme="warning" message={t('fix.skipBackup')} />}
      {backups.isPending && <Waiting />}
      {backups.error && <Failure error={backups.error} retry={() => void backups.refetch()} />}
      {backups.data && !snapshot && <p>{t('fix.noSnapshot')}</p>}
      {snapshot && (
        <Field label={t('column.snapshot')}>
          {(control) => <Select {...control} value={snapshot} onChange={setSnapshot} choices={choices} />}
        </Field>
      )}
    </Confirm>
  )
}
