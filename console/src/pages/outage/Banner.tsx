// The worst problem of an instance, above all its tabs: the cause, and a button for the step that the server suggests.

import { Link } from '@tanstack/react-router'
import { useState } from 'react'
import type { ActionName } from '../../api/client'
import type { EtcdHealthSummary } from '../../api/types'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Button } from '../../ui/td'
import { Trouble } from '../Trouble'
import { FixDialog } from './dialogs'
import { type Change, fixFor } from './fix'

const VIEWS = {
  overview: '/instances/$id',
  connect: '/instances/$id/connect',
  logs: '/instances/$id/logs',
  events: '/instances/$id/events',
  tasks: '/instances/$id/tasks',
  metrics: '/instances/$id/metrics',
  load: '/instances/$id/load',
  backups: '/instances/$id/backups',
  configuration: '/instances/$id/configuration',
} as const

const ACTIONS: Record<Change['kind'], ActionName> = {
  acceptLoss: 'AcceptEtcdDataLoss',
  auth: 'ModifyEtcdAttribute',
  cancel: 'CancelEtcdTask',
  defragment: 'DefragmentEtcdMembers',
  delete: 'DeleteEtcdInstance',
  disk: 'ModifyEtcdSettings',
  password: 'ModifyEtcdAttribute',
  recover: 'RecoverEtcdInstance',
  renew: 'RenewEtcdInstance',
  restore: 'RestoreEtcdSnapshot',
  resume: 'ResumeEtcdInstance',
  unprotect: 'DisableEtcdInstanceDeletionProtection',
  wake: 'WakeEtcdInstance',
}

const DESTRUCTIVE: Change['kind'][] = ['recover', 'delete', 'acceptLoss']

/** `summary` is undefined while it cannot be read. */
export function Banner({ summary }: { summary: EtcdHealthSummary | undefined }) {
  const t = useT()
  const [opened, setOpened] = useState<Change>()
  const fix = summary?.Trouble ? fixFor(summary.NextStep) : undefined
  // The dialog closes when the server stops suggesting its step, but not when a refresh fails. The command alone may
  // change because of the dialog: its look at the storage can find a gap.
  if (opened && summary && JSON.stringify(opened) !== JSON.stringify(fix)) setOpened(undefined)
  return (
    <>
      {summary?.Trouble && (
        <Trouble summary={summary}>
          {fix?.kind === 'view' && (
            <Link
              to={VIEWS[fix.view]}
              params={{ id: summary.InstanceId }}
              activeOptions={{ exact: true, includeSearch: false }}
              className="button-link"
            >
              {t(`fix.view.${fix.view}`)}
            </Link>
          )}
          {fix && fix.kind !== 'view' && <ChangeButton change={fix} onClick={() => setOpened(fix)} />}
        </Trouble>
      )}
      {opened && <FixDialog change={opened} onClose={() => setOpened(undefined)} />}
    </>
  )
}

/** Explains why nothing runs, and offers to wake the instance. */
export function Hibernated() {
  const t = useT()
  const [isAsking, setAsking] = useState(false)
  const wake = { kind: 'wake' } as const
  const button = <ChangeButton change={wake} onClick={() => setAsking(true)} />
  return (
    <>
      <Alert theme="info" message={t('hibernate.banner')} operation={button} />
      {isAsking && <FixDialog change={wake} onClose={() => setAsking(false)} />}
    </>
  )
}

function ChangeButton({ change, onClick }: { change: Change; onClick: () => void }) {
  const t = useT()
  const isDestructive = change.kind === 'restore' ? change.into === 'place' : DESTRUCTIVE.includes(change.kind)
  return (
    <Button
      needs={ACTIONS[change.kind]}
      theme={isDestructive ? 'danger' : 'primary'}
      variant={isDestructive ? 'outline' : 'base'}
      onClick={onClick}
    >
      {t(`fix.action.${change.kind}`)}
    </Button>
  )
}
