// The states of a migration, and the parameters of the form that starts one.

import { given, numberOf } from '../../ui/useForm'
import { parseNetworks } from '../connect/networks'
import { pem } from './external'

/** Whether hosted members may share the cluster with the source. Most settings cannot be changed then. */
export function isOpen(state: string | undefined): boolean {
  return ['joining', 'ready', 'finishing', 'aborting'].includes(state ?? '')
}

export interface Start {
  ca: string
  certificate: string
  key: string
  address: string
  maxRequestBytes: string
  maxTxnOps: string
  heartbeat: string
  election: string
  size: string
  quota: string
  peerNetworks: string
  metricsUrls: string
  jwtKey: string
  sharesCa: boolean
  plainPeers: boolean
  noWaitingLearner: boolean
}

/** The limits start empty, because the owner has to look them up. */
export const NO_START: Start = {
  ca: '',
  certificate: '',
  key: '',
  address: '',
  maxRequestBytes: '',
  maxTxnOps: '',
  heartbeat: '',
  election: '',
  size: '3',
  quota: '',
  peerNetworks: '',
  metricsUrls: '',
  jwtKey: '',
  sharesCa: false,
  plainPeers: false,
  noWaitingLearner: false,
}

export function startParameters(start: Start): Record<string, unknown> {
  const [ca, certificate, key] = [pem(start.ca), pem(start.certificate), pem(start.key)]
  const list = (text: string) => (text.trim() ? parseNetworks(text) : undefined)
  return given({
    ...(start.plainPeers
      ? { PlainPeers: true, PeerAllowedCidrs: list(start.peerNetworks) }
      : { PeerCredentials: given({ Ca: ca, Certificate: certificate, Key: key }) }),
    SourceQuotaBytes: numberOf(start.quota),
    MetricsUrls: list(start.metricsUrls),
    JwtKey: pem(start.jwtKey),
    // Without the parameter, the server detects the sources that need it.
    NoWaitingLearner: start.noWaitingLearner || undefined,
    PeerAddress: start.address.trim(),
    MaxRequestBytes: numberOf(start.maxRequestBytes),
    MaxTxnOps: numberOf(start.maxTxnOps),
    HeartbeatInterval: numberOf(start.heartbeat),
    ElectionTimeout: numberOf(start.election),
    Size: numberOf(start.size),
    // With a certificate, the key is not the CA's.
    ClientCa:
      start.sharesCa && !start.plainPeers && certificate === '' && ca !== '' && key !== ''
        ? { Certificate: ca, Key: key }
        : undefined,
  })
}
