import { describe, expect, test } from 'vitest'
import { matches, parseLine } from '../src/pages/instance/logLines'

const WARNING =
  '{"level":"warn","ts":"2026-03-04T05:06:07.089123Z","caller":"rafthttp/stream.go:1","msg":"lost \\"peer\\"","peer":"a1","error":"EOF"}'

describe('parsing a log line', () => {
  test('splits JSON into time, level, message and fields', () => {
    const { time, level, message, fields } = parseLine(WARNING)
    expect(new Date(String(time).replace(' ', 'T')).toISOString()).toBe('2026-03-04T05:06:07.089Z')
    expect([level, message]).toEqual(['warning', 'lost "peer"'])
    expect(fields).toEqual([
      ['error', 'EOF'],
      ['peer', 'a1'],
      ['caller', 'rafthttp/stream.go:1'],
    ])
  })

  test('reads zone offsets and seconds since 1970', () => {
    const time = (ts: unknown) => parseLine(JSON.stringify({ ts, msg: '' })).time
    const expected = time('2026-03-04T05:06:07.500Z')
    expect(expected).toMatch(/:07\.500$/)
    expect([time('2026-03-04T13:06:07.500+0800'), time(1772600767.5)]).toEqual([expected, expected])
  })

  test('keeps a time or level that it cannot read as a field', () => {
    const line = parseLine('{"level":"loud","ts":"soon","msg":"m"}')
    expect(line).toMatchObject({
      time: undefined,
      level: undefined,
      fields: [
        ['ts', 'soon'],
        ['level', 'loud'],
      ],
    })
  })

  test('does not round 64-bit IDs', () => {
    const { message, fields } = parseLine(
      '{"msg":"id 10276657743932975437","id":10276657743932975437,"took":0.12345678901234566}',
    )
    expect(message).toBe('id 10276657743932975437')
    expect(fields).toEqual([
      ['id', '10276657743932975437'],
      ['took', '0.12345678901234566'],
    ])
  })

  test('reads the format of etcd 3.3', () => {
    const line = parseLine('2026-03-04 05:06:07.089123 W | etcdserver: slow | disk')
    expect(line).toMatchObject({
      time: '2026-03-04 05:06:07.089',
      level: 'warning',
      message: 'etcdserver: slow | disk',
    })
  })

  test('leaves other lines unchanged', () => {
    for (const text of [
      '',
      '\tmain.go:12 +0x1d',
      '{"level":"info","msg":"cut o',
      '{"no":"message"}',
      'null',
      '<b>bold</b>',
    ])
      expect(parseLine(text)).toEqual({ text, message: text, fields: [] })
    expect(parseLine('panic: out of range')).toMatchObject({ level: 'error', message: 'panic: out of range' })
  })
})

describe('filtering log lines', () => {
  test('by level keeps higher levels and lines without one', () => {
    const line = parseLine(WARNING)
    expect([matches(line, 'debug', ''), matches(line, 'warning', ''), matches(line, 'error', '')]).toEqual([
      true,
      true,
      false,
    ])
    expect(matches(parseLine('goroutine 1 [running]:'), 'error', '')).toBe(true)
  })

  test('by text needs every word, as shown or as written', () => {
    const found = (search: string) => matches(parseLine(WARNING), 'debug', search)
    expect([' eof  LOST ', 'peer=a1', '"peer":"a1"', 'lost leader', '.*'].map(found)).toEqual([
      true,
      true,
      true,
      false,
      false,
    ])
  })
})
