import { QueryClient, QueryClientProvider } from '@tanstack/react-query'
import { RouterProvider } from '@tanstack/react-router'
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { BASE } from './api/base'
import { ApiError } from './api/client'
import { linkFailure, redeemLink } from './api/link'
import { isReturn } from './api/login'
import { NetworkError } from './api/reply'
import { hasDrafts } from './drafts'
import { announce } from './i18n'
import { createConsoleRouter } from './router'
import { currentSession, joinTabs, subscribe } from './session'
import './styles/index.css'
import { applyTheme } from './theme'
import { preventAccidents } from './ui/accidents'

applyTheme()
announce()
preventAccidents()

function shouldRetry(failures: number, error: unknown): boolean {
  // The API would repeat its refusal, and the client has waited out the rate limit.
  if (error instanceof ApiError) return false
  // After a timeout the user has waited long enough, and the server may still be working on the request.
  if (error instanceof NetworkError && error.isTimeout) return false
  return failures < 1
}

const queries = new QueryClient({
  defaultOptions: {
    queries: {
      retry: shouldRetry,
      retryDelay: 1000,
      refetchOnWindowFocus: true,
      // By default, requests would pause without an error while the browser is offline.
      networkMode: 'always',
      refetchOnReconnect: true,
    },
    mutations: { networkMode: 'always' },
  },
})

async function start() {
  await redeemLink()
  // After a failed link, another tab's user must not pass for the one whom the link was for.
  // Nor may that user replace one who is returning from a provider, or whose drafts are waiting.
  await joinTabs(BASE, linkFailure() === undefined && !isReturn(location.search) && !hasDrafts())
  const router = createConsoleRouter()

  // What one user saw is not shown to the next.
  let known = currentSession()?.secretId
  subscribe(() => {
    const now = currentSession()?.secretId
    if (now === known) return
    known = now
    queries.removeQueries({ predicate: (query) => query.queryKey[0] !== 'schema' })
    void router.invalidate()
  })

  createRoot(document.getElementById('root')!).render(
    <StrictMode>
      <QueryClientProvider client={queries}>
        <RouterProvider router={router} />
      </QueryClientProvider>
    </StrictMode>,
  )
}

void start()
