// The rules for giving an application access. `cetcd auth grant` follows the same ones.

import type { EtcdCertificate, EtcdPermission, EtcdUser } from '../../api/types'

/** One prefix on each line. Spaces inside a prefix are part of it. */
export function parsePrefixes(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean)
}

/** Adds the prefixes to a role's permissions. No permission becomes narrower. */
export function extended(before: EtcdPermission[], read: string[], write: string[]): EtcdPermission[] {
  const all = before.map((one) => ({ ...one }))
  const add = (Key: string, Type: 'read' | 'readwrite') => {
    const known = all.find((one) => one.Key === Key && one.Scope === 'prefix' && one.Encoding !== 'base64')
    if (!known) all.push({ Type, Key, Scope: 'prefix', RangeEnd: null, Encoding: 'utf-8' })
    else if (known.Type !== Type) known.Type = 'readwrite'
  }
  for (const key of read) add(key, 'read')
  for (const key of write) add(key, 'readwrite')
  return all
}

/** The valid certificates that name no user with a role, once the user `name` has one. */
export function lockedOut(certificates: EtcdCertificate[], users: EtcdUser[], name: string): EtcdCertificate[] {
  const admitted = new Set(['root', name, ...users.filter(({ Roles }) => Roles.length > 0).map(({ Name }) => Name)])
  return certificates.filter(({ State, CommonName }) => State === 'valid' && !(CommonName && admitted.has(CommonName)))
}

/** A password that nobody learns. */
export function randomPassword(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(24)), (byte) => byte.toString(16).padStart(2, '0')).join('')
}
