import { useState } from 'react'
import { useRead } from '../../api/queries'
import type { SubAccountInfo } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { given, useForm } from '../../ui/useForm'
import { Attached, Inherited } from './Attached'
import { CreatedAt } from './CreatedAt'
import { KeyPairs, NewKey } from './KeyPairs'
import { Listing } from './Listing'
import { Remaining, type Deleted } from './Remaining'

export function Users() {
  const t = useT()
  const users = useRead('ListUsers', {})
  const [creating, setCreating] = useState(false)
  const [made, setMade] = useState<{ id: string; secret: string }>()
  const [deleted, setDeleted] = useState<Deleted>()
  return (
    <div className="stack">
      {made && <NewKey {...made} onClose={() => setMade(undefined)} />}
      {deleted && <Remaining deleted={deleted} />}
      <Listing<SubAccountInfo>
        title={t('users.users')}
        query={users}
        rows={users.data?.Data ?? []}
        name={(user) => user.Name}
        columns={[
          { title: t('users.number'), className: 'mono small', cell: (user) => user.Uin },
          { title: t('users.remark'), cell: (user) => user.Remark || '–' },
          { title: t('users.created'), cell: (user) => <CreatedAt at={user.CreateTime} /> },
        ]}
        details={(user) => (
          <div className="stack">
            <Attached holder={{ kind: 'User', uin: user.Uin }} name={user.Name} />
            <Inherited uin={user.Uin} />
            <KeyPairs uin={user.Uin} />
          </div>
        )}
        none={{ title: t('users.none'), hint: t('users.noneHint') }}
        create={{ action: 'AddUser', label: t('users.create'), open: () => setCreating(true) }}
        remove={{ action: 'DeleteUser', request: (user) => ({ Name: user.Name, Force: 1 }), lost: t('users.lost') }}
        onRemoved={(answer) => setDeleted(answer as Deleted)}
      />
      {creating && (
        <CreateUser
          onClose={() => setCreating(false)}
          onMade={(answer) => setMade({ id: String(answer['SecretId']), secret: String(answer['SecretKey']) })}
        />
      )}
    </div>
  )
}

interface CreateProps {
  onClose: () => void
  onMade: (answer: Record<string, unknown>) => void
}

function CreateUser({ onClose, onMade }: CreateProps) {
  const t = useT()
  const [name, setName] = useState('')
  const [remark, setRemark] = useState('')
  const form = useForm('AddUser', { Name: name.trim(), UseApi: 1, ...given({ Remark: remark }) }, onMade)
  return (
    <FormDialog title={t('users.create')} form={form} submit={t('users.create')} onClose={onClose}>
      <p className="quiet">{t('users.createHint')}</p>
      <Field label={t('users.name')} problem={form.problem('Name')} required>
        {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
      </Field>
      <Field label={t('users.remark')} problem={form.problem('Remark')}>
        {(control) => <Input {...control} value={remark} onChange={setRemark} autoComplete="off" />}
      </Field>
    </FormDialog>
  )
}
