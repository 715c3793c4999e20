// Written by `make console` from `cetcd api schema`: what this page knows of the API. Do not edit.

import type {
  AccessKey,
  AccessKeyDetail,
  AttachEntityOfPolicy,
  AttachPolicyInfo,
  AttachedPolicyOfRole,
  ChargePrepaidConfig,
  Credentials,
  Etcd,
  EtcdActivity,
  EtcdAdvancedSettings,
  EtcdAlarm,
  EtcdArchiveSpan,
  EtcdAuditDropped,
  EtcdAuditRecord,
  EtcdAutoCompactionSettings,
  EtcdBackup,
  EtcdBackupPolicy,
  EtcdBackupSettings,
  EtcdCa,
  EtcdCaInput,
  EtcdCertificate,
  EtcdChange,
  EtcdClient,
  EtcdCondition,
  EtcdCredential,
  EtcdDeletedInstance,
  EtcdEvent,
  EtcdHealthSummary,
  EtcdHistoryCoverage,
  EtcdImport,
  EtcdImportedKeys,
  EtcdKey,
  EtcdKeyBasis,
  EtcdKeyChange,
  EtcdKeyDeletion,
  EtcdKeyDifference,
  EtcdKeyRange,
  EtcdKeyUndo,
  EtcdKeyWrite,
  EtcdKeyspace,
  EtcdLease,
  EtcdMemberState,
  EtcdMetricSeries,
  EtcdMigrationMember,
  EtcdMonitorSettings,
  EtcdOption,
  EtcdOwner,
  EtcdPastRestore,
  EtcdPeerCredentials,
  EtcdPermission,
  EtcdPermissionBypass,
  EtcdPointInTime,
  EtcdPrometheus,
  EtcdReadProgress,
  EtcdRecoveryOmission,
  EtcdRecoveryPoint,
  EtcdReleaseFile,
  EtcdResources,
  EtcdRestoreStep,
  EtcdRestoreTarget,
  EtcdRestoreTransfer,
  EtcdRole,
  EtcdSecuritySettings,
  EtcdSharedHost,
  EtcdSilence,
  EtcdSlowGroup,
  EtcdSnapshot,
  EtcdSnapshotPolicy,
  EtcdSubnet,
  EtcdSurvivor,
  EtcdTaskInfo,
  EtcdTaskStep,
  EtcdTextSpan,
  EtcdUndoSummary,
  EtcdUsage,
  EtcdUser,
  EtcdWriteLoad,
  Filter,
  GroupIdOfUidInfo,
  GroupInfo,
  GroupMemberInfo,
  InstanceConfig,
  PolicyProblem,
  RPCMethod,
  RegionInstance,
  RemainingAccess,
  RoleInfo,
  SecretIdLastUsed,
  StrategyInfo,
  SubAccountInfo,
  TaskStepInfo,
  VersionInstance,
  WebIdentityRole,
} from './structures.gen'

export interface AbortEtcdMigrationRequest {
  InstanceId: string
  Force?: boolean | null
  DryRun?: boolean | null
}

export interface AbortEtcdMigrationResponse {
  RequestId: string
}

export interface AcceptEtcdDataLossRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface AcceptEtcdDataLossResponse {
  Accepted?: string | null
  RequestId: string
}

export interface AddUserRequest {
  Name: string
  Remark?: string | null
  ConsoleLogin?: number | null
  NeedResetPassword?: number | null
  UseApi?: number | null
  DryRun?: boolean | null
}

export interface AddUserResponse {
  Uin: number
  Name: string
  SecretId?: string | null
  SecretKey?: string | null
  Uid: number
  RequestId: string
}

export interface AddUserToGroupRequest {
  Info: GroupIdOfUidInfo[]
  DryRun?: boolean | null
}

export interface AddUserToGroupResponse {
  RequestId: string
}

export interface ApproveDeviceSignInRequest {
  UserCode: string
  Approve: boolean
  DryRun?: boolean | null
}

export interface ApproveDeviceSignInResponse {
  RequestId: string
}

export interface AssignEtcdInstanceRequest {
  InstanceId: string
  Namespace?: string | null
  DryRun?: boolean | null
}

export interface AssignEtcdInstanceResponse {
  RequestId: string
}

export interface AssumeRoleRequest {
  RoleArn: string
  RoleSessionName: string
  DurationSeconds?: number | null
  Policy?: string | null
  DryRun?: boolean | null
}

export interface AssumeRoleResponse {
  Credentials: Credentials
  ExpiredTime: number
  Expiration: string
  RequestId: string
}

export interface AssumeRoleWithWebIdentityRequest {
  ProviderId: string
  WebIdentityToken: string
  RoleArn: string
  RoleSessionName: string
  DurationSeconds?: number | null
  DryRun?: boolean | null
}

export interface AssumeRoleWithWebIdentityResponse {
  ExpiredTime: number
  Expiration: string
  Credentials: Credentials
  RequestId: string
}

export interface AttachEtcdClusterRequest {
  Name: string
  AllowKeys?: string | null
  Description?: string | null
  Endpoints: string[]
  CaCert?: string | null
  Cert?: string | null
  Key?: string | null
  User?: string | null
  Password?: string | null
  Archive?: boolean | null
  DryRun?: boolean | null
}

export interface AttachEtcdClusterResponse {
  InstanceId: string
  FailedEndpoints?: string[] | null
  Warnings?: string[] | null
  RequestId: string
}

export interface AttachGroupPolicyRequest {
  PolicyId: number
  AttachGroupId: number
  DryRun?: boolean | null
}

export interface AttachGroupPolicyResponse {
  RequestId: string
}

export interface AttachRolePolicyRequest {
  PolicyId?: number | null
  AttachRoleId?: string | null
  AttachRoleName?: string | null
  PolicyName?: string | null
  DryRun?: boolean | null
}

export interface AttachRolePolicyResponse {
  RequestId: string
}

export interface AttachUserPolicyRequest {
  PolicyId: number
  AttachUin: number
  DryRun?: boolean | null
}

export interface AttachUserPolicyResponse {
  RequestId: string
}

export interface CancelEtcdTaskRequest {
  TaskID: string
  DryRun?: boolean | null
}

export interface CancelEtcdTaskResponse {
  TaskID: string
  RequestId: string
}

export interface CheckPolicyRequest {
  PolicyDocument: string
}

export interface CheckPolicyResponse {
  GivesRootCertificate: boolean
  RequestId: string
}

export interface CompactEtcdHistoryRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface CompactEtcdHistoryResponse {
  RequestId: string
}

export interface CreateAccessKeyRequest {
  TargetUin?: number | null
  DryRun?: boolean | null
}

export interface CreateAccessKeyResponse {
  AccessKey: AccessKeyDetail
  RequestId: string
}

export interface CreateDeviceSignInRequest {
  DryRun?: boolean | null
}

export interface CreateDeviceSignInResponse {
  DeviceCode: string
  UserCode: string
  ExpiresIn: number
  Interval: number
  RequestId: string
}

export interface CreateEtcdInstanceRequest {
  Name: string
  VpcId: string
  ServiceSubnetId: string
  SubnetIds: string[]
  EtcdVersion: string
  Size: number
  Description?: string | null
  AdvancedSettings?: EtcdAdvancedSettings | null
  ChargeType?: string | null
  ChargePrepaid?: ChargePrepaidConfig | null
  DiskSize?: number | null
  DeletionProtection?: boolean | null
  AllowedNetworks?: string[] | null
  ClientCa?: EtcdCaInput | null
  PodSettings?: string | null
  StorageClass?: string | null
  ServiceAnnotations?: string | null
  Archive?: boolean | null
  Options?: EtcdOption[] | null
  ClientAuth?: string | null
  RootPassword?: string | null
  DryRun?: boolean | null
}

export interface CreateEtcdInstanceResponse {
  InstanceId: string
  RequestId: string
}

export interface CreateEtcdSilenceRequest {
  InstanceId: string
  Seconds: number
  Note: string
  Condition?: string | null
  DryRun?: boolean | null
}

export interface CreateEtcdSilenceResponse {
  SilenceId: string
  RequestId: string
}

export interface CreateEtcdSnapshotPolicyRequest {
  InstanceId: string
  SnapshotPolicyName: string
  BackupSettings?: EtcdBackupSettings | null
  TimeOfDay?: string | null
  DryRun?: boolean | null
}

export interface CreateEtcdSnapshotPolicyResponse {
  RequestId: string
}

export interface CreateEtcdSnapshotRequest {
  InstanceId: string
  SnapshotName: string
  User?: string | null
  Password?: string | null
  PointInTime?: EtcdPointInTime | null
  AcceptLoss?: boolean | null
  DryRun?: boolean | null
}

export interface CreateEtcdSnapshotResponse {
  RequestId: string
}

export interface CreateGroupRequest {
  GroupName: string
  Remark?: string | null
  DryRun?: boolean | null
}

export interface CreateGroupResponse {
  GroupId: number
  RequestId: string
}

export interface CreatePolicyRequest {
  PolicyName: string
  PolicyDocument: string
  Description?: string | null
  DryRun?: boolean | null
}

export interface CreatePolicyResponse {
  PolicyId: number
  RequestId: string
}

export interface CreateRoleRequest {
  RoleName: string
  PolicyDocument: string
  Description?: string | null
  SessionDuration?: number | null
  ConsoleLogin?: number | null
  DryRun?: boolean | null
}

export interface CreateRoleResponse {
  RoleId: string
  RequestId: string
}

export interface CreateSignInCodeRequest {
  DryRun?: boolean | null
}

export interface CreateSignInCodeResponse {
  SignInCode: string
  Expiration: string
  RequestId: string
}

export interface DefragmentEtcdMembersRequest {
  InstanceId: string
  Member?: string | null
  DryRun?: boolean | null
}

export interface DefragmentEtcdMembersResponse {
  RequestId: string
}

export interface DeleteAccessKeyRequest {
  AccessKeyId: string
  TargetUin?: number | null
  DryRun?: boolean | null
}

export interface DeleteAccessKeyResponse {
  RequestId: string
}

export interface DeleteEtcdArchiveRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface DeleteEtcdArchiveResponse {
  RequestId: string
}

export interface DeleteEtcdBackupsRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface DeleteEtcdBackupsResponse {
  RequestId: string
}

export interface DeleteEtcdInstanceRequest {
  InstanceId: string
  DiscardData?: boolean | null
  SkipBackup?: boolean | null
  FinalSnapshotName?: string | null
  OverrideProtection?: boolean | null
  DryRun?: boolean | null
}

export interface DeleteEtcdInstanceResponse {
  RequestId: string
}

export interface DeleteEtcdKeyRequest {
  InstanceId: string
  Key: string
  ModRevision?: number | null
  AsPrefix?: boolean | null
  Unconditional?: boolean | null
  AllKeys?: boolean | null
  OtherKeys?: EtcdKeyDeletion[] | null
  ImportId?: number | null
  BasedOn?: EtcdKeyBasis | null
  DryRun?: boolean | null
}

export interface DeleteEtcdKeyResponse {
  Revision?: number | null
  DeletedCount?: number | null
  Imported?: EtcdImportedKeys | null
  RequestId: string
}

export interface DeleteEtcdPrometheusRequest {
  PrometheusId: string
  DryRun?: boolean | null
}

export interface DeleteEtcdPrometheusResponse {
  RequestId: string
}

export interface DeleteEtcdRoleRequest {
  InstanceId: string
  Name: string
  DryRun?: boolean | null
}

export interface DeleteEtcdRoleResponse {
  OpenConnections?: string | null
  RequestId: string
}

export interface DeleteEtcdSilenceRequest {
  InstanceId: string
  SilenceId: string
  DryRun?: boolean | null
}

export interface DeleteEtcdSilenceResponse {
  RequestId: string
}

export interface DeleteEtcdSnapshotPolicyRequest {
  InstanceId: string
  SnapshotPolicyName: string
  DryRun?: boolean | null
}

export interface DeleteEtcdSnapshotPolicyResponse {
  RequestId: string
}

export interface DeleteEtcdSnapshotRequest {
  InstanceId: string
  SnapshotName: string
  RecordOnly?: boolean | null
  DryRun?: boolean | null
}

export interface DeleteEtcdSnapshotResponse {
  RequestId: string
}

export interface DeleteEtcdUserRequest {
  InstanceId: string
  Name: string
  DryRun?: boolean | null
}

export interface DeleteEtcdUserResponse {
  Certificates?: EtcdCertificate[] | null
  RevokedCount?: number | null
  OpenConnections?: string | null
  RequestId: string
}

export interface DeleteGroupRequest {
  GroupId: number
  DryRun?: boolean | null
}

export interface DeleteGroupResponse {
  RequestId: string
}

export interface DeletePolicyRequest {
  PolicyId: number[]
  DryRun?: boolean | null
}

export interface DeletePolicyResponse {
  RequestId: string
}

export interface DeleteRoleRequest {
  RoleId?: string | null
  RoleName?: string | null
  DryRun?: boolean | null
}

export interface DeleteRoleResponse {
  RemainingAccess?: RemainingAccess[] | null
  RemainingAccessCount?: number | null
  RequestId: string
}

export interface DeleteUserRequest {
  Name: string
  Force?: number | null
  DryRun?: boolean | null
}

export interface DeleteUserResponse {
  RemainingAccess?: RemainingAccess[] | null
  RemainingAccessCount?: number | null
  RequestId: string
}

export interface DescribeDeviceSignInRequest {
  UserCode: string
}

export interface DescribeDeviceSignInResponse {
  UserCode: string
  SourceIp: string
  CreatedAt: string
  RequestId: string
}

export interface DescribeEtcdArchiveRequest {
  InstanceId: string
}

export interface DescribeEtcdArchiveResponse {
  State: string
  Message: string
  Source?: string | null
  Limits?: string[] | null
  RetentionDays: number
  MaxSizeMiB: number
  Shortened: boolean
  Timeline: string
  Location: string
  Earliest: string
  Latest: string
  LatestIndex: number
  LatestRevision: number
  LagSeconds: number
  Bytes: number
  SpoolBytes: number
  Spans: EtcdArchiveSpan[]
  Gaps: EtcdArchiveSpan[]
  TestedAt: string
  TestError: string
  RequestId: string
}

export interface DescribeEtcdAttachmentRequest {
  InstanceId: string
}

export interface DescribeEtcdAttachmentResponse {
  Endpoints: string[]
  ClusterId: string
  User?: string | null
  CertExpiresAt?: string | null
  CaExpiresAt?: string | null
  AllowKeys?: string | null
  KeyAccess?: string | null
  AutoDefrag?: boolean | null
  MaintenanceWindow?: string | null
  RequestId: string
}

export interface DescribeEtcdAuditLogRequest {
  InstanceId?: string | null
  User?: string | null
  InstanceName?: string | null
  ActionName?: string | null
  KeyContains?: string | null
  OnlyChanges?: boolean | null
  Before?: string | null
  Limit?: number | null
}

export interface DescribeEtcdAuditLogResponse {
  Records?: EtcdAuditRecord[] | null
  Next?: string | null
  Dropped?: EtcdAuditDropped[] | null
  RequestId: string
}

export type DescribeEtcdAvailableVersionsRequest = Record<string, never>

export interface DescribeEtcdAvailableVersionsResponse {
  Versions?: VersionInstance[] | null
  RequestId: string
}

export interface DescribeEtcdBackupsRequest {
  InstanceId: string
  Filters?: Filter[] | null
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdBackupsResponse {
  Backups: EtcdBackup[]
  TotalCount: number
  Policies: EtcdBackupPolicy[]
  Restoring?: EtcdRestoreTransfer | null
  RestoreNotes: string[]
  StorageMsg: string
  DeletedWithInstance?: boolean | null
  RequestId: string
}

export interface DescribeEtcdBusyKeysRequest {
  InstanceId: string
  From?: string | null
  To?: string | null
  Prefix?: string | null
  Depth?: number | null
  Separator?: string | null
  SortBy?: string | null
  Limit?: number | null
}

export interface DescribeEtcdBusyKeysResponse {
  From: string
  Prefixes: EtcdWriteLoad[]
  Keys?: EtcdWriteLoad[] | null
  Users: EtcdWriteLoad[]
  Coverage: EtcdHistoryCoverage
  RequestId: string
}

export interface DescribeEtcdCertificatesRequest {
  InstanceId: string
}

export interface DescribeEtcdCertificatesResponse {
  Certificates?: EtcdCertificate[] | null
  ClientCa?: EtcdCa | null
  RequestedCaFingerprint?: string | null
  RequestId: string
}

export interface DescribeEtcdChangesRequest {
  InstanceId: string
  From?: string | null
  To?: string | null
  MinDeletions?: number | null
  Prefix?: string | null
  OnlyDeletions?: boolean | null
  Open?: string | null
  Timeline?: string | null
  Limit?: number | null
  After?: string | null
}

export interface DescribeEtcdChangesResponse {
  Changes: EtcdChange[]
  Restores: EtcdPastRestore[]
  HiddenCount: number
  Next?: string | null
  Coverage: EtcdHistoryCoverage
  RequestId: string
}

export interface DescribeEtcdChargeRequest {
  InstanceId: string
}

export interface DescribeEtcdChargeResponse {
  ChargeType: string
  Period?: number | null
  RenewFlag?: string | null
  ExpiresAt?: string | null
  RequestId: string
}

export interface DescribeEtcdClientsRequest {
  InstanceId: string
  SortBy?: string | null
  Limit?: number | null
}

export interface DescribeEtcdClientsResponse {
  Clients: EtcdClient[]
  TotalCount: number
  MissingProxies: string[]
  RequestId: string
}

export interface DescribeEtcdConfigurationRequest {
  InstanceId: string
}

export interface DescribeEtcdConfigurationResponse {
  Applied: boolean
  DiskSize: number
  QuotaBytes: number
  CustomDomains: string
  CustomIPs: string
  MaxRequestBytes: number
  MaxTxnOps: number
  SnapshotCount: number
  HeartbeatInterval: number
  ElectionTimeout: number
  LeaseCheckpoints?: boolean | null
  AutoCompactionSettings?: EtcdAutoCompactionSettings | null
  HistoryBudget?: boolean | null
  SecuritySettings?: EtcdSecuritySettings | null
  ClientAuth?: string | null
  Cpu?: number | null
  Mem?: number | null
  Resources?: EtcdResources | null
  Size: number
  SubnetIds: string[]
  ServiceSubnetId: string
  MaintenanceWindow: string
  AutoUpgrade: string
  PodSettings?: string | null
  StorageClass?: string | null
  ServiceAnnotations?: string | null
  Options?: EtcdOption[] | null
  SkippedPatch?: string | null
  UpgradeVersions?: string[] | null
  DefaultUpgradeVersion?: string | null
  DowngradeVersions?: string[] | null
  LimitsEnforced?: boolean | null
  Warnings?: string[] | null
  RequestId: string
}

export interface DescribeEtcdCreatingProgressRequest {
  InstanceId: string
}

export interface DescribeEtcdCreatingProgressResponse {
  Steps?: TaskStepInfo[] | null
  RequestId: string
}

export interface DescribeEtcdCredentialsRequest {
  InstanceId: string
  Temporary?: boolean | null
  Purpose?: string | null
  PurposeKey?: string | null
  PurposePreview?: boolean | null
}

export interface DescribeEtcdCredentialsResponse {
  Credentials?: EtcdCredential[] | null
  RequestId: string
}

export interface DescribeEtcdDeletedInstancesRequest {
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdDeletedInstancesResponse {
  Instances: EtcdDeletedInstance[]
  TotalCount: number
  RequestId: string
}

export interface DescribeEtcdEventsRequest {
  InstanceId: string
  Filters?: Filter[] | null
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdEventsResponse {
  Events?: EtcdEvent[] | null
  TotalCount: number
  RequestId: string
}

export interface DescribeEtcdHealthRequest {
  InstanceId: string
}

export interface DescribeEtcdHealthResponse {
  Healthy: boolean
  State?: string | null
  Conditions?: EtcdCondition[] | null
  Alarms?: EtcdAlarm[] | null
  MainCondition?: string | null
  VersionNotice?: string | null
  VersionNeedsAction?: boolean | null
  Activity?: EtcdActivity | null
  StaleSince?: string | null
  DataLost: boolean
  SharedHosts?: EtcdSharedHost[] | null
  Owner?: EtcdOwner | null
  Hibernation?: string | null
  FinalBackup?: string | null
  FinalBackupComplete?: boolean | null
  RequestId: string
}

export interface DescribeEtcdHealthSummaryRequest {
  InstanceIds?: string[] | null
}

export interface DescribeEtcdHealthSummaryResponse {
  Instances?: EtcdHealthSummary[] | null
  ProductionGaps?: string[] | null
  RequestId: string
}

export interface DescribeEtcdHistoryRequest {
  InstanceId: string
  Key?: string | null
  Prefix?: string | null
  From?: string | null
  To?: string | null
  OnlyDeletions?: boolean | null
  WithValues?: boolean | null
  Namespace?: string | null
  WithoutRoutine?: boolean | null
  IncludeUncompacted?: boolean | null
  ChangeId?: string | null
  Timeline?: string | null
  Limit?: number | null
  After?: string | null
}

export interface DescribeEtcdHistoryResponse {
  Changes: EtcdKeyChange[]
  Next?: string | null
  Coverage: EtcdHistoryCoverage
  RequestId: string
}

export interface DescribeEtcdInstancesRequest {
  InstanceIds?: string[] | null
  Filters?: Filter[] | null
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdInstancesResponse {
  Etcds?: Etcd[] | null
  TotalCount: number
  RequestId: string
}

export interface DescribeEtcdInternetRequest {
  InstanceId: string
}

export interface DescribeEtcdInternetResponse {
  Enabled: boolean
  Open: boolean
  Endpoint?: string | null
  AddressDetected: boolean
  AllowedNetworks?: string[] | null
  Reason: string
  Anonymous?: boolean | null
  RequestId: string
}

export interface DescribeEtcdKeysRequest {
  InstanceId: string
  Prefix?: string | null
  Delimiter?: string | null
  After?: string | null
  Key?: string | null
  Limit?: number | null
  WithValues?: boolean | null
  Contains?: string | null
  Ranges?: EtcdKeyRange[] | null
  RangeLimit?: number | null
  Revision?: number | null
  Packed?: boolean | null
  FolderOffset?: number | null
  BasedOn?: EtcdKeyBasis | null
}

export interface DescribeEtcdKeysResponse {
  Keys?: EtcdKey[] | null
  PackedKeys?: string | null
  Prefixes?: string[] | null
  Count: number
  Searched?: number | null
  Next?: string | null
  Revision: number
  Branch?: string | null
  Writable: boolean
  RequestId: string
}

export interface DescribeEtcdKeyspaceRequest {
  InstanceId: string
  SnapshotName?: string | null
  SinceSnapshotName?: string | null
  Prefix?: string | null
  Depth?: number | null
  Separator?: string | null
  Rows?: number | null
}

export interface DescribeEtcdKeyspaceResponse {
  State: string
  SnapshotName: string
  TakenAt: string
  Percent: number
  Analysis?: EtcdKeyspace | null
  RequestId: string
}

export interface DescribeEtcdLeasesRequest {
  InstanceId: string
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdLeasesResponse {
  Leases?: EtcdLease[] | null
  TotalCount: number
  RequestId: string
}

export interface DescribeEtcdMemberLogRequest {
  InstanceId: string
  Member: string
  From?: number | null
  Limit?: number | null
}

export interface DescribeEtcdMemberLogResponse {
  Lines: string[]
  Next: number
  RequestId: string
}

export interface DescribeEtcdMembersRequest {
  InstanceId: string
}

export interface DescribeEtcdMembersResponse {
  Members?: EtcdMemberState[] | null
  RequestId: string
}

export interface DescribeEtcdMetricsRequest {
  InstanceId: string
  MetricNames?: string[] | null
  Seconds?: number | null
  Period?: number | null
}

export interface DescribeEtcdMetricsResponse {
  Series?: EtcdMetricSeries[] | null
  RequestId: string
}

export interface DescribeEtcdMigrationRequest {
  InstanceId: string
  CountClients?: boolean | null
}

export interface DescribeEtcdMigrationResponse {
  State: string
  Reason: string
  ReasonIsPause?: boolean | null
  Members: EtcdMigrationMember[]
  NextSteps: string[]
  Warnings?: string[] | null
  RequestId: string
}

export interface DescribeEtcdPrometheusAccessRequest {
  PrometheusId: string
}

export interface DescribeEtcdPrometheusAccessResponse {
  Url: string
  User: string
  Password: string
  GrafanaUrl?: string | null
  GrafanaReason: string
  GrafanaUserName: string
  RequestId: string
}

export interface DescribeEtcdPrometheusRequest {
  PrometheusIds?: string[] | null
}

export interface DescribeEtcdPrometheusResponse {
  Prometheus?: EtcdPrometheus[] | null
  RequestId: string
}

export type DescribeEtcdQuotaRequest = Record<string, never>

export interface DescribeEtcdQuotaResponse {
  QuotaLimit: number
  RequestId: string
}

export interface DescribeEtcdRecoveryRequest {
  InstanceId: string
  Refresh?: boolean | null
}

export interface DescribeEtcdRecoveryResponse {
  State: string
  Summary: string
  SummarySpans?: EtcdTextSpan[] | null
  Newest?: EtcdRecoveryPoint | null
  Latest?: EtcdRecoveryPoint | null
  NeedsAcceptLoss: boolean
  NeedsRootPassword: boolean
  Restore?: EtcdRestoreStep | null
  Omissions: EtcdRecoveryOmission[]
  Alternatives: EtcdRecoveryPoint[]
  Snapshots: EtcdRecoveryPoint[]
  Ranges: EtcdArchiveSpan[]
  Gaps: EtcdArchiveSpan[]
  Archiving: boolean
  CheckedAt: string
  RequestId: string
}

export type DescribeEtcdRegionsRequest = Record<string, never>

export interface DescribeEtcdRegionsResponse {
  Regions?: RegionInstance[] | null
  RequestId: string
}

export interface DescribeEtcdRetentionChangeRequest {
  InstanceId: string
  SnapshotPolicyName: string
  MaxBackupCount?: number | null
  KeepHourly?: number | null
  KeepDaily?: number | null
  KeepWeekly?: number | null
}

export interface DescribeEtcdRetentionChangeResponse {
  DeletedCount: number
  RequestId: string
}

export interface DescribeEtcdRolesRequest {
  InstanceId: string
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdRolesResponse {
  Roles?: EtcdRole[] | null
  TotalCount: number
  RequestId: string
}

export interface DescribeEtcdSilencesRequest {
  InstanceId: string
}

export interface DescribeEtcdSilencesResponse {
  Enabled: boolean
  Silences?: EtcdSilence[] | null
  RequestId: string
}

export interface DescribeEtcdSlowRequestsRequest {
  InstanceId: string
  Seconds?: number | null
  Prefix?: string | null
  Depth?: number | null
  Separator?: string | null
  SortBy?: string | null
  Limit?: number | null
}

export interface DescribeEtcdSlowRequestsResponse {
  Groups: EtcdSlowGroup[]
  TotalCount: number
  Warnings: string[]
  RequestId: string
}

export interface DescribeEtcdSnapshotDiffRequest {
  InstanceId: string
  FromSnapshotName: string
  ToSnapshotName: string
  Prefix?: string | null
  After?: string | null
  Limit?: number | null
  WithValues?: boolean | null
}

export interface DescribeEtcdSnapshotDiffResponse {
  State: string
  Keys?: EtcdKeyDifference[] | null
  Added?: number | null
  Changed?: number | null
  Removed?: number | null
  Next?: string | null
  RequestId: string
}

export interface DescribeEtcdSnapshotPoliciesRequest {
  InstanceId: string
}

export interface DescribeEtcdSnapshotPoliciesResponse {
  SnapshotPolicies?: EtcdSnapshotPolicy[] | null
  RequestId: string
}

export interface DescribeEtcdSnapshotsRequest {
  InstanceId: string
}

export interface DescribeEtcdSnapshotsResponse {
  Snapshots?: EtcdSnapshot[] | null
  RequestId: string
}

export type DescribeEtcdSubnetsRequest = Record<string, never>

export interface DescribeEtcdSubnetsResponse {
  Subnets?: EtcdSubnet[] | null
  RequestId: string
}

export interface DescribeEtcdTaskStepsRequest {
  TaskID: string
}

export interface DescribeEtcdTaskStepsResponse {
  Steps?: EtcdTaskStep[] | null
  Restore?: EtcdRestoreStep | null
  RequestId: string
}

export interface DescribeEtcdTasksRequest {
  TaskID?: string | null
  Filters?: Filter[] | null
}

export interface DescribeEtcdTasksResponse {
  Tasks?: EtcdTaskInfo[] | null
  RequestId: string
}

export interface DescribeEtcdUndoRequest {
  InstanceId: string
  Key?: string | null
  Prefix?: string | null
  KeepNew?: boolean | null
  DropLeases?: boolean | null
  After?: string | null
  Namespace?: string | null
  Object?: string | null
  ChangeIds?: string[] | null
  Exclude?: string[] | null
  OnlyDeleted?: boolean | null
  SnapshotName?: string | null
  Order?: string | null
  Allow?: string[] | null
  Reverse?: number | null
  Timeline?: string | null
  Revision?: number | null
  Time?: string | null
  PreviewRevision?: number | null
  WithValues?: boolean | null
  Check?: boolean | null
}

export interface DescribeEtcdUndoResponse {
  Preparing: boolean
  Progress?: EtcdReadProgress | null
  Next?: string | null
  Revision: number
  Timeline?: string | null
  PreviewRevision: number
  Branch?: string | null
  Changes: EtcdKeyUndo[]
  Summary?: EtcdUndoSummary | null
  RequestId: string
}

export interface DescribeEtcdUsageRequest {
  From?: string | null
  To?: string | null
  InstanceIds?: string[] | null
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdUsageResponse {
  Usage?: EtcdUsage[] | null
  Total: EtcdUsage
  TotalCount: number
  Currency?: string | null
  RequestId: string
}

export interface DescribeEtcdUsersRequest {
  InstanceId: string
  Name?: string | null
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeEtcdUsersResponse {
  Users?: EtcdUser[] | null
  TotalCount: number
  AuthEnabled: boolean
  PermissionBypass?: EtcdPermissionBypass | null
  WasDeleted?: boolean | null
  RequestId: string
}

export interface DescribeRPCMethodListRequest {
  InstanceId: string
  PodName: string
  Offset?: number | null
  Limit?: number | null
}

export interface DescribeRPCMethodListResponse {
  MethodList: RPCMethod[]
  RequestId: string
}

export interface DescribeRoleListRequest {
  Page: number
  Rp: number
}

export interface DescribeRoleListResponse {
  List?: RoleInfo[] | null
  TotalNum: number
  RequestId: string
}

export interface DetachGroupPolicyRequest {
  PolicyId: number
  DetachGroupId: number
  DryRun?: boolean | null
}

export interface DetachGroupPolicyResponse {
  RequestId: string
}

export interface DetachRolePolicyRequest {
  PolicyId?: number | null
  DetachRoleId?: string | null
  DetachRoleName?: string | null
  PolicyName?: string | null
  DryRun?: boolean | null
}

export interface DetachRolePolicyResponse {
  RequestId: string
}

export interface DetachUserPolicyRequest {
  PolicyId: number
  DetachUin: number
  DryRun?: boolean | null
}

export interface DetachUserPolicyResponse {
  RequestId: string
}

export interface DisableEtcdArchiveRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface DisableEtcdArchiveResponse {
  RequestId: string
}

export interface DisableEtcdAuthRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface DisableEtcdAuthResponse {
  RequestId: string
}

export interface DisableEtcdInstanceDeletionProtectionRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface DisableEtcdInstanceDeletionProtectionResponse {
  RequestId: string
}

export interface DisableEtcdInternetRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface DisableEtcdInternetResponse {
  RequestId: string
}

export interface DisarmEtcdAlarmRequest {
  InstanceId: string
  Alarm: string
  DryRun?: boolean | null
}

export interface DisarmEtcdAlarmResponse {
  RequestId: string
}

export interface DowngradeEtcdInstanceRequest {
  InstanceId: string
  EtcdVersion: string
  DryRun?: boolean | null
}

export interface DowngradeEtcdInstanceResponse {
  Warnings: string[]
  RequestId: string
}

export interface EnableEtcdArchiveRequest {
  InstanceId: string
  RetentionDays?: number | null
  MaxSizeMiB?: number | null
  DryRun?: boolean | null
}

export interface EnableEtcdArchiveResponse {
  RequestId: string
}

export interface EnableEtcdInstanceDeletionProtectionRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface EnableEtcdInstanceDeletionProtectionResponse {
  RequestId: string
}

export interface EnableEtcdInternetRequest {
  InstanceId: string
  AllowedNetworks: string[]
  DryRun?: boolean | null
}

export interface EnableEtcdInternetResponse {
  RequestId: string
}

export interface EndCallerSessionRequest {
  DryRun?: boolean | null
}

export interface EndCallerSessionResponse {
  RequestId: string
}

export interface FinishEtcdMigrationRequest {
  InstanceId: string
  Force?: boolean | null
  DiscardV2Data?: boolean | null
  RefuseIfClients?: boolean | null
  DryRun?: boolean | null
}

export interface FinishEtcdMigrationResponse {
  Warnings?: string[] | null
  RequestId: string
}

export type GetCallerIdentityRequest = Record<string, never>

export interface GetCallerIdentityResponse {
  Arn: string
  AccountId: string
  UserId: string
  PrincipalId: string
  Type: string
  UserName?: string | null
  Login?: string | null
  LoginName?: string | null
  RoleName?: string | null
  Expiration?: string | null
  RequestId: string
}

export interface GetCallerPermissionsRequest {
  InstanceId?: string | null
}

export interface GetCallerPermissionsResponse {
  Actions: string[]
  RequestId: string
}

export interface GetFederationTokenRequest {
  Name: string
  Policy: string
  DurationSeconds?: number | null
  DryRun?: boolean | null
}

export interface GetFederationTokenResponse {
  Credentials: Credentials
  ExpiredTime: number
  Expiration: string
  RequestId: string
}

export interface GetGroupRequest {
  GroupId: number
}

export interface GetGroupResponse {
  GroupId: number
  GroupName: string
  GroupNum: number
  Remark: string
  CreateTime: string
  UserInfo?: GroupMemberInfo[] | null
  RequestId: string
}

export interface GetPolicyRequest {
  PolicyId: number
}

export interface GetPolicyResponse {
  PolicyName: string
  Description: string
  Type: number
  AddTime: string
  UpdateTime: string
  PolicyDocument: string
  RequestId: string
}

export interface GetRoleRequest {
  RoleId?: string | null
  RoleName?: string | null
}

export interface GetRoleResponse {
  RoleInfo: RoleInfo
  RequestId: string
}

export interface GetSecurityLastUsedRequest {
  SecretIdList: string[]
}

export interface GetSecurityLastUsedResponse {
  SecretIdLastUsedRows?: SecretIdLastUsed[] | null
  RequestId: string
}

export interface GetUserRequest {
  Name: string
}

export interface GetUserResponse {
  Uin: number
  Name: string
  Uid: number
  Remark: string
  ConsoleLogin: number
  RequestId: string
}

export interface GrantEtcdAccessRequest {
  InstanceId: string
  Name: string
  Permissions: EtcdPermission[]
  Exclusive?: boolean | null
  Days?: number | null
  InitialPassword?: string | null
  KeepCertificates?: boolean | null
  EnableAuth?: boolean | null
  EnableAuthLater?: boolean | null
  AcceptBypass?: boolean | null
  RootPassword?: string | null
  DryRun?: boolean | null
}

export interface GrantEtcdAccessResponse {
  Created: boolean
  Roles: string[]
  Permissions: EtcdPermission[]
  AuthEnabled: boolean
  Credential?: EtcdCredential | null
  SerialNumber?: string | null
  ExpiresAt?: string | null
  OpenConnections?: string | null
  RequestId: string
}

export interface HibernateEtcdInstanceRequest {
  InstanceId: string
  SkipBackup?: boolean | null
  DryRun?: boolean | null
}

export interface HibernateEtcdInstanceResponse {
  RequestId: string
}

export interface ImportEtcdSnapshotRequest {
  NewInstance: EtcdRestoreTarget
  FileSize?: number | null
  FileStart?: string | null
  ClientAuth?: string | null
  RootPassword?: string | null
  Https?: boolean | null
  AcceptLoss?: boolean | null
  DryRun?: boolean | null
}

export interface ImportEtcdSnapshotResponse {
  UploadPath?: string | null
  UploadTicket?: string | null
  InstanceId?: string | null
  Imported?: EtcdImport | null
  RequestId: string
}

export interface IssueEtcdCertificateRequest {
  InstanceId: string
  CommonName?: string | null
  Days: number
  OmitName?: boolean | null
  Replaces?: string | null
  EnableAuth?: boolean | null
  EnableAuthLater?: boolean | null
  AcceptBypass?: boolean | null
  RootPassword?: string | null
  DryRun?: boolean | null
}

export interface IssueEtcdCertificateResponse {
  Credential: EtcdCredential
  SerialNumber: string
  ExpiresAt: string
  RequestId: string
}

export interface ListAccessKeysRequest {
  TargetUin?: number | null
}

export interface ListAccessKeysResponse {
  AccessKeys?: AccessKey[] | null
  RequestId: string
}

export interface ListAttachedGroupPoliciesRequest {
  TargetGroupId: number
  Page?: number | null
  Rp?: number | null
  Keyword?: string | null
}

export interface ListAttachedGroupPoliciesResponse {
  TotalNum: number
  List?: AttachPolicyInfo[] | null
  RequestId: string
}

export interface ListAttachedRolePoliciesRequest {
  Page: number
  Rp: number
  RoleId?: string | null
  RoleName?: string | null
  PolicyType?: string | null
  Keyword?: string | null
}

export interface ListAttachedRolePoliciesResponse {
  List?: AttachedPolicyOfRole[] | null
  TotalNum: number
  RequestId: string
}

export interface ListAttachedUserPoliciesRequest {
  TargetUin: number
  Page?: number | null
  Rp?: number | null
}

export interface ListAttachedUserPoliciesResponse {
  TotalNum: number
  List?: AttachPolicyInfo[] | null
  RequestId: string
}

export interface ListEntitiesForPolicyRequest {
  PolicyId: number
  Page?: number | null
  Rp?: number | null
  EntityFilter?: string | null
}

export interface ListEntitiesForPolicyResponse {
  TotalNum: number
  List?: AttachEntityOfPolicy[] | null
  RequestId: string
}

export interface ListGroupsForUserRequest {
  Uid?: number | null
  Rp?: number | null
  Page?: number | null
  SubUin?: number | null
}

export interface ListGroupsForUserResponse {
  TotalNum: number
  GroupInfo?: GroupInfo[] | null
  RequestId: string
}

export interface ListGroupsRequest {
  Page?: number | null
  Rp?: number | null
  Keyword?: string | null
}

export interface ListGroupsResponse {
  TotalNum: number
  GroupInfo?: GroupInfo[] | null
  RequestId: string
}

export interface ListPoliciesRequest {
  Rp?: number | null
  Page?: number | null
  Scope?: string | null
  Keyword?: string | null
}

export interface ListPoliciesResponse {
  TotalNum: number
  List?: StrategyInfo[] | null
  RequestId: string
}

export type ListPolicyProblemsRequest = Record<string, never>

export interface ListPolicyProblemsResponse {
  Problems: PolicyProblem[]
  RequestId: string
}

export interface ListUsersForGroupRequest {
  GroupId: number
  Page?: number | null
  Rp?: number | null
}

export interface ListUsersForGroupResponse {
  TotalNum: number
  UserInfo?: GroupMemberInfo[] | null
  RequestId: string
}

export type ListUsersRequest = Record<string, never>

export interface ListUsersResponse {
  Data?: SubAccountInfo[] | null
  RequestId: string
}

export interface ListWebIdentityRolesRequest {
  ProviderId?: string | null
  WebIdentityToken: string
}

export interface ListWebIdentityRolesResponse {
  ProviderId: string
  Subject: string
  LoginName?: string | null
  Roles: WebIdentityRole[]
  RequestId: string
}

export interface ModifyEtcdAttachmentRequest {
  InstanceId: string
  Endpoints?: string[] | null
  CaCert?: string | null
  Cert?: string | null
  Key?: string | null
  User?: string | null
  Password?: string | null
  AcceptNewCluster?: boolean | null
  DryRun?: boolean | null
}

export interface ModifyEtcdAttachmentResponse {
  FailedEndpoints?: string[] | null
  RequestId: string
}

export interface ModifyEtcdAttributeRequest {
  InstanceId: string
  Name?: string | null
  Description?: string | null
  Password?: string | null
  EnableAuth?: boolean | null
  EnableDeleteCos?: boolean | null
  SubnetIds?: string[] | null
  DryRun?: boolean | null
}

export interface ModifyEtcdAttributeResponse {
  RequestId: string
}

export interface ModifyEtcdConfigurationRequest {
  InstanceId: string
  AutoCompactionSettings?: EtcdAutoCompactionSettings | null
  MonitorSettings?: EtcdMonitorSettings | null
  ChargeType?: string | null
  InstanceConfig?: InstanceConfig | null
  PrepaidConfig?: ChargePrepaidConfig | null
  Resources?: EtcdResources | null
  DryRun?: boolean | null
}

export interface ModifyEtcdConfigurationResponse {
  RequestId: string
}

export interface ModifyEtcdKeyAccessRequest {
  InstanceId: string
  AllowKeys: string
  DryRun?: boolean | null
}

export interface ModifyEtcdKeyAccessResponse {
  KeyAccess: string
  RequestId: string
}

export interface ModifyEtcdMaintenanceRequest {
  InstanceId: string
  AutoDefrag?: boolean | null
  MaintenanceWindow?: string | null
  DryRun?: boolean | null
}

export interface ModifyEtcdMaintenanceResponse {
  AutoDefrag: boolean
  MaintenanceWindow: string
  Warnings?: string[] | null
  RequestId: string
}

export interface ModifyEtcdSettingsRequest {
  InstanceId: string
  DiskSize?: number | null
  CustomDomains?: string | null
  CustomIPs?: string | null
  MaxRequestBytes?: number | null
  MaxTxnOps?: number | null
  SnapshotCount?: number | null
  HeartbeatInterval?: number | null
  ElectionTimeout?: number | null
  LeaseCheckpoints?: boolean | null
  MaintenanceWindow?: string | null
  AutoUpgrade?: string | null
  PodSettings?: string | null
  StorageClass?: string | null
  ServiceAnnotations?: string | null
  Options?: EtcdOption[] | null
  DryRun?: boolean | null
}

export interface ModifyEtcdSettingsResponse {
  Warnings?: string[] | null
  RequestId: string
}

export interface ModifyEtcdSnapshotPolicyRequest {
  InstanceId: string
  SnapshotPolicyName: string
  BackupSettings: EtcdBackupSettings
  TimeOfDay?: string | null
  DryRun?: boolean | null
}

export interface ModifyEtcdSnapshotPolicyResponse {
  RequestId: string
}

export interface ModifyEtcdSnapshotRetentionRequest {
  InstanceId: string
  SnapshotPolicyName: string
  KeepHourly?: number | null
  KeepDaily?: number | null
  KeepWeekly?: number | null
  ProveEvery?: number | null
  DryRun?: boolean | null
}

export interface ModifyEtcdSnapshotRetentionResponse {
  RequestId: string
}

export interface MoveEtcdLeaderRequest {
  InstanceId: string
  Member?: string | null
  DryRun?: boolean | null
}

export interface MoveEtcdLeaderResponse {
  RequestId: string
}

export type OpenEtcdEventStreamRequest = Record<string, never>

export interface OpenEtcdEventStreamResponse {
  Ticket: string
  Path: string
  RequestId: string
}

export interface PauseEtcdInstanceRequest {
  InstanceId: string
  Note?: string | null
  DryRun?: boolean | null
}

export interface PauseEtcdInstanceResponse {
  RequestId: string
}

export interface RecordEtcdKeyImportRequest {
  InstanceId: string
  ImportId: number
  Revisions?: number[] | null
  CreatedCount?: number | null
  UpdatedCount?: number | null
  DeletedCount?: number | null
  Sending?: string[] | null
  Settled?: string[] | null
  BasedOn?: EtcdKeyBasis | null
  DryRun?: boolean | null
}

export interface RecordEtcdKeyImportResponse {
  ChangeId?: string | null
  KeyCount: number
  Undone: boolean
  RequestId: string
}

export interface RecoverEtcdInstanceRequest {
  InstanceId: string
  DryRun?: boolean | null
  SkipArchive?: boolean | null
  AcceptLoss?: boolean | null
}

export interface RecoverEtcdInstanceResponse {
  Recoverable: boolean
  Reason: string
  ReasonSpans?: EtcdTextSpan[] | null
  Survivors?: EtcdSurvivor[] | null
  ArchiveUntil?: string | null
  NeedsAcceptLoss?: boolean | null
  RequestId: string
}

export interface RedeemDeviceSignInRequest {
  DeviceCode: string
  DryRun?: boolean | null
}

export interface RedeemDeviceSignInResponse {
  Credentials?: Credentials | null
  RequestId: string
}

export interface RedeemSignInCodeRequest {
  SignInCode: string
  DryRun?: boolean | null
}

export interface RedeemSignInCodeResponse {
  Credentials: Credentials
  Expiration: string
  RequestId: string
}

export interface ReleaseEtcdInstanceRequest {
  InstanceId: string
  Checksum?: string | null
  DryRun?: boolean | null
}

export interface ReleaseEtcdInstanceResponse {
  Files?: EtcdReleaseFile[] | null
  Checksum?: string | null
  SnapshotPath?: string | null
  Ticket?: string | null
  RequestId: string
}

export interface RemoveUserFromGroupRequest {
  Info: GroupIdOfUidInfo[]
  DryRun?: boolean | null
}

export interface RemoveUserFromGroupResponse {
  RequestId: string
}

export interface RenewEtcdInstanceRequest {
  InstanceId: string
  Period: number
  DryRun?: boolean | null
}

export interface RenewEtcdInstanceResponse {
  ExpiresAt: string
  RequestId: string
}

export interface ResizeEtcdInstanceRequest {
  InstanceId: string
  Size: number
  DryRun?: boolean | null
}

export interface ResizeEtcdInstanceResponse {
  RequestId: string
}

export interface RestartEtcdMembersRequest {
  InstanceId: string
  Member?: string | null
  DryRun?: boolean | null
}

export interface RestartEtcdMembersResponse {
  RequestId: string
}

export interface RestoreEtcdSnapshotRequest {
  InstanceId: string
  SnapshotName?: string | null
  PointInTime?: EtcdPointInTime | null
  Latest?: boolean | null
  AcceptLoss?: boolean | null
  NewInstance?: EtcdRestoreTarget | null
  SkipBackup?: boolean | null
  RestoreUsers?: boolean | null
  RootPassword?: string | null
  DryRun?: boolean | null
}

export interface RestoreEtcdSnapshotResponse {
  InstanceId: string
  SnapshotName: string
  TakesSnapshot: boolean
  RestoredTime?: string | null
  Warnings: string[]
  RequestId: string
}

export interface ResumeEtcdInstanceRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface ResumeEtcdInstanceResponse {
  RequestId: string
}

export interface RevokeEtcdCertificateRequest {
  InstanceId: string
  SerialNumber: string
  DryRun?: boolean | null
}

export interface RevokeEtcdCertificateResponse {
  State: string
  ConnectionsEndBy?: string | null
  OpenConnections?: string | null
  RequestId: string
}

export interface RevokeEtcdLeaseRequest {
  InstanceId: string
  Lease: string
  DryRun?: boolean | null
}

export interface RevokeEtcdLeaseResponse {
  RequestId: string
}

export interface RotateEtcdCredentialsRequest {
  InstanceId: string
  OverlapSeconds?: number | null
  EndOverlap?: boolean | null
  ClientCa?: EtcdCaInput | null
  GeneratedCa?: boolean | null
  DryRun?: boolean | null
}

export interface RotateEtcdCredentialsResponse {
  RequestId: string
}

export interface ScanEtcdBackupsRequest {
  InstanceId: string
  ListOnly?: boolean | null
  DryRun?: boolean | null
}

export interface ScanEtcdBackupsResponse {
  Newest?: string | null
  Registered: string[]
  Unreadable: string[]
  ArchiveUntil?: string | null
  RequestId: string
}

export interface SetEtcdKeyRequest {
  InstanceId: string
  Key: string
  Content: string
  ModRevision?: number | null
  Unconditional?: boolean | null
  TtlSeconds?: number | null
  OtherKeys?: EtcdKeyWrite[] | null
  ImportId?: number | null
  BasedOn?: EtcdKeyBasis | null
  DryRun?: boolean | null
}

export interface SetEtcdKeyResponse {
  Revision?: number | null
  Lease?: string | null
  TtlSeconds?: number | null
  Imported?: EtcdImportedKeys | null
  RequestId: string
}

export interface SetEtcdRoleRequest {
  InstanceId: string
  Name: string
  Permissions: EtcdPermission[]
  CreateOnly?: boolean | null
  ExpectedPermissions?: EtcdPermission[] | null
  DryRun?: boolean | null
}

export interface SetEtcdRoleResponse {
  OpenConnections?: string | null
  RequestId: string
}

export interface SetEtcdUserRequest {
  InstanceId: string
  Name: string
  Password?: string | null
  Roles?: string[] | null
  CreateOnly?: boolean | null
  ExpectedRoles?: string[] | null
  KeepCertificates?: boolean | null
  DryRun?: boolean | null
}

export interface SetEtcdUserResponse {
  OpenConnections?: string | null
  RequestId: string
}

export interface ShareEtcdSnapshotRequest {
  InstanceId: string
  SnapshotName: string
  AccountIds: string[]
  DryRun?: boolean | null
}

export interface ShareEtcdSnapshotResponse {
  RequestId: string
}

export interface SignOutWebIdentityRequest {
  Name: string
  DryRun?: boolean | null
}

export interface SignOutWebIdentityResponse {
  Login: string
  LoginName?: string | null
  Known: boolean
  RemainingAccess?: RemainingAccess[] | null
  RemainingAccessCount?: number | null
  RequestId: string
}

export interface StartEtcdMigrationRequest {
  InstanceId: string
  PeerCredentials?: EtcdPeerCredentials | null
  PlainPeers?: boolean | null
  PeerAllowedCidrs?: string[] | null
  JwtKey?: string | null
  MetricsUrls?: string[] | null
  SourceQuotaBytes?: number | null
  NoWaitingLearner?: boolean | null
  PeerAddress?: string | null
  MaxRequestBytes: number
  MaxTxnOps: number
  HeartbeatInterval?: number | null
  ElectionTimeout?: number | null
  Size?: number | null
  VpcId?: string | null
  SubnetIds?: string[] | null
  EtcdVersion?: string | null
  DiskSize?: number | null
  Options?: EtcdOption[] | null
  ClientCa?: EtcdCaInput | null
  CheckOnly?: boolean | null
  DryRun?: boolean | null
}

export interface StartEtcdMigrationResponse {
  EtcdVersion: string
  Warnings: string[]
  RequestId: string
}

export interface TestUserAccessRequest {
  TargetUin?: number | null
  TargetRole?: string | null
  ActionName: string
  ResourceId?: string | null
  ResourceRegion?: string | null
  SourceIp?: string | null
}

export interface TestUserAccessResponse {
  Allowed: boolean
  Reason: string
  Resource: string
  Bypasses?: string[] | null
  RequestId: string
}

export interface UndoEtcdKeysRequest {
  InstanceId: string
  Key?: string | null
  Prefix?: string | null
  KeepNew?: boolean | null
  DropLeases?: boolean | null
  After?: string | null
  Namespace?: string | null
  Object?: string | null
  ChangeIds?: string[] | null
  Exclude?: string[] | null
  OnlyDeleted?: boolean | null
  SnapshotName?: string | null
  Order?: string | null
  Allow?: string[] | null
  Reverse?: number | null
  Timeline?: string | null
  Revision: number
  PreviewRevision: number
  BasedOn?: EtcdKeyBasis | null
  DryRun?: boolean | null
}

export interface UndoEtcdKeysResponse {
  Preparing: boolean
  Progress?: EtcdReadProgress | null
  Next?: string | null
  DoneCount: number
  DeletedCount: number
  Skipped: EtcdKeyUndo[]
  RequestId: string
}

export interface UpdateAccessKeyRequest {
  AccessKeyId: string
  Status: string
  TargetUin?: number | null
  DryRun?: boolean | null
}

export interface UpdateAccessKeyResponse {
  RequestId: string
}

export interface UpdateAssumeRolePolicyRequest {
  PolicyDocument: string
  RoleId?: string | null
  RoleName?: string | null
  DryRun?: boolean | null
}

export interface UpdateAssumeRolePolicyResponse {
  RequestId: string
}

export interface UpdatePolicyRequest {
  PolicyId?: number | null
  PolicyName?: string | null
  Description?: string | null
  PolicyDocument?: string | null
  DryRun?: boolean | null
}

export interface UpdatePolicyResponse {
  PolicyId: number
  RequestId: string
}

export interface UpdateUserRequest {
  Name: string
  Remark?: string | null
  ConsoleLogin?: number | null
  NeedResetPassword?: number | null
  DryRun?: boolean | null
}

export interface UpdateUserResponse {
  RequestId: string
}

export interface UpgradeEtcdInstanceRequest {
  InstanceId: string
  EtcdVersion: string
  DiscardV2Data?: boolean | null
  DryRun?: boolean | null
}

export interface UpgradeEtcdInstanceResponse {
  RequestId: string
}

export interface VerifyEtcdArchiveRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface VerifyEtcdArchiveResponse {
  Finished: boolean
  Segments: number
  Entries: number
  Bases: number
  Problems: string[]
  RequestId: string
}

export interface VerifyEtcdSnapshotRequest {
  InstanceId: string
  SnapshotName: string
  DryRun?: boolean | null
}

export interface VerifyEtcdSnapshotResponse {
  RequestId: string
}

export interface WakeEtcdInstanceRequest {
  InstanceId: string
  DryRun?: boolean | null
}

export interface WakeEtcdInstanceResponse {
  RequestId: string
}

export interface Actions {
  AbortEtcdMigration: { request: AbortEtcdMigrationRequest; response: AbortEtcdMigrationResponse }
  AcceptEtcdDataLoss: { request: AcceptEtcdDataLossRequest; response: AcceptEtcdDataLossResponse }
  AddUser: { request: AddUserRequest; response: AddUserResponse }
  AddUserToGroup: { request: AddUserToGroupRequest; response: AddUserToGroupResponse }
  ApproveDeviceSignIn: { request: ApproveDeviceSignInRequest; response: ApproveDeviceSignInResponse }
  AssignEtcdInstance: { request: AssignEtcdInstanceRequest; response: AssignEtcdInstanceResponse }
  AssumeRole: { request: AssumeRoleRequest; response: AssumeRoleResponse }
  AssumeRoleWithWebIdentity: { request: AssumeRoleWithWebIdentityRequest; response: AssumeRoleWithWebIdentityResponse }
  AttachEtcdCluster: { request: AttachEtcdClusterRequest; response: AttachEtcdClusterResponse }
  AttachGroupPolicy: { request: AttachGroupPolicyRequest; response: AttachGroupPolicyResponse }
  AttachRolePolicy: { request: AttachRolePolicyRequest; response: AttachRolePolicyResponse }
  AttachUserPolicy: { request: AttachUserPolicyRequest; response: AttachUserPolicyResponse }
  CancelEtcdTask: { request: CancelEtcdTaskRequest; response: CancelEtcdTaskResponse }
  CheckPolicy: { request: CheckPolicyRequest; response: CheckPolicyResponse }
  CompactEtcdHistory: { request: CompactEtcdHistoryRequest; response: CompactEtcdHistoryResponse }
  CreateAccessKey: { request: CreateAccessKeyRequest; response: CreateAccessKeyResponse }
  CreateDeviceSignIn: { request: CreateDeviceSignInRequest; response: CreateDeviceSignInResponse }
  CreateEtcdInstance: { request: CreateEtcdInstanceRequest; response: CreateEtcdInstanceResponse }
  CreateEtcdSilence: { request: CreateEtcdSilenceRequest; response: CreateEtcdSilenceResponse }
  CreateEtcdSnapshot: { request: CreateEtcdSnapshotRequest; response: CreateEtcdSnapshotResponse }
  CreateEtcdSnapshotPolicy: { request: CreateEtcdSnapshotPolicyRequest; response: CreateEtcdSnapshotPolicyResponse }
  CreateGroup: { request: CreateGroupRequest; response: CreateGroupResponse }
  CreatePolicy: { request: CreatePolicyRequest; response: CreatePolicyResponse }
  CreateRole: { request: CreateRoleRequest; response: CreateRoleResponse }
  CreateSignInCode: { request: CreateSignInCodeRequest; response: CreateSignInCodeResponse }
  DefragmentEtcdMembers: { request: DefragmentEtcdMembersRequest; response: DefragmentEtcdMembersResponse }
  DeleteAccessKey: { request: DeleteAccessKeyRequest; response: DeleteAccessKeyResponse }
  DeleteEtcdArchive: { request: DeleteEtcdArchiveRequest; response: DeleteEtcdArchiveResponse }
  DeleteEtcdBackups: { request: DeleteEtcdBackupsRequest; response: DeleteEtcdBackupsResponse }
  DeleteEtcdInstance: { request: DeleteEtcdInstanceRequest; response: DeleteEtcdInstanceResponse }
  DeleteEtcdKey: { request: DeleteEtcdKeyRequest; response: DeleteEtcdKeyResponse }
  DeleteEtcdPrometheus: { request: DeleteEtcdPrometheusRequest; response: DeleteEtcdPrometheusResponse }
  DeleteEtcdRole: { request: DeleteEtcdRoleRequest; response: DeleteEtcdRoleResponse }
  DeleteEtcdSilence: { request: DeleteEtcdSilenceRequest; response: DeleteEtcdSilenceResponse }
  DeleteEtcdSnapshot: { request: DeleteEtcdSnapshotRequest; response: DeleteEtcdSnapshotResponse }
  DeleteEtcdSnapshotPolicy: { request: DeleteEtcdSnapshotPolicyRequest; response: DeleteEtcdSnapshotPolicyResponse }
  DeleteEtcdUser: { request: DeleteEtcdUserRequest; response: DeleteEtcdUserResponse }
  DeleteGroup: { request: DeleteGroupRequest; response: DeleteGroupResponse }
  DeletePolicy: { request: DeletePolicyRequest; response: DeletePolicyResponse }
  DeleteRole: { request: DeleteRoleRequest; response: DeleteRoleResponse }
  DeleteUser: { request: DeleteUserRequest; response: DeleteUserResponse }
  DescribeDeviceSignIn: { request: DescribeDeviceSignInRequest; response: DescribeDeviceSignInResponse }
  DescribeEtcdArchive: { request: DescribeEtcdArchiveRequest; response: DescribeEtcdArchiveResponse }
  DescribeEtcdAttachment: { request: DescribeEtcdAttachmentRequest; response: DescribeEtcdAttachmentResponse }
  DescribeEtcdAuditLog: { request: DescribeEtcdAuditLogRequest; response: DescribeEtcdAuditLogResponse }
  DescribeEtcdAvailableVersions: { request: DescribeEtcdAvailableVersionsRequest; response: DescribeEtcdAvailableVersionsResponse }
  DescribeEtcdBackups: { request: DescribeEtcdBackupsRequest; response: DescribeEtcdBackupsResponse }
  DescribeEtcdBusyKeys: { request: DescribeEtcdBusyKeysRequest; response: DescribeEtcdBusyKeysResponse }
  DescribeEtcdCertificates: { request: DescribeEtcdCertificatesRequest; response: DescribeEtcdCertificatesResponse }
  DescribeEtcdChanges: { request: DescribeEtcdChangesRequest; response: DescribeEtcdChangesResponse }
  DescribeEtcdCharge: { request: DescribeEtcdChargeRequest; response: DescribeEtcdChargeResponse }
  DescribeEtcdClients: { request: DescribeEtcdClientsRequest; response: DescribeEtcdClientsResponse }
  DescribeEtcdConfiguration: { request: DescribeEtcdConfigurationRequest; response: DescribeEtcdConfigurationResponse }
  DescribeEtcdCreatingProgress: { request: DescribeEtcdCreatingProgressRequest; response: DescribeEtcdCreatingProgressResponse }
  DescribeEtcdCredentials: { request: DescribeEtcdCredentialsRequest; response: DescribeEtcdCredentialsResponse }
  DescribeEtcdDeletedInstances: { request: DescribeEtcdDeletedInstancesRequest; response: DescribeEtcdDeletedInstancesResponse }
  DescribeEtcdEvents: { request: DescribeEtcdEventsRequest; response: DescribeEtcdEventsResponse }
  DescribeEtcdHealth: { request: DescribeEtcdHealthRequest; response: DescribeEtcdHealthResponse }
  DescribeEtcdHealthSummary: { request: DescribeEtcdHealthSummaryRequest; response: DescribeEtcdHealthSummaryResponse }
  DescribeEtcdHistory: { request: DescribeEtcdHistoryRequest; response: DescribeEtcdHistoryResponse }
  DescribeEtcdInstances: { request: DescribeEtcdInstancesRequest; response: DescribeEtcdInstancesResponse }
  DescribeEtcdInternet: { request: DescribeEtcdInternetRequest; response: DescribeEtcdInternetResponse }
  DescribeEtcdKeys: { request: DescribeEtcdKeysRequest; response: DescribeEtcdKeysResponse }
  DescribeEtcdKeyspace: { request: DescribeEtcdKeyspaceRequest; response: DescribeEtcdKeyspaceResponse }
  DescribeEtcdLeases: { request: DescribeEtcdLeasesRequest; response: DescribeEtcdLeasesResponse }
  DescribeEtcdMemberLog: { request: DescribeEtcdMemberLogRequest; response: DescribeEtcdMemberLogResponse }
  DescribeEtcdMembers: { request: DescribeEtcdMembersRequest; response: DescribeEtcdMembersResponse }
  DescribeEtcdMetrics: { request: DescribeEtcdMetricsRequest; response: DescribeEtcdMetricsResponse }
  DescribeEtcdMigration: { request: DescribeEtcdMigrationRequest; response: DescribeEtcdMigrationResponse }
  DescribeEtcdPrometheus: { request: DescribeEtcdPrometheusRequest; response: DescribeEtcdPrometheusResponse }
  DescribeEtcdPrometheusAccess: { request: DescribeEtcdPrometheusAccessRequest; response: DescribeEtcdPrometheusAccessResponse }
  DescribeEtcdQuota: { request: DescribeEtcdQuotaRequest; response: DescribeEtcdQuotaResponse }
  DescribeEtcdRecovery: { request: DescribeEtcdRecoveryRequest; response: DescribeEtcdRecoveryResponse }
  DescribeEtcdRegions: { request: DescribeEtcdRegionsRequest; response: DescribeEtcdRegionsResponse }
  DescribeEtcdRetentionChange: { request: DescribeEtcdRetentionChangeRequest; response: DescribeEtcdRetentionChangeResponse }
  DescribeEtcdRoles: { request: DescribeEtcdRolesRequest; response: DescribeEtcdRolesResponse }
  DescribeEtcdSilences: { request: DescribeEtcdSilencesRequest; response: DescribeEtcdSilencesResponse }
  DescribeEtcdSlowRequests: { request: DescribeEtcdSlowRequestsRequest; response: DescribeEtcdSlowRequestsResponse }
  DescribeEtcdSnapshotDiff: { request: DescribeEtcdSnapshotDiffRequest; response: DescribeEtcdSnapshotDiffResponse }
  DescribeEtcdSnapshotPolicies: { request: DescribeEtcdSnapshotPoliciesRequest; response: DescribeEtcdSnapshotPoliciesResponse }
  DescribeEtcdSnapshots: { request: DescribeEtcdSnapshotsRequest; response: DescribeEtcdSnapshotsResponse }
  DescribeEtcdSubnets: { request: DescribeEtcdSubnetsRequest; response: DescribeEtcdSubnetsResponse }
  DescribeEtcdTaskSteps: { request: DescribeEtcdTaskStepsRequest; response: DescribeEtcdTaskStepsResponse }
  DescribeEtcdTasks: { request: DescribeEtcdTasksRequest; response: DescribeEtcdTasksResponse }
  DescribeEtcdUndo: { request: DescribeEtcdUndoRequest; response: DescribeEtcdUndoResponse }
  DescribeEtcdUsage: { request: DescribeEtcdUsageRequest; response: DescribeEtcdUsageResponse }
  DescribeEtcdUsers: { request: DescribeEtcdUsersRequest; response: DescribeEtcdUsersResponse }
  DescribeRPCMethodList: { request: DescribeRPCMethodListRequest; response: DescribeRPCMethodListResponse }
  DescribeRoleList: { request: DescribeRoleListRequest; response: DescribeRoleListResponse }
  DetachGroupPolicy: { request: DetachGroupPolicyRequest; response: DetachGroupPolicyResponse }
  DetachRolePolicy: { request: DetachRolePolicyRequest; response: DetachRolePolicyResponse }
  DetachUserPolicy: { request: DetachUserPolicyRequest; response: DetachUserPolicyResponse }
  DisableEtcdArchive: { request: DisableEtcdArchiveRequest; response: DisableEtcdArchiveResponse }
  DisableEtcdAuth: { request: DisableEtcdAuthRequest; response: DisableEtcdAuthResponse }
  DisableEtcdInstanceDeletionProtection: { request: DisableEtcdInstanceDeletionProtectionRequest; response: DisableEtcdInstanceDeletionProtectionResponse }
  DisableEtcdInternet: { request: DisableEtcdInternetRequest; response: DisableEtcdInternetResponse }
  DisarmEtcdAlarm: { request: DisarmEtcdAlarmRequest; response: DisarmEtcdAlarmResponse }
  DowngradeEtcdInstance: { request: DowngradeEtcdInstanceRequest; response: DowngradeEtcdInstanceResponse }
  EnableEtcdArchive: { request: EnableEtcdArchiveRequest; response: EnableEtcdArchiveResponse }
  EnableEtcdInstanceDeletionProtection: { request: EnableEtcdInstanceDeletionProtectionRequest; response: EnableEtcdInstanceDeletionProtectionResponse }
  EnableEtcdInternet: { request: EnableEtcdInternetRequest; response: EnableEtcdInternetResponse }
  EndCallerSession: { request: EndCallerSessionRequest; response: EndCallerSessionResponse }
  FinishEtcdMigration: { request: FinishEtcdMigrationRequest; response: FinishEtcdMigrationResponse }
  GetCallerIdentity: { request: GetCallerIdentityRequest; response: GetCallerIdentityResponse }
  GetCallerPermissions: { request: GetCallerPermissionsRequest; response: GetCallerPermissionsResponse }
  GetFederationToken: { request: GetFederationTokenRequest; response: GetFederationTokenResponse }
  GetGroup: { request: GetGroupRequest; response: GetGroupResponse }
  GetPolicy: { request: GetPolicyRequest; response: GetPolicyResponse }
  GetRole: { request: GetRoleRequest; response: GetRoleResponse }
  GetSecurityLastUsed: { request: GetSecurityLastUsedRequest; response: GetSecurityLastUsedResponse }
  GetUser: { request: GetUserRequest; response: GetUserResponse }
  GrantEtcdAccess: { request: GrantEtcdAccessRequest; response: GrantEtcdAccessResponse }
  HibernateEtcdInstance: { request: HibernateEtcdInstanceRequest; response: HibernateEtcdInstanceResponse }
  ImportEtcdSnapshot: { request: ImportEtcdSnapshotRequest; response: ImportEtcdSnapshotResponse }
  IssueEtcdCertificate: { request: IssueEtcdCertificateRequest; response: IssueEtcdCertificateResponse }
  ListAccessKeys: { request: ListAccessKeysRequest; response: ListAccessKeysResponse }
  ListAttachedGroupPolicies: { request: ListAttachedGroupPoliciesRequest; response: ListAttachedGroupPoliciesResponse }
  ListAttachedRolePolicies: { request: ListAttachedRolePoliciesRequest; response: ListAttachedRolePoliciesResponse }
  ListAttachedUserPolicies: { request: ListAttachedUserPoliciesRequest; response: ListAttachedUserPoliciesResponse }
  ListEntitiesForPolicy: { request: ListEntitiesForPolicyRequest; response: ListEntitiesForPolicyResponse }
  ListGroups: { request: ListGroupsRequest; response: ListGroupsResponse }
  ListGroupsForUser: { request: ListGroupsForUserRequest; response: ListGroupsForUserResponse }
  ListPolicies: { request: ListPoliciesRequest; response: ListPoliciesResponse }
  ListPolicyProblems: { request: ListPolicyProblemsRequest; response: ListPolicyProblemsResponse }
  ListUsers: { request: ListUsersRequest; response: ListUsersResponse }
  ListUsersForGroup: { request: ListUsersForGroupRequest; response: ListUsersForGroupResponse }
  ListWebIdentityRoles: { request: ListWebIdentityRolesRequest; response: ListWebIdentityRolesResponse }
  ModifyEtcdAttachment: { request: ModifyEtcdAttachmentRequest; response: ModifyEtcdAttachmentResponse }
  ModifyEtcdAttribute: { request: ModifyEtcdAttributeRequest; response: ModifyEtcdAttributeResponse }
  ModifyEtcdConfiguration: { request: ModifyEtcdConfigurationRequest; response: ModifyEtcdConfigurationResponse }
  ModifyEtcdKeyAccess: { request: ModifyEtcdKeyAccessRequest; response: ModifyEtcdKeyAccessResponse }
  ModifyEtcdMaintenance: { request: ModifyEtcdMaintenanceRequest; response: ModifyEtcdMaintenanceResponse }
  ModifyEtcdSettings: { request: ModifyEtcdSettingsRequest; response: ModifyEtcdSettingsResponse }
  ModifyEtcdSnapshotPolicy: { request: ModifyEtcdSnapshotPolicyRequest; response: ModifyEtcdSnapshotPolicyResponse }
  ModifyEtcdSnapshotRetention: { request: ModifyEtcdSnapshotRetentionRequest; response: ModifyEtcdSnapshotRetentionResponse }
  MoveEtcdLeader: { request: MoveEtcdLeaderRequest; response: MoveEtcdLeaderResponse }
  OpenEtcdEventStream: { request: OpenEtcdEventStreamRequest; response: OpenEtcdEventStreamResponse }
  PauseEtcdInstance: { request: PauseEtcdInstanceRequest; response: PauseEtcdInstanceResponse }
  RecordEtcdKeyImport: { request: RecordEtcdKeyImportRequest; response: RecordEtcdKeyImportResponse }
  RecoverEtcdInstance: { request: RecoverEtcdInstanceRequest; response: RecoverEtcdInstanceResponse }
  RedeemDeviceSignIn: { request: RedeemDeviceSignInRequest; response: RedeemDeviceSignInResponse }
  RedeemSignInCode: { request: RedeemSignInCodeRequest; response: RedeemSignInCodeResponse }
  ReleaseEtcdInstance: { request: ReleaseEtcdInstanceRequest; response: ReleaseEtcdInstanceResponse }
  RemoveUserFromGroup: { request: RemoveUserFromGroupRequest; response: RemoveUserFromGroupResponse }
  RenewEtcdInstance: { request: RenewEtcdInstanceRequest; response: RenewEtcdInstanceResponse }
  ResizeEtcdInstance: { request: ResizeEtcdInstanceRequest; response: ResizeEtcdInstanceResponse }
  RestartEtcdMembers: { request: RestartEtcdMembersRequest; response: RestartEtcdMembersResponse }
  RestoreEtcdSnapshot: { request: RestoreEtcdSnapshotRequest; response: RestoreEtcdSnapshotResponse }
  ResumeEtcdInstance: { request: ResumeEtcdInstanceRequest; response: ResumeEtcdInstanceResponse }
  RevokeEtcdCertificate: { request: RevokeEtcdCertificateRequest; response: RevokeEtcdCertificateResponse }
  RevokeEtcdLease: { request: RevokeEtcdLeaseRequest; response: RevokeEtcdLeaseResponse }
  RotateEtcdCredentials: { request: RotateEtcdCredentialsRequest; response: RotateEtcdCredentialsResponse }
  ScanEtcdBackups: { request: ScanEtcdBackupsRequest; response: ScanEtcdBackupsResponse }
  SetEtcdKey: { request: SetEtcdKeyRequest; response: SetEtcdKeyResponse }
  SetEtcdRole: { request: SetEtcdRoleRequest; response: SetEtcdRoleResponse }
  SetEtcdUser: { request: SetEtcdUserRequest; response: SetEtcdUserResponse }
  ShareEtcdSnapshot: { request: ShareEtcdSnapshotRequest; response: ShareEtcdSnapshotResponse }
  SignOutWebIdentity: { request: SignOutWebIdentityRequest; response: SignOutWebIdentityResponse }
  StartEtcdMigration: { request: StartEtcdMigrationRequest; response: StartEtcdMigrationResponse }
  TestUserAccess: { request: TestUserAccessRequest; response: TestUserAccessResponse }
  UndoEtcdKeys: { request: UndoEtcdKeysRequest; response: UndoEtcdKeysResponse }
  UpdateAccessKey: { request: UpdateAccessKeyRequest; response: UpdateAccessKeyResponse }
  UpdateAssumeRolePolicy: { request: UpdateAssumeRolePolicyRequest; response: UpdateAssumeRolePolicyResponse }
  UpdatePolicy: { request: UpdatePolicyRequest; response: UpdatePolicyResponse }
  UpdateUser: { request: UpdateUserRequest; response: UpdateUserResponse }
  UpgradeEtcdInstance: { request: UpgradeEtcdInstanceRequest; response: UpgradeEtcdInstanceResponse }
  VerifyEtcdArchive: { request: VerifyEtcdArchiveRequest; response: VerifyEtcdArchiveResponse }
  VerifyEtcdSnapshot: { request: VerifyEtcdSnapshotRequest; response: VerifyEtcdSnapshotResponse }
  WakeEtcdInstance: { request: WakeEtcdInstanceRequest; response: WakeEtcdInstanceResponse }
}
