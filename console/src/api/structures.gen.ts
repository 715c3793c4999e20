// Written by `make console` from `cetcd api schema`: what this page knows of the API. Do not edit.

export interface AccessKey {
  AccessKeyId: string
  Status: string
  CreateTime: string
}

export interface AccessKeyDetail {
  AccessKeyId: string
  SecretAccessKey: string
  Status: string
  CreateTime: string
}

export interface AttachEntityOfPolicy {
  Id: string
  Name: string
  Uin: number
  RelatedType: number
  AttachmentTime: string
}

export interface AttachPolicyInfo {
  PolicyId: number
  PolicyName: string
  AddTime: string
  CreateMode: number
  PolicyType: string
  Remark: string
}

export interface AttachedPolicyOfRole {
  PolicyId: number
  PolicyName: string
  AddTime: string
  PolicyType: string
  CreateMode: number
  Description: string
}

export interface ChargePrepaidConfig {
  Period: number
  RenewFlag: string
}

export interface Credentials {
  Token: string
  TmpSecretId: string
  TmpSecretKey: string
}

export interface Etcd {
  InstanceId: string
  Name: string
  Description?: string | null
  VpcId: string
  Version: string
  Status: string
  Members?: EtcdMember[] | null
  Endpoint?: string | null
  DeletionProtection?: boolean | null
}

export interface EtcdActivity {
  Rule: string
  Purpose: string
  Waiting: boolean
  Reason: string
  ReasonIsPause?: boolean | null
  ReasonSpans?: EtcdTextSpan[] | null
  Since: string
}

export interface EtcdAdvancedSettings {
  SecuritySettings?: EtcdSecuritySettings | null
  AutoCompactionSettings?: EtcdAutoCompactionSettings | null
  MonitorSettings?: EtcdMonitorSettings | null
  BackupSettings?: EtcdBackupSettings | null
  CustomDomains?: string | null
  CustomIPs?: string | null
}

export interface EtcdAlarm {
  Name: string
  State: string
}

export interface EtcdArchiveSpan {
  Timeline: string
  From: string
  To: string
  FirstIndex: number
  LastIndex: number
  FirstRevision: number
  LastRevision: number
}

export interface EtcdAuditDropped {
  Reason: string
  Message: string
  Count: number
  From: string
  To: string
}

export interface EtcdAuditRecord {
  Time: string
  Action: string
  Outcome: string
  Message?: string | null
  User: string
  SecretId: string
  Region: string
  SourceIp: string
  Decided?: string | null
  Parameters?: string | null
  Milliseconds: number
  Request: string
  UserName?: string | null
  InstanceId?: string | null
  DryRun?: boolean | null
  Actor?: string | null
  ActorId?: string | null
  Truncated?: boolean | null
  Withheld?: boolean | null
  ActorName?: string | null
  InstanceName?: string | null
  KeyName?: string | null
  KeyIsPrefix?: boolean | null
}

export interface EtcdAutoCompactionSettings {
  AutoCompactionMode: string | null
  AutoCompactionRetention: string | null
}

export interface EtcdBackup {
  Name: string
  State: string
  Origin: string
  Policy?: string | null
  Version?: string | null
  Revision?: number | null
  Keys?: number | null
  Size?: number | null
  StoredSize?: number | null
  Sha256?: string | null
  TransferredBytes?: number | null
  ExpectedBytes?: number | null
  RequestedAt: string
  StartedAt?: string | null
  EndedAt?: string | null
  SharedWith: string[]
  Attempts: number
  FailedMsg: string
  ProofState: string
  ProvedAt?: string | null
  ProofMillis?: number | null
  ProofMsg: string
  Location?: string | null
  StorageMsg: string
  ProofBlockedMsg: string
  FromArchive: boolean
  Adopted: boolean
  LiveKeys?: number | null
  KeptFor?: string | null
  KeptUntil?: string | null
}

export interface EtcdBackupPolicy {
  Name: string
  BackupInterval: number
  MaxBackupCount: number
  KeepHourly: number
  KeepDaily: number
  KeepWeekly: number
  ProveEvery: number
  ThinsWhenFull?: boolean | null
  TimeOfDay?: string | null
  LastSlot?: string | null
  NextSlot: string
}

export interface EtcdBackupSettings {
  BackupInterval: number | null
  MaxBackupCount: number | null
  User?: string | null
  Password?: string | null
  CosBucketName?: string | null
}

export interface EtcdCa {
  Source: string
  Subject: string
  Fingerprint: string
  ChainFingerprint: string
  ExpiresAt: string
}

export interface EtcdCaInput {
  Certificate: string
  Key: string
  Root?: string | null
}

export interface EtcdCertificate {
  SerialNumber: string
  CommonName: string
  IssuedAt: string
  ExpiresAt: string
  State: string
  IssuedBy?: string | null
}

export interface EtcdChange {
  Id: string
  Timeline: string
  Time?: string | null
  FirstRevision: number
  LastRevision: number
  Scope: string
  Users: string[]
  Callers?: string[] | null
  Tools: string[]
  Summary: string
  CreatedCount: number
  UpdatedCount: number
  DeletedCount: number
  ChangeCount: number
  Running: boolean
  RolledBack?: boolean | null
}

export interface EtcdClient {
  Address?: string | null
  Connections: number
  BytesInPerSecond: number
  BytesOutPerSecond: number
}

export interface EtcdCondition {
  Type: string
  Holds: boolean
  Reason: string
  ReasonIsPause?: boolean | null
  ReasonSpans?: EtcdTextSpan[] | null
  Since: string
  Advice: string
  NextStep?: EtcdNextStep | null
  CausedBy?: string | null
  Title?: string | null
  Planned?: boolean | null
}

export interface EtcdCredential {
  CACert?: string | null
  Cert?: string | null
  Key?: string | null
}

export interface EtcdDeletedInstance {
  InstanceId: string
  Name?: string | null
  LastBackupAt?: string | null
  Restore?: EtcdRestoreStep | null
  KeptUntil?: string | null
  QuarantinedIn?: string | null
  QuarantineMsg: string
  QuarantineSteps?: string[] | null
  DeletedAt?: string | null
}

export interface EtcdEvent {
  EventId: string
  Time: string
  StartTime?: string | null
  Count?: number | null
  Type: string
  Level: string
  Message: string
  MessageSpans?: EtcdTextSpan[] | null
  Reason: string
  ReasonIsPause?: boolean | null
  ReasonSpans?: EtcdTextSpan[] | null
  Member: string
  TaskId: string
}

export interface EtcdHealthSummary {
  InstanceId: string
  Healthy: boolean
  State?: string | null
  Severity: string
  Trouble: string
  Reason: string
  ReasonIsPause?: boolean | null
  ReasonSpans?: EtcdTextSpan[] | null
  NextCommand: string
  NextStep?: EtcdNextStep | null
  LastBackupAt?: string | null
  DatabaseSize?: number | null
  StaleSince?: string | null
  PublicEndpoint?: string | null
  Hibernation?: string | null
  Owner?: EtcdOwner | null
}

export interface EtcdHistoryCoverage {
  Indexing: boolean
  Progress?: EtcdReadProgress | null
  Earliest?: string | null
  Latest?: string | null
  Warnings: string[]
}

export interface EtcdImport {
  SnapshotName: string
  SourceVersion?: string | null
  EtcdVersion: string
  Revision: number
  Keys?: number | null
  FilesLeftOut?: string[] | null
  FilesLeftOutCount?: number | null
  Size: number
  Warnings: EtcdImportWarning[]
}

export interface EtcdImportWarning {
  Code: string
  Message: string
}

export interface EtcdImportedKeys {
  SkippedKeys: string[]
  Revisions: number[]
  ChangeId?: string | null
  KeyCount: number
}

export interface EtcdKey {
  Key: string
  Encoded: string
  Version: number
  CreateRevision: number
  ModRevision: number
  Lease?: string | null
  Value?: string | null
  ValueEncoding?: string | null
  ValueSize?: number | null
  Truncated?: boolean | null
  Object?: EtcdKubernetesObject | null
}

export interface EtcdKeyBasis {
  Branch: string
  Revision: number
  Lasting?: boolean | null
}

export interface EtcdKeyChange {
  Time: string
  NotBefore: string
  Timeline: string
  Index?: number | null
  Revision: number
  Operation: string
  MarksDeletion: boolean
  RolledBack?: boolean | null
  Cause: string
  Key: string
  Encoded: string
  Object?: string | null
  Namespace?: string | null
  User?: string | null
  PossibleUsers: string[]
  Caller?: string | null
  LeaseId?: string | null
  Value?: EtcdValue | null
  Previous?: EtcdValue | null
}

export interface EtcdKeyDeletion {
  Key: string
  ModRevision: number
}

export interface EtcdKeyDifference {
  Key: string
  Change: string
  Previous?: EtcdValue | null
  Value?: EtcdValue | null
}

export interface EtcdKeyRange {
  Start: string
  End?: string | null
}

export interface EtcdKeyUndo {
  Key: string
  Operation: string
  SkipReason?: string | null
  Current?: EtcdValue | null
  Wanted?: EtcdValue | null
}

export interface EtcdKeyWrite {
  Key: string
  Content: string
  ModRevision: number
}

export interface EtcdKeyspace {
  Revision: number
  CompactRevision: number
  DatabaseBytes: number
  FreeBytes: number
  LeaseCount: number
  Usage: EtcdSpace
  Growth?: EtcdSpaceGrowth | null
  DatabaseGrowthBytes?: number | null
  Tables: EtcdSpaceTable[]
}

export interface EtcdKubernetesObject {
  Format: string
  EncryptedWith?: string | null
  Yaml?: string | null
  SecretYaml?: string | null
  Truncated: boolean
}

export interface EtcdLease {
  Lease: string
  GrantedSeconds: number
  RemainingSeconds: number
  KeyCount: number
  Keys: string[]
  EncodedKeys?: string[] | null
}

export interface EtcdMember {
  Name: string
  Version: string
  Zone: string
  Status: string
}

export interface EtcdMemberState {
  Name: string
  EtcdName?: string | null
  Zone: string
  Status: string
  Endpoint: string
  Role?: string | null
  Version?: string | null
  RaftTerm?: number | null
  RaftIndex?: number | null
  Lag?: number | null
  Revision?: number | null
  DatabaseSize?: number | null
  DatabaseInUse?: number | null
  DataLost?: boolean | null
}

export interface EtcdMetricSeries {
  MetricName: string
  Unit: string
  Member: string
  Timestamps: number[]
  Values: number[]
}

export interface EtcdMigrationMember {
  Name: string
  Side: string
  MemberId: string
  Role: string
  PeerUrl: string
}

export interface EtcdMonitorSettings {
  PrometheusCreationParam?: PrometheusCreationParam | null
  ExistedPrometheusInstanceId?: string | null
}

export interface EtcdNextStep {
  Kind: string
  TaskId?: string | null
  Restore?: EtcdRestoreStep | null
  Phrase: string
  Remark: string
  Spans?: EtcdTextSpan[] | null
}

export interface EtcdOption {
  Name: string
  Value: string
}

export interface EtcdOwner {
  Namespace: string
  Name?: string | null
  Retained: boolean
}

export interface EtcdPastRestore {
  Position: number
  Time: string
  SnapshotName: string
  Revision: number
  Summary: string
  SummarySpans?: EtcdTextSpan[] | null
}

export interface EtcdPeerCredentials {
  Ca: string
  Certificate?: string | null
  Key: string
}

export interface EtcdPermission {
  Type: string
  Key: string
  Scope?: string | null
  RangeEnd?: string | null
  Encoding?: string | null
}

export interface EtcdPermissionBypass {
  Version: string
  FixedVersion: string
  Advice: string
}

export interface EtcdPointInTime {
  Time?: string | null
  Latest?: boolean | null
  Index?: number | null
  Revision?: number | null
  BeforeDeleteOf?: string | null
  Timeline?: string | null
}

export interface EtcdPrometheus {
  PrometheusId: string
  Status: string
  Reason: string
  Url?: string | null
  GrafanaUrl?: string | null
  GrafanaReason: string
  SubnetId?: string | null
  DataRetention?: number | null
  External: boolean
  Watched?: EtcdPrometheusWatched[] | null
}

export interface EtcdPrometheusWatched {
  InstanceId: string
  Members: number
  Read: number
  Reason: string
}

export interface EtcdReadProgress {
  Step: string
  Done: number
  Total?: number | null
}

export interface EtcdRecoveryOmission {
  Kind: string
  Message: string
  MessageSpans?: EtcdTextSpan[] | null
  Blocking: boolean
}

export interface EtcdRecoveryPoint {
  Source: string
  SnapshotName: string
  Timeline: string
  Index: number
  Revision: number
  Time: string
}

export interface EtcdReleaseFile {
  Path: string
  Content: string
}

export interface EtcdResources {
  CpuRequest?: string | null
  CpuLimit?: string | null
  MemoryRequest?: string | null
  MemoryLimit?: string | null
}

export interface EtcdRestoreStep {
  SnapshotName?: string | null
  Timeline?: string | null
  Index?: number | null
  AcceptLoss: boolean
  InPlace: boolean
  SkipBackup: boolean
  NewName?: string | null
}

export interface EtcdRestoreTarget {
  Name: string
  Region?: string | null
  VpcId?: string | null
  ServiceSubnetId?: string | null
  SubnetIds?: string[] | null
  EtcdVersion?: string | null
  Size?: number | null
  DiskSize?: number | null
  Archive?: boolean | null
  CustomDomains?: string | null
  CustomIPs?: string | null
  MaxRequestBytes?: number | null
  MaxTxnOps?: number | null
  SnapshotCount?: number | null
  HeartbeatInterval?: number | null
  ElectionTimeout?: number | null
  LeaseCheckpoints?: boolean | null
  StorageClass?: string | null
  PodSettings?: string | null
  ClientCa?: EtcdCaInput | null
  Options?: EtcdOption[] | null
}

export interface EtcdRestoreTransfer {
  InstanceId: string
  SnapshotName: string
  TransferredBytes: number
  ExpectedBytes?: number | null
}

export interface EtcdRole {
  Name: string
  Permissions: EtcdPermission[]
}

export interface EtcdSecuritySettings {
  Https?: boolean | null
  ClientCertAuth?: boolean | null
}

export interface EtcdSharedHost {
  Node?: string | null
  Members?: string[] | null
  LosesQuorum: boolean
  Summary: string
}

export interface EtcdSilence {
  SilenceId: string
  Condition?: string | null
  StartsAt: string
  EndsAt: string
  CreatedBy: string
  Note: string
}

export interface EtcdSlowClient {
  Address?: string | null
  Count: number
}

export interface EtcdSlowGroup {
  Operation: string
  Prefix: string
  SlowestKey: string
  Count: number
  TotalMilliseconds: number
  MaxMilliseconds: number
  MaxResponseBytes: number
  LastTime: string
  Clients: EtcdSlowClient[]
}

export interface EtcdSnapshot {
  Name: string
  Size: number
}

export interface EtcdSnapshotPolicy {
  Name: string
  BackupSettings: EtcdBackupSettings
}

export interface EtcdSpace {
  KeyCount: number
  Bytes: number
  OldRevisions: number
  OldBytes: number
  LeasedCount: number
}

export interface EtcdSpaceGrowth {
  KeyCount: number
  Bytes: number
}

export interface EtcdSpaceRow {
  Name: string
  Namespace?: string | null
  Prefix?: string | null
  GrantedSeconds?: number | null
  Usage: EtcdSpace
  Growth?: EtcdSpaceGrowth | null
}

export interface EtcdSpaceTable {
  Kind: string
  Rows: EtcdSpaceRow[]
  Rest: EtcdSpace
  MaxErrorBytes: number
}

export interface EtcdSubnet {
  VpcId: string
  SubnetId: string
  Zone: string
  ArchiveSupported?: boolean | null
  ArchiveByDefault?: boolean | null
  DefaultVersion?: string | null
}

export interface EtcdSurvivor {
  Member: string
  LogIndex: number
  Revision: number
  CompleteUntil?: string | null
  Chosen: boolean
}

export interface EtcdTaskInfo {
  TaskID: string
  TaskType: string
  ResourceID: string
  LifeState: string
  CreatedAt: string
  UpdatedAt: string
}

export interface EtcdTaskStep {
  Step: string
  LifeState: string
  StartAt?: string | null
  EndAt?: string | null
  FailedMsg?: string | null
}

export interface EtcdTextSpan {
  Kind: string
  Start: number
  End: number
  Value: string
}

export interface EtcdUndoCommand {
  Command: string
  Purpose: string
  Required: boolean
}

export interface EtcdUndoGroup {
  Kind?: string | null
  Operation: string
  SkipReason?: string | null
  Count: number
}

export interface EtcdUndoSummary {
  MatchedCount: number
  Groups: EtcdUndoGroup[]
  Notes: string[]
  SnapshotName?: string | null
  SnapshotTime?: string | null
  NeededBytes: number
  FreeBytes?: number | null
  LacksRoom: boolean
  StopsDeletion: boolean
  NeedsCheck: boolean
  RemainingCount: number
  Remaining: string[]
  LeftAloneCount: number
  Commands: EtcdUndoCommand[]
}

export interface EtcdUsage {
  Date: string
  InstanceId: string
  InstanceName: string
  MemberHours: number
  CpuHours: number
  MemoryHours: number
  DiskHours: number
  BackupHours: number
  Cost?: number | null
}

export interface EtcdUser {
  Name: string
  Roles: string[]
}

export interface EtcdValue {
  Size: number
  Content?: string | null
  Encoding?: string | null
  Truncated: boolean
  Object?: EtcdKubernetesObject | null
}

export interface EtcdWriteLoad {
  Name: string
  Puts: number
  Deletes: number
  Bytes: number
}

export interface Filter {
  Name: string
  Values: string[]
}

export interface GroupIdOfUidInfo {
  GroupId: number
  Uid?: number | null
  Uin?: number | null
}

export interface GroupInfo {
  GroupId: number
  GroupName: string
  CreateTime: string
  Remark: string
}

export interface GroupMemberInfo {
  Uid: number
  Uin: number
  Name: string
  CreateTime: string
  Remark: string
}

export interface InstanceConfig {
  Cpu: number
  Mem: number
  Size: number
}

export interface PolicyProblem {
  Kind: string
  Name: string
  Message: string
}

export interface PrometheusCreationParam {
  SubnetId: string
  DataRetention: number
  GrafanaUserName: string
  GrafanaPassword: string
}

export interface RPCMethod {
  Name: string
}

export interface RegionInstance {
  RegionName?: string | null
  RegionId?: number | null
  Status?: string | null
  FeatureGates?: string | null
  Alias?: string | null
  Remark?: string | null
}

export interface RemainingAccess {
  Type: string
  Region: string
  InstanceId: string
  Name: string
  Grantee: string
  GrantedBy?: string | null
  EndsAt?: string | null
  Rotation?: RequiredRotation | null
}

export interface RequiredRotation {
  EndOverlap: boolean
  Replace: boolean
  UserCa: boolean
  CutOff: string[]
}

export interface RoleInfo {
  RoleId: string
  RoleName: string
  PolicyDocument: string
  Description: string
  AddTime: string
  UpdateTime: string
  ConsoleLogin: number
  RoleType: string
  SessionDuration: number
  RoleArn: string
}

export interface SecretIdLastUsed {
  SecretId: string
  LastUsedDate: string
  LastSecretUsedDate: number
}

export interface StrategyInfo {
  PolicyId: number
  PolicyName: string
  AddTime: string
  Type: number
  Description: string
  CreateMode: number
  Attachments: number
  UpdateTime: string
}

export interface SubAccountInfo {
  Uin: number
  Name: string
  Uid: number
  Remark: string
  ConsoleLogin: number
  CreateTime: string
}

export interface TaskStepInfo {
  Step: string
  LifeState: string
  StartAt?: string | null
  EndAt?: string | null
  FailedMsg?: string | null
}

export interface VersionInstance {
  Name?: string | null
  Version?: string | null
  Remark?: string | null
}

export interface WebIdentityRole {
  RoleArn: string
  RoleName: string
  AccountId: string
  AccountName: string
  Description: string
}
