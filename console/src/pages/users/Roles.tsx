import { useState } from 'react'
import { useReadAll } from '../../api/lists'
import type { RoleInfo } from '../../api/types'
import { useT } from '../../i18n'
import { Code, Copyable } from '../../ui/Copy'
import { Attached } from './Attached'
import { CreatedAt } from './CreatedAt'
import { Listing } from './Listing'
import { Remaining, type Deleted } from './Remaining'

export function Roles() {
  const t = useT()
  const roles = useReadAll('DescribeRoleList', {})
  const [deleted, setDeleted] = useState<Deleted>()
  return (
    <div className="stack">
      {deleted && <Remaining deleted={deleted} />}
      <Listing<RoleInfo>
        title={t('users.roles')}
        query={roles}
        rows={roles.data?.List ?? []}
        name={(role) => role.RoleName}
        columns={[
          { title: t('roles.arn'), cell: (role) => <Copyable text={role.RoleArn} /> },
          { title: t('users.created'), cell: (role) => <CreatedAt at={role.AddTime} /> },
        ]}
        details={(role) => (
          <div className="stack">
            <h2>{t('roles.trust')}</h2>
            <Code code={role.PolicyDocument} label={t('roles.trust')} />
            <Attached holder={{ kind: 'Role', id: role.RoleId }} name={role.RoleName} />
          </div>
        )}
        none={{ title: t('roles.none'), hint: t('roles.noneHint') }}
        remove={{ action: 'DeleteRole', request: (role) => ({ RoleId: role.RoleId }), lost: t('roles.lost') }}
        onRemoved={(answer) => setDeleted(answer as Deleted)}
      />
    </div>
  )
}
