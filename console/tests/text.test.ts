import { expect, test } from 'vitest'
import { brokenJson, indented, piecesOf } from '../src/pages/keys/text'

test('formatting JSON changes only white space', () => {
  const members = ['"id": 7587869753155676417', '"id": 1.10', '"2": 1e400', '"1": -0', '"\\u00e9\\"": "a\\\\, {b}:  c"']
  expect(indented(` {${members.join(' ,')}}\r\n`)).toBe(`{\n  ${members.join(',\n  ')}\n}`)
  const plain = { a: [], b: {}, c: [{ d: null }, [true]] }
  expect(indented(JSON.stringify(plain))).toBe(JSON.stringify(plain, null, 2))
})

test('broken and very deep JSON is not formatted', () => {
  for (const text of ['{"a":1,}', '12', '['.repeat(100) + ']'.repeat(100)]) expect(indented(text)).toBeUndefined()
})

const marked = (value: string) =>
  piecesOf(value)
    .map(({ text, kind }) => (kind === 'escape' ? `|${text}|` : text))
    .join('')

test('invisible characters become escapes that stand apart from the text', () => {
  expect(marked('值 a\\r\n\tb')).toBe('值 a\\r\n\tb')
  expect(marked('\ufeffa\r\nb \nc\u00a0d\n')).toBe('|\\u{feff}|a|\\r|\nb|\\x20|\nc|\\u{a0}|d|\\n|')
})

test.each([
  ['{"a": 1}', '{"a": 1,}', true],
  ['\r\n[1]\r\n', '[1', true],
  ['"text"', 'text', true],
  ['{}', '', true],
  ['{}', 'null', false],
  ['[section]', '[other]', false],
  ['30', '30s', false],
  ['', '{', false],
])('editing %j into %j breaks JSON: %s', (original, edited, isBroken) => {
  expect(brokenJson(original, edited) !== undefined).toBe(isBroken)
})
