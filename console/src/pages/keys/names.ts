// Keys as text, in the escaped form that the CLI prints and reads.

const UNSEEN = /[\p{Cc}\p{Cf}]|[^\S ]|^ | $|…$/gu
/** A run of valid UTF-8, in a text with one character for each byte. */
const UTF8 =
  /((?:[^\x80-\xff]|[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2})+)/

const bytesOf = (binary: string) => Uint8Array.from(binary, (byte) => byte.charCodeAt(0))
const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('')

/** Doubles each backslash, and writes the characters that cannot be seen as `\xNN`. */
export function printed(text: string): string {
  return text.replaceAll('\\', '\\\\').replace(UNSEEN, (letter) => hex(new TextEncoder().encode(letter)))
}

/** Like `printed`, for a base64 key. Leaves out `prefix`, unless the key has nothing after it. */
export function printedKey(encoded: string, prefix = ''): string {
  const whole = atob(encoded)
  const parts = (whole.slice(new TextEncoder().encode(prefix).length) || whole).split(UTF8)
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return parts.map((part, place) => (place % 2 ? printed(decoder.decode(bytesOf(part))) : hex(bytesOf(part)))).join('')
}

/** The text of base64 bytes, if they are valid UTF-8. */
export function textOf(encoded: string): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytesOf(atob(encoded)))
  } catch {
    return undefined
  }
}
