// May this user do that? Answered by the very decision that requests meet, with the statement that decides.

import { useState, type FormEvent } from 'react'
import { call } from '../../api/client'
import { useRead } from '../../api/queries'
import { useSchema } from '../../api/schema'
import type { TestUserAccessResponse } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Select } from '../../ui/Select'
import { Empty, Failure } from '../../ui/States'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'

export function Tester() {
  const t = useT()
  const users = useRead('ListUsers', {})
  const actions = Object.keys(useSchema().data?.['x-actions'] ?? {}).sort()
  const [fields, setFields] = useState({ user: '', action: 'DeleteEtcdInstance', instance: '', from: '' })
  // A result is shown only with the input that it is for, also if it arrives after that input has changed.
  const [result, setResult] = useState<{ fields: typeof fields; answer?: TestUserAccessResponse; error?: unknown }>()
  const { answer, error } = result?.fields === fields ? result : {}
  const set = (name: keyof typeof fields) => (value: string) => setFields({ ...fields, [name]: value })
  const all = users.data?.Data ?? []
  const user = all.find((one) => one.Name === fields.user) ?? all[0]
  if (users.error) return <Failure error={users.error} retry={() => void users.refetch()} />
  if (!user) return users.isPending ? null : <Empty title={t('users.none')}>{t('users.noneHint')}</Empty>
  const submit = async (event: FormEvent) => {
    event.preventDefault()
    setResult(undefined)
    const more = given({ ResourceId: fields.instance.trim(), SourceIp: fields.from.trim() })
    await call('TestUserAccess', { TargetUin: user.Uin, ActionName: fields.action, ...more }).then(
      (answer) => setResult({ fields, answer }),
      (error: unknown) => setResult({ fields, error }),
    )
  }
  return (
    <form className="card stack" onSubmit={submit}>
      <p className="quiet">{t('test.hint')}</p>
      <div className="row">
        <Field label={t('test.user')}>
          {(control) => (
            <Select
              {...control}
              value={user.Name}
              onChange={set('user')}
              choices={all.map(({ Name }) => ({ value: Name, label: Name }))}
            />
          )}
        </Field>
        <Field label={t('test.action')}>
          {(control) => (
            <Select
              {...control}
              value={fields.action}
              onChange={set('action')}
              choices={actions.map((name) => ({ value: name, label: name }))}
            />
          )}
        </Field>
        <Field label={t('test.instance')}>
          {(control) => <Input {...control} value={fields.instance} onChange={set('instance')} spellCheck={false} />}
        </Field>
        <Field label={t('test.from')}>
          {(control) => <Input {...control} value={fields.from} onChange={set('from')} spellCheck={false} />}
        </Field>
      </div>
      <div>
        <Button needs="TestUserAccess" type="submit" theme="primary">
          {t('test.run')}
        </Button>
      </div>
      {answer && (
        <Alert
          theme={answer.Allowed ? 'success' : 'warning'}
          role="status"
          message={<Prose text={`${t(answer.Allowed ? 'test.allowed' : 'test.denied')}: ${answer.Reason}`} />}
        />
      )}
      {error !== undefined && <Failure error={error} />}
    </form>
  )
}
