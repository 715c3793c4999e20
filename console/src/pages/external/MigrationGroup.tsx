// The part of the Configuration tab that starts, shows, finishes and aborts a migration.

import { useState } from 'react'
import { CALM, useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Prose } from '../../ui/Prose'
import { Failure } from '../../ui/States'
import { Table } from '../../ui/Table'
import { Checkbox } from '../../ui/td'
import { Warnings } from '../../ui/Warnings'
import { Editor, Setting, SettingGroup } from '../configuration/Setting'
import { useShownInstance } from '../instance/context'
import { Reason } from '../Reason'
import { DiscardV2 } from './DiscardV2'
import { isExternal } from './external'
import { isOpen } from './migration'
import { StartMigration } from './StartMigration'
import { useMigration } from './useMigration'

export function MigrationGroup() {
  const t = useT()
  const instance = useShownInstance()
  const migration = useMigration(instance.InstanceId)
  const canStart = isExternal(instance)
  if (!migration || (migration.State === 'none' && !canStart)) return null
  const { State, Members, NextSteps } = migration
  return (
    <SettingGroup title={t('migration.title')}>
      <Setting
        needs="StartEtcdMigration"
        title={t('migration.state')}
        value={t.word('migration', State)}
        note={
          <>
            {migration.Reason && (
              <p>
                <Reason of={migration} text={migration.Reason} />
              </p>
            )}
            {NextSteps.map((text) => (
              <p key={text}>
                <Prose text={text} />
              </p>
            ))}
          </>
        }
        action={t('migration.start')}
        editor={canStart && <StartMigration />}
      />
      {isOpen(State) && (
        <Table
          rows={Members}
          id={(member) => `${member.Name}/${member.MemberId}`}
          columns={[
            { title: t('logs.member'), cell: (member) => member.Name, className: 'mono' },
            { title: t('migration.side'), cell: (member) => t.word('migration', member.Side) },
            { title: t('migration.role'), cell: (member) => t.word('migration', member.Role) },
            { title: t('migration.peerUrl'), cell: (member) => member.PeerUrl, className: 'mono' },
          ]}
        />
      )}
      {isOpen(State) && (
        <>
          <Setting
            needs="FinishEtcdMigration"
            title={t('migration.finish')}
            value={t('migration.finishValue')}
            action={t('migration.finish')}
            editor={
              <EndEditor
                action="FinishEtcdMigration"
                hint={t('migration.finishHint')}
                force={t('migration.finishForce')}
                submit={t('migration.finish')}
              />
            }
          />
          <Setting
            needs="AbortEtcdMigration"
            title={t('migration.abort')}
            value={t('migration.abortValue')}
            action={t('migration.abort')}
            editor={
              <EndEditor
                action="AbortEtcdMigration"
                hint={t('migration.abortHint')}
                force={t('migration.abortForce')}
                submit={t('migration.abort')}
              />
            }
          />
        </>
      )}
    </SettingGroup>
  )
}

function EndEditor({ action, hint, force, submit }: { action: string; hint: string; force: string; submit: string }) {
  const t = useT()
  const { Name, InstanceId } = useShownInstance()
  const finishes = action === 'FinishEtcdMigration'
  const clients = useRead(
    'DescribeEtcdMigration',
    { InstanceId, CountClients: true },
    { enabled: finishes, interval: CALM },
  )
  const [discardsV2, setDiscardsV2] = useState(false)
  const [isForced, setForced] = useState(false)
  const [typed, setTyped] = useState('')
  // The confirmation covers the clients only if the dialog warns of them.
  const showsClients = finishes && Boolean(clients.data?.Warnings?.length)
  return (
    <Editor
      action={action}
      request={{
        Force: isForced,
        ...(discardsV2 ? { DiscardV2Data: true } : {}),
        ...(showsClients ? { RefuseIfClients: false } : {}),
      }}
      hint={hint}
      submit={submit}
      danger
      disabled={typed.trim() !== Name || clients.isLoading}
    >
      {() => (
        <>
          {finishes && (
            <>
              {clients.error && <Failure error={clients.error} />}
              <Warnings texts={clients.data?.Warnings} />
              <DiscardV2 checked={discardsV2} onChange={setDiscardsV2} />
            </>
          )}
          <Field label={t('confirm.type', { name: Name })}>
            {(control) => (
              <Input
                {...control}
                value={typed}
                onChange={setTyped}
                autoComplete="off"
                spellCheck={false}
                data-confirmation
              />
            )}
          </Field>
          <Checkbox checked={isForced} onChange={setForced}>
            {force}
          </Checkbox>
        </>
      )}
    </Editor>
  )
}
