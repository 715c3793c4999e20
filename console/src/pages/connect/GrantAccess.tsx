// The dialog that creates an application's role, user and certificate, and can turn on authentication.

import { useState } from 'react'
import type { BegunTask } from '../../api/queries'
import type { EtcdCredential, GrantEtcdAccessResponse } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input, Textarea } from '../../ui/Input'
import { given, useForm } from '../../ui/useForm'
import { KeepCertificates, useEnforcement } from './Enforcement'
import { toPermissions } from './grant'

const DAYS = 365

interface Props {
  id: string
  onIssued: (issued: Issued) => void
  onClose: () => void
}

export interface Issued {
  credential: EtcdCredential
  /** After a grant: the user's other roles. */
  otherRoles?: string[]
  /** The task that turns on authentication. */
  task: BegunTask
}

export function GrantAccess({ id, onIssued, onClose }: Props) {
  const t = useT()
  const [typed, setTyped] = useState({ name: '', read: '', write: '' })
  const [keepsCertificates, setKeepsCertificates] = useState(false)
  const bind = (field: keyof typeof typed) => ({
    value: typed[field],
    onChange: (text: string) => setTyped({ ...typed, [field]: text }),
    spellCheck: false,
  })
  const name = typed.name.trim()
  const [choices, controls] = useEnforcement(id, name)
  const permissions = [...toPermissions(typed.read, 'read'), ...toPermissions(typed.write, 'readwrite')]
  const request = {
    InstanceId: id,
    Days: DAYS,
    ...given({ Name: name, Permissions: permissions.length > 0 ? permissions : undefined }),
    ...(keepsCertificates && { KeepCertificates: true }),
    ...choices,
  }
  const form = useForm('GrantEtcdAccess', request, (answer, task) => {
    const { Credential, Roles } = answer as unknown as GrantEtcdAccessResponse
    onIssued({
      credential: Credential as EtcdCredential,
      otherRoles: Roles.filter((role) => role !== name),
      task: choices['EnableAuth'] ? task : undefined,
    })
  })

  return (
    <FormDialog title={t('grant.title')} form={form} submit={t('grant.submit')} onClose={onClose}>
      <Field label={t('grant.name')} hint={t('grant.nameHint')} problem={form.problem('Name')} required>
        {(control) => <Input {...control} {...bind('name')} autoComplete="off" autoFocus />}
      </Field>
      <div className="row">
        <Field label={t('grant.read')} hint={t('grant.prefixHint')}>
          {(control) => <Textarea {...control} {...bind('read')} rows={2} className="mono" placeholder="/config/" />}
        </Field>
        <Field label={t('grant.write')} hint={t('grant.prefixHint')} problem={form.problem('Permissions')}>
          {(control) => <Textarea {...control} {...bind('write')} rows={2} className="mono" placeholder="/app/" />}
        </Field>
      </div>
      {controls}
      <KeepCertificates error={form.error} checked={keepsCertificates} onChange={setKeepsCertificates} />
    </FormDialog>
  )
}
