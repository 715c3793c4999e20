// Keeps unsaved input when a session ends, and returns it only to the same person on the same page.
//
// Single sign-on leaves the page, so the input waits in the tab's session storage. It is written there only when the
// session ends, and removed when anybody signs in.

import { type Dispatch, type SetStateAction, useLayoutEffect, useState } from 'react'

interface Draft {
  value: unknown
  /** False for the state that only leads back to a form, such as an open dialog. */
  isInput: boolean
}

interface Parked {
  owner: string
  /** By page and name. */
  drafts: Record<string, Draft>
}

type State<T> = [T, Dispatch<SetStateAction<T>>]

const KEY = 'cetcd.drafts'
/** The changed state of the mounted components, by name. */
const current = new Map<string, Draft>()
let parked = load()
/** The signed-in person, once the server has named them. */
let owner: string | undefined

const onThisPage = (name: string) => `${location.pathname} ${name}`

function load(): Parked | undefined {
  try {
    const found = JSON.parse(sessionStorage.getItem(KEY) ?? 'null') as Parked | null
    return found?.drafts ? found : undefined
  } catch {
    return undefined
  }
}

function store(drafts: Parked | undefined): void {
  try {
    if (drafts) sessionStorage.setItem(KEY, JSON.stringify(drafts))
    else sessionStorage.removeItem(KEY)
  } catch {
    // Without storage, drafts last until the page is left.
  }
}

/** Call this when the session ends, before the page unmounts. */
export function parkDrafts(mayStore: boolean): void {
  if (owner === undefined) return
  const added = [...current].map(([name, draft]) => [onThisPage(name), draft])
  parked = { owner, drafts: { ...parked?.drafts, ...Object.fromEntries(added) } }
  owner = undefined
  if (mayStore) store(parked)
}

/** Makes the drafts of `person` available, and discards those of anybody else. `undefined` discards all. */
export function claimDrafts(person: string | undefined): void {
  owner = person
  if (parked?.owner !== person) parked = undefined
  store(undefined)
}

/** The person whose session ended in this tab. */
export function awaitedPerson(): string | undefined {
  return parked?.owner
}

export function hasDrafts(): boolean {
  return Object.values(parked?.drafts ?? {}).some(({ isInput }) => isInput)
}

/** Whether a form on the page has a draft that differs from its initial value. */
export function hasChangedInput(): boolean {
  return [...current.values()].some(({ isInput }) => isInput)
}

function useKept<T>(name: string, initial: T, isInput: boolean, withoutSecrets?: (value: T) => T): State<T> {
  const [unchanged] = useState(initial)
  const [value, setValue] = useState(() => {
    const draft = owner === undefined ? undefined : parked?.drafts[onThisPage(name)]
    return draft ? (draft.value as T) : unchanged
  })

  useLayoutEffect(() => {
    if (value === unchanged) return
    delete parked?.drafts[onThisPage(name)]
    current.set(name, { value: withoutSecrets ? withoutSecrets(value) : value, isInput })
    return () => void current.delete(name)
  }, [name, value, unchanged, isInput, withoutSecrets])

  return [value, setValue]
}

/** Like `useState`, for input that outlasts a session. The name must be unique on the page, and the value fit in JSON. */
export function useDraft<T>(name: string, initial: T, withoutSecrets?: (value: T) => T): State<T> {
  return useKept(name, initial, true, withoutSecrets)
}

/** Like `useDraft`, for the open dialog or tab that shows a draft. */
export function useOpened<T>(name: string, initial: T): State<T> {
  return useKept(name, initial, false)
}
