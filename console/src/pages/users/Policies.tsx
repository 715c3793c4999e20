import { useEffect, useState } from 'react'
import { call } from '../../api/client'
import { useReadAll } from '../../api/lists'
import { useRead } from '../../api/queries'
import type { StrategyInfo } from '../../api/types'
import { useDraft, useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { Code } from '../../ui/Copy'
import { Field, Group } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input, Textarea } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Failure, Waiting } from '../../ui/States'
import { Button } from '../../ui/td'
import { useForm } from '../../ui/useForm'
import { useUnchanged } from '../../ui/useUnchanged'
import { Listing } from './Listing'

/** A preset is there for every account and cannot be changed. */
const PRESET = 2
const TYPING_PAUSE_MS = 200

/** The ID of `QcloudCetcdReadOnlyAccess`, from which a new policy starts. */
const READ_ONLY_PRESET = 102

/** The start of a new policy for somebody who may not read that preset. */
const LIST_ONLY = `{
  "version": "2.0",
  "statement": [
    { "effect": "allow", "action": "cetcd:DescribeEtcdInstances", "resource": "*" }
  ]
}`

export function Policies() {
  const t = useT()
  const policies = useReadAll('ListPolicies', {})
  const [writing, setWriting] = useOpened<Omit<WriteProps, 'onClose'> | undefined>('policy', undefined)
  return (
    <>
      <Listing<StrategyInfo>
        title={t('users.policies')}
        query={policies}
        rows={policies.data?.List ?? []}
        name={(policy) => policy.PolicyName}
        columns={[
          { title: t('policy.kind'), cell: (policy) => t(policy.Type === PRESET ? 'policy.preset' : 'policy.own') },
          { title: t('policy.used'), cell: (policy) => policy.Attachments },
          { title: t('users.remark'), cell: (policy) => policy.Description || '–' },
        ]}
        details={(policy) => <Document policy={policy} onEdit={(document) => setWriting({ policy, document })} />}
        none={{ title: t('attached.none'), hint: '' }}
        create={{ action: 'CreatePolicy', label: t('policy.create'), open: () => setWriting({}) }}
        remove={{
          action: 'DeletePolicy',
          request: (policy) => ({ PolicyId: [policy.PolicyId] }),
          lost: t('policy.lost'),
          stays: (policy) => policy.Type === PRESET,
        }}
      />
      {writing && <Write {...writing} onClose={() => setWriting(undefined)} />}
    </>
  )
}

function Document({ policy, onEdit }: { policy: StrategyInfo; onEdit: (document: string) => void }) {
  const t = useT()
  const shown = useRead('GetPolicy', { PolicyId: policy.PolicyId })
  if (shown.isPending) return <Waiting />
  if (!shown.data) return <Failure error={shown.error} retry={() => void shown.refetch()} />
  const document = shown.data.PolicyDocument
  return (
    <div className="stack">
      <Code code={document} label={t('policy.document')} />
      {policy.Type !== PRESET && (
        <div>
          <Button needs="UpdatePolicy" size="small" variant="outline" onClick={() => onEdit(document)}>
            {t('policy.edit')}
          </Button>
        </div>
      )}
    </div>
  )
}

interface WriteProps {
  policy?: StrategyInfo
  document?: string
  onClose: () => void
}

/** A new policy, or another document for one that is there. What is wrong with it the server says. */
function Write({ policy, document, onClose }: WriteProps) {
  const preset = useRead('GetPolicy', { PolicyId: READ_ONLY_PRESET }, { enabled: document === undefined })
  if (document === undefined && preset.isPending) return null
  const start = preset.data ? JSON.stringify(JSON.parse(preset.data.PolicyDocument), null, 2) : LIST_ONLY
  return <WriteForm {...(policy && { policy })} document={document ?? start} onClose={onClose} />
}

/** Says whether the policy gives root's certificate. The form reports an invalid document when it is saved. */
function RootCertificateNotice({ document }: { document: string }) {
  const t = useT()
  const [settled, setSettled] = useState(document)
  useEffect(() => {
    const timer = setTimeout(() => setSettled(document), TYPING_PAUSE_MS)
    return () => clearTimeout(timer)
  }, [document])
  const checked = useRead('CheckPolicy', { PolicyDocument: settled })
  if (!checked.data || settled !== document) return null
  if (!checked.data.GivesRootCertificate) return <p className="quiet">{t('policy.noRoot')}</p>
  return <Alert theme="warning" role="alert" message={t('policy.givesRoot')} />
}

function WriteForm({ policy, document, onClose }: WriteProps & { document: string }) {
  const t = useT()
  const [name, setName] = useDraft('policy name', policy?.PolicyName ?? '')
  const [text, setText] = useDraft('policy document', document)
  const [present, setPresent] = useState<string>()
  const unchecked = useForm(policy ? 'UpdatePolicy' : 'CreatePolicy', {
    ...(policy ? { PolicyId: policy.PolicyId } : { PolicyName: name.trim() }),
    PolicyDocument: text,
  })
  const [form, notice] = useUnchanged(
    unchecked,
    policy && {
      opened: document,
      read: async () => (await call('GetPolicy', { PolicyId: policy.PolicyId })).PolicyDocument,
      show: setPresent,
    },
  )
  const title = policy ? t('policy.editTitle', { name: policy.PolicyName }) : t('policy.create')
  return (
    <FormDialog
      title={title}
      form={form}
      submit={t(policy ? 'form.apply' : 'policy.create')}
      isChanged={text !== document || name !== (policy?.PolicyName ?? '')}
      onClose={onClose}
    >
      {!policy && (
        <Field label={t('users.name')} problem={form.problem('PolicyName')} required>
          {(control) => <Input {...control} value={name} onChange={setName} autoComplete="off" autoFocus />}
        </Field>
      )}
      <Field label={t('policy.document')} hint={t('policy.documentHint')} problem={form.problem('PolicyDocument')} required>
        {(control) => (
          <Textarea {...control} className="mono" rows={12} value={text} onChange={setText} spellCheck={false} />
        )}
      </Field>
      <RootCertificateNotice document={text} />
      {notice}
      {present !== undefined && (
        <Group label={t('policy.present')}>
          <Code code={present} label={t('policy.present')}>
            <span className="pre wrap">{present}</span>
          </Code>
        </Group>
      )}
    </FormDialog>
  )
}
