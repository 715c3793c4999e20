// Keeps an editor from overwriting a change that somebody made after it was opened.

import { useQueryClient } from '@tanstack/react-query'
import { type FormEvent, type ReactNode, useEffect, useEffectEvent, useState } from 'react'
import { ApiError } from '../api/client'
import { useT } from '../i18n'
import { Alert } from './Notice'
import type { Form } from './useForm'

/** The state that an editor replaces as a whole. It must fit in JSON. */
export interface Subject<T> {
  /** The state when the editor was opened. Later values are ignored. */
  opened: T
  read: () => Promise<T>
  /** Puts the present state in front of the user. */
  show: (present: T) => void
}

/**
 * For an action without conditions: reads the subject again before the request, and sends nothing if it has changed.
 * Returns the form, and the notice to show in it.
 */
export function useUnchanged<T>(form: Form, subject: Subject<T> | undefined): [Form, ReactNode] {
  const t = useT()
  const queries = useQueryClient()
  const [seen, setSeen] = useState(subject?.opened)
  const [isChecking, setChecking] = useState(false)
  const [hasChanged, setChanged] = useState(false)
  const [error, setError] = useState<unknown>()

  const isUnchanged = async ({ read, show }: Subject<T>) => {
    const present = await read()
    if (JSON.stringify(present) === JSON.stringify(seen)) return true
    setSeen(present)
    show(present)
    setChanged(true)
    void queries.invalidateQueries()
    return false
  }
  const submit = async (event?: FormEvent) => {
    if (!subject || form.problems.length > 0) return form.submit(event)
    event?.preventDefault()
    if (isChecking || form.busy) return false

    setChecking(true)
    setChanged(false)
    setError(undefined)
    try {
      return (await isUnchanged(subject)) && (await form.submit())
    } catch (failure) {
      setError(failure)
      return false
    } finally {
      setChecking(false)
    }
  }

  const notice = hasChanged && <Alert theme="warning" role="alert" message={t('form.changedMeanwhile')} />
  const shownError = hasChanged ? undefined : (error ?? form.error)
  return [{ ...form, submit, busy: form.busy || isChecking, error: shownError }, notice]
}

const CONFLICTS = ['ResourceInUse', 'ResourceNotFound', 'FailedOperation.ResourceExistAlready']

export function isConflict(error: unknown): boolean {
  return error instanceof ApiError && CONFLICTS.includes(error.code)
}

/** For an action with conditions: calls `onConflict` each time that the server refuses the form because of one. */
export function useConflict({ error }: Form, onConflict: () => Promise<unknown>): void {
  // The refusal stays in the dialog, whether or not the present state can be read.
  const handle = useEffectEvent(() => void onConflict().catch(() => undefined))
  useEffect(() => {
    if (isConflict(error)) handle()
  }, [error])
}
