// Going on without a quorum: the server says what would be lost before anything is typed.

import { useState } from 'react'
import { useChange, useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Alert } from '../../ui/Notice'
import { Failure, Waiting } from '../../ui/States'
import { Table } from '../../ui/Table'
import { Button } from '../../ui/td'
import { Time } from '../../ui/Time'
import { reasonLines } from '../health'
import { useShownInstance } from './context'

export function Recover({ id }: { id: string }) {
  const t = useT()
  const [asking, setAsking] = useState(false)
  return (
    <div className="recover">
      <p className="small">{t('recover.hint')}</p>
      <Button theme="danger" variant="outline" size="small" onClick={() => setAsking(true)}>
        {t('recover.action')}
      </Button>
      {asking && <Dialog id={id} onClose={() => setAsking(false)} />}
    </div>
  )
}

function Dialog({ id, onClose }: { id: string; onClose: () => void }) {
  const t = useT()
  const { Name: name } = useShownInstance()
  const change = useChange()
  const report = useRead('RecoverEtcdInstance', { InstanceId: id, DryRun: true }, { interval: 3000 })
  const survivors = report.data?.Survivors ?? []
  const kept = survivors.find((survivor) => survivor.Chosen)
  return (
    <Confirm
      title={t('recover.title', { name })}
      name={name}
      action={t('recover.action')}
      danger
      disabled={report.data?.Recoverable !== true}
      onClose={onClose}
      onConfirm={() => change('RecoverEtcdInstance', { InstanceId: id })}
    >
      <Alert theme="warning" message={t('recover.lost')} />
      {report.isPending && <Waiting />}
      {report.error && !report.data && <Failure error={report.error} />}
      {kept && (
        <>
          <p className="strong">{t('recover.kept', { member: kept.Member })}</p>
          <p>{t('recover.others')}</p>
        </>
      )}
      {report.data && <p className="pre small">{reasonLines(report.data.Reason)}</p>}
      {survivors.length > 0 && (
        <Table
          rows={survivors}
          id={(survivor) => survivor.Member}
          columns={[
            {
              title: t('recover.member'),
              className: 'mono small',
              cell: (survivor) => (
                <>
                  {survivor.Member}
                  <div>{t(survivor.Chosen ? 'recover.chosen' : 'recover.replaced')}</div>
                </>
              ),
            },
            { title: t('column.revision'), cell: (survivor) => survivor.Revision },
            { title: t('recover.complete'), cell: (survivor) => <Time at={survivor.CompleteUntil} /> },
          ]}
        />
      )}
    </Confirm>
  )
}
