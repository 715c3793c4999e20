// The difference between two values, line by line.

import type { EtcdValue } from '../../api/types'
import { indented, jsonTokens } from '../keys/text'
import { escapeBytes } from '../keys/value'

export interface Line {
  sign: ' ' | '-' | '+'
  text: string
}

/** The most pairs of lines to compare. A larger block is split first. */
const MOST_PAIRS = 4_000_000

/** Only compact JSON is indented, so a change of white space still shows. A binary value is split after each run of text. */
export function linesOf(value: EtcdValue | null | undefined): string[] {
  const content = value?.Content
  if (content === null || content === undefined) return []
  if (value?.Encoding === 'base64') {
    const runs = atob(content).match(/[^ -~]*[ -~]+|[^ -~]+/g) ?? []
    return runs.map(escapeBytes)
  }
  const isCompact = jsonTokens(content)?.join('') === content
  return ((isCompact && indented(content)) || content).split('\n')
}

export function diff(before: string[], after: string[]): Line[] {
  const shortest = Math.min(before.length, after.length)
  let [head, tail] = [0, 0]
  while (head < shortest && before[head] === after[head]) head++
  while (head + tail < shortest && before.at(-1 - tail) === after.at(-1 - tail)) tail++
  const middle = align(before.slice(head, before.length - tail), after.slice(head, after.length - tail))
  return [...marked(' ', before.slice(0, head)), ...middle, ...marked(' ', before.slice(before.length - tail))]
}

function marked(sign: Line['sign'], texts: string[]): Line[] {
  return texts.map((text) => ({ sign, text }))
}

/** The position of each line, or -1 if it is repeated. */
function positions(lines: string[]): Map<string, number> {
  const found = new Map<string, number>()
  for (const [at, line] of lines.entries()) found.set(line, found.has(line) ? -1 : at)
  return found
}

/** Splits a block at a line that each side has once. Without such a line, the block is removed and added. */
function split(before: string[], after: string[]): Line[] {
  const later = positions(after)
  const shared = [...positions(before)]
    .map(([text, i]) => ({ text, i, j: later.get(text) ?? -1 }))
    .filter(({ i, j }) => i >= 0 && j >= 0)
  const middle = shared[shared.length >> 1]
  if (!middle) return [...marked('-', before), ...marked('+', after)]
  const { text, i, j } = middle
  const rest = diff(before.slice(i + 1), after.slice(j + 1))
  return [...diff(before.slice(0, i), after.slice(0, j)), { sign: ' ', text }, ...rest]
}

/** Keeps the longest common subsequence. */
function align(before: string[], after: string[]): Line[] {
  if (before.length * after.length > MOST_PAIRS) return split(before, after)
  const width = after.length + 1
  const lengths = new Uint16Array((before.length + 1) * width)
  const common = (i: number, j: number) => lengths[i * width + j] ?? 0
  for (let i = before.length - 1; i >= 0; i--) {
    for (let j = after.length - 1; j >= 0; j--) {
      lengths[i * width + j] =
        before[i] === after[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1))
    }
  }
  const lines: Line[] = []
  let [i, j] = [0, 0]
  while (i < before.length && j < after.length) {
    const sign = before[i] === after[j] ? ' ' : common(i + 1, j) >= common(i, j + 1) ? '-' : '+'
    lines.push({ sign, text: (sign === '+' ? after[j] : before[i]) ?? '' })
    if (sign !== '+') i++
    if (sign !== '-') j++
  }
  return [...lines, ...marked('-', before.slice(i)), ...marked('+', after.slice(j))]
}
