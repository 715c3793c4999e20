//! The only list of actions, and lookups in it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::LazyLock;

use crate::{Action, ActionInfo, FieldInfo, Product, StructInfo, info::DRY_RUN};

/// Calls `$callback! { [extra tokens] A, B, … }` with every action of [`mod@crate::actions`].
///
/// This is the only list of actions. A dispatch table is built from it:
///
/// ```
/// use cetcd_api::{Action, actions, for_each_action};
///
/// macro_rules! names {
///     ($($action:ident),* $(,)?) => {
///         &[$(<actions::$action as Action>::INFO.name),*]
///     };
/// }
/// const NAMES: &[&str] = for_each_action!(names);
/// assert_eq!(NAMES.len(), cetcd_api::actions().len());
/// ```
///
/// Tokens after the callback's name are handed on before the list: `for_each_action!(table, server => )`.
#[macro_export]
macro_rules! for_each_action {
    ($callback:ident $(, $($extra:tt)*)?) => {
        $callback! {
            $($($extra)*)?
            AbortEtcdMigration,
            AcceptEtcdDataLoss,
            AddUser,
            AddUserToGroup,
            ApproveDeviceSignIn,
            AssignEtcdInstance,
            AssumeRole,
            AssumeRoleWithWebIdentity,
            AttachEtcdCluster,
            AttachGroupPolicy,
            AttachRolePolicy,
            AttachUserPolicy,
            CancelEtcdTask,
            CheckPolicy,
            CompactEtcdHistory,
            CreateAccessKey,
            CreateDeviceSignIn,
            CreateEtcdInstance,
            CreateEtcdSilence,
            CreateEtcdSnapshot,
            CreateEtcdSnapshotPolicy,
            CreateGroup,
            CreatePolicy,
            CreateRole,
            CreateSignInCode,
            DefragmentEtcdMembers,
            DeleteAccessKey,
            DeleteEtcdArchive,
            DeleteEtcdBackups,
            DeleteEtcdInstance,
            DeleteEtcdKey,
            DeleteEtcdPrometheus,
            DeleteEtcdRole,
            DeleteEtcdSilence,
            DeleteEtcdSnapshot,
            DeleteEtcdSnapshotPolicy,
            DeleteEtcdUser,
            DeleteGroup,
            DeletePolicy,
            DeleteRole,
            DeleteUser,
            DescribeDeviceSignIn,
            DescribeEtcdArchive,
            DescribeEtcdAttachment,
            DescribeEtcdAuditLog,
            DescribeEtcdAvailableVersions,
            DescribeEtcdBackups,
            DescribeEtcdBusyKeys,
            DescribeEtcdCertificates,
            DescribeEtcdChanges,
            DescribeEtcdCharge,
            DescribeEtcdClients,
            DescribeEtcdConfiguration,
            DescribeEtcdCreatingProgress,
            DescribeEtcdCredentials,
            DescribeEtcdDeletedInstances,
            DescribeEtcdEvents,
            DescribeEtcdHealth,
            DescribeEtcdHealthSummary,
            DescribeEtcdHistory,
            DescribeEtcdInstances,
            DescribeEtcdInternet,
            DescribeEtcdKeys,
            DescribeEtcdKeyspace,
            DescribeEtcdLeases,
            DescribeEtcdMemberLog,
            DescribeEtcdMembers,
            DescribeEtcdMetrics,
            DescribeEtcdMigration,
            DescribeEtcdPrometheus,
            DescribeEtcdPrometheusAccess,
            DescribeEtcdQuota,
            DescribeEtcdRecovery,
            DescribeEtcdRegions,
            DescribeEtcdRetentionChange,
            DescribeEtcdRoles,
            DescribeEtcdSilences,
            DescribeEtcdSlowRequests,
            DescribeEtcdSnapshotDiff,
            DescribeEtcdSnapshotPolicies,
            DescribeEtcdSnapshots,
            DescribeEtcdSubnets,
            DescribeEtcdTaskSteps,
            DescribeEtcdTasks,
            DescribeEtcdUndo,
            DescribeEtcdUsage,
            DescribeEtcdUsers,
            DescribeRPCMethodList,
            DescribeRoleList,
            DetachGroupPolicy,
            DetachRolePolicy,
            DetachUserPolicy,
            DisableEtcdArchive,
            DisableEtcdAuth,
            DisableEtcdInstanceDeletionProtection,
            DisableEtcdInternet,
            DisarmEtcdAlarm,
            DowngradeEtcdInstance,
            EnableEtcdArchive,
            EnableEtcdInstanceDeletionProtection,
            EnableEtcdInternet,
            EndCallerSession,
            FinishEtcdMigration,
            GetCallerIdentity,
            GetCallerPermissions,
            GetFederationToken,
            GetGroup,
            GetPolicy,
            GetRole,
            GetSecurityLastUsed,
            GetUser,
            GrantEtcdAccess,
            HibernateEtcdInstance,
            ImportEtcdSnapshot,
            IssueEtcdCertificate,
            ListAccessKeys,
            ListAttachedGroupPolicies,
            ListAttachedRolePolicies,
            ListAttachedUserPolicies,
            ListEntitiesForPolicy,
            ListGroups,
            ListGroupsForUser,
            ListPolicies,
            ListPolicyProblems,
            ListUsers,
            ListUsersForGroup,
            ListWebIdentityRoles,
            ModifyEtcdAttachment,
            ModifyEtcdAttribute,
            ModifyEtcdConfiguration,
            ModifyEtcdKeyAccess,
            ModifyEtcdMaintenance,
            ModifyEtcdSettings,
            ModifyEtcdSnapshotPolicy,
            ModifyEtcdSnapshotRetention,
            MoveEtcdLeader,
            OpenEtcdEventStream,
            PauseEtcdInstance,
            RecordEtcdKeyImport,
            RecoverEtcdInstance,
            RedeemDeviceSignIn,
            RedeemSignInCode,
            ReleaseEtcdInstance,
            RemoveUserFromGroup,
            RenewEtcdInstance,
            ResizeEtcdInstance,
            RestartEtcdMembers,
            RestoreEtcdSnapshot,
            ResumeEtcdInstance,
            RevokeEtcdCertificate,
            RevokeEtcdLease,
            RotateEtcdCredentials,
            ScanEtcdBackups,
            SetEtcdKey,
            SetEtcdRole,
            SetEtcdUser,
            ShareEtcdSnapshot,
            SignOutWebIdentity,
            StartEtcdMigration,
            TestUserAccess,
            UndoEtcdKeys,
            UpdateAccessKey,
            UpdateAssumeRolePolicy,
            UpdatePolicy,
            UpdateUser,
            UpgradeEtcdInstance,
            VerifyEtcdArchive,
            VerifyEtcdSnapshot,
            WakeEtcdInstance,
        }
    };
}

macro_rules! infos {
    ($($action:ident),* $(,)?) => {
        &[$(<crate::actions::$action as Action>::INFO),*]
    };
}

static ACTIONS: &[&ActionInfo] = for_each_action!(infos);

/// The parameters of the actions that accept `DryRun` without declaring it.
static PARAMETERS_WITH_DRY_RUN: LazyLock<HashMap<&str, Vec<FieldInfo>>> = LazyLock::new(|| {
    let taking = ACTIONS.iter().filter(|action| action.takes_dry_run());
    taking.map(|action| (action.name, action.request.iter().copied().chain([DRY_RUN]).collect())).collect()
});

impl ActionInfo {
    /// All parameters of a request: the declared ones, and [`DRY_RUN`] if the action accepts it.
    pub fn parameters(&self) -> &'static [FieldInfo] {
        if !self.changes {
            return self.request;
        }
        PARAMETERS_WITH_DRY_RUN.get(self.name).map_or(self.request, Vec::as_slice)
    }
}

/// Every action of every service, by name.
pub fn actions() -> &'static [&'static ActionInfo] {
    ACTIONS
}

/// The action with this name or alias. The match is case-sensitive, as in Tencent Cloud.
pub fn find(name: &str) -> Option<&'static ActionInfo> {
    ACTIONS.iter().find(|action| action.name == name || action.aliases.contains(&name)).copied()
}

/// The name of each parameter of any action, at any depth.
static PARAMETER_NAMES: LazyLock<HashSet<&str>> = LazyLock::new(|| {
    let mut names = HashSet::new();
    let mut fields: Vec<&FieldInfo> = ACTIONS.iter().flat_map(|action| action.parameters()).collect();
    while let Some(field) = fields.pop() {
        names.insert(field.name);
        fields.extend(field.nested.iter().flat_map(|nested| nested.fields));
    }
    names
});

/// The name of the parameter at `path`, such as `SubnetIds` for `NewInstance.SubnetIds.0`, if an action declares it.
pub fn parameter_name(path: &str) -> Option<&'static str> {
    let name = path.rsplit('.').find(|part| part.parse::<usize>().is_err())?;
    PARAMETER_NAMES.get(name).copied()
}

/// Every structure that an action of `product` uses, by name.
pub fn structures(product: Product) -> Vec<&'static StructInfo> {
    fn collect(fields: &[crate::FieldInfo], into: &mut BTreeMap<&'static str, &'static StructInfo>) {
        for info in fields.iter().filter_map(|field| field.nested) {
            if into.insert(info.name, info).is_none() {
                collect(info.fields, into);
            }
        }
    }
    let mut found = BTreeMap::new();
    for action in ACTIONS.iter().filter(|action| action.product == product) {
        collect(action.request, &mut found);
        collect(action.response, &mut found);
    }
    found.into_values().collect()
}
