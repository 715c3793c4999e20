import { execFileSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { apiSnippets, clusterSnippets, needsOf, quote } from '../src/api/snippets'

const endpoint = 'https://127.1.2.3:2379'
const snippetsFor = (url: string, clientAuth?: string) => clusterSnippets(url, needsOf(url, clientAuth))

describe('code for a cluster', () => {
  test('is there for five clients, each with the endpoint and the files', () => {
    const snippets = snippetsFor(endpoint)
    expect(snippets.map((snippet) => snippet.name)).toEqual(['etcdctl', 'Go', 'Python', 'Java', 'Rust'])
    for (const { name, code } of snippets) {
      for (const file of ['ca.crt', 'client.crt', 'client.key']) expect(code, name).toContain(file)
      expect(code, name).toContain('127.1.2.3')
      expect(code, name).not.toMatch(/undefined|null\b/)
    }
  })

  test('names no certificate where there is none', () => {
    for (const { name, code } of snippetsFor('http://127.1.2.3:2379'))
      expect(code, name).not.toMatch(/\.crt|\.key"|TLSInfo|sslContext/)
  })

  test('logs in from a variable if a password is needed', () => {
    for (const { name, code } of snippetsFor(endpoint, 'password')) {
      expect(code, name).toMatch(/^[^#]*CETCD_ROOT_PASSWORD/m)
      expect(code, name).toContain('ca.crt')
      expect(code, name).not.toMatch(/client\.(crt|key)/)
    }
  })

  test('avoids the JSON gateway with a certificate, which it refuses once authentication is on', () => {
    const python = (clientAuth: string) => snippetsFor(endpoint, clientAuth).find((snippet) => snippet.name === 'Python')!.code
    expect(python('certificate')).not.toContain('etcd3gw')
    expect(python('password')).toContain('auth/authenticate')
  })

  test('a shell reads the endpoint as one unchanged word', () => {
    for (const address of [endpoint, 'https://[2001:db8::1]:2379', "https://a:2379/b'c $(d)*"]) {
      const script = `etcdctl() { printf '%s' "$2"; }\n${snippetsFor(address)[0]!.code}`
      expect(execFileSync('bash', ['-O', 'failglob', '-c', script], { encoding: 'utf8' })).toBe(address)
    }
  })

  test('takes IPv6 addresses apart', () => {
    const python = (clientAuth: string) =>
      snippetsFor('https://[2001:db8::1]:2379', clientAuth).find((snippet) => snippet.name === 'Python')!.code
    expect(python('password')).toContain('host="2001:db8::1", port=2379, protocol="https"')
    // This client joins the host and the port without adding brackets.
    expect(python('certificate')).toContain('host="[2001:db8::1]", port=2379')
  })
})

describe('code for the API', () => {
  const call = {
    action: 'DescribeEtcdInstances',
    request: { InstanceIds: ["it's"] },
    region: 'ap-guangzhou',
    origin: 'http://127.0.0.1:8379',
    extension: false,
  }
  const named = (name: string, change = {}) => apiSnippets({ ...call, ...change }).find((snippet) => snippet.name === name)

  test('a shell reads back the JSON that went in', () => {
    const words = execFileSync('sh', ['-c', `printf '%s' ${quote(JSON.stringify(call.request))}`], { encoding: 'utf8' })
    expect(JSON.parse(words)).toEqual(call.request)
  })

  test('tccli knows the published actions alone', () => {
    expect(named('tccli')!.code).toContain('--endpoint http://127.0.0.1:8379')
    expect(named('tccli', { extension: true })).toBeUndefined()
  })

  test('no secret is in it', () => {
    for (const { name, code } of apiSnippets(call)) expect(code, name).not.toMatch(/AKID|secretKey: '/)
  })

  test('JavaScript parses', () => {
    expect(() => new Function('require', named('Node.js')!.code)).not.toThrow()
  })
})
