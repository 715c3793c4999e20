// The policies of a user, a group or a role: attached and detached here, in force with the next request.

import { useReadAll } from '../../api/lists'
import { useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Failure, Waiting } from '../../ui/States'
import { Links } from './Links'

export type Holder = { kind: 'User'; uin: number } | { kind: 'Group'; id: number } | { kind: 'Role'; id: string }

/** What a request calls the holder, after `Attach` or `Detach`. */
function named(verb: 'Attach' | 'Detach', holder: Holder): Record<string, unknown> {
  switch (holder.kind) {
    case 'User':
      return { [`${verb}Uin`]: holder.uin }
    case 'Group':
      return { [`${verb}GroupId`]: holder.id }
    case 'Role':
      return { [`${verb}RoleId`]: holder.id }
  }
}

function useAttached(holder: Holder) {
  const page = { Page: 1, Rp: 200 }
  const ofUser = useRead(
    'ListAttachedUserPolicies',
    { ...page, TargetUin: holder.kind === 'User' ? holder.uin : 0 },
    { enabled: holder.kind === 'User' },
  )
  const ofGroup = useRead(
    'ListAttachedGroupPolicies',
    { ...page, TargetGroupId: holder.kind === 'Group' ? holder.id : 0 },
    { enabled: holder.kind === 'Group' },
  )
  const ofRole = useRead(
    'ListAttachedRolePolicies',
    { ...page, RoleId: holder.kind === 'Role' ? holder.id : '' },
    { enabled: holder.kind === 'Role' },
  )
  return { User: ofUser, Group: ofGroup, Role: ofRole }[holder.kind]
}

export function Attached({ holder, name }: { holder: Holder; name: string }) {
  const t = useT()
  const attached = useAttached(holder)
  const all = useReadAll('ListPolicies', {}).data?.List ?? []
  if (attached.isPending) return <Waiting />
  if (!attached.data) return <Failure error={attached.error} retry={() => void attached.refetch()} />
  return (
    <Links
      title={t('attached.title')}
      none={t(holder.kind === 'User' ? 'attached.noneDirect' : 'attached.none')}
      linked={(attached.data.List ?? []).map((policy) => ({ id: policy.PolicyId, name: policy.PolicyName }))}
      all={all.map((policy) => ({ id: policy.PolicyId, name: policy.PolicyName, description: policy.Description }))}
      add={{
        action: `Attach${holder.kind}Policy`,
        request: (PolicyId) => ({ PolicyId, ...named('Attach', holder) }),
        open: t('attached.attach'),
        title: t('attached.attachTitle', { name }),
        hint: t('attached.attachHint'),
        label: t('column.policy'),
        submit: t('attached.submit'),
      }}
      remove={{
        action: `Detach${holder.kind}Policy`,
        request: (PolicyId) => ({ PolicyId, ...named('Detach', holder) }),
        title: (policy) => t('attached.detachTitle', { policy, name }),
        hint: t('attached.detachHint'),
        submit: t('attached.detach'),
      }}
    />
  )
}

/** The policies that a user has through groups. They are changed on the group. */
export function Inherited({ uin }: { uin: number }) {
  const t = useT()
  const read = useReadAll('ListGroupsForUser', { SubUin: uin })
  if (read.isPending) return <Waiting />
  if (!read.data) return <Failure error={read.error} retry={() => void read.refetch()} />
  const groups = read.data.GroupInfo ?? []
  return (
    <section className="stack">
      <h2>{t('attached.inherited')}</h2>
      {groups.length === 0 && <p className="quiet">{t('attached.noGroups')}</p>}
      <ul>
        {groups.map(({ GroupId, GroupName }) => (
          <li key={GroupId} className="wrap">
            <strong>{GroupName}</strong> <GroupPolicies id={GroupId} />
          </li>
        ))}
      </ul>
    </section>
  )
}

function GroupPolicies({ id }: { id: number }) {
  const t = useT()
  const attached = useAttached({ kind: 'Group', id })
  if (attached.isPending) return t('common.loading')
  if (!attached.data) return <Failure error={attached.error} retry={() => void attached.refetch()} />
  return (attached.data.List ?? []).map(({ PolicyName }) => PolicyName).join(', ') || t('attached.none')
}
