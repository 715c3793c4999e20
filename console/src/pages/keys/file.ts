// The files of `cetcd kv export` and `cetcd kv import`. crates/cli/src/commands/kv/file.rs applies the same rules.

import type { EtcdKey } from '../../api/types'
import type { Key } from '../../i18n'
import { printedKey, textOf } from './names'
import { encoded } from './value'

/** A key of a file. The key and the value are in base64. */
export interface Stored {
  key: string
  value: string
  hadLease: boolean
}

/** A reason to stop that the page can put into words. */
export class Refusal extends Error {
  constructor(
    readonly text: Key,
    readonly values: Record<string, string | number> = {},
  ) {
    super(text)
  }
}

/** The value of a key in base64. */
export function contentOf({ Value, ValueEncoding }: EtcdKey): string {
  return ValueEncoding === 'base64' ? (Value ?? '') : encoded(Value ?? '')
}

/** Windows PowerShell garbles other characters than ASCII in a pipe. */
const toAscii = (json: string) =>
  json.replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)

export function toFile(keys: EtcdKey[], prefix: string): string {
  const field = (name: string, bytes: string) => {
    const text = textOf(bytes)
    return text === undefined ? { [`${name}Base64`]: bytes } : { [name]: text }
  }
  const line = (key: EtcdKey) => {
    const { CreateRevision, ModRevision, Version, Lease } = key
    const content = { ...field('Key', key.Encoded), ...field('Value', contentOf(key)) }
    return toAscii(JSON.stringify({ CreateRevision, ModRevision, Version, Lease, ...content, Prefix: prefix }))
  }
  return `[\n${keys.map(line).join(',\n')}\n]\n`
}

/** Decodes UTF-8, or UTF-16 with a byte-order mark. */
export function decodeFile(bytes: Uint8Array): string {
  const encoding = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[bytes.slice(0, 2).join()] ?? 'utf-8'
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    throw new Refusal('folder.notText')
  }
}

type Entry = Record<string, unknown> & Partial<Record<'kvs' | 'header' | 'more' | 'key' | 'value', unknown>>

export function fromFile(text: string): Stored[] {
  let data: Entry
  try {
    data = JSON.parse(text) ?? {}
  } catch {
    throw new Refusal('folder.notExport')
  }
  const isOwn = Array.isArray(data)
  const entries: unknown = isOwn ? data : (data.kvs ?? (data.header && []))
  if (!Array.isArray(entries)) throw new Refusal('folder.notExport')
  if (data.more === true) throw new Refusal('folder.partial')
  const found = new Map<string, Stored>()
  for (const [place, entry] of (entries as (Entry | null)[]).entries()) {
    const [key, value] = isOwn
      ? [field(entry, 'Key'), field(entry, 'Value')]
      : [base64(entry?.key), base64(entry?.value ?? '')]
    if (!key || value === undefined) throw new Refusal('folder.badEntry', { number: place + 1 })
    const lease = entry?.[isOwn ? 'Lease' : 'lease']
    const [stored, earlier] = [{ key, value, hadLease: Boolean(lease) && lease !== '0' }, found.get(key)]
    if (earlier && (earlier.value !== value || earlier.hadLease !== stored.hadLease))
      throw new Refusal('folder.twice', { key: printedKey(key) })
    found.set(key, stored)
  }
  if (!isOwn && found.size > 0 && entries.every((entry) => entry.value == null)) throw new Refusal('folder.noValues')
  return [...found.values()]
}

function field(entry: Entry | null, name: string): string | undefined {
  const [text, bytes] = [entry?.[name], entry?.[`${name}Base64`]]
  if (text == null) return base64(bytes)
  // Half of a surrogate pair has no bytes in UTF-8.
  return typeof text === 'string' && bytes == null && !/\p{Cs}/u.test(text) ? encoded(text) : undefined
}

function base64(text: unknown): string | undefined {
  try {
    return typeof text === 'string' && btoa(atob(text)) === text ? text : undefined
  } catch {
    return undefined
  }
}
