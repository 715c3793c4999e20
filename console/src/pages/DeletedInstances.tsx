// Deleted instances that can be restored from their backups.

import { useState } from 'react'
import { CALM, useChange, useRead } from '../api/queries'
import type { EtcdDeletedInstance } from '../api/types'
import { useT } from '../i18n'
import { Confirm } from '../ui/Confirm'
import { Alert } from '../ui/Notice'
import { Pager } from '../ui/Pager'
import { Table } from '../ui/Table'
import { ExactTime, Time } from '../ui/Time'
import { RowButton } from '../ui/td'
import { Restore } from './backups/Restore'

const ROWS = 10

const nameOf = (instance: EtcdDeletedInstance) => instance.Name || instance.InstanceId

export function DeletedInstances() {
  const t = useT()
  const [page, setPage] = useState(0)
  const [chosen, setChosen] = useState<EtcdDeletedInstance>()
  const [doomed, setDoomed] = useState<EtcdDeletedInstance>()
  const change = useChange()
  const { data } = useRead('DescribeEtcdDeletedInstances', { Offset: page * ROWS, Limit: ROWS }, { interval: CALM })
  if (!data?.TotalCount) return null
  return (
    <section className="card deleted-instances" aria-labelledby="deleted">
      <h2 id="deleted">{t('deleted.title')}</h2>
      {data.Instances.filter((instance) => instance.QuarantinedIn).map((instance) => (
        <Alert
          key={instance.InstanceId}
          theme="warning"
          message={t('deleted.quarantined', {
            name: nameOf(instance),
            why: instance.QuarantineMsg,
            place: instance.QuarantinedIn ?? '',
          })}
        />
      ))}
      <Table
        rows={data.Instances}
        id={(instance) => instance.InstanceId}
        columns={[
          { title: t('column.instance'), cell: nameOf },
          { title: 'ID', className: 'mono', cell: (instance) => instance.InstanceId },
          { title: t('deleted.at'), cell: (instance) => <ExactTime at={instance.DeletedAt} /> },
          { title: t('fleet.backup'), cell: (instance) => <Time at={instance.LastBackupAt} /> },
          { title: t('deleted.keptUntil'), cell: (instance) => <ExactTime at={instance.KeptUntil} /> },
        ]}
        actions={(instance) => (
          <>
            <RowButton
              needs={['RestoreEtcdSnapshot', 'CreateEtcdInstance', 'DescribeEtcdCredentials']}
              className="row-link"
              aria-label={t('snapshots.restoreTitle', { name: nameOf(instance) })}
              onClick={() => setChosen(instance)}
            >
              {t('snapshots.restore')}
            </RowButton>
            <RowButton
              needs="DeleteEtcdBackups"
              className="row-link"
              aria-label={t('deleted.purgeTitle', { name: nameOf(instance) })}
              onClick={() => setDoomed(instance)}
            >
              {t('deleted.purge')}
            </RowButton>
          </>
        )}
      />
      <Pager page={page} pages={Math.max(page + 1, Math.ceil(data.TotalCount / ROWS))} onChange={setPage} />
      {doomed && (
        <Confirm
          title={t('deleted.purgeTitle', { name: nameOf(doomed) })}
          name={nameOf(doomed)}
          action={t('delete.confirm')}
          danger
          onClose={() => setDoomed(undefined)}
          onConfirm={() => change('DeleteEtcdBackups', { InstanceId: doomed.InstanceId })}
        >
          <Alert theme="warning" message={t('deleted.purgeHint', { id: doomed.InstanceId })} />
        </Confirm>
      )}
      {chosen && (
        <Restore
          instance={{ InstanceId: chosen.InstanceId, Name: nameOf(chosen) }}
          into="new"
          onClose={() => setChosen(undefined)}
        />
      )}
    </section>
  )
}
