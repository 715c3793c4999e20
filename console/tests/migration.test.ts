import { expect, test } from 'vitest'
import { isOpen, NO_START, startParameters } from '../src/pages/external/migration'
import { fixFor } from '../src/pages/outage/fix'

test('a migration is open until it has finished or was aborted', () => {
  const states = [undefined, 'none', 'joining', 'ready', 'finishing', 'finished', 'aborting', 'aborted']
  expect(states.filter(isOpen)).toEqual(['joining', 'ready', 'finishing', 'aborting'])
})

test('the limits of the source have no default', () => {
  expect(startParameters(NO_START)).toEqual({ PeerCredentials: {}, Size: 3 })
})

test("the source's Raft timing is sent if it was entered", () => {
  const start = { ...NO_START, heartbeat: '250', election: '2500' }
  expect(startParameters(start)).toMatchObject({ HeartbeatInterval: 250, ElectionTimeout: 2500 })
})

test("the key is sent as the client CA's only if it belongs to the CA", () => {
  const start = { ...NO_START, ca: 'CA', key: 'KEY', sharesCa: true }
  expect(startParameters(start)).toHaveProperty('ClientCa', { Certificate: 'CA', Key: 'KEY' })
  expect(startParameters({ ...start, certificate: 'CERT' })).not.toHaveProperty('ClientCa')
})

test('a problem during a migration leads to the Configuration tab', () => {
  expect(fixFor({ Kind: 'migration_status' })).toEqual({ kind: 'view', view: 'configuration' })
})
