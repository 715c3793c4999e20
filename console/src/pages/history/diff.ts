// The difference between two values, line by line.

import type { EtcdValue } from '../../api/types'
import { indented, jsonTokens } from '../keys/text'
import { escapeBytes } from '../keys/value'

export interface Line {
  sign: ' ' | '-' | '+'
  text: string
}

/** The most pairs of lines to compare. Beyond it, a changed block is shown as removed and added. */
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

/** Keeps the longest common subsequence. */
function align(before: string[], after: string[]): Line[] {
  if (before.length * after.length > MOST_PAIRS) return [...marked('-', before), ...marked('+', after)]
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
