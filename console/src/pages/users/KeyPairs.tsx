// The key pairs of a user, or of whoever is signed in.

import { useState } from 'react'
import { useChange, useRead } from '../../api/queries'
import type { AccessKey, AccessKeyDetail } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Copyable } from '../../ui/Copy'
import { Dialog } from '../../ui/Dialog'
import { Alert } from '../../ui/Notice'
import { Failure, Waiting } from '../../ui/States'
import { Table } from '../../ui/Table'
import { Button } from '../../ui/td'
import { CreatedAt } from './CreatedAt'

export function KeyPairs({ uin }: { uin?: number }) {
  const t = useT()
  const change = useChange()
  const user = uin === undefined ? {} : { TargetUin: uin }
  const keys = useRead('ListAccessKeys', user)
  const [made, setMade] = useState<AccessKeyDetail>()
  const [going, setGoing] = useState<AccessKey>()
  const [toggling, setToggling] = useState<AccessKey>()
  const [creating, setCreating] = useState(false)
  if (keys.isPending) return <Waiting />
  if (!keys.data) return <Failure error={keys.error} retry={() => void keys.refetch()} />
  const create = async () => {
    const answer = await change('CreateAccessKey', user)
    setMade(answer['AccessKey'] as AccessKeyDetail)
  }
  const disables = toggling?.Status === 'Active'
  return (
    <section className="stack">
      <h2>{t('users.keys')}</h2>
      <Table
        rows={keys.data.AccessKeys ?? []}
        id={(key) => key.AccessKeyId}
        columns={[
          { title: 'SecretId', className: 'mono small', cell: (key) => key.AccessKeyId },
          { title: t('column.state'), cell: (key) => t(key.Status === 'Active' ? 'users.Active' : 'users.Inactive') },
          { title: t('users.created'), cell: (key) => <CreatedAt at={key.CreateTime} /> },
        ]}
        actions={(key) => (
          <>
            <Button needs="UpdateAccessKey" size="small" variant="text" onClick={() => setToggling(key)}>
              {t(key.Status === 'Active' ? 'users.disable' : 'users.enable')}
            </Button>
            <Button needs="DeleteAccessKey" size="small" variant="text" theme="danger" onClick={() => setGoing(key)}>
              {t('delete.action')}
            </Button>
          </>
        )}
      />
      <div>
        <Button needs="CreateAccessKey" variant="outline" size="small" onClick={() => setCreating(true)}>
          {t('users.newKey')}
        </Button>
      </div>
      {made && <NewKey id={made.AccessKeyId} secret={made.SecretAccessKey} onClose={() => setMade(undefined)} />}
      {creating && (
        <Confirm title={t('users.newKeyTitle')} action={t('users.newKeySubmit')} onClose={() => setCreating(false)} onConfirm={create}>
          <p>{t('users.newKeyHint')}</p>
        </Confirm>
      )}
      {toggling && (
        <Confirm
          title={t(disables ? 'users.disableTitle' : 'users.enableTitle', { id: toggling.AccessKeyId })}
          action={t(disables ? 'users.disable' : 'users.enable')}
          danger={disables}
          onClose={() => setToggling(undefined)}
          onConfirm={() =>
            change('UpdateAccessKey', { ...user, AccessKeyId: toggling.AccessKeyId, Status: disables ? 'Inactive' : 'Active' })
          }
        >
          <p>{t(disables ? 'users.deleteKey' : 'users.enableHint')}</p>
        </Confirm>
      )}
      {going && (
        <Confirm
          title={t('delete.title', { name: going.AccessKeyId })}
          action={t('delete.confirm')}
          danger
          onClose={() => setGoing(undefined)}
          onConfirm={() => change('DeleteAccessKey', { ...user, AccessKeyId: going.AccessKeyId })}
        >
          <Alert theme="warning" message={t('users.deleteKey')} />
        </Confirm>
      )}
    </section>
  )
}

/** Both halves of a key pair, the secret one for the only time. */
export function NewKey({ id, secret, onClose }: { id: string; secret: string; onClose: () => void }) {
  const t = useT()
  const [isCopied, setCopied] = useState(false)
  return (
    <Dialog title={t('users.keyCreated')} hasSecret={!isCopied} onClose={onClose}>
      <Alert theme="warning" message={t('users.secretOnce')} />
      <dl className="facts">
        <dt>SecretId</dt>
        <dd className="wrap">
          <Copyable text={id} />
        </dd>
        <dt>SecretKey</dt>
        <dd className="wrap">
          <Copyable text={secret} onCopied={() => setCopied(true)} />
        </dd>
      </dl>
    </Dialog>
  )
}
