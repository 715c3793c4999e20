// Creates or edits an etcd user. The request states what the user saw, so that it replaces nothing else.

import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { callAll } from '../../api/lists'
import type { EtcdRole, EtcdUser } from '../../api/types'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field, Group } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Checkbox } from '../../ui/td'
import { given, useForm } from '../../ui/useForm'
import { useConflict } from '../../ui/useUnchanged'
import { KeepCertificates } from '../connect/Enforcement'

interface Props {
  id: string
  /** Without a name for a new user. */
  user: EtcdUser
  roles: EtcdRole[]
  onClose: () => void
}

export function EditUser({ id, user, roles, onClose }: Props) {
  const t = useT()
  const queries = useQueryClient()
  const isNew = user.Name === ''
  const [seen, setSeen] = useState(user)
  const [name, setName] = useDraft('user name', user.Name)
  const [password, setPassword] = useState('')
  const [chosen, setChosen] = useDraft('user roles', user.Roles)
  const [keepsCertificates, setKeepsCertificates] = useState(false)
  const form = useForm('SetEtcdUser', {
    InstanceId: id,
    ...(isNew ? { Name: name.trim(), CreateOnly: true } : { Name: user.Name, ExpectedRoles: seen.Roles }),
    Roles: chosen,
    ...(keepsCertificates && { KeepCertificates: true }),
    ...given({ Password: password }),
  })
  useConflict(form, async () => {
    void queries.invalidateQueries()
    if (isNew) return
    const present = (await callAll('DescribeEtcdUsers', { InstanceId: id })).Users?.find(
      ({ Name }) => Name === user.Name,
    )
    if (!present || present.Roles.join('\n') === seen.Roles.join('\n')) return
    setSeen(present)
    setChosen(present.Roles)
  })

  const title = isNew ? t('cluster.newUser') : t('cluster.changeOf', { name: user.Name })
  // The list may lack a role that the user has, or still have one that was deleted.
  const offered = [...new Set([...roles.map(({ Name }) => Name), ...seen.Roles, ...chosen])].sort()
  return (
    <FormDialog title={title} form={form} submit={isNew ? t('cluster.newUser') : t('form.apply')} onClose={onClose}>
      {isNew && (
        <Field label={t('users.name')} problem={form.problem('Name')} required>
          {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
        </Field>
      )}
      <Field
        label={t('auth.password')}
        hint={t(isNew ? 'cluster.passwordNew' : 'cluster.passwordKept')}
        problem={form.problem('Password')}
      >
        {(control) => (
          <Input {...control} type="password" autoComplete="new-password" value={password} onChange={setPassword} />
        )}
      </Field>
      <Group label={t('cluster.roles')} hint={offered.length === 0 && t('cluster.noRoles')}>
        <div className="choices">
          {offered.map((role) => (
            <Checkbox
              key={role}
              checked={chosen.includes(role)}
              onChange={(on: boolean) => setChosen(on ? [...chosen, role] : chosen.filter((other) => other !== role))}
            >
              {role}
            </Checkbox>
          ))}
        </div>
      </Group>
      {seen !== user && <Alert theme="info" role="status" message={t('cluster.present')} />}
      <KeepCertificates error={form.error} checked={keepsCertificates} onChange={setKeepsCertificates} />
    </FormDialog>
  )
}
