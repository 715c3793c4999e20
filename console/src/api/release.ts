// Downloads the files and the snapshot of a release as one archive.

import { language } from '../i18n'
import { currentSession } from '../session'
import { BASE } from './base'
import { call, resultOf } from './client'
import { fieldsOf, NetworkError, rethrowAs } from './reply'
import { tar } from './tar'
import { TRANSFER_TIMEOUT, watchdog } from './timeouts'

/** The magic number of a bbolt database, and its offset. */
const MAGIC = 0xed0cdaed
const MAGIC_OFFSET = 16
/** A snapshot consists of whole sectors, followed by their SHA-256. */
const SECTOR_BYTES = 512
const CHECKSUM_BYTES = 32
/** The most bytes of a reply that are read as an error. */
const MAX_ERROR_BYTES = 1 << 20

/** Changes nothing. The checksum confirms the release once the archive is saved. */
export async function prepareRelease(id: string, signal?: AbortSignal): Promise<{ archive: Blob; checksum: string }> {
  const prepared = await call('ReleaseEtcdInstance', { InstanceId: id }, signal).catch(rethrowAs('read'))
  const { Files, Checksum, SnapshotPath, Ticket } = prepared
  const files = (Files ?? []).map(({ Path, Content }) => ({
    path: `${id}/${Path}`,
    content: new Blob([Uint8Array.from(atob(Content), (character) => character.charCodeAt(0))]),
  }))
  const snapshot = { path: `${id}/snapshot.db`, content: await fetchSnapshot(SnapshotPath ?? '', Ticket ?? '', signal) }
  return { archive: tar([...files, snapshot]), checksum: Checksum ?? '' }
}

async function fetchSnapshot(path: string, ticket: string, signal?: AbortSignal): Promise<Blob> {
  const headers = new Headers({ 'X-Cetcd-Ticket': ticket, 'X-TC-Language': language() === 'zh' ? 'zh-CN' : 'en-US' })
  const token = currentSession()?.token
  if (token) headers.set('X-TC-Token', token)
  const { status, body } = await fetchFile(`${BASE}${path.replace(/^\/+/, '')}`, headers, signal)
  if (status === 200 && (await looksLikeSnapshot(body))) return body

  // Throws the server's error, if the reply has one.
  resultOf({ status, fields: fieldsOf(await body.slice(0, MAX_ERROR_BYTES).text()) })
  throw new NetworkError({ status })
}

async function fetchFile(url: string, headers: Headers, signal?: AbortSignal): Promise<{ status: number; body: Blob }> {
  const stall = watchdog(TRANSFER_TIMEOUT, signal)
  const progress = new TransformStream<Uint8Array, Uint8Array>({
    transform: (chunk, output) => {
      stall.extend()
      output.enqueue(chunk)
    },
  })
  try {
    const response = await fetch(url, { headers, signal: stall.signal })
    return { status: response.status, body: await new Response(response.body?.pipeThrough(progress)).blob() }
  } catch (cause) {
    throw new NetworkError({ cause: stall.signal.reason ?? cause })
  } finally {
    stall.clear()
  }
}

/** The content type proves nothing, because a proxy may send its own text as `application/octet-stream`. */
async function looksLikeSnapshot(file: Blob): Promise<boolean> {
  if (file.size % SECTOR_BYTES !== CHECKSUM_BYTES) return false
  const start = new DataView(await file.slice(0, SECTOR_BYTES).arrayBuffer())
  return start.getUint32(MAGIC_OFFSET, true) === MAGIC
}
