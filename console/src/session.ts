// Who is signed in. The key pair lives as long as the tab: in sessionStorage, or in memory alone where the user wants
// that or the browser has no storage. It is sent nowhere; only signatures are. A new tab of the console gets it from
// one that is open, so it is never in storage that outlasts the tabs.

import { useSyncExternalStore } from 'react'
import { forgetKey, type KeyPair } from './api/sign'
import { awaitedPerson, claimDrafts, parkDrafts } from './drafts'

export interface Session extends KeyPair {
  /** Of a temporary key pair. */
  token?: string
  region: string
}

/** Why nobody is signed in. After `unconfirmed`, the user has left, but the server may still accept the session. */
export type SignedOut = 'never' | 'left' | 'unconfirmed' | 'refused'

export const DEFAULT_REGION = 'ap-guangzhou'

const KEY = 'cetcd.session'
const REGION = 'cetcd.region'
const listeners = new Set<() => void>()
let session: Session | undefined = restore()
let kept = session !== undefined
let why: SignedOut = 'never'
/** The region of this tab's last session. Other tabs may be in other regions. */
let formerRegion: string | undefined
/** The SecretId of a session that the user is ending. The server's refusals of it are expected. */
let leaving: string | undefined

/** What tabs say to each other. */
interface Message {
  wanted?: true
  given?: Session
  /** The SecretId that the server is about to refuse, because the user is signing out. */
  leaving?: string
  /** The SecretId that is signed out. */
  ended?: string
  reason?: SignedOut
  /** A valid session, for the tabs in which this person's session has ended. */
  renewed?: { person: string; session: Session }
}

/** Milliseconds that a new tab waits for an answer of the others. */
const ASKING = 150
let tabs: BroadcastChannel | undefined

/** Shares the sign-in with the other tabs of the console at `base`. Resolves once one has given it, or none did in time. */
export function joinTabs(base: string, asks = true): Promise<void> {
  const channel = (tabs = new BroadcastChannel(`${KEY}:${base}`))
  return new Promise((resolve) => {
    channel.onmessage = ({ data }: MessageEvent<Message>) => {
      if (data.wanted && session && kept) channel.postMessage({ given: session } satisfies Message)
      if (data.leaving) leaving = data.leaving
      if (data.ended && data.ended === session?.secretId) signOut(data.reason ?? 'left')
      if (data.given && asks && !session && why === 'never') signIn(data.given, true)
      if (data.renewed && !session && data.renewed.person === awaitedPerson()) {
        signIn({ ...data.renewed.session, region: formerRegion ?? data.renewed.session.region }, true)
      }
      if (session) resolve()
    }
    if (session || !asks) return resolve()
    channel.postMessage({ wanted: true } satisfies Message)
    setTimeout(resolve, ASKING)
  })
}

function restore(): Session | undefined {
  try {
    const found: unknown = JSON.parse(sessionStorage.getItem(KEY) ?? 'null')
    if (found && typeof found === 'object' && 'secretId' in found && 'secretKey' in found && 'region' in found) {
      const token = 'token' in found ? { token: String(found.token) } : {}
      return { secretId: String(found.secretId), secretKey: String(found.secretKey), region: String(found.region), ...token }
    }
  } catch {
    // No storage, or not ours: nobody is signed in.
  }
  return undefined
}

function changed(): void {
  try {
    if (session && kept) sessionStorage.setItem(KEY, JSON.stringify(session))
    else sessionStorage.removeItem(KEY)
    if (session) localStorage.setItem(REGION, session.region)
  } catch {
    // Memory it is.
  }
  for (const listener of listeners) listener()
}

export function currentSession(): Session | undefined {
  return session
}

export function whySignedOut(): SignedOut {
  return why
}

/** The region of the last visit: a name, no secret. */
export function lastRegion(): string | undefined {
  try {
    return formerRegion ?? localStorage.getItem(REGION) ?? undefined
  } catch {
    return undefined
  }
}

/** Signs in; `keep` survives a reload of the tab. */
export function signIn(next: Session, keep: boolean): void {
  session = next
  kept = keep
  changed()
}

/** Records the person to whom the server attributes the session with this SecretId. */
export function identify(secretId: string | undefined, person: string): void {
  if (!session || session.secretId !== secretId) return
  claimDrafts(person)
  if (kept) tabs?.postMessage({ renewed: { person, session } } satisfies Message)
}

/** Tells all tabs that the user is ending the session on the server. */
export function announceLeaving(secretId: string): void {
  leaving = secretId
  tabs?.postMessage({ leaving } satisfies Message)
}

export function signOut(cause: SignedOut): void {
  if (!session) return
  const reason = cause === 'refused' && leaving === session.secretId ? 'left' : cause
  tabs?.postMessage({ ended: session.secretId, reason } satisfies Message)
  if (reason === 'refused') parkDrafts(kept)
  else claimDrafts(undefined)
  formerRegion = session.region
  session = undefined
  why = reason
  forgetKey()
  changed()
}

export function setRegion(region: string): void {
  if (!session || session.region === region) return
  session = { ...session, region }
  changed()
}

export function subscribe(listener: () => void): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

export function useSession(): Session | undefined {
  return useSyncExternalStore(subscribe, currentSession)
}
