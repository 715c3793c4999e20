// The credentials and snapshot shares that still work after a user or role was deleted.

import { useHasRegions } from '../../api/features'
import type { DeleteUserResponse } from '../../api/types'
import { type Key, useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Scrolling, Table } from '../../ui/Table'
import { InstanceName, useInstanceNames } from '../InstanceName'

export type Deleted = Pick<DeleteUserResponse, 'RemainingAccess' | 'RemainingAccessCount'>

const TYPES: Record<string, Key> = {
  certificate: 'remaining.certificate',
  ca: 'remaining.ca',
  'root-certificate': 'remaining.root',
  'key-pair': 'remaining.keyPair',
  'etcd-password': 'remaining.password',
  'open-instance': 'remaining.open',
  'snapshot-share': 'remaining.share',
}

export function Remaining({ deleted }: { deleted: Deleted }) {
  const t = useT()
  const { RemainingAccess: listed, RemainingAccessCount: count } = deleted
  const names = useInstanceNames()
  const hasRegions = useHasRegions(listed?.map((row) => row.Region).filter(Boolean))
  if (!listed) return <Alert theme="warning" role="alert" message={t('remaining.unknown')} />
  if (!count) return null
  const unlisted = count - listed.length
  return (
    <div className="stack">
      <Alert theme="warning" role="alert" message={t('remaining.hint')} />
      {listed.length > 0 && (
        <Scrolling label={t('remaining.title')}>
          <Table
            rows={listed}
            id={(row) => [row.Type, row.InstanceId, row.Name, row.Grantee].join('/')}
            columns={[
              {
                title: t('remaining.type'),
                cell: (row) => {
                  const key = TYPES[row.Type]
                  return key ? t(key) : row.Type
                },
              },
              { title: t('nav.region'), shown: hasRegions, cell: (row) => row.Region },
              {
                title: t('column.instance'),
                cell: (row) =>
                  row.InstanceId ? <InstanceName id={row.InstanceId} name={names.get(row.InstanceId)} /> : '–',
              },
              { title: t('remaining.name'), className: 'mono wrap', cell: (row) => row.Name },
              { title: t('remaining.grantee'), cell: (row) => row.Grantee || '–' },
              { title: t('remaining.grantedBy'), cell: (row) => row.GrantedBy ?? t('remaining.notRecorded') },
            ]}
          />
        </Scrolling>
      )}
      {unlisted > 0 && <p className="quiet">{t('remaining.unlisted', { count: unlisted })}</p>}
    </div>
  )
}
