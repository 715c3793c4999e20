// The dialog for every restore: from the Backups page, the outage banner and the list of deleted instances.

import { useNavigate } from '@tanstack/react-router'
import { useState } from 'react'
import { flushSync } from 'react-dom'
import { useChange } from '../../api/queries'
import type { Etcd, EtcdCaInput, RestoreEtcdSnapshotResponse } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { Checkbox } from '../../ui/td'
import { given } from '../../ui/useForm'
import { isComplete } from '../ca'
import { OwnCa } from '../OwnCa'
import { keepWarnings } from './RestoreWarnings'
import { useRecovery } from './recovery'
import { type Preset, useSourceChoice } from './SourceChoice'

interface Props {
  instance: Pick<Etcd, 'InstanceId' | 'Name'>
  preset?: Preset
  /** Where the data may go: into a new instance, in place, or to the one of them that the user chooses. */
  into: 'new' | 'place' | 'either'
  skipBackup?: boolean
  onClose: () => void
}

/** A restore in place needs the instance's name typed. */
export function Restore({ instance, preset, into, skipBackup = false, onClose }: Props) {
  const t = useT()
  const change = useChange()
  const navigate = useNavigate()
  const { source, fields, onRefusal } = useSourceChoice(instance.InstanceId, preset)
  const [where, setWhere] = useState<string>(into === 'place' ? 'place' : 'new')
  const [name, setName] = useState(`${instance.Name}-restored`.slice(0, 60))
  const [password, setPassword] = useState('')
  const [ca, setCa] = useState<EtcdCaInput>()
  const [restoreUsers, setRestoreUsers] = useState(false)
  const inPlace = where === 'place'
  const needsPassword = useRecovery(instance.InstanceId).recovery?.NeedsRootPassword === true
  // The field for the confirming name takes the focus when it appears, which would end a choice by the arrow keys.
  const chooseTarget = (target: string) => {
    const select = document.activeElement
    flushSync(() => setWhere(target))
    if (select instanceof HTMLSelectElement) select.focus()
  }
  const restore = async () => {
    const copy = given({ NewInstance: { Name: name.trim(), ...given({ ClientCa: ca }) }, RootPassword: password })
    const replace = { SkipBackup: skipBackup, ...(restoreUsers ? { RestoreUsers: true } : {}) }
    const request = { InstanceId: instance.InstanceId, ...source, ...(inPlace ? replace : copy) }
    const response: Partial<RestoreEtcdSnapshotResponse> = await change('RestoreEtcdSnapshot', request).catch(
      (error) => {
        onRefusal(error)
        throw error
      },
    )
    const id = response.InstanceId ?? instance.InstanceId
    keepWarnings(id, response.Warnings ?? [])
    await navigate({ to: '/instances/$id', params: { id } })
  }
  return (
    <Confirm
      title={t('snapshots.restoreTitle', { name: instance.Name })}
      {...(inPlace ? { name: instance.Name } : {})}
      action={t('snapshots.restore')}
      danger={inPlace}
      disabled={!source || (!inPlace && ca !== undefined && !isComplete(ca))}
      onClose={onClose}
      onConfirm={restore}
    >
      {fields}
      {into === 'either' && (
        <Field label={t('snapshots.where')}>
          {(control) => (
            <Select
              {...control}
              value={where}
              onChange={chooseTarget}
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
          {skipBackup && <Alert theme="warning" message={t('fix.skipBackup')} />}
          <Checkbox checked={restoreUsers} onChange={setRestoreUsers}>
            {t('snapshots.restoreUsers')}
          </Checkbox>
          <p className="quiet">{t(restoreUsers ? 'snapshots.usersRestored' : 'snapshots.usersKept')}</p>
        </>
      ) : (
        <>
          <Field label={t('snapshots.newName')}>
            {(control) => <Input {...control} value={name} onChange={setName} />}
          </Field>
          {needsPassword && <Alert theme="warning" message={t('snapshots.rootPasswordNeeded')} />}
          <details open={needsPassword}>
            <summary>{t('snapshots.credentials')}</summary>
            <div className="stack">
              <Field label={t('snapshots.rootPassword')} hint={t('snapshots.rootPasswordHint')}>
                {(control) => (
                  <Input
                    {...control}
                    type="password"
                    autoComplete="new-password"
                    value={password}
                    onChange={setPassword}
                  />
                )}
              </Field>
              <OwnCa value={ca} onChange={setCa} />
            </div>
          </details>
        </>
      )}
    </Confirm>
  )
}
