// The networks that may use the public address.

import { useState } from 'react'
import { call } from '../../api/client'
import { type BegunTask, useBegin, type useInternet } from '../../api/queries'
import { useDraft, useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Textarea } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Outcome } from '../../ui/Outcome'
import { Prose } from '../../ui/Prose'
import { Failure } from '../../ui/States'
import { Button } from '../../ui/td'
import { useForm } from '../../ui/useForm'
import { useUnchanged } from '../../ui/useUnchanged'
import { useShownInstance } from '../instance/context'
import { allowsEveryone, parseNetworks } from './networks'

export function AllowedNetworks({ id, internet }: { id: string; internet: ReturnType<typeof useInternet> }) {
  const t = useT()
  const { Name: name } = useShownInstance()
  const begin = useBegin()
  const [asking, setAsking] = useOpened<'edit' | 'close' | undefined>('networks', undefined)
  const [task, setTask] = useState<BegunTask>()
  if (!internet.data) return <Failure error={internet.error} retry={() => void internet.refetch()} />
  const { Enabled: enabled, Open: open, Reason: reason } = internet.data
  const allowed = internet.data.AllowedNetworks ?? []
  const close = () => setAsking(undefined)
  return (
    <section className="networks" aria-labelledby="networks">
      <h3 id="networks">{t('networks.title')}</h3>
      {enabled ? (
        <ul className="inline">
          {allowed.map((network) => (
            <li key={network}>
              <code className="inline-code">{network}</code>
            </li>
          ))}
        </ul>
      ) : (
        <p className="quiet">{t('networks.none')}</p>
      )}
      {enabled && !open && (
        <Alert
          theme={reason ? 'warning' : 'info'}
          message={<Prose text={reason ? t('networks.down', { reason }) : t('networks.opening')} />}
        />
      )}
      {task !== undefined && <Outcome id={id} task={task} />}
      <div className="inline">
        <Button
          needs="EnableEtcdInternet"
          variant="outline"
          theme="primary"
          size="small"
          onClick={() => setAsking('edit')}
        >
          {t(enabled ? 'networks.edit' : 'networks.open')}
        </Button>
        {enabled && (
          <Button
            needs="DisableEtcdInternet"
            variant="text"
            theme="danger"
            size="small"
            onClick={() => setAsking('close')}
          >
            {t('networks.close')}
          </Button>
        )}
      </div>
      {asking === 'edit' && <EditNetworks id={id} allowed={allowed} onBegun={setTask} onClose={close} />}
      {asking === 'close' && (
        <Confirm
          title={t('networks.close')}
          name={name}
          action={t('networks.close')}
          danger
          onClose={close}
          onConfirm={async () => setTask((await begin('DisableEtcdInternet', { InstanceId: id }, id)).task)}
        >
          <Alert theme="warning" message={t('networks.closeHint')} />
          <p className="quiet">{t('networks.restarts')}</p>
        </Confirm>
      )}
    </section>
  )
}

interface EditProps {
  id: string
  allowed: string[]
  onBegun: (task: BegunTask) => void
  onClose: () => void
}

function EditNetworks({ id, allowed, onBegun, onClose }: EditProps) {
  const t = useT()
  const [before, setBefore] = useState(allowed)
  const [text, setText] = useDraft('allowed networks', before.join('\n'))
  const networks = parseNetworks(text)
  const request = { InstanceId: id, AllowedNetworks: networks.length > 0 ? networks : undefined }
  const unchecked = useForm('EnableEtcdInternet', request, (_, task) => onBegun(task))
  const [form, notice] = useUnchanged(unchecked, {
    opened: before,
    read: async () => (await call('DescribeEtcdInternet', { InstanceId: id })).AllowedNetworks ?? [],
    show: (present) => {
      setBefore(present)
      setText(present.join('\n'))
    },
  })
  const title = t(before.length > 0 ? 'networks.edit' : 'networks.open')
  return (
    <FormDialog title={title} form={form} submit={t('networks.submit')} onClose={onClose}>
      <Field
        label={t('networks.title')}
        hint={<Prose text={t('networks.hint')} />}
        problem={form.problem('AllowedNetworks')}
        required
      >
        {(control) => <Textarea {...control} value={text} onChange={setText} rows={4} spellCheck={false} autoFocus />}
      </Field>
      {before.length === 0 && <p className="quiet">{t('networks.restarts')}</p>}
      {allowsEveryone(networks) && <Alert theme="warning" role="status" message={t('networks.everyone')} />}
      {before.some((network) => !networks.includes(network)) && (
        <Alert theme="warning" role="status" message={t('networks.removed')} />
      )}
      {notice}
    </FormDialog>
  )
}
