// The dialog that attaches an external cluster, and the fields for its endpoints and credentials.

import { useNavigate } from '@tanstack/react-router'
import { useState } from 'react'
import { useSubnets } from '../../api/subnets'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input, Textarea } from '../../ui/Input'
import { Checkbox } from '../../ui/td'
import { type Form, given, useForm } from '../../ui/useForm'
import { keepWarnings } from '../backups/RestoreWarnings'
import { type Connection, NO_CONNECTION, parametersOf } from './external'
import { KeyAccessField } from './KeyAccess'

export function AttachCluster({ onClose }: { onClose: () => void }) {
  const t = useT()
  const navigate = useNavigate()
  const [name, setName] = useState('')
  const [access, setAccess] = useState('')
  const [connection, setConnection] = useState(NO_CONNECTION)
  const [archive, setArchive] = useState<boolean>()
  const isArchivedByDefault = !useSubnets().some((subnet) => subnet.ArchiveByDefault === false)
  const form = useForm(
    'AttachEtcdCluster',
    {
      ...given({ Name: name.trim(), AllowKeys: access }),
      ...parametersOf(connection),
      ...(archive === undefined || archive === isArchivedByDefault ? {} : { Archive: archive }),
    },
    ({ InstanceId, Warnings }) => {
      const id = String(InstanceId)
      keepWarnings(id, Array.isArray(Warnings) ? Warnings : [])
      void navigate({ to: '/instances/$id', params: { id } })
    },
  )
  return (
    <FormDialog title={t('external.attach')} form={form} submit={t('external.submit')} onClose={onClose}>
      <p className="quiet">{t('external.attachHint')}</p>
      <Field label={t('form.name')} problem={form.problem('Name')} required>
        {(control) => <Input {...control} value={name} onChange={setName} />}
      </Field>
      <ConnectionFields form={form} value={connection} onChange={setConnection} />
      <Checkbox checked={archive ?? isArchivedByDefault} onChange={setArchive}>
        {t('archive.withAttach')}
      </Checkbox>
      <KeyAccessField value={access} onChange={setAccess} optional />
    </FormDialog>
  )
}

interface FieldsProps {
  form: Form
  value: Connection
  onChange: (value: Connection) => void
}

const PEM_FIELDS = [
  { field: 'caCert', parameter: 'CaCert', label: 'external.caCert' },
  { field: 'cert', parameter: 'Cert', label: 'external.cert' },
  { field: 'key', parameter: 'Key', label: 'external.key' },
] as const

export function ConnectionFields({ form, value, onChange }: FieldsProps) {
  const t = useT()
  const bind = (field: keyof Connection) => ({
    value: value[field],
    onChange: (text: string) => onChange({ ...value, [field]: text }),
    spellCheck: false,
  })
  return (
    <>
      <Field
        label={t('external.endpoints')}
        hint={t('external.endpointsHint')}
        problem={form.problem('Endpoints')}
        required
      >
        {(control) => <Textarea {...control} {...bind('endpoints')} rows={2} className="mono" />}
      </Field>
      {PEM_FIELDS.map(({ field, parameter, label }) => (
        <Field key={field} label={t(label)} problem={form.problem(parameter)}>
          {(control) => <Textarea {...control} {...bind(field)} rows={2} className="mono" autoComplete="off" />}
        </Field>
      ))}
      <div className="row">
        <Field label={t('external.user')} hint={t('external.userHint')} problem={form.problem('User')}>
          {(control) => <Input {...control} {...bind('user')} autoComplete="off" />}
        </Field>
        <Field label={t('external.password')} problem={form.problem('Password')}>
          {(control) => <Input {...control} {...bind('password')} type="password" autoComplete="new-password" />}
        </Field>
      </div>
    </>
  )
}
