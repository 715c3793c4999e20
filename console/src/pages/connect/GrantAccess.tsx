// The dialog that creates an application's role, user and certificate, and can turn on authentication.

import { useQuery } from '@tanstack/react-query'
import { type FormEvent, useId, useState } from 'react'
import { ApiError, callNamed } from '../../api/client'
import { callAll } from '../../api/lists'
import { type BegunTask, useBegin, useChange, useRead } from '../../api/queries'
import type { EtcdCredential, EtcdPermissionBypass, EtcdRole, EtcdUser } from '../../api/types'
import { useT } from '../../i18n'
import { Dialog } from '../../ui/Dialog'
import { Field } from '../../ui/Field'
import { Input, Textarea } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Outcome } from '../../ui/Outcome'
import { Prose } from '../../ui/Prose'
import { Failure, Waiting } from '../../ui/States'
import { Button, Checkbox } from '../../ui/td'
import { given } from '../../ui/useForm'
import { IssuedFiles } from './Credentials'
import { extended, lockedOut, parsePrefixes, randomPassword } from './grant'

const DAYS = 365

interface Props {
  id: string
  onClose: () => void
}

interface Accounts {
  users: EtcdUser[]
  roles: EtcdRole[]
  isAuthOn: boolean
  bypass: EtcdPermissionBypass | undefined
}

interface Granted {
  credential: EtcdCredential
  otherRoles: string[]
  /** The task that turns on authentication. */
  task: BegunTask
}

async function accountsOf(InstanceId: string, signal?: AbortSignal): Promise<Accounts> {
  const [users, roles] = await Promise.all([
    callAll('DescribeEtcdUsers', { InstanceId }, signal),
    callAll('DescribeEtcdRoles', { InstanceId }, signal),
  ])
  const bypass = users.PermissionBypass ?? undefined
  return { users: users.Users ?? [], roles: roles.Roles ?? [], isAuthOn: users.AuthEnabled, bypass }
}

/** Throws the refusal that the request would get. */
async function check(action: string, request: object): Promise<void> {
  await callNamed(action, { ...request, DryRun: true }).catch((error: unknown) => {
    if (!(error instanceof ApiError && error.code === 'DryRunOperation')) throw error
  })
}

/** The checked request that turns on authentication. An existing password of root is never replaced unasked. */
async function enabling(InstanceId: string, password: string, hasRoot: boolean): Promise<object> {
  const request = { InstanceId, EnableAuth: true, ...given({ Password: password }) }
  try {
    await check('ModifyEtcdAttribute', request)
    return request
  } catch (error) {
    if (password || hasRoot || !(error instanceof ApiError && error.code === 'OperationDenied')) throw error
    return enabling(InstanceId, randomPassword(), hasRoot)
  }
}

export function GrantAccess({ id, onClose }: Props) {
  const t = useT()
  const [granted, setGranted] = useState<Granted>()
  const accounts = useQuery({ queryKey: ['accounts', id], queryFn: ({ signal }) => accountsOf(id, signal), gcTime: 0 })
  if (granted) {
    return (
      <IssuedFiles title={t('grant.done')} credential={granted.credential} onClose={onClose}>
        {granted.otherRoles.length > 0 && (
          <Alert theme="warning" message={t('grant.otherRoles', { roles: granted.otherRoles.join(', ') })} />
        )}
        {granted.task === undefined ? <AuthWarning id={id} /> : <Enabling id={id} task={granted.task} />}
      </IssuedFiles>
    )
  }
  if (accounts.data) return <GrantForm id={id} accounts={accounts.data} onGranted={setGranted} onClose={onClose} />
  return (
    <Dialog title={t('grant.title')} onClose={onClose}>
      {accounts.error ? <Failure error={accounts.error} retry={() => void accounts.refetch()} /> : <Waiting />}
    </Dialog>
  )
}

function Enabling({ id, task }: { id: string; task: BegunTask }) {
  const t = useT()
  return (
    <>
      <p>{t('grant.enabling')}</p>
      <Outcome id={id} task={task} />
    </>
  )
}

/** Warns that a certificate has full access, unless authentication is known to be on. */
export function AuthWarning({ id }: { id: string }) {
  const t = useT()
  const users = useRead('DescribeEtcdUsers', { InstanceId: id, Limit: 1 })
  if (users.isFetching || (users.isSuccess && users.data.AuthEnabled)) return null
  return <Alert theme="warning" message={t(users.isSuccess ? 'grant.authOff' : 'grant.authUnknown')} />
}

function GrantForm({
  id,
  accounts,
  onGranted,
  onClose,
}: Props & { accounts: Accounts; onGranted: (granted: Granted) => void }) {
  const t = useT()
  const form = useId()
  const change = useChange()
  const begin = useBegin()
  const [typed, setTyped] = useState({ name: '', read: '', write: '', password: '' })
  const [authChoice, setAuthChoice] = useState<'now' | 'later'>()
  const [acceptsBypass, setAcceptsBypass] = useState(false)
  const enables = authChoice === 'now'
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<unknown>()
  const [isPartlyDone, setPartlyDone] = useState(false)
  const bind = (field: keyof typeof typed) => ({
    value: typed[field],
    onChange: (text: string) => setTyped({ ...typed, [field]: text }),
    spellCheck: false,
  })
  const { users, isAuthOn, bypass } = accounts
  const [name, read, write] = [typed.name.trim(), parsePrefixes(typed.read), parsePrefixes(typed.write)]
  const sharers = users.filter((user) => user.Name !== name && user.Roles.includes(name)).map((user) => user.Name)
  const isEnforcedOrAccepted = (isAuthOn || authChoice !== undefined) && (!bypass || acceptsBypass)
  const isComplete = name !== '' && read.length + write.length > 0 && sharers.length === 0 && isEnforcedOrAccepted

  // Every step is checked first. The certificate comes last, so a refusal leaves none behind.
  const submit = async (event: FormEvent) => {
    event.preventDefault()
    if (busy || !isComplete) return
    setBusy(true)
    setError(undefined)
    try {
      const named = { InstanceId: id, Name: name }
      // The lists are as old as the dialog, and must not bring back what was revoked since.
      const present = await accountsOf(id)
      const before = present.roles.find((role) => role.Name === name)?.Permissions
      const condition = before ? { ExpectedPermissions: before } : { CreateOnly: true }
      const role = { ...named, ...condition, Permissions: extended(before ?? [], read, write) }
      const issue = { InstanceId: id, CommonName: name, Days: DAYS }
      const otherRoles = present.users.find((user) => user.Name === name)?.Roles.filter((one) => one !== name) ?? []
      await Promise.all([check('SetEtcdRole', role), check('SetEtcdUser', named), check('IssueEtcdCertificate', issue)])
      const hasRoot = users.some((user) => user.Name === 'root')
      const enable = enables && !isAuthOn ? await enabling(id, typed.password, hasRoot) : undefined
      await callNamed('SetEtcdRole', role)
      setPartlyDone(true)
      await callNamed('SetEtcdUser', { ...named, Roles: [...otherRoles, name] })
      const task = enable && (await begin('ModifyEtcdAttribute', enable, id)).task
      const { Credential } = await change('IssueEtcdCertificate', issue)
      onGranted({ credential: Credential as EtcdCredential, otherRoles, task })
    } catch (failure) {
      setError(failure)
    } finally {
      setBusy(false)
    }
  }

  const footer = (
    <Button type="submit" form={form} theme="primary" loading={busy} disabled={!isComplete}>
      {t('grant.submit')}
    </Button>
  )
  return (
    <Dialog title={t('grant.title')} dismiss="cancel" busy={busy} onClose={onClose} footer={footer}>
      <form id={form} className="stack" noValidate onSubmit={(event) => void submit(event)}>
        <Field label={t('grant.name')} hint={t('grant.nameHint')} required>
          {(control) => <Input {...control} {...bind('name')} autoComplete="off" autoFocus />}
        </Field>
        {sharers.length > 0 && <Alert theme="error" message={t('grant.shared', { users: sharers.join(', ') })} />}
        <div className="row">
          <Field label={t('grant.read')} hint={t('grant.prefixHint')}>
            {(control) => <Textarea {...control} {...bind('read')} rows={2} className="mono" placeholder="/config/" />}
          </Field>
          <Field label={t('grant.write')} hint={t('grant.prefixHint')}>
            {(control) => <Textarea {...control} {...bind('write')} rows={2} className="mono" placeholder="/app/" />}
          </Field>
        </div>
        {!isAuthOn && (
          <>
            <Lockouts id={id} users={users} name={name} />
            <Checkbox checked={enables} onChange={(on: boolean) => setAuthChoice(on ? 'now' : undefined)}>
              {t('grant.enable')}
            </Checkbox>
            <Checkbox
              checked={authChoice === 'later'}
              onChange={(on: boolean) => setAuthChoice(on ? 'later' : undefined)}
            >
              {t('grant.later')}
            </Checkbox>
          </>
        )}
        {!isAuthOn && enables && (
          <Field label={t('grant.password')} hint={t('grant.passwordHint')}>
            {(control) => <Input {...control} {...bind('password')} type="password" autoComplete="new-password" />}
          </Field>
        )}
        {bypass && (
          <>
            <Alert
              theme="warning"
              message={
                <Prose
                  text={t('grant.bypass', {
                    version: bypass.Version,
                    fixed: bypass.FixedVersion,
                    advice: bypass.Advice,
                  })}
                />
              }
            />
            <Checkbox checked={acceptsBypass} onChange={setAcceptsBypass}>
              {t('grant.acceptBypass')}
            </Checkbox>
          </>
        )}
        {error !== undefined && <Failure error={error} />}
        {error !== undefined && isPartlyDone && <Alert theme="warning" role="alert" message={t('grant.partly')} />}
      </form>
    </Dialog>
  )
}

/** The clients that authentication would refuse. A list that cannot be read is shown as unknown. */
function Lockouts({ id, users, name }: { id: string; users: EtcdUser[]; name: string }) {
  const t = useT()
  const issued = useRead('DescribeEtcdCertificates', { InstanceId: id })
  const clients = useRead('DescribeEtcdClients', { InstanceId: id, Limit: 1000 })
  const refused = lockedOut(issued.data?.Certificates ?? [], users, name).map(
    ({ SerialNumber, CommonName }) => `${SerialNumber.slice(0, 8)} (${CommonName || t('certificates.noUser')})`,
  )
  const connected = clients.data?.Clients.flatMap(({ Address, Connections }) =>
    Address && Connections ? [Address] : [],
  )
  const lines = [
    refused.length > 0 && t('grant.certificates', { certificates: refused.join(', ') }),
    issued.error && t('grant.certificatesUnknown'),
    issued.data?.ClientCa?.Source === 'user' && t('grant.ownCa'),
    t('grant.gateway'),
    connected?.length && t('grant.connected', { addresses: connected.join(', ') }),
    (clients.error || clients.data?.MissingProxies.length) && t('grant.connectedUnknown'),
  ].filter((line) => typeof line === 'string')
  const message = (
    <>
      {t('grant.lockouts')}
      <ul className="lockouts">
        {lines.map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </>
  )
  return <Alert theme="warning" message={message} />
}
