import { describe, expect, test } from 'vitest'
import type { Schema } from '../src/api/schema'
import { validate } from '../src/api/validate'

// The shapes that the server's schema has, one of each.
const schema = {
  $defs: {
    Request: {
      type: 'object',
      required: ['Name', 'Size', 'SubnetIds'],
      properties: {
        Name: { type: 'string', minLength: 1, maxLength: 5 },
        Size: { type: 'integer', enum: [1, 3, 5] },
        SubnetIds: { type: 'array', items: { type: 'string', minLength: 1, maxLength: 64 }, minItems: 1, maxItems: 2 },
        DiskSize: { anyOf: [{ type: 'integer', minimum: 1, maximum: 32000 }, { type: 'null' }] },
        Settings: { anyOf: [{ $ref: '#/$defs/Settings' }, { type: 'null' }] },
      },
    },
    Settings: {
      type: 'object',
      required: [],
      properties: {
        Domains: { anyOf: [{ type: 'string', 'x-format': 'domain names, comma separated' }, { type: 'null' }] },
        IPs: { anyOf: [{ type: 'string', 'x-format': 'IP addresses, comma separated' }, { type: 'null' }] },
        Retention: { type: 'string', minLength: 1, maxLength: 32, 'x-format': 'duration or number' },
        Mode: { type: 'string', enum: ['periodic', 'revision'] },
        On: { type: 'boolean' },
      },
    },
  },
} as unknown as Schema

const good = { Name: 'a', Size: 3, SubnetIds: ['s'] }
const wrong = (change: object) =>
  validate(schema, 'Request', { ...good, ...change }).map((problem) => `${problem.path} ${problem.rule}`)
const settings = (change: object) => wrong({ Settings: change })

test('a good request has no problem', () => {
  expect(wrong({})).toEqual([])
  expect(wrong({ DiskSize: null, Settings: null })).toEqual([])
  expect(settings({ Domains: '*.a.example, b', IPs: '192.0.2.1, 2001:db8::1', Retention: '1h30m', Mode: 'periodic', On: true })).toEqual([])
})

describe('each kind of problem is found where it is', () => {
  test.each([
    [{ Name: undefined }, ['Name required']],
    [{ Name: '' }, ['Name required']],
    [{ Name: '123456' }, ['Name tooLong']],
    [{ Name: '鍵鍵鍵鍵鍵' }, []],
    [{ Name: '𠮷𠮷𠮷𠮷𠮷' }, []],
    [{ Name: 1 }, ['Name type']],
    [{ Size: 2 }, ['Size choice']],
    [{ Size: '3' }, ['Size type']],
    [{ SubnetIds: [] }, ['SubnetIds tooFew']],
    [{ SubnetIds: ['a', 'b', 'c'] }, ['SubnetIds tooMany']],
    [{ SubnetIds: ['a', ''] }, ['SubnetIds.1 tooShort']],
    [{ DiskSize: 0 }, ['DiskSize range']],
    [{ DiskSize: 'many' }, ['DiskSize type']],
    [{ Settings: [] }, ['Settings type']],
    [{ Other: 1 }, ['Other unknown']],
  ])('%j', (change, problems) => expect(wrong(change)).toEqual(problems))
})

test('the syntax of a text is left to the server', () => {
  expect(settings({ Retention: 'auto', Domains: 'a..b', IPs: 'host' })).toEqual([])
})

test.each([
  ['SetEtcdKeyRequest', 'Content'],
  ['EtcdOption', 'Value'],
  ['EtcdPermission', 'Key'],
])('%s.%s may be empty, but not absent', (name, field) => {
  const text = { type: 'string', minLength: 0 }
  const definition = { type: 'object', required: [field, 'Other'], properties: { [field]: text, Other: text } }
  const missing = (value: object) =>
    validate({ $defs: { [name]: definition } } as unknown as Schema, name, value).map(({ path }) => path)
  expect(missing({ [field]: '', Other: '' })).toEqual(['Other'])
  expect(missing({ Other: 'a' })).toEqual([field])
})
