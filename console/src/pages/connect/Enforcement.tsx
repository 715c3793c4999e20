// The choices that the server asks for before it hands out limited access that etcd would not enforce.

import { type ReactNode, useState } from 'react'
import { ApiError } from '../../api/client'
import { useReadAll } from '../../api/lists'
import { type BegunTask, useRead } from '../../api/queries'
import type { EtcdPermissionBypass, EtcdUser } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Outcome } from '../../ui/Outcome'
import { Prose } from '../../ui/Prose'
import { Checkbox } from '../../ui/td'
import { given } from '../../ui/useForm'
import { lockedOut } from './grant'

/** The parameters that the person has chosen for the user `name`, and the controls that set them. */
export function useEnforcement(id: string, name: string): [Record<string, unknown>, ReactNode] {
  const t = useT()
  const listed = useReadAll('DescribeEtcdUsers', { InstanceId: id })
  const [auth, setAuth] = useState<'EnableAuth' | 'EnableAuthLater'>()
  const [password, setPassword] = useState('')
  const [acceptsBypass, setAcceptsBypass] = useState(false)
  const mayBeOff = !listed.isPending && !listed.data?.AuthEnabled
  const bypass = listed.data?.PermissionBypass
  const enables = mayBeOff && auth === 'EnableAuth'
  const parameters = {
    ...(mayBeOff && auth && { [auth]: true }),
    ...(enables && given({ RootPassword: password })),
    ...(acceptsBypass && { AcceptBypass: true }),
  }
  const controls = (
    <>
      {mayBeOff && (
        <>
          {listed.data ? (
            <Lockouts id={id} users={listed.data.Users ?? []} name={name} />
          ) : (
            <Alert theme="warning" message={t('grant.authUnknown')} />
          )}
          <Checkbox checked={enables} onChange={(on: boolean) => setAuth(on ? 'EnableAuth' : undefined)}>
            {t('grant.enable')}
          </Checkbox>
          <Checkbox
            checked={auth === 'EnableAuthLater'}
            onChange={(on: boolean) => setAuth(on ? 'EnableAuthLater' : undefined)}
          >
            {t('grant.later')}
          </Checkbox>
        </>
      )}
      {enables && (
        <Field label={t('grant.password')} hint={t('grant.passwordHint')}>
          {(control) => (
            <Input {...control} value={password} onChange={setPassword} type="password" autoComplete="new-password" />
          )}
        </Field>
      )}
      {bypass && <Bypass bypass={bypass} />}
      {(bypass || listed.isError) && (
        <Checkbox checked={acceptsBypass} onChange={setAcceptsBypass}>
          {t('grant.acceptBypass')}
        </Checkbox>
      )}
    </>
  )
  return [parameters, controls]
}

function Bypass({ bypass }: { bypass: EtcdPermissionBypass }) {
  const t = useT()
  const text = t('grant.bypass', { version: bypass.Version, fixed: bypass.FixedVersion, advice: bypass.Advice })
  return <Alert theme="warning" message={<Prose text={text} />} />
}

interface KeepProps {
  error: unknown
  checked: boolean
  onChange: (on: boolean) => void
}

/** Offered once the server has refused a new user because its name has valid certificates. */
export function KeepCertificates({ error, checked, onChange }: KeepProps) {
  const t = useT()
  if (!checked && !(error instanceof ApiError && error.namesParameter('KeepCertificates'))) return null
  return (
    <Checkbox checked={checked} onChange={onChange}>
      {t('grant.keepCertificates')}
    </Checkbox>
  )
}

/** Shows the task that turns on authentication. Without one, warns unless authentication is known to be on. */
export function AuthState({ id, task }: { id: string; task: BegunTask }) {
  const t = useT()
  const users = useRead('DescribeEtcdUsers', { InstanceId: id, Limit: 1 })
  if (task !== undefined) {
    return (
      <>
        <p>{t('grant.enabling')}</p>
        <Outcome id={id} task={task} />
      </>
    )
  }
  if (users.isFetching || (users.isSuccess && users.data.AuthEnabled)) return null
  return <Alert theme="warning" message={t(users.isSuccess ? 'grant.authOff' : 'grant.authUnknown')} />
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
