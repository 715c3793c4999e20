import { expect, test } from 'vitest'
import { downgradeTargets, versionRanges } from '../src/api/versions'
import { optionChanges } from '../src/pages/configuration/optionLines'

test('a downgrade goes to an earlier patch or one minor version back', () => {
  const offered = ['v3.4.23', 'v3.5.16', 'v3.5.30', 'v3.6.5', 'v3.6.18', 'v3.7.5']
  expect(downgradeTargets('v3.7.5', offered)).toEqual(['v3.6.18'])
  expect(downgradeTargets('v3.6.18', offered)).toEqual(['v3.6.5', 'v3.5.30'])
  expect(downgradeTargets('v3.5.16', offered)).toEqual([])
})

test('only changed options are sent, and a deleted line removes its option', () => {
  const current = [
    { Name: 'log-level', Value: 'warn' },
    { Name: 'metrics', Value: 'basic' },
  ]
  expect(optionChanges(current, 'metrics=basic\n\n tls-min-version = TLS1.3')).toEqual([
    { Name: 'log-level', Value: '' },
    { Name: 'tls-min-version', Value: 'TLS1.3' },
  ])
  expect(optionChanges(current, 'metrics')).toBeUndefined()
})

test('only consecutive patches become a range', () => {
  expect(versionRanges(['v3.6.10', 'v3.6.9', 'v3.6.8', 'v3.6.2', 'v3.5.1'])).toBe('v3.6.8 – v3.6.10, v3.6.2, v3.5.1')
  expect(versionRanges([])).toBe('')
})
