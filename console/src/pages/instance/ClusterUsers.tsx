// The users and roles of the cluster itself: who may do what with its keys once authentication is on.

import { useState } from 'react'
import { useReadAll } from '../../api/lists'
import { useConfiguration } from '../../api/queries'
import type { DeleteEtcdUserResponse, EtcdRole, EtcdUser } from '../../api/types'
import { useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Button } from '../../ui/td'
import { Listing } from '../users/Listing'
import { useShownInstance } from './context'
import { EditRole } from './EditRole'
import { EditUser } from './EditUser'

const ROOT = 'root'

export function ClusterUsers() {
  const t = useT()
  const { InstanceId: id } = useShownInstance()
  const users = useReadAll('DescribeEtcdUsers', { InstanceId: id })
  const roles = useReadAll('DescribeEtcdRoles', { InstanceId: id })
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
