// The users and roles of the cluster itself: who may do what with its keys once authentication is on.

import { useState } from 'react'
import { useConfiguration, useRead } from '../../api/queries'
import type { DeleteEtcdUserResponse, EtcdPermission, EtcdRole, EtcdUser } from '../../api/types'
import { useDraft, useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { Button, Checkbox } from '../../ui/td'
import { given, useForm } from '../../ui/useForm'
import { Listing } from '../users/Listing'
import { useShownInstance } from './context'

const ROOT = 'root'

export function ClusterUsers() {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const users = useRead('DescribeEtcdUsers', { InstanceId: id })
  const roles = useRead('DescribeEtcdRoles', { InstanceId: id })
  const [user, setUser] = useOpened<EtcdUser | undefined>('user', undefined)
  const [role, setRole] = useOpened<EtcdRole | undefined>('role', undefined)
  const [serials, setSerials] = useState<string[]>([])
  const allRoles = roles.data?.Roles ?? []
  const edit = (action: 'SetEtcdUser' | 'SetEtcdRole', open: () => void) => (
    <div>
      <Button needs={action} size="small" variant="outline" onClick={open}>
        {t('cluster.change')}
      </Button>
    </div>
  )
  return (
    <>
      <section className="card stack" aria-labelledby="cluster-users">
        <h2 id="cluster-users">{t('cluster.users')}</h2>
        <p className="quiet">{t('cluster.hint')}</p>
        {users.data?.AuthEnabled === false && <AuthenticationOff id={id} />}
        {serials.length > 0 && <Alert theme="warning" role="alert" message={t('cluster.certificatesRemain', { serials: serials.join(', ') })} />}
        <Listing<EtcdUser>
          title={t('cluster.users')}
          query={users}
          rows={users.data?.Users ?? []}
          name={(one) => one.Name}
          columns={[{ title: t('cluster.roles'), cell: (one) => one.Roles.join(', ') || '–' }]}
          details={(one) => (one.Name === ROOT ? <p className="quiet">{t('cluster.root')}</p> : edit('SetEtcdUser', () => setUser(one)))}
          none={{ title: t('cluster.noUsers'), hint: t('cluster.noUsersHint') }}
          create={{ action: 'SetEtcdUser', label: t('cluster.newUser'), open: () => setUser({ Name: '', Roles: [] }) }}
          remove={{
            action: 'DeleteEtcdUser',
            request: (one) => ({ InstanceId: id, Name: one.Name }),
            lost: t('cluster.userLost'),
            stays: (one) => one.Name === ROOT,
          }}
          onRemoved={(answer) => setSerials(((answer as DeleteEtcdUserResponse).Certificates ?? []).map((one) => one.SerialNumber))}
        />
      </section>
      <section className="card stack" aria-labelledby="cluster-roles">
        <h2 id="cluster-roles">{t('cluster.roles')}</h2>
        <Listing<EtcdRole>
          title={t('cluster.roles')}
          query={roles}
          rows={allRoles}
          name={(one) => one.Name}
          columns={[{ title: t('cluster.allows'), className: 'mono small', cell: (one) => <Allowed role={one} /> }]}
          details={(one) => (one.Name === ROOT ? <p className="quiet">{t('cluster.root')}</p> : edit('SetEtcdRole', () => setRole(one)))}
          none={{ title: t('cluster.noRoles'), hint: t('cluster.noRolesHint') }}
          create={{ action: 'SetEtcdRole', label: t('cluster.newRole'), open: () => setRole({ Name: '', Permissions: [] }) }}
          remove={{
            action: 'DeleteEtcdRole',
            request: (one) => ({ InstanceId: id, Name: one.Name }),
            lost: t('cluster.roleLost'),
            stays: (one) => one.Name === ROOT,
          }}
        />
      </section>
      {user && <EditUser id={id} user={user} roles={allRoles} onClose={() => setUser(undefined)} />}
      {role && <EditRole id={id} role={role} onClose={() => setRole(undefined)} />}
    </>
  )
}

/** Only an instance that asks for no certificate either is open. */
function AuthenticationOff({ id }: { id: string }) {
  const t = useT()
  const configuration = useConfiguration(id)
  if (configuration.isPending) return null
  if (configuration.data?.ClientAuth === 'certificate') return <Alert theme="info" message={t('cluster.byCertificate')} />
  return <Alert theme="warning" message={t('cluster.off')} />
}

function Allowed({ role }: { role: EtcdRole }) {
  const t = useT()
  if (role.Name === ROOT) return <>{t('cluster.everything')}</>
  if (role.Permissions.length === 0) return <>–</>
  return (
    <>
      {role.Permissions.map((one) => (
        <div key={`${one.Scope} ${one.Key} ${one.RangeEnd}`}>
          {t.word('permission', one.Type)} {one.Key}
          {one.Scope === 'prefix' && '*'}
          {one.Scope === 'onward' && ' …'}
          {one.Scope === 'range' && ` … ${one.RangeEnd}`}
        </div>
      ))}
    </>
  )
}

function EditUser({ id, user, roles, onClose }: { id: string; user: EtcdUser; roles: EtcdRole[]; onClose: () => void }) {
  const t = useT()
  const isNew = user.Name === ''
  const [name, setName] = useDraft('user name', user.Name)
  const [password, setPassword] = useState('')
  const [chosen, setChosen] = useDraft('user roles', user.Roles)
  const form = useForm('SetEtcdUser', {
    InstanceId: id,
    Name: name.trim(),
    Roles: chosen,
    ...given({ Password: password }),
  })
  const title = isNew ? t('cluster.newUser') : t('cluster.changeOf', { name: user.Name })
  return (
    <FormDialog title={title} form={form} submit={isNew ? t('cluster.newUser') : t('form.apply')} onClose={onClose}>
      {isNew && (
        <Field label={t('users.name')} problem={form.problem('Name')} required>
          {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
        </Field>
      )}
      <Field label={t('auth.password')} hint={t(isNew ? 'cluster.passwordNew' : 'cluster.passwordKept')} problem={form.problem('Password')}>
        {(control) => (
          <Input {...control} type="password" autoComplete="new-password" value={password} onChange={setPassword} />
        )}
      </Field>
      <fieldset className="stack">
        <legend>{t('cluster.roles')}</legend>
        {roles.map((role) => (
          <Checkbox
            key={role.Name}
            checked={chosen.includes(role.Name)}
            onChange={(on: boolean) =>
              setChosen(on ? [...chosen, role.Name] : chosen.filter((other) => other !== role.Name))
            }
          >
            {role.Name}
          </Checkbox>
        ))}
      </fieldset>
    </FormDialog>
  )
}

const EMPTY: EtcdPermission = { Type: 'readwrite', Key: '', Scope: 'prefix', RangeEnd: null, Encoding: null }

function EditRole({ id, role, onClose }: { id: string; role: EtcdRole; onClose: () => void }) {
  const t = useT()
  const isNew = role.Name === ''
  const [name, setName] = useDraft('role name', role.Name)
  const [permissions, setPermissions] = useDraft('role permissions', isNew ? [EMPTY] : role.Permissions)
  const form = useForm('SetEtcdRole', {
    InstanceId: id,
    Name: name.trim(),
    Permissions: permissions.map((one) => given({ ...one, RangeEnd: one.RangeEnd ?? undefined, Encoding: one.Encoding ?? undefined })),
  })
  const change = (place: number, next: Partial<EtcdPermission>) =>
    setPermissions(permissions.map((one, at) => (at === place ? { ...one, ...next } : one)))
  const title = isNew ? t('cluster.newRole') : t('cluster.changeOf', { name: role.Name })
  return (
    <FormDialog title={title} form={form} submit={isNew ? t('cluster.newRole') : t('form.apply')} onClose={onClose}>
      {isNew && (
        <Field label={t('users.name')} problem={form.problem('Name')} required>
          {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
        </Field>
      )}
      {permissions.map((one, place) => (
        <div className="row" key={place}>
          <Field label={t('cluster.may')}>
            {(control) => (
              <Select
                {...control}
                value={one.Type}
                onChange={(value) => change(place, { Type: value })}
                choices={['read', 'write', 'readwrite'].map((value) => ({ value, label: t.word('permission', value) }))}
              />
            )}
          </Field>
          <Field label={t('cluster.keys')}>
            {(control) => (
              <Select
                {...control}
                value={one.Scope ?? 'key'}
                onChange={(value) => change(place, { Scope: value, RangeEnd: null })}
                choices={['prefix', 'key', 'onward'].map((value) => ({ value, label: t.word('scope', value) }))}
              />
            )}
          </Field>
          <Field label={t('cluster.key')} problem={form.problem(`Permissions.${place}.Key`)}>
            {(control) => (
              <Input {...control} value={one.Key} onChange={(value) => change(place, { Key: value })} spellCheck={false} />
            )}
          </Field>
          <Button variant="text" onClick={() => setPermissions(permissions.filter((_, at) => at !== place))}>
            {t('cluster.dropKeys')}
          </Button>
        </div>
      ))}
      <div>
        <Button variant="outline" size="small" onClick={() => setPermissions([...permissions, EMPTY])}>
          {t('cluster.moreKeys')}
        </Button>
      </div>
    </FormDialog>
  )
}
