import { expect, test } from 'vitest'
import { isExternal, NO_CONNECTION, parametersOf } from '../src/pages/external/external'

test('an external cluster is recognized by its VPC', () => {
  expect([isExternal({ VpcId: '(external)' }), isExternal({ VpcId: 'vpc-abcd1234' })]).toEqual([true, false])
})

test('empty fields are left out, and pasted text is cleaned', () => {
  expect(parametersOf(NO_CONNECTION)).toEqual({})
  const pasted = { endpoints: 'https://a:2379,\n https://b:2379\n', caCert: '  BEGIN\r\n  END\n', password: ' kept ' }
  expect(parametersOf({ ...NO_CONNECTION, ...pasted })).toEqual({
    Endpoints: ['https://a:2379', 'https://b:2379'],
    CaCert: 'BEGIN\nEND',
    Password: ' kept ',
  })
})
