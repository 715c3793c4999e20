// Replaces the browser's network, so that a test can inject the replies of a proxy.

import { vi } from 'vitest'
import { signIn } from '../src/session'

/** Returns the reply to an action, or to a path if the request names no action. */
export type Replier = (target: string, request: Record<string, unknown>) => Response

/** Signs in, and returns the list of the actions and paths that are requested from now on. */
export function network(reply: Replier): string[] {
  const requested: string[] = []
  vi.stubGlobal('location', new URL('http://console.test/'))
  vi.stubGlobal('fetch', async (path: string, init: RequestInit = {}) => {
    const target = new Headers(init.headers).get('X-TC-Action') ?? path
    requested.push(target)
    return reply(target, JSON.parse(String(init.body ?? '{}')))
  })
  signIn({ secretId: 'id', secretKey: 'key', region: 'ap-guangzhou' }, false)
  return requested
}

export function envelope(fields: object): Response {
  return Response.json({ Response: { ...fields, RequestId: 'r-1' } })
}

export function refusal(Code: string): Response {
  return envelope({ Error: { Code, Message: 'Refused.' } })
}
