// The name, the description and deletion protection.

import { useState } from 'react'
import { call } from '../../api/client'
import type { Etcd } from '../../api/types'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input, Textarea } from '../../ui/Input'
import { given } from '../../ui/useForm'
import type { Subject } from '../../ui/useUnchanged'
import { Editor, Setting, type State, useOnOff } from './Setting'

export function Names({ instance }: State) {
  const t = useT()
  const note = instance.Description && <span className="pre">{instance.Description}</span>
  return (
    <Setting
      needs="ModifyEtcdAttribute"
      title={t('names.title')}
      value={instance.Name}
      note={note}
      editor={<NamesEditor instance={instance} />}
    />
  )
}

function NamesEditor({ instance }: { instance: Etcd }) {
  const t = useT()
  const [name, setName] = useDraft('name', instance.Name)
  const [description, setDescription] = useDraft('description', instance.Description ?? '')
  const isRenamed = name !== instance.Name && name.trim() !== instance.Name
  const changed = isRenamed || description !== (instance.Description ?? '')
  // An unchanged name is left out, because it may be a duplicate already. An empty description removes the old one.
  const request = { ...(isRenamed ? given({ Name: name.trim() }) : {}), Description: description }
  const namesOf = ({ Name, Description }: Etcd) => ({ Name, Description: Description ?? '' })
  const subject: Subject<ReturnType<typeof namesOf>> = {
    opened: namesOf(instance),
    read: async () => {
      const { Etcds } = await call('DescribeEtcdInstances', { InstanceIds: [instance.InstanceId] })
      return namesOf(Etcds?.[0] ?? instance)
    },
    show: (present) => {
      setName(present.Name)
      setDescription(present.Description)
    },
  }
  return (
    <Editor
      action="ModifyEtcdAttribute"
      request={request}
      subject={subject}
      hint={t('names.hint')}
      disabled={!changed || !name.trim()}
    >
      {(form) => (
        <>
          <Field label={t('form.name')} problem={form.problem('Name')}>
            {(control) => <Input {...control} value={name} onChange={setName} />}
          </Field>
          <Field label={t('form.description')} problem={form.problem('Description')}>
            {(control) => <Textarea {...control} value={description} onChange={setDescription} rows={2} />}
          </Field>
        </>
      )}
    </Editor>
  )
}

export function Protection({ instance }: State) {
  const t = useT()
  const on = instance.DeletionProtection === true
  return (
    <Setting
      needs={on ? 'DisableEtcdInstanceDeletionProtection' : 'EnableEtcdInstanceDeletionProtection'}
      title={t('facts.protection')}
      value={useOnOff(on)}
      note={t('protection.hint')}
      action={t(on ? 'configuration.turnOff' : 'configuration.turnOn')}
      editor={<ProtectionEditor current={on} />}
    />
  )
}

function ProtectionEditor({ current }: { current: boolean }) {
  const t = useT()
  // The dialog keeps its meaning if someone else changes the setting while it is open.
  const [on] = useState(current)
  return (
    <Editor
      action={on ? 'DisableEtcdInstanceDeletionProtection' : 'EnableEtcdInstanceDeletionProtection'}
      hint={t(on ? 'protection.offHint' : 'protection.onHint')}
      submit={t(on ? 'protection.off' : 'protection.on')}
    />
  )
}
