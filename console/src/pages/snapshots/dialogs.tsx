import { useState } from 'react'
import { call } from '../../api/client'
import { useArchive, useChange } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { DurationField } from '../../ui/DurationField'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Alert } from '../../ui/Notice'
import { Input } from '../../ui/Input'
import { Select } from '../../ui/Select'
import { given, numberOf, useForm } from '../../ui/useForm'
import { useUnchanged } from '../../ui/useUnchanged'
import { MomentFields } from '../archive/MomentFields'
import { type Moment, parametersOf } from '../archive/moment'
import { OtherBackups } from '../backups/NewestData'
import type { Policy, Snapshot } from './backups'
import { useLoss } from './useLoss'

const DAY_SECONDS = 86_400

interface Props {
  id: string
  onClose: () => void
}

/** A name that says when: `manual-20261123-100000`. */
export function proposedName(prefix: string): string {
  return `${prefix}-${new Date().toISOString().slice(0, 19).replaceAll(/[-:]/g, '').replace('T', '-')}`
}

export function CreateSnapshot({ id, onClose }: Props) {
  const t = useT()
  const [name, setName] = useState(() => proposedName('manual'))
  const [user, setUser] = useState('')
  const [password, setPassword] = useState('')
  const hasArchive = Boolean(useArchive(id).data?.Earliest)
  const [source, setSource] = useState('current')
  const [moment, setMoment] = useState<Moment>({ kind: 'Time', text: '' })
  const isMoment = source === 'moment'
  const point = parametersOf(moment)
  const sources = [
    { value: 'current', label: t('snapshots.current') },
    { value: 'moment', label: t('snapshots.moment') },
  ]
  const form = useForm('CreateEtcdSnapshot', {
    InstanceId: id,
    SnapshotName: name.trim(),
    ...(isMoment ? { PointInTime: point } : given({ User: user, Password: password })),
  })
  return (
    <FormDialog
      title={t('snapshots.create')}
      form={form}
      submit={t('snapshots.create')}
      disabled={isMoment && !point}
      onClose={onClose}
    >
      <Field label={t('column.snapshot')} problem={form.problem('SnapshotName')} required>
        {(control) => <Input {...control} value={name} onChange={setName} autoFocus />}
      </Field>
      {hasArchive && (
        <Field label={t('snapshots.source')}>
          {(control) => <Select {...control} value={source} onChange={setSource} choices={sources} />}
        </Field>
      )}
      {isMoment && <MomentFields kinds={['Time', 'Revision', 'BeforeDeleteOf']} value={moment} onChange={setMoment} />}
      <details hidden={isMoment}>
        <summary>{t('snapshots.withAuth')}</summary>
        <div className="row">
          <Field label={t('auth.user')} problem={form.problem('User')}>
            {(control) => <Input {...control} value={user} onChange={setUser} autoComplete="off" />}
          </Field>
          <Field label={t('auth.password')} problem={form.problem('Password')}>
            {(control) => (
              <Input {...control} type="password" value={password} onChange={setPassword} autoComplete="off" />
            )}
          </Field>
        </div>
      </details>
    </FormDialog>
  )
}

/** A policy that was deleted counts as unchanged, because the server then refuses the request. */
async function presentPolicy(id: string, policy: Policy): Promise<Policy> {
  const { Policies } = await call('DescribeEtcdBackups', { InstanceId: id, Limit: 1 })
  return Policies.find(({ Name }) => Name === policy.Name) ?? policy
}

export function EditPolicy({ id, policy, onClose }: Props & { policy?: Policy }) {
  const t = useT()
  const [name, setName] = useState(policy?.Name ?? '')
  const [every, setEvery] = useState(String(policy?.BackupInterval ?? 3600))
  const [count, setCount] = useState(String(policy?.MaxBackupCount ?? 24))
  const [time, setTime] = useState(policy?.TimeOfDay ?? '')
  const isDaily = Number(every) > 0 && Number(every) % DAY_SECONDS === 0
  const unchecked = useForm(policy ? 'ModifyEtcdSnapshotPolicy' : 'CreateEtcdSnapshotPolicy', {
    InstanceId: id,
    SnapshotPolicyName: name.trim(),
    BackupSettings: { BackupInterval: numberOf(every), MaxBackupCount: numberOf(count) },
    TimeOfDay: isDaily ? time.trim() : '',
  })
  const schedule = (one: Policy) => ({ every: String(one.BackupInterval), count: String(one.MaxBackupCount), time: one.TimeOfDay ?? '' })
  const [form, notice] = useUnchanged(
    unchecked,
    policy && {
      opened: schedule(policy),
      read: async () => schedule(await presentPolicy(id, policy)),
      show: (present: ReturnType<typeof schedule>) => {
        setEvery(present.every)
        setCount(present.count)
        setTime(present.time)
      },
    },
  )
  const [loss, isCounting] = useLoss(id, policy, form, { MaxBackupCount: numberOf(count) })
  const title = policy ? t('policies.editTitle', { name: policy.Name }) : t('policies.create')
  return (
    <FormDialog
      title={title}
      form={form}
      submit={t(policy ? 'form.apply' : 'policies.create')}
      disabled={isCounting}
      onClose={onClose}
    >
      {!policy && (
        <Field label={t('column.policy')} problem={form.problem('SnapshotPolicyName')} required>
          {(control) => <Input {...control} value={name} onChange={setName} autoFocus />}
        </Field>
      )}
      <div className="row">
        <DurationField
          label={t('form.backupInterval')}
          problem={form.problem('BackupSettings.BackupInterval')}
          seconds={every}
          onChange={setEvery}
        />
        <Field label={t('form.backupCount')} problem={form.problem('BackupSettings.MaxBackupCount')}>
          {(control) => <Input {...control} value={count} onChange={setCount} />}
        </Field>
      </div>
      {isDaily && (
        <Field label={t('policies.timeOfDay')} hint={t('policies.timeOfDayHint')} problem={form.problem('TimeOfDay')}>
          {(control) => <Input {...control} value={time} onChange={setTime} />}
        </Field>
      )}
      {loss}
      {notice}
    </FormDialog>
  )
}

/** What a policy keeps beside its newest snapshots, and how often it proves one. */
export function EditRetention({ id, policy, onClose }: Props & { policy: Policy }) {
  const t = useT()
  const fieldsOf = (one: Policy) => ({
    KeepHourly: String(one.KeepHourly),
    KeepDaily: String(one.KeepDaily),
    KeepWeekly: String(one.KeepWeekly),
    ProveEvery: String(one.ProveEvery),
  })
  const [fields, setFields] = useState(fieldsOf(policy))
  const numbers = Object.fromEntries(Object.entries(fields).map(([name, text]) => [name, numberOf(text)]))
  const unchecked = useForm('ModifyEtcdSnapshotRetention', { InstanceId: id, SnapshotPolicyName: policy.Name, ...numbers })
  const [form, notice] = useUnchanged(unchecked, {
    opened: fieldsOf(policy),
    read: async () => fieldsOf(await presentPolicy(id, policy)),
    show: setFields,
  })
  const [loss, isCounting] = useLoss(id, policy, form, numbers)
  const field = (name: keyof typeof fields) => (
    <Field label={t(`retention.${name}`)} problem={form.problem(name)}>
      {(control) => <Input {...control} value={fields[name]} onChange={(text) => setFields({ ...fields, [name]: text })} />}
    </Field>
  )
  return (
    <FormDialog
      title={t('retention.title', { name: policy.Name })}
      form={form}
      submit={t('form.apply')}
      disabled={isCounting}
      onClose={onClose}
    >
      <p className="quiet">{t('retention.hint', { count: policy.MaxBackupCount })}</p>
      <div className="row">
        {field('KeepHourly')}
        {field('KeepDaily')}
        {field('KeepWeekly')}
        {field('ProveEvery')}
      </div>
      {loss}
      {notice}
    </FormDialog>
  )
}

export function DeletePolicy({ id, policy, onClose }: Props & { policy: Policy }) {
  const t = useT()
  const change = useChange()
  return (
    <Confirm
      title={t('delete.title', { name: policy.Name })}
      name={policy.Name}
      action={t('delete.confirm')}
      danger
      onClose={onClose}
      onConfirm={() => change('DeleteEtcdSnapshotPolicy', { InstanceId: id, SnapshotPolicyName: policy.Name })}
    >
      <Alert theme="warning" message={t('policies.lost')} />
    </Confirm>
  )
}

export function DeleteSnapshot({ id, snapshot, onClose }: Props & { snapshot: Snapshot }) {
  const t = useT()
  const change = useChange()
  return (
    <Confirm
      title={t('delete.title', { name: snapshot.Name })}
      name={snapshot.Name}
      action={t('delete.confirm')}
      danger
      onClose={onClose}
      onConfirm={() => change('DeleteEtcdSnapshot', { InstanceId: id, SnapshotName: snapshot.Name })}
    >
      <Alert theme="warning" message={t('snapshots.lost')} />
      <OtherBackups id={id} snapshot={snapshot.Name} />
    </Confirm>
  )
}

export function VerifySnapshot({ id, snapshot, onClose }: Props & { snapshot: Snapshot }) {
  const t = useT()
  const change = useChange()
  return (
    <Confirm
      title={t('snapshots.verifyTitle', { name: snapshot.Name })}
      action={t('snapshots.verify')}
      onClose={onClose}
      onConfirm={() => change('VerifyEtcdSnapshot', { InstanceId: id, SnapshotName: snapshot.Name })}
    >
      <p>{t('snapshots.verifyHint')}</p>
    </Confirm>
  )
}
