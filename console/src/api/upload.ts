// Imports a snapshot: a signed request for a ticket, then the upload of the file.

import { language } from '../i18n'
import { currentSession } from '../session'
import { BASE } from './base'
import { ApiError, call, NetworkError } from './client'
import type { EtcdRestoreTarget, ImportEtcdSnapshotResponse } from './types'

/** How much of the file the first request carries. A browser reports a refused upload only after sending all of it. */
const START_BYTES = 12_288

type Envelope = { Response?: ImportEtcdSnapshotResponse & { Error?: { Code: string; Message: string } } } | null

/** A proxy answered the upload instead of the server. */
export class ProxyRefusal extends Error {
  constructor(readonly status: number) {
    super(`HTTP ${status}`)
    this.name = 'ProxyRefusal'
  }
}

export async function importSnapshot(
  file: Blob,
  target: EtcdRestoreTarget,
  onProgress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<ImportEtcdSnapshotResponse> {
  const start = new Uint8Array(await file.slice(0, START_BYTES).arrayBuffer())
  const request = { NewInstance: target, FileSize: file.size, FileStart: btoa(String.fromCharCode(...start)) }
  const { UploadPath, UploadTicket } = await call('ImportEtcdSnapshot', request, signal)
  signal.throwIfAborted()
  // fetch() does not report the progress of an upload.
  const upload = new XMLHttpRequest()
  upload.open('PUT', `${BASE}${UploadPath?.replace(/^\/+/, '')}`)
  upload.responseType = 'json'
  upload.setRequestHeader('X-Cetcd-Ticket', UploadTicket ?? '')
  upload.setRequestHeader('X-TC-Language', language() === 'zh' ? 'zh-CN' : 'en-US')
  const token = currentSession()?.token
  if (token) upload.setRequestHeader('X-TC-Token', token)
  upload.upload.onprogress = (event) => onProgress(event.loaded)
  signal.addEventListener('abort', () => upload.abort())
  await new Promise((resolve, reject) => {
    upload.onload = resolve
    upload.onerror = (event) => reject(new NetworkError(event))
    upload.onabort = () => reject(signal.reason)
    upload.send(file)
  })
  const response = (upload.response as Envelope)?.Response
  if (!response) throw new ProxyRefusal(upload.status)
  if (response.Error) throw new ApiError(response.Error.Code, response.Error.Message, response.RequestId)
  return response
}
