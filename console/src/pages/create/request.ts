// From what was filled in to CreateEtcdInstance's request.

import type { CreateEtcdInstanceRequest, EtcdCaInput } from '../../api/types'
import { given, numberOf } from '../../ui/useForm'
import { retentionOf } from '../configuration/retention'
import { parseNetworks } from '../connect/networks'
import { NONE, toMonitorSettings, UNWATCHED, type Watch } from '../prometheus'

export const SIZES = [1, 3, 5, 7, 9]

export const CLIENT_AUTHS = ['certificate', 'password', 'none'] as const
export type ClientAuth = (typeof CLIENT_AUTHS)[number]

/** What the form's fields hold: texts as typed. */
export interface Draft {
  name: string
  description: string
  version: string
  size: number
  /** The networks that may connect, or `undefined` for no public address. */
  networks: string | undefined
  vpc: string
  serviceSubnet: string
  subnets: string[]
  https: boolean
  clientAuth: ClientAuth
  rootPassword: string
  ca: EtcdCaInput | undefined
  compactionMode: string
  compactionRetention: string
  backupInterval: string
  backupCount: string
  domains: string
  ips: string
  diskSize: string
  watch: Watch
  protection: boolean
  /** `undefined` if the instance cannot have a WAL archive. */
  archive: boolean | undefined
  /** Whether the server turns the archive on by itself. That archive gets a size limit on a local disk. */
  archivesByDefault?: boolean
}

export const EMPTY: Draft = {
  name: '',
  description: '',
  version: '',
  size: 3,
  networks: undefined,
  vpc: '',
  serviceSubnet: '',
  subnets: [],
  https: true,
  clientAuth: 'certificate',
  rootPassword: '',
  ca: undefined,
  compactionMode: 'periodic',
  compactionRetention: '',
  backupInterval: '',
  backupCount: '',
  domains: '',
  ips: '',
  diskSize: '',
  watch: UNWATCHED,
  protection: false,
  archive: undefined,
}

/** What is left empty is left out: the server's defaults hold. Texts that are no numbers are kept, for the check. */
export function toRequest(draft: Draft): CreateEtcdInstanceRequest {
  const retention = draft.compactionRetention.trim()
  const interval = numberOf(draft.backupInterval)
  const count = numberOf(draft.backupCount)
  const backup = interval !== undefined || count !== undefined
  const advanced = given({
    SecuritySettings: { Https: draft.https, ClientCertAuth: draft.clientAuth === 'certificate' },
    AutoCompactionSettings: retention
      ? { AutoCompactionMode: draft.compactionMode, AutoCompactionRetention: retentionOf(retention) }
      : undefined,
    // The API needs both or neither, so an empty field gets the default that the form names.
    BackupSettings: backup ? { BackupInterval: interval ?? 3600, MaxBackupCount: count ?? 24 } : undefined,
    MonitorSettings: draft.watch.by === NONE ? undefined : toMonitorSettings(draft.watch, draft.serviceSubnet.trim()),
    CustomDomains: draft.domains.trim(),
    CustomIPs: draft.ips.trim(),
  })
  return {
    Name: draft.name.trim(),
    VpcId: draft.vpc.trim(),
    ServiceSubnetId: draft.serviceSubnet.trim(),
    SubnetIds: draft.subnets,
    EtcdVersion: draft.version,
    Size: draft.size,
    ...given({ Description: draft.description, DiskSize: numberOf(draft.diskSize) }),
    ...given({ ClientCa: draft.https && draft.ca ? given({ ...draft.ca }) : undefined }),
    ...(draft.networks === undefined ? {} : { AllowedNetworks: parseNetworks(draft.networks) }),
    // The default is left out, so that the request stays one of the published API.
    ...(draft.clientAuth === 'certificate' ? {} : { ClientAuth: draft.clientAuth }),
    ...(draft.clientAuth === 'password' ? { RootPassword: draft.rootPassword } : {}),
    AdvancedSettings: advanced,
    DeletionProtection: draft.protection,
    ...(draft.archive === undefined || (draft.archive && draft.archivesByDefault) ? {} : { Archive: draft.archive }),
  } as CreateEtcdInstanceRequest
}

/** Whether the field for a path of the request is under "Advanced". */
export function isAdvanced(path: string): boolean {
  return !/^(Name|Size|AllowedNetworks|Archive)\b/.test(path)
}
