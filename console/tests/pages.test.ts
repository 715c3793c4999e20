import { describe, expect, test } from 'vitest'
import { compareVersions } from '../src/api/versions'
import { EMPTY, isAdvanced, toRequest } from '../src/pages/create/request'
import { byZone, isSpread, shownStatus } from '../src/pages/instance/quorum'
import { lacksGrafana, NEW, toMonitorSettings, UNWATCHED } from '../src/pages/prometheus'
import { matches } from '../src/pages/match'
import { bytes, interval } from '../src/pages/snapshots/backups'
import { statusOf } from '../src/ui/Status'
import { ago, duration } from '../src/ui/Time'
import { generate, missing } from '../scripts/types.mjs'

describe('versions', () => {
  test('are compared by numbers', () => {
    expect(compareVersions('v3.5.9', 'v3.5.16')).toBeLessThan(0)
    expect(compareVersions('v3.10.0', 'v3.9.9')).toBeGreaterThan(0)
  })
})

describe("the wizard's request", () => {
  const draft = { ...EMPTY, name: ' a ', version: 'v3.5.16', vpc: 'vpc-1', serviceSubnet: 's', subnets: ['s'] }

  test('leaves out what was left empty', () => {
    expect(toRequest(draft)).toEqual({
      Name: 'a',
      VpcId: 'vpc-1',
      ServiceSubnetId: 's',
      SubnetIds: ['s'],
      EtcdVersion: 'v3.5.16',
      Size: 3,
      AdvancedSettings: { SecuritySettings: { Https: true, ClientCertAuth: true } },
      DeletionProtection: false,
    })
  })

  test('has numbers where numbers were typed, and keeps other texts to be refused', () => {
    const request = toRequest({ ...draft, backupInterval: '3600', backupCount: 'x', diskSize: '50' })
    expect(request.AdvancedSettings!.BackupSettings).toEqual({ BackupInterval: 3600, MaxBackupCount: 'x' })
    expect(request.DiskSize).toBe(50)
  })

  test('completes a backup schedule of which only one field is filled in', () => {
    const settings = (fields: object) => toRequest({ ...draft, ...fields }).AdvancedSettings!.BackupSettings
    expect(settings({ backupInterval: '600' })).toEqual({ BackupInterval: 600, MaxBackupCount: 24 })
    expect(settings({ backupCount: '7' })).toEqual({ BackupInterval: 3600, MaxBackupCount: 7 })
  })

  test('asks for no client certificate if clients need a password or nothing', () => {
    const open = toRequest({ ...draft, clientAuth: 'none', https: false, rootPassword: 'typed before' })
    expect(open.AdvancedSettings!.SecuritySettings).toEqual({ Https: false, ClientCertAuth: false })
    expect([open.ClientAuth, open.RootPassword]).toEqual(['none', undefined])

    const guarded = toRequest({ ...draft, clientAuth: 'password', rootPassword: 'secret' })
    expect(guarded.AdvancedSettings!.SecuritySettings).toEqual({ Https: true, ClientCertAuth: false })
    expect([guarded.ClientAuth, guarded.RootPassword]).toEqual(['password', 'secret'])
  })

  test('names the Prometheus that is to watch, or has one made in the subnet of the endpoint', () => {
    const asked = (change: object) => toRequest({ ...draft, watch: { ...UNWATCHED, ...change } }).AdvancedSettings!.MonitorSettings
    expect(asked({ by: 'prom-abcd1234' })).toEqual({ ExistedPrometheusInstanceId: 'prom-abcd1234' })
    const made = { SubnetId: 's', DataRetention: 3, GrafanaUserName: 'admin', GrafanaPassword: 'x' }
    expect(asked({ by: NEW, retention: '3', password: 'x' })).toEqual({ PrometheusCreationParam: made })
    expect(asked({ by: NEW, retention: 'for ever' })!.PrometheusCreationParam!.DataRetention).toBe('for ever')
  })

  test('warns of a missing Grafana only if the feature gates say so', () => {
    expect(['{"Grafana":false}', '{"Grafana":true}', '{}', null].map(lacksGrafana)).toEqual([true, false, false, false])
  })

  test('only the name, size and networks are outside Advanced', () => {
    const paths = ['Name', 'Size', 'AllowedNetworks.1', 'SubnetIds.1', 'DiskSize']
    expect(paths.filter(isAdvanced)).toEqual(['SubnetIds.1', 'DiskSize'])
  })
})

test('an instance that nobody is to watch any more is taken from its Prometheus', () => {
  expect(toMonitorSettings(UNWATCHED, 's')).toEqual({ ExistedPrometheusInstanceId: '' })
})

test('members are grouped by zone', () => {
  const member = (Name: string, Zone: string) => ({ Name, Zone, Version: '', Status: 'Running' })
  const zones = byZone([member('a', 'z2'), member('b', 'z1'), member('c', 'z2')])
  expect(zones.map(([zone, members]) => [zone, members.length])).toEqual([['z1', 1], ['z2', 2]])
})

test('a member is unhealthy during a resize only if the health report has a fault', () => {
  const member = { Name: 'm1', Zone: '', Version: '', Status: 'Unhealthy' }
  const shown = (Holds: boolean, Planned: boolean) =>
    shownStatus(member, undefined, { conditions: [{ Type: 'MembersHealthy', Holds, Planned }], isGrowing: true })
  expect([shown(true, false), shown(false, true), shown(false, false)]).toEqual(['Joining', 'Joining', 'Unhealthy'])
  expect(shownStatus(member, undefined, { conditions: undefined, isGrowing: true })).toBe('Unhealthy')
})

test('zones are shown only for members in several zones and on several hosts', () => {
  const members = (...zones: string[]) => zones.map((Zone, n) => ({ Name: `m${n}`, Zone, Version: '', Status: 'Running' }))
  expect(isSpread(members('a', 'b', 'c'), [])).toBe(true)
  expect(isSpread(members('a', 'b', 'c'), [{ Members: ['m0', 'm1'] }])).toBe(true)
  expect(isSpread(members('a', 'b', 'c'), [{ Members: ['m0', 'm1', 'm2'] }])).toBe(false)
  expect(isSpread(members('a', 'a', 'a'), [])).toBe(false)
})

test("the server's state replaces only the status abnormal", () => {
  const states = ['degraded', 'not_serving', 'data_lost', 'needs_attention', 'healthy', undefined] as const
  const shown = states.map((State) => statusOf({ Status: 'abnormal' }, { State }))
  expect(shown).toEqual(['degraded', 'not_serving', 'data_lost', 'abnormal', 'abnormal', 'abnormal'])
  expect(statusOf({ Status: 'upgrading' }, { State: 'degraded' })).toBe('upgrading')
})

test('the list is narrowed by words, status and VPC together', () => {
  const instance = { InstanceId: 'etcd-abcd1234', Name: 'Orders', VpcId: 'vpc-1', Version: 'v3.5.16', Status: 'running' }
  expect(matches(instance, {})).toBe(true)
  expect(matches(instance, { q: ' orders ' })).toBe(true)
  expect(matches(instance, { q: 'ABCD' })).toBe(true)
  expect(matches(instance, { q: 'other' })).toBe(false)
  expect(matches(instance, { q: 'orders', status: 'creating' })).toBe(false)
  expect(matches(instance, { vpc: 'vpc-2' })).toBe(false)
})

test('sizes, intervals and times are told in words', () => {
  expect([bytes(0), bytes(1023), bytes(1536), bytes(3 * 2 ** 20), bytes(null)]).toEqual(['0 B', '1023 B', '1.5 KiB', '3 MiB', '–'])
  expect([bytes(1024), bytes(1_048_575), bytes(20 * 2 ** 30)]).toEqual(['1 KiB', '1 MiB', '20 GiB'])
  expect([interval(3600), interval(90), interval(86_400), interval(60)]).toEqual(['1 h', '90 s', '1 d', '1 min'])
  const now = Date.parse('2026-11-23T10:00:00Z')
  expect(ago(new Date(now - 125_000), now, 'en')).toBe('2 minutes ago')
  expect(ago(new Date(now + 500), now, 'en')).toBe('now')
  expect(duration('2026-11-23T09:58:00Z', null, now)).toBe('2 min 0 s')
  expect(duration('2026-11-23T10:00:00Z', '2026-11-23T10:00:00Z', now)).toBe('< 1 s')
})

describe('types from the schema', () => {
  const schema = (properties: object, required: string[]) => ({
    $defs: { Thing: { properties, required } },
    'x-actions': {},
  })
  const text = { type: 'string' }
  const structures = (all: object) => generate(all)['structures.gen.ts']
  const old = structures(schema({ A: text }, ['A']))

  test('say what is required, listed and null', () => {
    const list = { type: 'array', items: { $ref: '#/$defs/Thing' } }
    const made = structures(schema({ A: { anyOf: [list, { type: 'null' }] }, B: { enum: ['x'], type: 'string' } }, ['B']))
    expect(made).toContain('export interface Thing {\n  A?: Thing[] | null\n  B: string\n}')
  })

  test('a server that has more is fine, one that lacks something is not', () => {
    expect(missing(old, structures(schema({ A: text, B: text }, ['A'])))).toEqual([])
    expect(missing(old, structures(schema({ B: text }, [])))).toEqual(['Thing: A: string'])
    expect(missing(old, structures(schema({ A: text }, [])))).toEqual(['Thing: A: string'])
    expect(missing(old, structures({ $defs: {}, 'x-actions': {} }))).toContain('Thing')
  })
})
