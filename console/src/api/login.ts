// Signing in by a login elsewhere: the authorization code flow with PKCE. The provider sends the browser back with a code,
// the server exchanges that for the provider's token, and the API gives a temporary key pair of a role for it.

import type { Session } from '../session'
import { BASE } from './base'
import { callUnsigned, type ResponseOf } from './client'
import { fetchReply, NetworkError } from './reply'

/** A provider by which people sign in. */
export interface Provider {
  Provider: string
  Title: string
  ClientId: string
  /** The role to offer first. May be empty. */
  RoleArn: string
  Scope: string
  /** Null while the server cannot reach it. */
  AuthorizationEndpoint: string | null
  /** The value of `prompt` with which a person can use another identity there. */
  Prompt?: string | null
}

/** What is remembered while the browser is away. */
interface Begun {
  provider: string
  role: string
  state: string
  verifier: string
  region: string
  next?: string
}

type RoleList = ResponseOf<'ListWebIdentityRoles'>

/** A person whom the provider has authenticated, and who has not assumed a role yet. It is never stored. */
export interface Login {
  provider: string
  token: string
  name: string
  region: string
  roles: RoleList['Roles']
}

const KEY = 'cetcd.login'
const PLACE = `${BASE}console/sign-in`

const redirectUri = () => `${location.origin}${BASE}sign-in`

/** The providers that this server has. */
export async function providers(): Promise<Provider[]> {
  const { status, fields } = await fetchReply(PLACE, { headers: { Accept: 'application/json' } })
  if (status !== 200 || !Array.isArray(fields['Providers'])) throw new NetworkError({ status })
  return fields['Providers']
}

/** Sends the browser to the provider. With `asAnother`, the provider asks who signs in, even if somebody is signed in there. */
export async function begin(provider: Provider, region: string, next?: string, asAnother = false): Promise<void> {
  const [state, verifier] = [random(), random()]
  const begun: Begun = { provider: provider.Provider, role: provider.RoleArn, state, verifier, region, ...(next ? { next } : {}) }
  sessionStorage.setItem(KEY, JSON.stringify(begun))
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(verifier))
  const address = new URL(provider.AuthorizationEndpoint!)
  for (const [name, value] of Object.entries({
    response_type: 'code',
    client_id: provider.ClientId,
    redirect_uri: redirectUri(),
    scope: provider.Scope,
    state,
    code_challenge: encoded(new Uint8Array(digest)),
    code_challenge_method: 'S256',
  })) {
    address.searchParams.set(name, value)
  }
  if (asAnother) address.searchParams.set('prompt', provider.Prompt ?? 'login')
  location.assign(address)
}

/** Whether the browser comes back from a provider. */
export function isReturn(search: string): boolean {
  const back = new URLSearchParams(search)
  return back.has('state') && (back.has('code') || back.has('error'))
}

function pending(): Begun | null {
  try {
    return JSON.parse(sessionStorage.getItem(KEY) ?? 'null') as Begun | null
  } catch {
    return null
  }
}

/** The page that the user wanted before going to the provider. Read it before `finish`. */
export function destination(): string | undefined {
  return pending()?.next
}

/** Exchanges the provider's code, which works only once, and lists the person's roles. */
export async function finish(search: string): Promise<Login> {
  const back = new URLSearchParams(search)
  const begun = pending()
  sessionStorage.removeItem(KEY)
  if (!begun || begun.state !== back.get('state')) throw new Error()
  const refused = back.get('error')
  if (refused) throw new Error(back.get('error_description') ?? refused)
  const { status, fields } = await fetchReply(PLACE, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({
      Provider: begun.provider,
      Code: back.get('code'),
      Verifier: begun.verifier,
      RedirectUri: redirectUri(),
    }),
  })
  const token = fields['Token']
  if (typeof fields['Error'] === 'string') throw new Error(fields['Error'])
  if (status !== 200 || typeof token !== 'string') throw new NetworkError({ status })

  const request = { ProviderId: begun.provider, WebIdentityToken: token }
  const { Roles, LoginName, Subject } = (await callUnsigned('ListWebIdentityRoles', request)) as unknown as RoleList
  const roles = Roles.sort((a, b) => Number(b.RoleArn === begun.role) - Number(a.RoleArn === begun.role))
  return { provider: begun.provider, token, name: LoginName ?? Subject, region: begun.region, roles }
}

export async function assume(login: Login, roleArn: string): Promise<Session> {
  const { Credentials } = (await callUnsigned('AssumeRoleWithWebIdentity', {
    ProviderId: login.provider,
    WebIdentityToken: login.token,
    RoleArn: roleArn,
    RoleSessionName: 'console',
  })) as { Credentials: { Token: string; TmpSecretId: string; TmpSecretKey: string } }
  const { Token: token, TmpSecretId: secretId, TmpSecretKey: secretKey } = Credentials
  return { secretId, secretKey, token, region: login.region }
}

function random(): string {
  return encoded(crypto.getRandomValues(new Uint8Array(32)))
}

function encoded(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}
