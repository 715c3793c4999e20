import { expect, test } from 'vitest'
import { durationOf, secondsOf } from '../src/ui/duration'

test('a duration is shown in the largest unit that keeps it exact', () => {
  const shown = ['90', '5400', '3600', '604800'].map((seconds) => Object.values(durationOf(seconds)).join(' '))
  expect(shown).toEqual(['90 seconds', '90 minutes', '1 hours', '7 days'])
})

test('an amount may have decimals', () => {
  expect(secondsOf({ amount: ' 1.5 ', unit: 'hours' })).toBe('5400')
  expect(secondsOf({ amount: '1.1', unit: 'days' })).toBe('95040')
})

test('an empty or invalid amount is not turned into a number', () => {
  for (const amount of ['', 'soon', '-1', '1e3', '1,5', '0']) {
    expect(secondsOf({ amount, unit: 'hours' })).toBe(amount)
    expect(secondsOf(durationOf(amount))).toBe(amount)
  }
})
