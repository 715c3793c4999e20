// Signing out at the user's request.

import { announceLeaving, currentSession, signOut } from '../session'
import { ApiError, callAs } from './client'

/** Milliseconds that the server has to confirm. The browser forgets the key pair in any case. */
const TIMEOUT = 5000

/** Signs out. A temporary key pair is first ended on the server, so that no copy of it works. */
export async function leave(): Promise<void> {
  const session = currentSession()
  if (!session?.token) return signOut('left')

  announceLeaving(session.secretId)
  const hasEnded = await callAs(session, 'EndCallerSession', {}, AbortSignal.timeout(TIMEOUT)).then(
    () => true,
    (error: unknown) => error instanceof ApiError && error.isSignedOut,
  )
  if (currentSession()?.secretId === session.secretId) signOut(hasEnded ? 'left' : 'unconfirmed')
}
