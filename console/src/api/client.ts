// One call of the API: signed here, answered by the server that served this page.

import { language } from '../i18n'
import { currentSession, signOut } from '../session'
import { BASE } from './base'
import { pause } from './repeat'
import { type Fields, fetchReply, isObject, NetworkError, type Reply, rethrowAs } from './reply'
import { CHANGES, SERVICE_OF, VERSIONS } from './services.gen'
import { sign, type Signature } from './sign'
import { timeoutOf } from './timeouts'
import type { Actions, EtcdTextSpan } from './types'

const CONTENT_TYPE = 'application/json'
/** How many times a request is repeated, a second apart, while the rate limit refuses it. */
const RATE_LIMIT_RETRIES = 10

export type ActionName = keyof Actions
export type RequestOf<A extends ActionName> = Actions[A]['request']
export type ResponseOf<A extends ActionName> = Actions[A]['response']

/** The API's answer was an error. */
export class ApiError extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly requestId: string,
    private readonly spans: EtcdTextSpan[] = [],
  ) {
    super(message)
    this.name = 'ApiError'
  }

  /** The key pair is not known, not enabled or not right: only signing in anew helps. */
  get isSignedOut(): boolean {
    return [
      'AuthFailure.SecretIdNotFound',
      'AuthFailure.SignatureFailure',
      'AuthFailure.InvalidSecretId',
      // A temporary key pair has ended.
      'AuthFailure.TokenFailure',
    ].includes(this.code)
  }

  /** Whether the message names this parameter of the request, as the cause or as a way out. */
  namesParameter(name: string): boolean {
    return this.spans.some((span) => span.Kind === 'parameter' && span.Value === name)
  }

  /** A policy or a setting of the server refuses the request. */
  get isUnauthorized(): boolean {
    return this.code.split('.').includes('UnauthorizedOperation')
  }

  /** Whether the refusal is about this parameter, or suggests it. */
  hasParameter(path: string): boolean {
    return this.spans.some(({ Kind, Value }) => Kind === 'parameter' && Value === path)
  }

  /** What the request of a dry run would do. */
  get outcome(): string | undefined {
    return this.spans.find(({ Kind }) => Kind === 'outcome')?.Value
  }

  get isGone(): boolean {
    return this.code.startsWith('ResourceNotFound')
  }
}

/** Who asks, and where. */
export interface Caller {
  secretId: string
  secretKey: string
  /** Of a temporary key pair. */
  token?: string
  region: string
}

/** A request as it goes out. */
export interface SignedRequest {
  url: string
  headers: Record<string, string>
  body: string
  signature: Signature
}

/** Seconds that the server's clock is ahead of ours, known once it refused a signature for its time. */
let clockOffset = 0

/** Converts milliseconds of our clock to the server's. */
export function serverTime(ours: number): number {
  return ours + clockOffset * 1000
}

/** Signs a call without sending it. */
export async function prepare(caller: Caller, action: string, request: unknown): Promise<SignedRequest> {
  const body = JSON.stringify(request)
  const service = SERVICE_OF[action] ?? 'cetcd'
  const timestamp = Math.floor(Date.now() / 1000) + clockOffset
  const signature = await sign({
    ...caller,
    method: 'POST',
    host: location.host,
    contentType: CONTENT_TYPE,
    body,
    action,
    timestamp,
    service,
  })
  const headers = {
    ...commonHeaders(action, caller.region),
    'X-TC-Timestamp': String(timestamp),
    ...(caller.token ? { 'X-TC-Token': caller.token } : {}),
    Authorization: signature.authorization,
  }
  return { url: `${location.origin}${BASE}`, headers, body, signature }
}

function commonHeaders(action: string, region: string): Record<string, string> {
  return {
    'Content-Type': CONTENT_TYPE,
    'X-TC-Action': action,
    'X-TC-Version': VERSIONS[SERVICE_OF[action] ?? 'cetcd'],
    'X-TC-Region': region,
    'X-TC-Language': language() === 'zh' ? 'zh-CN' : 'en-US',
  }
}

/** Calls an action that takes requests without a signature: the token in them says who asks. */
export async function callUnsigned(action: string, request: unknown): Promise<Record<string, unknown>> {
  const timestamp = String(Math.floor(Date.now() / 1000) + clockOffset)
  const headers = { ...commonHeaders(action, ''), 'X-TC-Timestamp': timestamp, Authorization: 'SKIP' }
  // These actions only sign in, so a failure leaves nothing for the user to check.
  return resultOf(await post({ headers, body: JSON.stringify(request) }))
}

/** Calls an action as `caller`. */
export async function callAs(
  caller: Caller,
  action: string,
  request: unknown,
  signal?: AbortSignal,
): Promise<Record<string, unknown>> {
  const isChange = CHANGES.has(action) && !(isObject(request) && request['DryRun'] === true)
  return send(caller, action, request, signal).catch(rethrowAs(isChange ? 'change' : 'read'))
}

/** Calls an action of the page's own types as who is signed in. */
export async function call<A extends ActionName>(
  action: A,
  request: RequestOf<A>,
  signal?: AbortSignal,
): Promise<ResponseOf<A>> {
  return (await callNamed(action, request, signal)) as unknown as ResponseOf<A>
}

/** Calls an action whose name is known only at run time. */
export async function callNamed(
  action: string,
  request: unknown,
  signal?: AbortSignal,
): Promise<Record<string, unknown>> {
  const session = currentSession()
  if (!session) throw new ApiError('AuthFailure.SecretIdNotFound', 'You are not signed in.', '')
  try {
    return await patiently(() => callAs(session, action, request, signal))
  } catch (error) {
    // A late refusal of an earlier session must not end the current one.
    const isCurrent = currentSession()?.secretId === session.secretId
    if (isCurrent && error instanceof ApiError && error.isSignedOut) signOut('refused')
    throw error
  }
}

/** Repeats a call that the rate limit refused, and that therefore has changed nothing. */
async function patiently<T>(attempt: () => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await attempt()
    } catch (error) {
      const isLimited = error instanceof ApiError && error.code.startsWith('RequestLimitExceeded')
      if (!isLimited || retries === RATE_LIMIT_RETRIES) throw error
      await pause()
    }
  }
}

/** Sends a call, and once more with the server's time if its signature has expired. */
async function send(caller: Caller, action: string, request: unknown, signal?: AbortSignal): Promise<Fields> {
  const first = await post(await prepare(caller, action, request), signal)
  try {
    return resultOf(first)
  } catch (error) {
    const isLate = error instanceof ApiError && error.code === 'AuthFailure.SignatureExpire'
    if (!isLate || Number.isNaN(first.date)) throw error
  }

  clockOffset = Math.round((first.date - Date.now()) / 1000)
  return resultOf(await post(await prepare(caller, action, request), signal))
}

function post({ headers, body }: Pick<SignedRequest, 'headers' | 'body'>, signal?: AbortSignal): Promise<Reply> {
  const timeout = timeoutOf(headers['X-TC-Action'] ?? '')
  return fetchReply(BASE, { method: 'POST', headers, body, cache: 'no-store', redirect: 'error', signal }, timeout)
}

/** Returns the result in the API's envelope, or throws its error. Any other reply is a `NetworkError`. */
export function resultOf({ status, fields }: Pick<Reply, 'status' | 'fields'>): Fields {
  const response = fields['Response']
  if (!isObject(response) || typeof response['RequestId'] !== 'string') throw new NetworkError({ status })

  const error = response['Error']
  if (isObject(error) && typeof error['Code'] === 'string' && typeof error['Message'] === 'string') {
    const spans = Array.isArray(error['Spans']) ? error['Spans'] : []
    throw new ApiError(error['Code'], error['Message'], response['RequestId'], spans)
  }
  if (error !== undefined || status !== 200) throw new NetworkError({ status })

  return response
}
