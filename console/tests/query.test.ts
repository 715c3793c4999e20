import { expect, test } from 'vitest'
import { formatQuery, parseQuery } from '../src/pages/keys/query'

test('the first star separates the prefix from the part of a name', () => {
  expect(parseQuery('/app/')).toEqual({ prefix: '/app/' })
  expect(parseQuery('*web')).toEqual({ contains: 'web' })
  expect(parseQuery('/dns/*a*b')).toEqual({ prefix: '/dns/', contains: 'a*b' })
})

test('the address gives back exactly what was typed', () => {
  for (const text of ['', '*', '/app/*', '**', ' a *b ']) expect(formatQuery(parseQuery(text))).toBe(text)
})
