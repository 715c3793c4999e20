// Deleted instances that can be restored from their backups.

import { useState } from 'react'
import { CALM, useArchive, useRead } from '../api/queries'
import type { EtcdDeletedInstance } from '../api/types'
import { useT } from '../i18n'
import { Field } from '../ui/Field'
import { Pager } from '../ui/Pager'
import { Select } from '../ui/Select'
import { Failure, Waiting } from '../ui/States'
import { Table } from '../ui/Table'
import { Time } from '../ui/Time'
import { Button, RowButton } from '../ui/td'
import { RestoreMoment } from './archive/RestoreMoment'
import { restorable } from './outage/fix'
import { choiceOf, useBackups } from './snapshots/backups'
import { Restore } from './snapshots/Restore'

const ROWS = 10

const nameOf = (instance: EtcdDeletedInstance) => instance.Name || instance.InstanceId

export function DeletedInstances() {
  const t = useT()
  const [page, setPage] = useState(0)
  const [chosen, setChosen] = useState<EtcdDeletedInstance>()
  const { data } = useRead('DescribeEtcdDeletedInstances', { Offset: page * ROWS, Limit: ROWS }, { interval: CALM })
  if (!data?.TotalCount) return null
  return (
    <section className="card deleted-instances" aria-labelledby="deleted">
      <h2 id="deleted">{t('deleted.title')}</h2>
      <Table
        rows={data.Instances}
        id={(instance) => instance.InstanceId}
        columns={[
          { title: t('column.instance'), cell: nameOf },
          { title: 'ID', className: 'mono', cell: (instance) => instance.InstanceId },
          { title: t('fleet.backup'), cell: (instance) => <Time at={instance.LastBackupAt} /> },
        ]}
        actions={(instance) => (
          <RowButton
            className="row-link"
            aria-label={t('snapshots.restoreTitle', { name: nameOf(instance) })}
            onClick={() => setChosen(instance)}
          >
            {t('snapshots.restore')}
          </RowButton>
        )}
      />
      <Pager page={page} pages={Math.max(page + 1, Math.ceil(data.TotalCount / ROWS))} onChange={setPage} />
      {chosen && <RestoreDeleted instance={chosen} onClose={() => setChosen(undefined)} />}
    </section>
  )
}

function RestoreDeleted({ instance, onClose }: { instance: EtcdDeletedInstance; onClose: () => void }) {
  const t = useT()
  const backups = useBackups(instance.InstanceId)
  // A cached list from before the deletion lacks the final snapshot.
  const listed = backups.isFetchedAfterMount && !backups.error ? backups.data?.snapshots : undefined
  const choices = restorable(listed ?? []).map((one) => choiceOf(one, t.language))
  const [snapshot = choices[0]?.value, setSnapshot] = useState<string>()
  const hasArchive = Boolean(useArchive(instance.InstanceId).data?.Earliest)
  const [usesArchive, setUsesArchive] = useState(false)
  const named = { InstanceId: instance.InstanceId, Name: nameOf(instance) }
  if (usesArchive) return <RestoreMoment instance={named} canReplace={false} onClose={onClose} />
  return (
    <Restore
      title={t('snapshots.restoreTitle', { name: nameOf(instance) })}
      instance={named}
      source={snapshot ? { SnapshotName: snapshot } : undefined}
      canReplace={false}
      onClose={onClose}
    >
      {!backups.isFetchedAfterMount && <Waiting />}
      {backups.error && <Failure error={backups.error} retry={() => void backups.refetch()} />}
      {listed && !snapshot && <p>{t('snapshots.noGood')}</p>}
      {snapshot && (
        <Field label={t('column.snapshot')}>
          {(control) => <Select {...control} value={snapshot} onChange={setSnapshot} choices={choices} />}
        </Field>
      )}
      {hasArchive && (
        <Button variant="outline" onClick={() => setUsesArchive(true)}>
          {t('archive.restore')}
        </Button>
      )}
    </Restore>
  )
}
