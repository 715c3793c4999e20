// Reads the form that gives an application access, and finds the clients that authentication would lock out.

import type { EtcdCertificate, EtcdPermission, EtcdUser } from '../../api/types'

/** One prefix on each line. Spaces inside a prefix are part of it. */
export function toPermissions(text: string, Type: 'read' | 'readwrite'): Partial<EtcdPermission>[] {
  const prefixes = text.split('\n').map((line) => line.trim())
  return prefixes.filter(Boolean).map((Key) => ({ Type, Key, Scope: 'prefix' }))
}

/** The valid certificates that name no user with a role, once the user `name` has one. */
export function lockedOut(certificates: EtcdCertificate[], users: EtcdUser[], name: string): EtcdCertificate[] {
  const admitted = new Set(['root', name, ...users.filter(({ Roles }) => Roles.length > 0).map(({ Name }) => Name)])
  return certificates.filter(({ State, CommonName }) => State === 'valid' && !(CommonName && admitted.has(CommonName)))
}
