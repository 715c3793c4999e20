import { seconds } from '../../charts/list'
import { useT, type Translate } from '../../i18n'
import { Copyable } from '../../ui/Copy'
import { Prose } from '../../ui/Prose'
import { Status } from '../../ui/Status'
import { Scrolling, Table, useDisclosure } from '../../ui/Table'
import { Button } from '../../ui/td'
import { duration, ExactTime, Time } from '../../ui/Time'
import { bytes, interval, type Policy, type Snapshot, takenAt } from './backups'

export interface SnapshotActions {
  restore: (snapshot: Snapshot) => void
  verify: (snapshot: Snapshot) => void
  share: (snapshot: Snapshot) => void
  remove: (snapshot: Snapshot) => void
}

export function SnapshotTable({ snapshots, actions }: { snapshots: Snapshot[]; actions: SnapshotActions }) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  return (
    <Scrolling label={t('snapshots.title')}>
      <Table
        rows={snapshots}
        id={(snapshot) => snapshot.Name}
        marks={(snapshot) => ({ 'data-snapshot': snapshot.Name, 'data-proof': snapshot.ProofState })}
        below={(snapshot) => isOpen(snapshot.Name) && <Details snapshot={snapshot} />}
        columns={[
          {
            title: t('column.snapshot'),
            cell: (snapshot) => (
              <>
                {disclose(snapshot.Name, snapshot.Name)}
                <div className="quiet small">
                  {t.word('origin', snapshot.Origin)}
                  {snapshot.Policy && ` · ${snapshot.Policy}`}
                  {snapshot.Version && ` · ${snapshot.Version}`}
                </div>
                {snapshot.FailedMsg && <div className="problem"><Prose text={snapshot.FailedMsg} /></div>}
                {snapshot.StorageMsg && <div className="problem"><Prose text={snapshot.StorageMsg} /></div>}
              </>
            ),
          },
          { title: t('column.state'), cell: (snapshot) => <Status of="state" value={snapshot.State} /> },
          { title: t('column.size'), cell: (snapshot) => bytes(snapshot.Size) },
          { title: t('column.keyRevisions'), cell: (snapshot) => snapshot.Keys ?? '–' },
          { title: t('column.taken'), cell: (snapshot) => <Time at={takenAt(snapshot)} /> },
          { title: t('column.proof'), cell: (snapshot) => <Proof snapshot={snapshot} /> },
        ]}
        actions={(snapshot) => <SnapshotButtons snapshot={snapshot} actions={actions} />}
      />
    </Scrolling>
  )
}

function Details({ snapshot }: { snapshot: Snapshot }) {
  const t = useT()
  return (
    <dl className="facts facts-wide">
      <dt>{t('column.revision')}</dt>
      <dd>{snapshot.Revision ?? '–'}</dd>
      <dt>{t('snapshots.keys')}</dt>
      <dd>{snapshot.LiveKeys ?? '–'}</dd>
      <dt>{t('snapshots.stored')}</dt>
      <dd>{bytes(snapshot.StoredSize)}</dd>
      <dt>{t('snapshots.location')}</dt>
      <dd>{snapshot.Location ? <Copyable text={snapshot.Location} /> : '–'}</dd>
      <dt>SHA-256</dt>
      <dd>{snapshot.Sha256 ? <Copyable text={snapshot.Sha256} /> : '–'}</dd>
      {snapshot.Adopted && (
        <>
          <dt>{t('policies.retention')}</dt>
          <dd>{t('snapshots.adopted')}</dd>
        </>
      )}
      {(snapshot.KeptFor === 'deletion' || snapshot.KeptFor === 'copy') && (
        <>
          <dt>{t('deleted.keptUntil')}</dt>
          <dd>
            <ExactTime at={snapshot.KeptUntil} />
          </dd>
        </>
      )}
      {(snapshot.KeptFor === 'keys_vanished' || snapshot.KeptFor === 'replaced_writes') && (
        <>
          <dt>{t('policies.retention')}</dt>
          <dd>{t(snapshot.KeptFor === 'keys_vanished' ? 'snapshots.keysVanished' : 'snapshots.replacedWrites')}</dd>
          <dt>{t('snapshots.keptUntil')}</dt>
          <dd>
            <ExactTime at={snapshot.KeptUntil} />
          </dd>
        </>
      )}
      {snapshot.FromArchive ? (
        <>
          <dt>{t('snapshots.source')}</dt>
          <dd>{t('snapshots.moment')}</dd>
        </>
      ) : (
        <>
          <dt>{t('column.took')}</dt>
          <dd>{snapshot.StartedAt && snapshot.EndedAt ? duration(snapshot.StartedAt, snapshot.EndedAt, 0) : '–'}</dd>
        </>
      )}
      <dt>{t('snapshots.attempts')}</dt>
      <dd>{snapshot.Attempts}</dd>
      <dt>{t('share.with')}</dt>
      <dd>{snapshot.SharedWith.join(', ') || t('share.nobody')}</dd>
    </dl>
  )
}

function SnapshotButtons({ snapshot, actions }: { snapshot: Snapshot; actions: SnapshotActions }) {
  const t = useT()
  const ready = snapshot.State === 'done'
  const { restore, verify, share, remove } = actions
  return (
    <>
      <Button needs="RestoreEtcdSnapshot" size="small" variant="text" disabled={!ready} onClick={() => restore(snapshot)}>
        {t('snapshots.restore')}
      </Button>
      <Button needs="VerifyEtcdSnapshot" size="small" variant="text" disabled={!ready} onClick={() => verify(snapshot)}>
        {t('snapshots.verify')}
      </Button>
      <Button needs="ShareEtcdSnapshot" size="small" variant="text" disabled={!ready} onClick={() => share(snapshot)}>
        {t('share.action')}
      </Button>
      <Button needs="DeleteEtcdSnapshot" size="small" variant="text" theme="danger" onClick={() => remove(snapshot)}>
        {t('delete.action')}
      </Button>
    </>
  )
}

function Proof({ snapshot }: { snapshot: Snapshot }) {
  const t = useT()
  const state = snapshot.ProofState
  const tone = { passed: 'good', failed: 'bad' }[state] ?? 'idle'
  return (
    <div>
      <span className={`status status-${tone}`}>{t.word('proof', state)}</span>{' '}
      {snapshot.ProvedAt && (
        <span className="quiet small">
          <Time at={snapshot.ProvedAt} />
          {snapshot.ProofMillis !== null && snapshot.ProofMillis !== undefined && ` · ${seconds(snapshot.ProofMillis / 1000)}`}
        </span>
      )}
      {snapshot.ProofMsg && <div className="problem"><Prose text={snapshot.ProofMsg} /></div>}
      {snapshot.ProofBlockedMsg && !snapshot.StorageMsg && <div className="problem"><Prose text={snapshot.ProofBlockedMsg} /></div>}
    </div>
  )
}

interface PolicyProps {
  policies: Policy[]
  edit: (policy: Policy) => void
  retain: (policy: Policy) => void
  remove: (policy: Policy) => void
}

export function PolicyTable({ policies, edit, retain, remove }: PolicyProps) {
  const t = useT()
  return (
    <Scrolling label={t('policies.title')}>
      <Table
        rows={policies}
        id={(policy) => policy.Name}
        marks={(policy) => ({ 'data-policy': policy.Name })}
        columns={[
          { title: t('column.policy'), cell: (policy) => policy.Name },
          { title: t('column.every'), cell: (policy) => [interval(policy.BackupInterval), policy.TimeOfDay].filter(Boolean).join(' · ') },
          { title: t('column.kept'), cell: (policy) => t('policies.newest', { count: policy.MaxBackupCount }) },
          { title: t('column.alsoKept'), cell: (policy) => tiers(policy, t) },
          { title: t('column.proof'), cell: (policy) => proving(policy.ProveEvery, t) },
          { title: t('column.due'), cell: (policy) => <Time at={policy.NextSlot} /> },
        ]}
        actions={(policy) => (
          <>
            <Button needs="ModifyEtcdSnapshotPolicy" size="small" variant="text" onClick={() => edit(policy)}>
              {t('policies.edit')}
            </Button>
            <Button needs="ModifyEtcdSnapshotRetention" size="small" variant="text" onClick={() => retain(policy)}>
              {t('policies.retention')}
            </Button>
            <Button
              needs="DeleteEtcdSnapshotPolicy"
              size="small"
              variant="text"
              theme="danger"
              onClick={() => remove(policy)}
            >
              {t('delete.action')}
            </Button>
          </>
        )}
      />
    </Scrolling>
  )
}

/** What is kept beside the newest: `7 daily · 4 weekly`. */
function tiers(policy: Policy, t: Translate): string {
  const kept = [
    policy.KeepHourly ? t('policies.hourly', { count: policy.KeepHourly }) : '',
    policy.KeepDaily ? t('policies.daily', { count: policy.KeepDaily }) : '',
    policy.KeepWeekly ? t('policies.weekly', { count: policy.KeepWeekly }) : '',
  ]
  return kept.filter(Boolean).join(' · ') || '–'
}

function proving(every: number, t: Translate): string {
  return every === 0 ? t('policies.proveNone') : every === 1 ? t('policies.proveAll') : t('policies.proveEvery', { every })
}
