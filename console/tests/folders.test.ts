import { expect, test } from 'vitest'
import { decodeFile, fromFile, toFile } from '../src/pages/keys/file'
import { printedKey } from '../src/pages/keys/names'
import { encoded } from '../src/pages/keys/value'

test('a key is shown as the CLI prints it', () => {
  expect(printedKey(encoded('/订单/a b'))).toBe('/订单/a b')
  expect(printedKey(encoded('/订单/a b'), '/订单/')).toBe('a b')
  expect(printedKey(btoa(' a\n\xff\0 '))).toBe(String.raw`\x20a\x0a\xff\x00\x20`)
  expect(printedKey(encoded('\\x41\u200b'))).toBe(String.raw`\\x41\xe2\x80\x8b`)
})

test('an export and the output of etcdctl give the same keys', () => {
  const common = { Key: '', Version: 1, CreateRevision: 2, ModRevision: 2, ValueSize: 0, Truncated: false }
  const keys = [
    { ...common, Encoded: 'YQ==', Lease: null, Value: '', ValueEncoding: 'utf-8' },
    { ...common, Encoded: '/w==', Lease: '1f', Value: 'AP8=', ValueEncoding: 'base64' },
  ]
  const own = toFile(keys, '订')
  expect(own).toContain(String.raw`"Prefix":"\u8ba2"`)
  const etcdctl = '{"header":{},"kvs":[{"key":"YQ=="},{"key":"/w==","value":"AP8=","lease":7587869753155676417}]}'
  expect(fromFile(own)).toEqual([
    { key: 'YQ==', value: '', hadLease: false },
    { key: '/w==', value: 'AP8=', hadLease: true },
  ])
  expect(fromFile(decodeFile(Buffer.from(`\ufeff${etcdctl}\r\n`, 'utf16le')))).toEqual(fromFile(own))
})

test.each([
  ['[{"Key":"a","Value":"1"},', 'notExport'],
  ['{"a":"1"}', 'notExport'],
  ['[{"Key":"a"}]', 'badEntry'],
  ['[{"Key":"a","Value":1}]', 'badEntry'],
  ['{"kvs":[{"key":"/a b","value":""}]}', 'badEntry'],
  ['[{"Key":"a","Value":"1"},{"Key":"a","Value":"2"}]', 'twice'],
  ['{"header":{},"kvs":[{"key":"YQ=="}]}', 'noValues'],
])('%s is refused', (text, reason) => {
  expect(() => fromFile(text)).toThrow(`folder.${reason}`)
})
