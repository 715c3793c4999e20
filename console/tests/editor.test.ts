import { expect, test } from 'vitest'
import { tokensOf } from '../src/editor/codemirror'
import { type Syntax, syntaxOf } from '../src/editor/syntax'
import { piecesOf } from '../src/pages/keys/text'

const coloured = (value: string, syntax: Syntax) =>
  piecesOf(value, tokensOf(value, syntax)).flatMap(({ text, kind }) => (kind ? `${kind} ${text}` : []))

test('JSON and YAML are recognized, also while they are incomplete', () => {
  for (const text of ['{"a":', ' [1, 2]', '[', '[\n{}]']) expect(syntaxOf(text), text).toBe('json')
  for (const text of ['port: 80', '# note\n\nweb:\n', '---\na', '- one']) expect(syntaxOf(text), text).toBe('yaml')
})

test('other texts have no syntax', () => {
  for (const text of ['', 'green', '[server]\nport=80', 'https://example.com', 'host:2379', '-1', 'AAE='])
    expect(syntaxOf(text), text).toBeUndefined()
})

test('names, strings, literals and comments get their colours', () => {
  expect(coloured('{"a": ["b", 1, null]}', 'json')).toEqual(['name "a"', 'string "b"', 'literal 1', 'literal null'])
  expect(coloured('a: "b" # c', 'yaml')).toEqual(['name a', 'string "b"', 'comment # c'])
})

test('an invisible character in a token is still an escape', () => {
  expect(coloured('["a\u{e0041}b", 1]', 'json')).toEqual(['string "a', 'escape \\u{e0041}', 'string b"', 'literal 1'])
})

test('highlighting keeps every character of a broken text', () => {
  const text = '{"a": <b>值</b>, "c\n: - ]'
  for (const syntax of ['json', 'yaml'] as const) {
    const pieces = piecesOf(text, tokensOf(text, syntax))
    expect(pieces.map((piece) => piece.text).join('')).toBe(text)
  }
})
