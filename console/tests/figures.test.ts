import { expect, test } from 'vitest'
import { tabulate } from '../src/charts/series'
import { databaseSize, keyCount, percentage } from '../src/pages/instance/figures'

const history = (Timestamps: number[], Values: number[]) => ({
  table: (metric: string) =>
    tabulate([{ MetricName: 'Keys', Unit: '', Member: 'etcd-0', Timestamps, Values }], metric, 10),
  from: 880,
  to: 1000,
  period: 10,
})

test('the count of keys is the newest one, and may be zero', () => {
  expect(keyCount(history([980, 990], [7, 1204]))).toBe(1204)
  expect(keyCount(history([980, 990], [7, 0]))).toBe(0)
})

test('a missing or old count is unknown', () => {
  expect(keyCount(undefined)).toBeUndefined()
  expect(keyCount(history([], []))).toBeUndefined()
  expect(keyCount(history([890], [7]))).toBeUndefined()
})

test('the size is the largest of the members that report one', () => {
  const stopped = { Status: 'Stopped', DatabaseSize: 90 }
  const running = [20, 30, null].map((DatabaseSize) => ({ Status: 'Running', DatabaseSize }))
  expect(databaseSize([...running, stopped])).toBe(30)
  expect(databaseSize([stopped, { Status: 'Running' }])).toBeUndefined()
})

test('the share of the quota is neither 0% nor 100% by rounding', () => {
  expect([1, 10, 999, 1000, 1020].map((size) => percentage(size, 1000))).toEqual(['< 1%', '1%', '99%', '100%', '102%'])
})
