import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { fixFor } from '../src/pages/outage/fix'

const source = (path: string) => readFileSync(new URL(`../../crates/${path}`, import.meta.url), 'utf8')

/** The kinds of the steps without parameters that a source file names. `pattern` captures their Rust names. */
function kindsIn(path: string, pattern: RegExp): string[] {
  const named = [...source(path).matchAll(pattern)].map(([, name]) => name)
  const declared = [...source('core/src/report/suggestion.rs').matchAll(/^ {4}(\w+) "(\w+)"/gm)]
  return declared.filter(([, name]) => named.includes(name)).map(([, , kind]) => String(kind))
}

const withoutButton = (kinds: string[]) => kinds.filter((Kind) => !fixFor({ Kind })).sort()

test('every next step of the server has a button', () => {
  const paths = ['rules/src/diagnosis/next_step.rs', 'core/src/report/condition/external.rs']
  const kinds = paths.flatMap((path) => kindsIn(path, /Suggestion::(\w+)/g))
  expect(kinds.length).toBeGreaterThan(10)
  expect(withoutButton(kinds)).toEqual([])
  expect(fixFor({ Kind: 'cancel', TaskId: 'a' })).toEqual({ kind: 'cancel', task: 'a' })
})

test('every condition has a button, unless its command needs a terminal', () => {
  expect(withoutButton(kindsIn('core/src/report/condition/kind.rs', /next: (\w+)/g))).toEqual([
    'doctor',
    'list_members',
  ])
})

test('a restore keeps the suggested snapshot and skips the backup only if told to', () => {
  const latest = { SnapshotName: null, Timeline: null, Index: null, NewName: null }
  const flags = { InPlace: true, SkipBackup: false, AcceptLoss: false }
  const restore = (fields: object) => fixFor({ Kind: 'restore', Restore: { ...latest, ...flags, ...fields } })
  expect(restore({})).toEqual({ kind: 'restore', snapshot: undefined, into: 'place', skipBackup: false })
  expect(restore({ SnapshotName: 'monday', SkipBackup: true })).toMatchObject({ snapshot: 'monday', skipBackup: true })
  expect(restore({ AcceptLoss: true })).toEqual(restore({}))
  expect(restore({ InPlace: false })).toMatchObject({ into: 'new' })
  expect(restore({ Timeline: '1-a', Index: 7 })).toEqual({ kind: 'view', view: 'backups' })
})
