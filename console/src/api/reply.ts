// Reads HTTP replies. Any of them may come from a proxy, so each caller checks that it has the expected form.

import { REQUEST_TIMEOUT, watchdog } from './timeouts'

export type Fields = Record<string, unknown>

export interface Reply {
  status: number
  /** The body's fields. Empty unless the body is a JSON object. */
  fields: Fields
  /** The sender's clock in milliseconds since 1970, or NaN. */
  date: number
}

/** The server's reply did not arrive: the connection failed, or something else replied, such as a proxy. */
export class NetworkError extends Error {
  /** The HTTP status of a reply that was not the server's. */
  readonly status: number | undefined
  /** The request was a change, which the server may or may not have made. */
  readonly isOutcomeUnknown: boolean

  constructor(facts: { cause?: unknown; status?: number; isOutcomeUnknown?: boolean }) {
    super(facts.status === undefined ? 'no reply' : `unexpected reply (HTTP ${facts.status})`, { cause: facts.cause })
    this.name = 'NetworkError'
    this.status = facts.status
    this.isOutcomeUnknown = facts.isOutcomeUnknown ?? false
  }

  get isTimeout(): boolean {
    return this.cause instanceof DOMException && this.cause.name === 'TimeoutError'
  }
}

/** Returns a rejection handler that corrects whether a `NetworkError` leaves the outcome of a change unknown. */
export function rethrowAs(kind: 'read' | 'change'): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof NetworkError)) throw error
    throw new NetworkError({ cause: error.cause, status: error.status, isOutcomeUnknown: kind === 'change' })
  }
}

export function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function fieldsOf(body: string): Fields {
  try {
    const parsed: unknown = JSON.parse(body)
    return isObject(parsed) ? parsed : {}
  } catch {
    return {}
  }
}

export async function fetchReply(url: string, init: RequestInit = {}, timeout = REQUEST_TIMEOUT): Promise<Reply> {
  const { signal, clear } = watchdog(timeout, init.signal)
  try {
    const response = await fetch(url, { credentials: 'omit', ...init, signal })
    const date = Date.parse(response.headers.get('date') ?? '')
    return { status: response.status, fields: fieldsOf(await response.text()), date }
  } catch (cause) {
    if (init.signal?.aborted) throw cause
    throw new NetworkError({ cause: signal.reason ?? cause })
  } finally {
    clear()
  }
}
