// Lays out a text value without changing what it says.

import type { Token } from '../../editor/syntax'

/** Deeper JSON stays as it is, because its indentation would grow with the square of its size. */
const MOST_LEVELS = 64
const TOKEN = /"(?:[^"\\]|\\.)*"|[[\]{}:,]|[^\s"[\]{}:,]+/g
/** Characters without a glyph, spaces other than the usual ones, and white space that ends a line or the value. */
const INVISIBLE =
  /((?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\u00a0\u115f\u1160\u2000-\u200a\u202f\u205f\u3164\uffa0]|\u034f|[ \t](?=\n|$)|\n$)/u
const ESCAPES: Record<string, string> = { '\r': '\\r', '\n': '\\n', '\t': '\\t', ' ': '\\x20' }

/** The tokens of a JSON object or list. Almost any word would be a JSON value, so other values are not JSON here. */
export function jsonTokens(text: string): string[] | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined
  try {
    JSON.parse(text)
  } catch {
    return undefined
  }
  return text.match(TOKEN) ?? undefined
}

/** JSON with a line for each member. Only white space changes: numbers, escapes, order and duplicate names stay. */
export function indented(text: string): string | undefined {
  const tokens = jsonTokens(text)
  if (!tokens) return undefined
  const opens = (token?: string) => token === '{' || token === '['
  let [result, level] = ['', 0]
  for (const [at, token] of tokens.entries()) {
    const [previous, closes] = [tokens[at - 1], token === '}' || token === ']']
    if (closes) level--
    if (previous === ',' || opens(previous) !== closes) result += `\n${'  '.repeat(level)}`
    result += token === ':' ? ': ' : token
    if (opens(token) && ++level > MOST_LEVELS) return undefined
  }
  return result
}

export interface Piece {
  /** The position in the text. */
  at: number
  text: string
  /** A token's kind, or `escape` for the escape of an invisible character. */
  kind?: string | undefined
}

/** Splits a text at its invisible characters, which become escapes, and at the ends of `tokens`, which are in order. */
export function piecesOf(text: string, tokens: Token[] = []): Piece[] {
  const pieces: Piece[] = []
  let [at, next] = [0, 0]
  for (const [index, part] of text.split(INVISIBLE).entries()) {
    const end = at + part.length
    if (index % 2) {
      pieces.push({ at, text: ESCAPES[part] ?? `\\u{${part.codePointAt(0)?.toString(16)}}`, kind: 'escape' })
      at = end
    }
    while (at < end) {
      while ((tokens[next]?.to ?? Infinity) <= at) next++
      const token = tokens[next]
      const isInside = token !== undefined && token.from <= at
      const to = Math.min(end, isInside ? token.to : (token?.from ?? end))
      pieces.push({ at, text: text.slice(at, to), kind: isInside ? token.kind : undefined })
      at = to
    }
  }
  return pieces
}

/** The parser's message if an edit makes a JSON object, list or string invalid. A number may be plain text. */
export function brokenJson(original: string, edited: string): string | undefined {
  const wasJson = /^\s*["[{]/.test(original) && syntaxError(original) === undefined
  return wasJson ? syntaxError(edited) : undefined
}

function syntaxError(text: string): string | undefined {
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return (error as SyntaxError).message
  }
}
