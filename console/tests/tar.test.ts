import { expect, test } from 'vitest'
import { tar } from '../src/api/tar'

test('an entry has its path, size and checksum, and fills whole blocks', async () => {
  const bytes = new Uint8Array(await tar([{ path: 'id/ca/ca.key', content: new Blob(['secret key']) }]).arrayBuffer())
  const text = (from: number, to: number) => new TextDecoder().decode(bytes.slice(from, to)).split('\0')[0] ?? ''
  expect([bytes.length, text(0, 100), text(100, 108), text(512, 1024)]).toEqual([
    2048,
    'id/ca/ca.key',
    '0000600',
    'secret key',
  ])
  expect(Number.parseInt(text(124, 136), 8)).toBe(10)
  const blanked = bytes.slice(0, 512).fill(32, 148, 156)
  expect(Number.parseInt(text(148, 156), 8)).toBe(blanked.reduce((sum, byte) => sum + byte, 0))
})
