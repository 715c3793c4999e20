// Who may do what with this account's instances: its users, groups, policies and roles.

import { useMay } from '../../api/caller'
import { useT } from '../../i18n'
import { Tabs } from '../../ui/Tabs'
import { Groups } from './Groups'
import { KeyPairs } from './KeyPairs'
import { Policies } from './Policies'
import { Problems } from './Problems'
import { Roles } from './Roles'
import { Tester } from './Tester'
import { Users } from './Users'

export function UsersPage() {
  const t = useT()
  const may = useMay()
  const all = [
    { name: t('users.users'), content: <Users />, needs: 'ListUsers' },
    { name: t('users.groups'), content: <Groups />, needs: 'ListGroups' },
    { name: t('users.policies'), content: <Policies />, needs: 'ListPolicies' },
    { name: t('users.roles'), content: <Roles />, needs: 'DescribeRoleList' },
    { name: t('users.test'), content: <Tester />, needs: 'TestUserAccess' },
    { name: t('users.mine'), content: <KeyPairs />, needs: 'ListAccessKeys' },
  ]
  // A user without any of these permissions gets the first tab's refusal.
  const allowed = all.filter(({ needs }) => may(needs))
  const tabs = allowed.length > 0 ? allowed : all.slice(0, 1)
  return (
    <>
      <div className="heading">
        <h1>{t('users.title')}</h1>
        <span className="quiet">{t('users.hint')}</span>
      </div>
      <Problems />
      <Tabs label={t('users.title')} tabs={tabs} />
    </>
  )
}
