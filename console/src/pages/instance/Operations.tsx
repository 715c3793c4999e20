// What an operator does by hand: operations that are done once, and the pause.

import { useState } from 'react'
import { useHealth } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormCard } from '../../ui/FormCard'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { given, useForm } from '../../ui/useForm'

/** The actions, and the types of their tasks. */
const OPERATIONS = { RestartEtcdMembers: 'restart_members', MoveEtcdLeader: 'move_leader', DefragmentEtcdMembers: 'defragment_members' }

export function Operations({ instance }: { instance: Etcd }) {
  const t = useT()
  const [action, setAction] = useState('RestartEtcdMembers')
  const [member, setMember] = useState('')
  const form = useForm(action, { InstanceId: instance.InstanceId, ...given({ Member: member }) })
  const actions = Object.entries(OPERATIONS).map(([value, task]) => ({ value, label: t.word('task', task) }))
  const members = [
    { value: '', label: t(action === 'MoveEtcdLeader' ? 'operate.any' : 'operate.all') },
    ...(instance.Members ?? []).map(({ Name }) => ({ value: Name, label: Name })),
  ]
  return (
    <FormCard title={t('operate.title')} hint={t('operate.hint')} form={form} submit={t('operate.submit')}>
      <div className="row">
        <Field label={t('operate.kind')}>
          {(control) => <Select {...control} value={action} onChange={setAction} choices={actions} />}
        </Field>
        <Field label={t('logs.member')}>
          {(control) => <Select {...control} value={member} onChange={setMember} choices={members} />}
        </Field>
      </div>
    </FormCard>
  )
}

export function Pause({ instance: { InstanceId } }: { instance: Etcd }) {
  const t = useT()
  const [note, setNote] = useState('')
  const paused = useHealth(InstanceId).data?.Conditions?.find(({ Type, Holds }) => Type === 'Managed' && !Holds)
  const form = useForm(paused ? 'ResumeEtcdInstance' : 'PauseEtcdInstance', paused ? { InstanceId } : { InstanceId, Note: note })
  return (
    // It is in force when the condition says so, not when the request is accepted.
    <FormCard title={t('pause.title')} hint={t('pause.hint')} form={{ ...form, done: false }} submit={t(paused ? 'pause.resume' : 'pause.title')}>
      {paused ? (
        <Alert theme="warning" role="status" message={paused.Reason} />
      ) : (
        <Field label={t('pause.note')} problem={form.problem('Note')}>
          {(control) => <Input {...control} value={note} onChange={setNote} />}
        </Field>
      )}
    </FormCard>
  )
}
