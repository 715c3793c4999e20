// Downloads the files and the snapshot of a release as one archive.

import { language } from '../i18n'
import { currentSession } from '../session'
import { BASE } from './base'
import { ApiError, call, NetworkError } from './client'
import { tar } from './tar'
import { ProxyRefusal } from './upload'

type Envelope = { Response?: { RequestId: string; Error?: { Code: string; Message: string } } } | undefined

/** Changes nothing. The checksum confirms the release once the archive is saved. */
export async function prepareRelease(id: string): Promise<{ archive: Blob; checksum: string }> {
  const { Files, Checksum, SnapshotPath, Ticket } = await call('ReleaseEtcdInstance', { InstanceId: id })
  const files = (Files ?? []).map(({ Path, Content }) => ({
    path: `${id}/${Path}`,
    content: new Blob([Uint8Array.from(atob(Content), (character) => character.charCodeAt(0))]),
  }))
  const snapshot = { path: `${id}/snapshot.db`, content: await fetchSnapshot(SnapshotPath ?? '', Ticket ?? '') }
  return { archive: tar([...files, snapshot]), checksum: Checksum ?? '' }
}

async function fetchSnapshot(path: string, ticket: string): Promise<Blob> {
  const headers = new Headers({ 'X-Cetcd-Ticket': ticket, 'X-TC-Language': language() === 'zh' ? 'zh-CN' : 'en-US' })
  const token = currentSession()?.token
  if (token) headers.set('X-TC-Token', token)
  const interrupted = (cause: unknown) => Promise.reject(new NetworkError(cause))
  const response = await fetch(`${BASE}${path.replace(/^\/+/, '')}`, { headers }).catch(interrupted)
  if (response.ok && response.headers.get('Content-Type') === 'application/octet-stream') {
    return response.blob().catch(interrupted)
  }
  const refusal = ((await response.json().catch(() => undefined)) as Envelope)?.Response
  if (refusal?.Error) throw new ApiError(refusal.Error.Code, refusal.Error.Message, refusal.RequestId)
  throw new ProxyRefusal(response.status)
}
