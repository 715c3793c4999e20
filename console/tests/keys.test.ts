import { describe, expect, test } from 'vitest'
import { diff } from '../src/pages/history/diff'
import { withEndingsOf, withLineFeeds } from '../src/pages/keys/lineEndings'
import { canonicalBase64, dump, shown } from '../src/pages/keys/value'

describe('a value is shown as what it is', () => {
  test('JSON with a line for each member, as it is, and as bytes', () => {
    const { kind, views } = shown('{"a":[1]}', 'utf-8')
    expect(kind).toBe('json')
    expect(views.map((view) => view.name)).toEqual(['json', 'text', 'hex'])
    expect(views[0]!.text).toBe('{\n  "a": [\n    1\n  ]\n}')
  })
  test('words and numbers are text, and so is JSON that is none', () => {
    for (const text of ['hello', '12', 'true', '{"a":', '值']) expect(shown(text, 'utf-8').kind).toBe('text')
  })
  test('bytes as a dump, with a word for what Kubernetes writes', () => {
    expect(shown('azhzAAo=', 'base64').kind).toBe('kubernetes')
    const { kind, views } = shown('//4=', 'base64')
    expect([kind, views.length]).toEqual(['binary', 1])
    expect(views[0]!.text).toBe(`00000000  ff fe${' '.repeat(42)}  |..|`)
  })
  test('nothing where there is nothing', () => expect(shown('', 'utf-8')).toEqual({ kind: 'empty', views: [] }))
})

test('a dump has sixteen bytes a line, and an end', () => {
  expect(dump(new Uint8Array(17)).split('\n')).toHaveLength(2)
  expect(dump(new Uint8Array(17)).split('\n')[1]).toMatch(/^00000010 {2}00 /)
  expect(dump(new Uint8Array(1 << 20)).split('\n')).toHaveLength(1024)
})

test.each([
  ['a\r\nb\r\n', 'a\nx\nb\n', 'a\r\nx\r\nb\r\n'],
  ['a\r\nb\nc\r\nd', 'a\nB\nc\nd\ne', 'a\r\nB\nc\r\nd\r\ne'],
  ['a\r\nb\nc\rd', 'b\nc\nd', 'b\nc\rd'],
  ['a\r\nb\n', '', ''],
  ['', 'a\nb', 'a\nb'],
])('%j edited to %j is saved as %j', (original, edited, saved) => {
  expect(withEndingsOf(original, edited)).toBe(saved)
})

test('every short text keeps its bytes, and every edit its lines', () => {
  const texts = ['']
  for (const text of texts) if (text.length < 4) texts.push(`${text}a`, `${text}\r`, `${text}\n`)
  const edits = [...new Set(texts.map(withLineFeeds))]
  for (const original of texts) {
    expect(withEndingsOf(original, withLineFeeds(original))).toBe(original)
    expect(edits.map((edited) => withLineFeeds(withEndingsOf(original, edited)))).toEqual(edits)
  }
})

test('edits at both ends of a long text leave the rest unchanged', () => {
  const original = Array.from({ length: 9000 }, (_, line) => `${line}${line % 3 ? '\r\n' : '\n'}`).join('')
  const saved = withEndingsOf(original, `first\n${withLineFeeds(original)}last`)
  expect(saved).toBe(`first\r\n${original}last`)
  expect(diff(original.split('\n'), saved.split('\n')).filter(({ sign }) => sign !== ' ')).toHaveLength(3)
})

test('base64 may be wrapped, unpadded or empty', () => {
  expect(['//\n4', '', 'a', '值'].map(canonicalBase64)).toEqual(['//4=', '', undefined, undefined])
})
