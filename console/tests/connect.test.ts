import { describe, expect, test } from 'vitest'
import { addressesOf, isLoopback } from '../src/pages/addresses'
import { allowsEveryone, parseNetworks } from '../src/pages/connect/networks'
import { splitCode } from '../src/ui/inlineCode'

describe('addresses', () => {
  const [local, service, open] = ['https://127.16.0.1:2379', 'https://orders.cetcd.svc:2379', 'https://10.0.0.5:32000']
  const urls = (...given: Parameters<typeof addressesOf>) => addressesOf(...given).map(({ url }) => url)

  test('a browser on the server gets the loopback endpoint first', () => {
    for (const host of ['127.0.0.1', 'localhost', '[::1]']) expect(urls(local, open, host), host).toEqual([local, open])
  })

  test('a browser on another machine gets the public address first', () => {
    expect(urls(local, open, 'etcd.example.com')).toEqual([open, local])
  })

  test('a browser behind a port-forward to Kubernetes gets the public address first', () => {
    expect(urls(service, open, 'localhost')).toEqual([open, service])
  })

  test('only a loopback address is marked as local', () => {
    expect(addressesOf(local, null, '10.0.0.5')).toEqual([{ kind: 'private', url: local, isLocal: true }])
    expect(addressesOf(service, null, '10.0.0.5')).toEqual([{ kind: 'private', url: service, isLocal: false }])
    for (const host of ['127.example.com', 'localhost.example.com', '[::10]'])
      expect(isLoopback(host), host).toBe(false)
  })

  test('an instance without an endpoint has no addresses', () => expect(urls('', null, 'localhost')).toEqual([]))
})

describe('allowed networks', () => {
  test('are read from a pasted list, each once', () => {
    const pasted = '\ufeff10.0.0.0/8,\r\n 2001:db8::/32\u200b，203.0.113.7\u00a0;10.0.0.0/8\n'
    expect(parseNetworks(pasted)).toEqual(['10.0.0.0/8', '2001:db8::/32', '203.0.113.7'])
    expect(parseNetworks(' \n')).toEqual([])
  })

  test('allow everyone only with a /0 prefix', () => {
    expect([['::/0'], ['10.0.0.0/8', '0.0.0.0/0'], ['10.0.0.0/10']].map(allowsEveryone)).toEqual([true, true, false])
  })
})

describe('inline code', () => {
  test('is found between backticks', () => {
    expect(splitCode('Run `cetcd logs`, then `cetcd doctor`.')).toEqual([
      'Run ',
      'cetcd logs',
      ', then ',
      'cetcd doctor',
      '.',
    ])
  })

  test('is left alone if a quoted value contains a backtick', () => {
    const message = 'The value `a`b` of `Name` is not valid.'
    expect(splitCode(message)).toEqual([message])
  })
})
