import { expect, test } from 'vitest'
import type { EtcdKeyChange } from '../src/api/types'
import { grouped, requestOf } from '../src/pages/history/deletions'

const deletion = (Revision: number, Key: string, Namespace?: string, object?: string) =>
  ({
    Revision,
    Key,
    Namespace,
    Object: object,
    Timeline: '1-a',
    Time: new Date(Revision * 1000).toISOString(),
  }) as EtcdKeyChange

test('deletions are grouped by place and time', () => {
  const definition = 'customresourcedefinitions.apiextensions.k8s.io/widgets.example.com'
  const groups = grouped([
    deletion(900, '/registry/namespaces/shop', 'shop', 'namespaces/shop'),
    deletion(899, '/config/b'),
    deletion(898, '/registry/secrets/shop/a', 'shop', 'secrets/a'),
    deletion(897, '/config/a'),
    deletion(501, '/registry/crd', undefined, definition),
    deletion(500, '/registry/example.com/widgets/shop/a', 'shop', 'widgets.example.com/a'),
    deletion(100, '/config/old'),
  ])
  const common = { OnlyDeleted: true, Timeline: '1-a' }
  expect(groups.map(requestOf)).toEqual([
    { ...common, Namespace: 'shop', Revision: 899 },
    { ...common, Prefix: '/config/', Revision: 896 },
    { ...common, Object: definition, Revision: 500 },
    { ...common, Prefix: '/config/', Revision: 99 },
  ])
})
