import { afterEach, expect, test, vi } from 'vitest'
import { refuseTakenName } from '../src/api/instances'
import { envelope, network, refusal } from './network'

afterEach(() => vi.unstubAllGlobals())

/** More than one page, with `orders` on the last. */
const INSTANCES = [
  ...Array.from({ length: 60 }, (_, number) => ({ InstanceId: `etcd-${number}`, Name: `service-${number}` })),
  { InstanceId: 'etcd-orders', Name: 'orders' },
]

function listInstances(): string[] {
  return network((_, { Offset, Limit }) =>
    envelope({ Etcds: INSTANCES.slice(Number(Offset)).slice(0, Number(Limit)), TotalCount: INSTANCES.length }),
  )
}

test.each<[string, (Name: string) => object]>([
  ['CreateEtcdInstance', (Name) => ({ Name })],
  ['AttachEtcdCluster', (Name) => ({ Name })],
  ['ModifyEtcdAttribute', (Name) => ({ InstanceId: 'etcd-1', Name })],
  ['ImportEtcdSnapshot', (Name) => ({ NewInstance: { Name } })],
  ['RestoreEtcdSnapshot', (Name) => ({ InstanceId: 'etcd-orders', NewInstance: { Name } })],
])('%s is refused only with a name that is taken', async (action, request) => {
  listInstances()
  const taken = { instanceName: 'orders', ids: ['etcd-orders'] }
  await expect(refuseTakenName(action, request('orders'))).rejects.toMatchObject(taken)
  await expect(refuseTakenName(action, request('Orders'))).resolves.toBeUndefined()
})

test('a request that names no instance does not wait for the list', async () => {
  const requested = listInstances()
  await refuseTakenName('RestoreEtcdSnapshot', { InstanceId: 'etcd-orders', Latest: true })
  await refuseTakenName('ModifyEtcdAttribute', { InstanceId: 'etcd-orders', Description: 'orders' })
  await refuseTakenName('SetEtcdUser', { InstanceId: 'etcd-orders', Name: 'orders' })
  expect(requested).toEqual([])
})

test('an instance may keep its own name', async () => {
  listInstances()
  const request = { InstanceId: 'etcd-orders', Name: 'orders' }
  await expect(refuseTakenName('ModifyEtcdAttribute', request)).resolves.toBeUndefined()
})

test.each(['UnauthorizedOperation.CamNoAuth', 'AuthFailure.UnauthorizedOperation'])(
  'a user whose list is refused with %s can name an instance',
  async (code) => {
    network(() => refusal(code))
    await expect(refuseTakenName('CreateEtcdInstance', { Name: 'orders' })).resolves.toBeUndefined()
  },
)

test('a name does not count as free if the list fails', async () => {
  const create = () => refuseTakenName('CreateEtcdInstance', { Name: 'orders' })
  network(() => refusal('InternalError'))
  await expect(create()).rejects.toMatchObject({ code: 'InternalError' })
  network(() => Response.json({ message: 'Bad gateway' }, { status: 502 }))
  await expect(create()).rejects.toMatchObject({ status: 502, isOutcomeUnknown: false })
})
