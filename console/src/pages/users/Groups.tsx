import { useState } from 'react'
import { useReadAll } from '../../api/lists'
import { useRead } from '../../api/queries'
import type { GroupInfo } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Failure, Waiting } from '../../ui/States'
import { useForm } from '../../ui/useForm'
import { Attached } from './Attached'
import { CreatedAt } from './CreatedAt'
import { Links } from './Links'
import { Listing } from './Listing'

export function Groups() {
  const t = useT()
  const groups = useReadAll('ListGroups', {})
  const [creating, setCreating] = useState(false)
  return (
    <>
      <Listing<GroupInfo>
        title={t('users.groups')}
        query={groups}
        rows={groups.data?.GroupInfo ?? []}
        name={(group) => group.GroupName}
        columns={[
          { title: t('users.remark'), cell: (group) => group.Remark || '–' },
          { title: t('users.created'), cell: (group) => <CreatedAt at={group.CreateTime} /> },
        ]}
        details={(group) => (
          <div className="stack">
            <Members id={group.GroupId} name={group.GroupName} />
            <Attached holder={{ kind: 'Group', id: group.GroupId }} name={group.GroupName} />
          </div>
        )}
        none={{ title: t('groups.none'), hint: t('groups.noneHint') }}
        create={{ action: 'CreateGroup', label: t('groups.create'), open: () => setCreating(true) }}
        remove={{ action: 'DeleteGroup', request: (group) => ({ GroupId: group.GroupId }), lost: t('groups.lost') }}
      />
      {creating && <CreateGroup onClose={() => setCreating(false)} />}
    </>
  )
}

function Members({ id, name }: { id: number; name: string }) {
  const t = useT()
  const group = useRead('GetGroup', { GroupId: id })
  const all = useRead('ListUsers', {}).data?.Data ?? []
  if (group.isPending) return <Waiting />
  if (!group.data) return <Failure error={group.error} retry={() => void group.refetch()} />
  const request = (Uin: number) => ({ Info: [{ GroupId: id, Uin }] })
  return (
    <Links
      title={t('users.members')}
      none={t('groups.empty')}
      linked={(group.data.UserInfo ?? []).map((user) => ({ id: user.Uin, name: user.Name }))}
      all={all.map((user) => ({ id: user.Uin, name: user.Name, description: user.Remark }))}
      add={{
        action: 'AddUserToGroup',
        request,
        open: t('groups.add'),
        title: t('groups.addTitle', { name }),
        hint: t('groups.addHint'),
        label: t('test.user'),
        submit: t('groups.submit'),
      }}
      remove={{
        action: 'RemoveUserFromGroup',
        request,
        title: (user) => t('groups.removeTitle', { user, name }),
        hint: t('groups.removeHint'),
        submit: t('groups.remove'),
      }}
    />
  )
}

function CreateGroup({ onClose }: { onClose: () => void }) {
  const t = useT()
  const [name, setName] = useState('')
  const form = useForm('CreateGroup', { GroupName: name.trim() })
  return (
    <FormDialog title={t('groups.create')} form={form} submit={t('groups.create')} onClose={onClose}>
      <Field label={t('users.name')} problem={form.problem('GroupName')} required>
        {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
      </Field>
    </FormDialog>
  )
}
