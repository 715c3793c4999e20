// How long the console waits for the server, in milliseconds.

/** The same as in the CLI. Some actions wait for a cluster or for the backup storage. */
export const REQUEST_TIMEOUT = 60_000
/** For the reads that tell whether a page is up to date. The server answers them from its own records. */
const STATUS_TIMEOUT = 10_000
/** The longest pause in an upload or a download. The server checks an upload before it replies. */
export const TRANSFER_TIMEOUT = 600_000

const STATUS_READS = [
  'DescribeEtcdHealth',
  'DescribeEtcdHealthSummary',
  'DescribeEtcdInstances',
  'DescribeEtcdTasks',
  'GetCallerIdentity',
  'GetCallerPermissions',
  'OpenEtcdEventStream',
]

export function timeoutOf(action: string): number {
  return STATUS_READS.includes(action) ? STATUS_TIMEOUT : REQUEST_TIMEOUT
}

export interface Watchdog {
  /** Aborted when the time is up, and by the caller's own signal. */
  signal: AbortSignal
  /** Starts the time again. */
  extend: () => void
  clear: () => void
}

export function watchdog(timeout: number, signal?: AbortSignal | null): Watchdog {
  const expiry = new AbortController()
  const start = () => setTimeout(() => expiry.abort(new DOMException('no reply in time', 'TimeoutError')), timeout)
  let timer = start()
  return {
    signal: signal ? AbortSignal.any([signal, expiry.signal]) : expiry.signal,
    extend: () => {
      clearTimeout(timer)
      timer = start()
    },
    clear: () => clearTimeout(timer),
  }
}

/** Returns the result of `work`, or undefined if it takes longer than `timeout`. The work continues. */
export function within<T>(timeout: number, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), timeout)
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
