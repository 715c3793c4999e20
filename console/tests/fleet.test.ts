import { expect, test } from 'vitest'
import type { Etcd, EtcdHealthSummary } from '../src/api/types'
import { fleet } from '../src/pages/fleet'

const instances = ['well', 'unseen', 'slow', 'down'].map((InstanceId) => ({ InstanceId }) as Etcd)
const summaries = [
  { InstanceId: 'well', Healthy: true, Severity: '', LastBackupAt: '2026-01-02T00:00:00Z' },
  { InstanceId: 'slow', Healthy: false, Severity: 'warning', LastBackupAt: '2026-01-01T00:00:00Z' },
  { InstanceId: 'down', Healthy: false, Severity: 'critical', LastBackupAt: '2026-01-03T00:00:00Z' },
] as EtcdHealthSummary[]
const listed = (order?: string) => fleet(instances, summaries, order).map((row) => row.InstanceId)

test('the worst comes first, and one that was not observed comes before those that are well', () =>
  expect(listed()).toEqual(['down', 'slow', 'unseen', 'well']))

test('no backup is older than any', () => expect(listed('backup')).toEqual(['unseen', 'slow', 'well', 'down']))
