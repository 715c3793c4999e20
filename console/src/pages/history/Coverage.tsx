// What the archive knows about the changes of keys.

import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { useArchive } from '../../api/queries'
import type { EtcdHistoryCoverage } from '../../api/types'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Waiting } from '../../ui/States'
import { ExactTime } from '../../ui/Time'
import { Warnings } from '../../ui/Warnings'
import { ReadProgress } from './ReadProgress'

/** Shows `children` unless the instance is known to have no archive. */
export function WithArchive({ id, children }: { id: string; children: ReactNode }) {
  const t = useT()
  const { data, isFetched } = useArchive(id)
  if (!isFetched) return <Waiting />
  if (data?.State !== 'disabled' || data.Earliest) return children
  return (
    <div>
      <p className="quiet">{t('archive.needed')}</p>
      <Link to="/instances/$id/backups" params={{ id }}>
        {t('archive.enable')}
      </Link>
    </div>
  )
}

/** Leads to the archive's switch, if the instance is known to have no archive. */
export function ArchiveOffer({ id }: { id: string }) {
  const t = useT()
  const { data } = useArchive(id)
  if (data?.State !== 'disabled' || data.Earliest) return null
  return (
    <Link to="/instances/$id/backups" params={{ id }}>
      {t('archive.enable')}
    </Link>
  )
}

export function Coverage({ coverage }: { coverage: EtcdHistoryCoverage }) {
  const t = useT()
  return (
    <>
      {coverage.Indexing && <Alert theme="info" role="status" message={t('history.indexing')} />}
      {coverage.Progress && <ReadProgress progress={coverage.Progress} />}
      <Warnings texts={coverage.Warnings} />
      {coverage.Earliest && coverage.Latest && (
        <p className="quiet small">
          {t('history.covers')} <ExactTime at={coverage.Earliest} /> – <ExactTime at={coverage.Latest} />
        </p>
      )}
    </>
  )
}
