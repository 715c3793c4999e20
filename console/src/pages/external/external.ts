// External clusters: how to recognize one, and the parameters of the form that attaches one.

import type { Etcd } from '../../api/types'
import { given } from '../../ui/useForm'

/** The API has no other field that marks an external cluster. */
export function isExternal(instance: Pick<Etcd, 'VpcId'>): boolean {
  return instance.VpcId === '(external)'
}

export interface Connection {
  endpoints: string
  caCert: string
  cert: string
  key: string
  user: string
  password: string
}

export const NO_CONNECTION: Connection = { endpoints: '', caCert: '', cert: '', key: '', user: '', password: '' }

/** PEM that was copied from YAML is indented, and parsers skip indented sections. */
export function pem(text: string): string {
  return text.trim().replaceAll(/\s*\n\s*/g, '\n')
}

/** The parameters that AttachEtcdCluster and ModifyEtcdAttachment share. */
export function parametersOf({ endpoints, caCert, cert, key, user, password }: Connection): Record<string, unknown> {
  const urls = endpoints.split(/[\s,，]+/).filter(Boolean)
  return given({
    Endpoints: urls.length > 0 ? urls : undefined,
    CaCert: pem(caCert),
    Cert: pem(cert),
    Key: pem(key),
    User: user.trim(),
    Password: password,
  })
}
