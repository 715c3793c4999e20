import { useNavigate } from '@tanstack/react-router'
import { type ReactNode, useState } from 'react'
import { useChange } from '../../api/queries'
import type { Etcd, EtcdCaInput, RestoreEtcdSnapshotRequest } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { given } from '../../ui/useForm'
import { isComplete } from '../ca'
import { OwnCa } from '../OwnCa'
import { LastBackup } from './LastBackup'

interface Props {
  title: string
  instance: Pick<Etcd, 'InstanceId' | 'Name'>
  /** The data to restore, once the user has chosen it. */
  source: Pick<RestoreEtcdSnapshotRequest, 'SnapshotName' | 'PointInTime'> | undefined
  canReplace: boolean
  /** The fields that choose the source. */
  children?: ReactNode
  onClose: () => void
}

/** Restores into a new instance, or in place after the user has typed the instance's name. */
export function Restore({ title, instance, source, canReplace, children, onClose }: Props) {
  const t = useT()
  const change = useChange()
  const navigate = useNavigate()
  const [where, setWhere] = useState('new')
  const [name, setName] = useState(`${instance.Name}-restored`.slice(0, 60))
  const [password, setPassword] = useState('')
  const [ca, setCa] = useState<EtcdCaInput>()
  const inPlace = where === 'place'
  const restore = async () => {
    const copy = given({ NewInstance: { Name: name.trim(), ...given({ ClientCa: ca }) }, RootPassword: password })
    const { InstanceId: restored } = await change('RestoreEtcdSnapshot', {
      InstanceId: instance.InstanceId,
      ...source,
      ...(inPlace ? {} : copy),
    })
    await navigate({ to: '/instances/$id', params: { id: String(restored ?? instance.InstanceId) } })
  }
  return (
    <Confirm
      key={where}
      title={title}
      {...(inPlace ? { name: instance.Name } : {})}
      action={t('snapshots.restore')}
      danger={inPlace}
      disabled={!source || (!inPlace && ca !== undefined && !isComplete(ca))}
      onClose={onClose}
      onConfirm={restore}
    >
      {children}
      {canReplace && (
        <Field label={t('snapshots.where')}>
          {(control) => (
            <Select
              {...control}
              value={where}
              onChange={setWhere}
              choices={[
                { value: 'new', label: t('snapshots.whereNew') },
                { value: 'place', label: t('snapshots.wherePlace', { name: instance.Name }) },
              ]}
            />
          )}
        </Field>
      )}
      {inPlace ? (
        <>
          <Alert theme="warning" message={t('snapshots.replaced')} />
          <LastBackup id={instance.InstanceId} />
        </>
      ) : (
        <>
          <Field label={t('snapshots.newName')}>
            {(control) => <Input {...control} value={name} onChange={setName} />}
          </Field>
          <Field label={t('snapshots.rootPassword')} hint={t('snapshots.rootPasswordHint')}>
            {(control) => (
              <Input {...control} type="password" autoComplete="new-password" value={password} onChange={setPassword} />
            )}
          </Field>
          <OwnCa value={ca} onChange={setCa} />
        </>
      )}
    </Confirm>
  )
}
