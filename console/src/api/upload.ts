// Imports a snapshot: a signed request for a ticket, then the upload of the file.

import { language } from '../i18n'
import { currentSession } from '../session'
import { BASE } from './base'
import { call, resultOf } from './client'
import { refuseTakenName } from './instances'
import { fieldsOf, NetworkError, rethrowAs } from './reply'
import { TRANSFER_TIMEOUT, watchdog } from './timeouts'
import type { EtcdRestoreTarget, ImportEtcdSnapshotResponse } from './types'

/** How much of the file the first request carries. A browser reports a refused upload only after sending all of it. */
const START_BYTES = 12_288

export async function importSnapshot(
  file: Blob,
  target: EtcdRestoreTarget,
  onProgress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<ImportEtcdSnapshotResponse> {
  const start = new Uint8Array(await file.slice(0, START_BYTES).arrayBuffer())
  const request = { NewInstance: target, FileSize: file.size, FileStart: btoa(String.fromCharCode(...start)) }
  await refuseTakenName('ImportEtcdSnapshot', request, signal)
  // Only the upload creates the instance.
  const { UploadPath, UploadTicket } = await call('ImportEtcdSnapshot', request, signal).catch(rethrowAs('read'))
  signal.throwIfAborted()
  // fetch() does not report the progress of an upload.
  const upload = new XMLHttpRequest()
  upload.open('PUT', `${BASE}${UploadPath?.replace(/^\/+/, '')}`)
  upload.setRequestHeader('X-Cetcd-Ticket', UploadTicket ?? '')
  upload.setRequestHeader('X-TC-Language', language() === 'zh' ? 'zh-CN' : 'en-US')
  const token = currentSession()?.token
  if (token) upload.setRequestHeader('X-TC-Token', token)
  const stall = watchdog(TRANSFER_TIMEOUT, signal)
  upload.upload.onprogress = (event) => {
    stall.extend()
    onProgress(event.loaded)
  }
  stall.signal.addEventListener('abort', () => upload.abort())
  const result = await new Promise((resolve, reject) => {
    upload.onload = resolve
    upload.onerror = (event) => reject(new NetworkError({ cause: event }))
    upload.onabort = () => reject(signal.aborted ? signal.reason : new NetworkError({ cause: stall.signal.reason }))
    upload.send(file)
  })
    .then(() => resultOf({ status: upload.status, fields: fieldsOf(upload.responseText) }))
    .catch(rethrowAs('change'))
    .finally(stall.clear)
  return result as unknown as ImportEtcdSnapshotResponse
}
