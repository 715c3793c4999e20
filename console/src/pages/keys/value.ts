// What a value is, and the ways to show it.

import { indented } from './text'

export interface View {
  name: 'json' | 'text' | 'hex'
  text: string
}

export interface Shown {
  kind: 'empty' | 'json' | 'text' | 'kubernetes' | 'binary'
  /** The fittest first. */
  views: View[]
}

/** Bytes a line of a dump. */
const LINE = 16
/** Lines of a dump that are drawn. */
const LINES = 1024
/** The most bytes in a dump. */
export const DUMPED = LINE * LINES
/** What the values of Kubernetes begin with. */
const KUBERNETES = [0x6b, 0x38, 0x73, 0x00]

/** The bytes of a value as DescribeEtcdKeys writes it. */
export function bytesOf(value: string, encoding: string): Uint8Array {
  if (encoding !== 'base64') return new TextEncoder().encode(value)
  return Uint8Array.from(atob(value), (letter) => letter.charCodeAt(0))
}

export function shown(value: string, encoding: string): Shown {
  if (value === '') return { kind: 'empty', views: [] }
  const bytes = bytesOf(value, encoding)
  const hex: View = { name: 'hex', text: dump(bytes) }
  if (encoding === 'base64') {
    const kubernetes = KUBERNETES.every((byte, place) => bytes[place] === byte)
    return { kind: kubernetes ? 'kubernetes' : 'binary', views: [hex] }
  }
  const text: View = { name: 'text', text: value }
  const json = indented(value)
  return json === undefined
    ? { kind: 'text', views: [text, hex] }
    : { kind: 'json', views: [{ name: 'json', text: json }, text, hex] }
}

/** `00000000  6b 38 73 00 …  |k8s.…|`, as hexdump -C writes it. */
export function dump(bytes: Uint8Array): string {
  const lines: string[] = []
  for (let start = 0; start < bytes.length && lines.length < LINES; start += LINE) {
    const line = [...bytes.slice(start, start + LINE)]
    const digits = line.map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
    const letters = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('')
    lines.push(`${start.toString(16).padStart(8, '0')}  ${digits.padEnd(3 * LINE - 1)}  |${letters}|`)
  }
  return lines.join('\n')
}

/** Text as the API takes keys and values. */
export function encoded(text: string): string {
  return btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(''))
}

/** Base64 with padding and without white space. Returns undefined if `text` is not base64. */
export function canonicalBase64(text: string): string | undefined {
  try {
    return btoa(atob(text))
  } catch {
    return undefined
  }
}

/** A base64 key as text. Returns an empty text for invalid base64, which an edited address can contain. */
export function decoded(key: string): string {
  try {
    return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytesOf(key, 'base64'))
  } catch {
    return ''
  }
}

/** Escapes the characters that are invisible or reorder text, so that one key cannot pass for another. */
export function visible(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}]/gu, (letter) => `\\u{${letter.codePointAt(0)?.toString(16)}}`)
}

/** A base64 key as the history and undo actions take it: a backslash is doubled, and other bytes may be `\xNN`. */
export function escaped(key: string): string {
  const text = decoded(key)
  if (!/[\p{Cc}\p{Cf}\ufffd]/u.test(text)) return text.replaceAll('\\', '\\\\')
  return escapeBytes(atob(key))
}

/** Writes a backslash and every byte outside printable ASCII as `\xNN`. Each character of `bytes` is one byte. */
export function escapeBytes(bytes: string): string {
  return bytes.replace(/[^ -[\]-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)
}
