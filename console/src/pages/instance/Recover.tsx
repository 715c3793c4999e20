// Going on without a quorum: the server says what would be lost before anything is typed.

import { useState } from 'react'
import { useChange, useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Failure, Waiting } from '../../ui/States'
import { Table } from '../../ui/Table'
import { Checkbox } from '../../ui/td'
import { ExactTime } from '../../ui/Time'
import { LastBackup } from '../backups/NewestData'
import { useRecovery } from '../backups/recovery'
import { reasonLines } from '../health'
import { useShownInstance } from './context'

export function Recover({ id, onClose }: { id: string; onClose: () => void }) {
  const t = useT()
  const { Name: name } = useShownInstance()
  const change = useChange()
  const { recovery, isPending } = useRecovery(id)
  const mayHaveArchive = !isPending && recovery?.Ranges.length !== 0
  const [skipsArchive, setSkipsArchive] = useState(false)
  const [acceptsLoss, setAcceptsLoss] = useState(false)
  const request = { InstanceId: id, SkipArchive: skipsArchive, AcceptLoss: acceptsLoss }
  const report = useRead('RecoverEtcdInstance', { ...request, DryRun: true }, { interval: 3000 })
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
      onConfirm={() => change('RecoverEtcdInstance', request)}
    >
      <p>{t('recover.hint')}</p>
      <Alert theme="warning" message={t('recover.lost')} />
      <LastBackup id={id} />
      {report.isPending && <Waiting />}
      {report.error && !report.data && <Failure error={report.error} />}
      {report.data?.ArchiveUntil && (
        <p className="strong">
          {t('archive.recovers')} <ExactTime at={report.data.ArchiveUntil} />
        </p>
      )}
      {(mayHaveArchive || skipsArchive || report.error) && (
        <Checkbox checked={skipsArchive} onChange={setSkipsArchive}>
          {t('archive.skip')}
        </Checkbox>
      )}
      {(acceptsLoss || report.data?.NeedsAcceptLoss) && (
        <Checkbox checked={acceptsLoss} onChange={setAcceptsLoss}>
          {t('recover.acceptLoss')}
        </Checkbox>
      )}
      {kept && (
        <>
          <p className="strong">{t('recover.kept', { member: kept.Member })}</p>
          <p>{t('recover.others')}</p>
        </>
      )}
      {report.data && <p className="pre small"><Prose text={reasonLines(report.data)} /></p>}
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
            { title: t('recover.complete'), cell: (survivor) => <ExactTime at={survivor.CompleteUntil} /> },
          ]}
        />
      )}
    </Confirm>
  )
}
