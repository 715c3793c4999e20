// Which of an instance's addresses the person at this browser can reach.

export interface Address {
  kind: 'private' | 'public'
  url: string
  /** The address is on loopback, so it works only on the server itself. */
  isLocal: boolean
}

export function isLoopback(hostname: string): boolean {
  return /^(localhost|.+\.localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)
}

/**
 * Returns the instance's addresses, the most useful first. `consoleHost` is the host name in the browser's address bar.
 * A browser that reaches the console over loopback is on the server, where a loopback endpoint needs no allowed network.
 * Every other browser gets the public address first.
 */
export function addressesOf(
  privateUrl: string | null | undefined,
  publicUrl: string | null | undefined,
  consoleHost: string,
): Address[] {
  const address = (kind: Address['kind'], url: string | null | undefined): Address[] =>
    url ? [{ kind, url, isLocal: URL.canParse(url) && isLoopback(new URL(url).hostname) }] : []
  const [inside, outside] = [address('private', privateUrl), address('public', publicUrl)]
  return isLoopback(consoleHost) && inside[0]?.isLocal ? [...inside, ...outside] : [...outside, ...inside]
}
