import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { fetchReply, rethrowAs } from '../src/api/reply'
import { REQUEST_TIMEOUT, watchdog, within } from '../src/api/timeouts'
import { takeTurns } from '../src/api/turn'

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

describe('a server that hangs', () => {
  beforeEach(() => {
    vi.useFakeTimers()
    vi.stubGlobal('fetch', (_: string, { signal }: RequestInit) => {
      return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
    })
  })

  test('leaves the outcome of a change unknown', async () => {
    const failure = fetchReply('/')
      .catch(rethrowAs('change'))
      .catch((error: unknown) => error)
    await vi.advanceTimersByTimeAsync(REQUEST_TIMEOUT)
    expect(await failure).toMatchObject({ name: 'NetworkError', isTimeout: true, isOutcomeUnknown: true })
  })

  test('is not blamed for a cancelled request', async () => {
    const caller = new AbortController()
    const reply = fetchReply('/', { signal: caller.signal })
    caller.abort()
    await expect(reply).rejects.toMatchObject({ name: 'AbortError' })
    expect(vi.getTimerCount()).toBe(0)
  })

  test('ends a transfer only once it has stalled', () => {
    const stall = watchdog(100)
    vi.advanceTimersByTime(99)
    stall.extend()
    vi.advanceTimersByTime(99)
    expect(stall.signal.aborted).toBe(false)
    vi.advanceTimersByTime(1)
    expect(stall.signal.aborted).toBe(true)
  })

  test('does not hold up a bounded wait', async () => {
    const result = within(100, new Promise(() => {}))
    await vi.advanceTimersByTimeAsync(100)
    expect(await result).toBeUndefined()
    expect(await within(100, Promise.resolve('reply'))).toBe('reply')
  })
})

test('the stream goes to the newest tab, and is released while that is hidden', async () => {
  const document = Object.assign(new EventTarget(), { hidden: false })
  vi.stubGlobal('document', document)
  vi.stubGlobal('window', new EventTarget())
  const turns: AbortSignal[] = []
  const held = () => turns.map((turn) => !turn.aborted)
  const show = (isShown: boolean) => {
    document.hidden = !isShown
    document.dispatchEvent(new Event('visibilitychange'))
  }

  const leaveFirst = takeTurns((turn) => turns.push(turn))
  const leaveSecond = takeTurns((turn) => turns.push(turn))
  await vi.waitFor(() => expect(held()).toEqual([false, true]))
  leaveFirst()

  show(false)
  expect(held()).toEqual([false, false])
  show(true)
  expect(held()).toEqual([false, false, true])
  leaveSecond()
  expect(held()).toEqual([false, false, false])
})
