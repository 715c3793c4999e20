import { expect, test } from 'vitest'
import { axisOf, drawnAt, extentOf, percentOf, ticksOf } from '../src/pages/backups/axis'
import { archiveLanes, type Lane, pointAfterKey, pointAt, snapshotLane } from '../src/pages/backups/lanes'
import { type Point, sourceOf } from '../src/pages/backups/recovery'

const START = Date.parse('2026-03-01T00:00:00Z')
const at = (seconds: number) => START + seconds * 1000
const time = (seconds: number) => new Date(at(seconds)).toISOString()
const span = (Timeline: string, from: number, to: number, FirstIndex: number, LastIndex: number) => ({
  ...{ Timeline, From: time(from), To: time(to) },
  ...{ FirstIndex, LastIndex, FirstRevision: FirstIndex, LastRevision: LastIndex },
})
const axis = axisOf({ from: at(0), to: at(100) })
const [gapped] = archiveLanes([span('a', 0.5, 10.5, 1, 5), span('a', 60, 90, 9, 12)], [span('a', 10.5, 60, 5, 9)]) as [
  Lane,
]
const request = (point: Point | undefined) => point && sourceOf(point).PointInTime

test('a click chooses a whole second of a range, or the exact end of one', () => {
  expect(request(pointAt(gapped, axis, at(4.4)))).toEqual({ Timeline: 'a', Time: time(4) })
  expect(request(pointAt(gapped, axis, at(99)))).toEqual({ Timeline: 'a', Index: 12 })
  expect(request(pointAt(gapped, axis, at(-3)))).toEqual({ Timeline: 'a', Index: 1 })
})

test('a click in a gap never chooses a later write', () => {
  for (const seconds of [10.6, 30, 59.9])
    expect(request(pointAt(gapped, axis, at(seconds)))).toEqual({ Timeline: 'a', Index: 5 })
})

function walk(lane: Lane, start: string, key: string): Point[] {
  const seen: Point[] = []
  for (let point = pointAfterKey(lane, axis, undefined, start); point && point !== seen.at(-1); ) {
    seen.push(point)
    point = pointAfterKey(lane, axis, point, key)
  }
  return seen
}

test('the arrow keys reach the ends of every range, and skip the gap', () => {
  const forward = walk(gapped, 'Home', 'ArrowRight')
  expect(forward.flatMap(({ Index }) => Index ?? [])).toEqual([1, 5, 9, 12])
  expect(forward.filter(({ Time }) => Time > time(10.5) && Time < time(60))).toEqual([])
  expect(walk(gapped, 'End', 'ArrowLeft').flatMap(({ Index }) => Index ?? [])).toEqual([12, 9, 5, 1])
  expect(pointAfterKey(gapped, axis, undefined, 'Tab')).toBeUndefined()
})

test('the arrow keys reach snapshots that share a time or are dated in the future', () => {
  const snapshots = Object.entries({ c: 50, b: 50, later: 2e6, future: 1e6, a: 20 })
  const lane = snapshotLane(
    snapshots.map(([SnapshotName, seconds]) => ({ Source: 'snapshot', SnapshotName, Time: time(seconds) })),
  )
  expect(walk(lane, 'Home', 'ArrowRight').map(({ SnapshotName }) => SnapshotName)).toEqual([
    'a',
    'b',
    'c',
    'future',
    'later',
  ])
})

test('only timelines that overlap in time get lanes of their own', () => {
  const lanes = archiveLanes([span('a', 0, 50, 1, 9), span('b', 30, 70, 1, 4), span('c', 70, 90, 1, 2)], [])
  expect(lanes.map(({ ranges }) => ranges.map(({ Timeline }) => Timeline))).toEqual([['a', 'c'], ['b']])
})

test('a time in the future is drawn at the edge and does not stretch the axis', () => {
  const extent = extentOf([at(0), at(1e7)], at(100))
  expect(extent).toEqual({ from: at(0), to: at(100) })
  expect(percentOf(axis, drawnAt(axis, time(1e7)))).toSatisfy((percent: number) => percent > 97 && percent < 100)
  expect(extentOf([at(1e7)], at(100))).toEqual({ from: at(40), to: at(100) })
})

test('every length of the axis has a few distinct labels', () => {
  for (let seconds = 60; seconds < 2e9; seconds *= 1.3) {
    const labels = ticksOf(axisOf({ from: at(-seconds), to: at(0) }), 'en').map(({ label }) => label)
    expect(labels.length, `${seconds} s`).toSatisfy((count: number) => count >= 2 && count <= 9)
    expect(labels.filter((label, place) => label === labels[place - 1])).toEqual([])
  }
})
