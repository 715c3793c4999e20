// The Backups page: the data that can be restored, then the archive, the snapshots and their policies.

import { useState } from 'react'
import { useT } from '../../i18n'
import { Pager } from '../../ui/Pager'
import { Empty, Failure, Waiting } from '../../ui/States'
import { Time } from '../../ui/Time'
import { Button } from '../../ui/td'
import { Archive } from '../archive/Archive'
import { isExternal } from '../external/external'
import { useShownInstance } from '../instance/context'
import { bytes, digest, PAGE, type Policy, type Snapshot, useBackups } from '../snapshots/backups'
import {
  CreateSnapshot,
  DeletePolicy,
  DeleteSnapshot,
  EditPolicy,
  EditRetention,
  VerifySnapshot,
} from '../snapshots/dialogs'
import { ShareSnapshot } from '../snapshots/ShareSnapshot'
import { PolicyTable, type SnapshotActions, SnapshotTable } from '../snapshots/tables'
import { Restorable } from './Restorable'
import { Restore } from './Restore'
import { RestoreNotes } from './RestoreWarnings'
import type { Preset } from './SourceChoice'

/** What the user is about to do. */
type Doing =
  | { what: 'create' | 'newPolicy' }
  | { what: 'verify' | 'share' | 'delete'; snapshot: Snapshot }
  | { what: 'editPolicy' | 'retention' | 'deletePolicy'; policy: Policy }

export function Backups() {
  const instance = useShownInstance()
  const id = instance.InstanceId
  const isHosted = !isExternal(instance)
  const [restoring, setRestoring] = useState<{ preset: Preset }>()
  const restore = (preset: Preset) => setRestoring({ preset })
  return (
    <div className="stack">
      <RestoreNotes id={id} />
      <Restorable id={id} onRestore={restore} />
      <Archive />
      <Snapshots id={id} onRestore={restore} />
      {restoring && (
        <Restore
          instance={instance}
          preset={restoring.preset}
          into={isHosted ? 'either' : 'new'}
          onClose={() => setRestoring(undefined)}
        />
      )}
    </div>
  )
}

function Snapshots({ id, onRestore }: { id: string; onRestore: (name: string) => void }) {
  const t = useT()
  const backups = useBackups(id)
  const [wantedPage, setPage] = useState(0)
  const pages = Math.ceil((backups.data?.total ?? 0) / PAGE)
  const page = Math.max(0, Math.min(wantedPage, pages - 1))
  const shown = useBackups(id, true, page)
  const [doing, setDoing] = useState<Doing>()
  const close = () => setDoing(undefined)
  if (backups.isPending) return <Waiting />
  if (!backups.data) return <Failure error={backups.error} retry={() => void backups.refetch()} />
  const { snapshots, policies, total } = backups.data
  const actions: SnapshotActions = {
    restore: (snapshot) => onRestore(snapshot.Name),
    verify: (snapshot) => setDoing({ what: 'verify', snapshot }),
    share: (snapshot) => setDoing({ what: 'share', snapshot }),
    remove: (snapshot) => setDoing({ what: 'delete', snapshot }),
  }
  return (
    <>
      <section className="card" aria-labelledby="snapshots">
        <div className="heading">
          <h2 id="snapshots">{t('snapshots.title')}</h2>
          <span className="quiet">{total}</span>
          <Button
            needs="CreateEtcdSnapshot"
            className="heading-action"
            theme="primary"
            size="small"
            onClick={() => setDoing({ what: 'create' })}
          >
            {t('snapshots.create')}
          </Button>
        </div>
        {snapshots.length > 0 && <Glance snapshots={snapshots} policies={policies} />}
        {snapshots.length === 0 ? (
          <Empty title={t('snapshots.none')}>{t('snapshots.noneHint')}</Empty>
        ) : (
          <SnapshotTable snapshots={shown.data?.snapshots ?? []} actions={actions} />
        )}
        {shown.isPending && <Waiting />}
        {!shown.data && shown.error && <Failure error={shown.error} retry={() => void shown.refetch()} />}
        <Pager page={page} pages={pages} onChange={setPage} />
      </section>
      <section className="card" aria-labelledby="policies">
        <div className="heading">
          <h2 id="policies">{t('policies.title')}</h2>
          <Button
            needs="CreateEtcdSnapshotPolicy"
            className="heading-action"
            variant="outline"
            size="small"
            onClick={() => setDoing({ what: 'newPolicy' })}
          >
            {t('policies.create')}
          </Button>
        </div>
        {policies.length === 0 ? (
          <Empty title={t('policies.none')}>{t('policies.noneHint')}</Empty>
        ) : (
          <PolicyTable
            policies={policies}
            edit={(policy) => setDoing({ what: 'editPolicy', policy })}
            retain={(policy) => setDoing({ what: 'retention', policy })}
            remove={(policy) => setDoing({ what: 'deletePolicy', policy })}
          />
        )}
      </section>
      {doing?.what === 'create' && <CreateSnapshot id={id} onClose={close} />}
      {doing?.what === 'newPolicy' && <EditPolicy id={id} onClose={close} />}
      {doing?.what === 'editPolicy' && <EditPolicy id={id} policy={doing.policy} onClose={close} />}
      {doing?.what === 'retention' && <EditRetention id={id} policy={doing.policy} onClose={close} />}
      {doing?.what === 'deletePolicy' && <DeletePolicy id={id} policy={doing.policy} onClose={close} />}
      {doing?.what === 'verify' && <VerifySnapshot id={id} snapshot={doing.snapshot} onClose={close} />}
      {doing?.what === 'share' && <ShareSnapshot id={id} snapshot={doing.snapshot} onClose={close} />}
      {doing?.what === 'delete' && <DeleteSnapshot id={id} snapshot={doing.snapshot} onClose={close} />}
    </>
  )
}

function Glance({ snapshots, policies }: { snapshots: Snapshot[]; policies: Policy[] }) {
  const t = useT()
  const { proved, stored } = digest(snapshots)
  const due = policies.map((policy) => policy.NextSlot).sort()[0]
  return (
    <dl className="tiles snapshot-tiles">
      <div className="tile">
        <dt>{t('snapshots.proved')}</dt>
        <dd className={proved ? `status status-${proved.ProofState === 'passed' ? 'good' : 'bad'}` : ''}>
          {proved ? <Time at={proved.ProvedAt} /> : t('snapshots.noneYet')}
        </dd>
      </div>
      <div className="tile">
        <dt>{t('snapshots.due')}</dt>
        <dd>{due ? <Time at={due} /> : t('snapshots.never')}</dd>
      </div>
      <div className="tile">
        <dt>{t('snapshots.stored')}</dt>
        <dd>{bytes(stored)}</dd>
      </div>
    </dl>
  )
}
