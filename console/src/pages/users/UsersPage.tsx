// Who may do what with this account's instances: its users, groups, policies and roles.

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
  const tabs = [
    { name: t('users.users'), content: <Users /> },
    { name: t('users.groups'), content: <Groups /> },
    { name: t('users.policies'), content: <Policies /> },
    { name: t('users.roles'), content: <Roles /> },
    { name: t('users.test'), content: <Tester /> },
    { name: t('users.mine'), content: <KeyPairs /> },
  ]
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
