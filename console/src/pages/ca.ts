// A user's own CA in requests.

import type { EtcdCaInput } from '../api/types'

export const NO_FILES: EtcdCaInput = { Certificate: '', Key: '' }

/** Stands in for a CA in sample code, which must not contain the key. */
export const PLACEHOLDER: EtcdCaInput = { Certificate: '…', Key: '…', Root: '…' }

export function isComplete({ Certificate, Key }: EtcdCaInput): boolean {
  return Certificate.trim() !== '' && Key.trim() !== ''
}
