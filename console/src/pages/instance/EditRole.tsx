// Creates or edits an etcd role. The request states what the user saw, so that it replaces nothing else.

import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { callAll } from '../../api/lists'
import type { EtcdPermission, EtcdRole } from '../../api/types'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { Button } from '../../ui/td'
import { type Form, useForm } from '../../ui/useForm'
import { useConflict } from '../../ui/useUnchanged'

const EMPTY: EtcdPermission = { Type: 'readwrite', Key: '', Scope: 'prefix', RangeEnd: null, Encoding: null }

interface Props {
  id: string
  /** Without a name for a new role. */
  role: EtcdRole
  onClose: () => void
}

export function EditRole({ id, role, onClose }: Props) {
  const t = useT()
  const queries = useQueryClient()
  const isNew = role.Name === ''
  const [seen, setSeen] = useState(role)
  const [name, setName] = useDraft('role name', role.Name)
  const [permissions, setPermissions] = useDraft('role permissions', isNew ? [EMPTY] : role.Permissions)
  // An empty key can mean all keys, so a row that was left empty must not be sent.
  const isUntouched = (one: EtcdPermission) => one.Key === '' && !one.Encoding
  const form = useForm('SetEtcdRole', {
    InstanceId: id,
    ...(isNew ? { Name: name.trim(), CreateOnly: true } : { Name: role.Name, ExpectedPermissions: seen.Permissions }),
    Permissions: permissions.map((one) => (isUntouched(one) ? { ...one, Key: undefined } : one)),
  })
  useConflict(form, async () => {
    void queries.invalidateQueries()
    if (isNew) return
    const present = (await callAll('DescribeEtcdRoles', { InstanceId: id })).Roles?.find(
      ({ Name }) => Name === role.Name,
    )
    if (!present) return
    setSeen(present)
    setPermissions(present.Permissions)
  })

  const title = isNew ? t('cluster.newRole') : t('cluster.changeOf', { name: role.Name })
  return (
    <FormDialog title={title} form={form} submit={isNew ? t('cluster.newRole') : t('form.apply')} onClose={onClose}>
      {isNew && (
        <Field label={t('users.name')} problem={form.problem('Name')} required>
          {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
        </Field>
      )}
      {permissions.map((one, place) => (
        <PermissionRow
          // biome-ignore lint/suspicious/noArrayIndexKey: every field of a row can be edited
          key={place}
          permission={one}
          problem={(field) => form.problem(`Permissions.${place}.${field}`)}
          onChange={(next) => setPermissions(permissions.with(place, next))}
          onRemove={() => setPermissions(permissions.toSpliced(place, 1))}
        />
      ))}
      <div>
        <Button variant="outline" size="small" onClick={() => setPermissions([...permissions, EMPTY])}>
          {t('cluster.moreKeys')}
        </Button>
      </div>
      {seen !== role && <Alert theme="info" role="status" message={t('cluster.present')} />}
    </FormDialog>
  )
}

interface RowProps {
  permission: EtcdPermission
  problem: Form['problem']
  onChange: (permission: EtcdPermission) => void
  onRemove: () => void
}

/** The API states all keys as an empty prefix. The form has a choice for it, which a stated `Encoding` marks. */
function PermissionRow({ permission, problem, onChange, onRemove }: RowProps) {
  const t = useT()
  const change = (next: Partial<EtcdPermission>) => onChange({ ...permission, ...next })
  const isAll = permission.Scope === 'prefix' && permission.Key === '' && Boolean(permission.Encoding)
  const isBase64 = permission.Encoding === 'base64'
  const Encoding = isBase64 ? 'base64' : null
  const changeScope = (Scope: string) =>
    change(
      Scope === 'all'
        ? { Scope: 'prefix', Key: '', RangeEnd: null, Encoding: 'utf-8' }
        : { Scope, RangeEnd: null, Encoding },
    )
  const hint = isBase64 ? t('cluster.base64') : undefined
  return (
    <div className="row permission">
      <Field label={t('cluster.may')}>
        {(control) => (
          <Select
            {...control}
            value={permission.Type}
            onChange={(Type) => change({ Type })}
            choices={['read', 'write', 'readwrite'].map((value) => ({ value, label: t.word('permission', value) }))}
          />
        )}
      </Field>
      <Field label={t('cluster.keys')}>
        {(control) => (
          <Select
            {...control}
            value={isAll ? 'all' : (permission.Scope ?? 'key')}
            onChange={changeScope}
            choices={['prefix', 'key', 'range', 'onward', 'all'].map((value) => ({
              value,
              label: t.word('scope', value),
            }))}
          />
        )}
      </Field>
      {!isAll && (
        <Field label={t('cluster.key')} hint={hint} problem={problem('Key')}>
          {(control) => (
            <Input
              {...control}
              value={permission.Key}
              onChange={(Key) => change({ Key, Encoding: Key ? Encoding : null })}
              spellCheck={false}
            />
          )}
        </Field>
      )}
      {permission.Scope === 'range' && (
        <Field label={t('cluster.rangeEnd')} hint={hint} problem={problem('RangeEnd')}>
          {(control) => (
            <Input
              {...control}
              value={permission.RangeEnd ?? ''}
              onChange={(RangeEnd) => change({ RangeEnd })}
              spellCheck={false}
            />
          )}
        </Field>
      )}
      <Button variant="text" theme="danger" size="small" onClick={onRemove}>
        {t('cluster.dropKeys')}
      </Button>
    </div>
  )
}
