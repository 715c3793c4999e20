// Ties the requests of a long read or change to the history that its first response was from.

import { ApiError } from './client'
import type { EtcdKeyBasis } from './types'

export const basisOf = (Branch: string | null | undefined, Revision: number): EtcdKeyBasis | undefined =>
  Branch ? { Branch, Revision } : undefined

/** Whether a request failed because a restore, a forced recovery or a rollback replaces its history. */
export const isReplaced = (error: unknown) => error instanceof ApiError && error.code === 'FailedOperation'
