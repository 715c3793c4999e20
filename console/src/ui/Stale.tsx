// Tells the user, above every page, that it cannot be refreshed.

import { type Query, useQueryClient } from '@tanstack/react-query'
import { useCallback, useSyncExternalStore } from 'react'
import { ApiError } from '../api/client'
import { useInstances } from '../api/queries'
import { NetworkError } from '../api/reply'
import { useT } from '../i18n'
import { exactTime } from './moments'
import { Button } from './td'

/** The errors that say nothing about the thing that was read. */
const SERVER_FAULTS = ['InternalError', 'ServiceUnavailable', 'RequestLimitExceeded']

function isStale({ state: { data, error } }: Query): boolean {
  const isServerFault = error instanceof ApiError && SERVER_FAULTS.some((code) => error.code.startsWith(code))
  return data !== undefined && (error instanceof NetworkError || isServerFault)
}

const STALE = { type: 'active', predicate: isStale } as const

/** Returns the time of the oldest data on the page whose refresh has failed. */
function useStaleSince(): number | undefined {
  const cache = useQueryClient().getQueryCache()
  // The cache also reports changes while another component renders, when React accepts no update.
  const subscribe = useCallback((notify: () => void) => cache.subscribe(() => queueMicrotask(notify)), [cache])
  return useSyncExternalStore(subscribe, () => {
    const times = cache.findAll(STALE).map(({ state }) => state.dataUpdatedAt)
    return times.length > 0 ? Math.min(...times) : undefined
  })
}

export function Stale() {
  const t = useT()
  const queries = useQueryClient()
  const isAway = useInstances().error instanceof NetworkError
  const since = useStaleSince()
  if (!isAway && since === undefined) return null

  return (
    <div className="banner inline" role="alert">
      {isAway && <span>{t('error.away')}</span>}
      {since !== undefined && (
        <>
          <span>{t('error.stale', { time: exactTime(since) })}</span>
          <Button size="small" theme="default" onClick={() => void queries.refetchQueries(STALE)}>
            {t('error.staleRetry')}
          </Button>
        </>
      )}
    </div>
  )
}
