import { afterEach, describe, expect, test, vi } from 'vitest'
import { call, callNamed, callUnsigned } from '../src/api/client'
import { finish, providers } from '../src/api/login'
import { prepareRelease } from '../src/api/release'
import { loadSchema } from '../src/api/schema'
import { importSnapshot } from '../src/api/upload'
import { envelope, network, refusal } from './network'

afterEach(() => vi.unstubAllGlobals())

const FOREIGN: [number, string][] = [
  [502, '{"message":"Bad gateway"}'],
  [200, '<html>Sign in to the company network</html>'],
  [200, ''],
  [200, 'null'],
  [200, '{}'],
  [200, '{"Response":"ok"}'],
  [200, '{"Response":[]}'],
  [200, '{"Response":{}}'],
  [200, '{"Response":{"Error":"denied","RequestId":"r-1"}}'],
  [200, '{"Response":{"Error":{},"RequestId":"r-1"}}'],
  [502, '{"Response":{"RequestId":"r-1"}}'],
]
const KEY = { InstanceId: 'etcd-abcd1234', Key: 'L2ZsYWc=', Content: '' }
const RELEASE = { Files: [], Checksum: 'sum', SnapshotPath: '/release-snapshot', Ticket: 'ticket' }

/** Gives every upload this reply. */
function replyToUploads(status: number, responseText: string): void {
  class Upload {
    status = status
    responseText = responseText
    upload = {}
    onload = () => {}
    open() {}
    setRequestHeader() {}
    send() {
      this.onload()
    }
  }
  vi.stubGlobal('XMLHttpRequest', Upload)
}

function upload(): Promise<unknown> {
  return importSnapshot(new Blob(['data']), { Name: 'copy' }, () => {}, new AbortController().signal)
}

describe.each(FOREIGN)('HTTP %i with the body %j', (status, body) => {
  const foreign = () => new Response(body, { status, headers: { 'Content-Type': 'application/octet-stream' } })
  const failedRead = { name: 'NetworkError', status, isOutcomeUnknown: false }
  const failedChange = { ...failedRead, isOutcomeUnknown: true }

  test('leaves the outcome of a change unknown', async () => {
    const requested = network(foreign)
    await expect(callNamed('SetEtcdKey', KEY)).rejects.toMatchObject(failedChange)
    expect(requested).toEqual(['SetEtcdKey'])
  })

  test('fails a read and a dry run', async () => {
    network(foreign)
    await expect(call('DescribeEtcdInstances', {})).rejects.toMatchObject(failedRead)
    await expect(callNamed('SetEtcdRole', { DryRun: true })).rejects.toMatchObject(failedRead)
    await expect(loadSchema('forms.schema.json')).rejects.toMatchObject(failedRead)
  })

  test('signs nobody in', async () => {
    network(foreign)
    vi.stubGlobal('sessionStorage', { getItem: () => '{"state":"s"}', removeItem: () => {} })
    await expect(callUnsigned('RedeemSignInCode', { SignInCode: 'code' })).rejects.toMatchObject(failedRead)
    await expect(providers()).rejects.toMatchObject(failedRead)
    await expect(finish('?state=s&code=c')).rejects.toMatchObject(failedRead)
  })

  test('leaves the outcome of an upload unknown', async () => {
    network(() => envelope({ UploadPath: '/import', UploadTicket: 'ticket' }))
    replyToUploads(status, body)
    await expect(upload()).rejects.toMatchObject(failedChange)
  })

  test('fails the requests that only prepare an import or a release', async () => {
    network((target) => (target === 'DescribeEtcdInstances' ? envelope({}) : foreign()))
    await expect(upload()).rejects.toMatchObject(failedRead)
    await expect(prepareRelease('etcd-abcd1234')).rejects.toMatchObject(failedRead)
  })

  test('is not saved as the snapshot of a release', async () => {
    network((target) => (target === 'ReleaseEtcdInstance' ? envelope(RELEASE) : foreign()))
    await expect(prepareRelease('etcd-abcd1234')).rejects.toMatchObject(failedRead)
  })
})

test('a lost connection leaves the outcome of a change unknown', async () => {
  network(() => {
    throw new TypeError('Failed to fetch')
  })
  await expect(callNamed('SetEtcdKey', KEY)).rejects.toMatchObject({ status: undefined, isOutcomeUnknown: true })
})

test("the API's results and errors pass", async () => {
  network((target) => (target === 'SetEtcdKey' ? envelope({ Revision: 2 }) : refusal('OperationDenied')))
  expect(await callNamed('SetEtcdKey', KEY)).toEqual({ Revision: 2, RequestId: 'r-1' })
  await expect(callNamed('DeleteEtcdKey', KEY)).rejects.toMatchObject({ code: 'OperationDenied', requestId: 'r-1' })
})

test('a release needs a snapshot that ends with its checksum', async () => {
  const snapshot = new Uint8Array(2 * 4096 + 32)
  snapshot.set([0xed, 0xda, 0x0c, 0xed], 16)
  const prepare = (reply: Response) => {
    network((target) => (target === 'ReleaseEtcdInstance' ? envelope(RELEASE) : reply))
    return prepareRelease('etcd-abcd1234')
  }
  expect((await prepare(new Response(snapshot))).archive.size).toBeGreaterThan(snapshot.length)
  await expect(prepare(new Response(snapshot.slice(0, 4096)))).rejects.toMatchObject({ name: 'NetworkError' })
  await expect(prepare(refusal('ResourceUnavailable'))).rejects.toMatchObject({ code: 'ResourceUnavailable' })
})
