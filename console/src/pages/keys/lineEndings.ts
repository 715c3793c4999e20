// A browser's text field turns CRLF and CR into LF. These functions put the original line endings back.

import { diff } from '../history/diff'

const ENDING = /\r\n|\r|\n/g
const NAMES: Record<string, string> = { '\r\n': 'CRLF', '\n': 'LF', '\r': 'CR' }

export const withLineFeeds = (text: string): string => text.replace(ENDING, '\n')

function mostCommon(endings: string[]): string {
  const count = (ending: string) => endings.filter((one) => one === ending).length
  return [...new Set(endings)].sort((a, b) => count(b) - count(a))[0] ?? '\n'
}

/** The name of the line ending that a line gets when it is added to `text`. */
export const endingName = (text: string): string => NAMES[mostCommon(text.match(ENDING) ?? [])] ?? 'LF'

/** Kept and changed lines of `edited` get their ending in `original`. Added lines get its most common ending. */
export function withEndingsOf(original: string, edited: string): string {
  const endings: string[] = original.match(ENDING) ?? []
  const usual = mostCommon(endings)
  if (endings.every((ending) => ending === usual)) return edited.replaceAll('\n', usual)
  const parts: string[] = []
  let removed: string[] = []
  let at = 0
  for (const { sign, text } of diff(original.split(ENDING), edited.split('\n'))) {
    const ending = (sign === '+' ? removed.shift() : endings[at++]) ?? usual
    if (sign === ' ') removed = []
    if (sign === '-') removed.push(ending)
    // An empty line would vanish between a CR and an LF.
    else parts.push(text, parts.at(-1) === '\r' && text + ending === '\n' ? '\r' : ending)
  }
  return parts.slice(0, -1).join('')
}
