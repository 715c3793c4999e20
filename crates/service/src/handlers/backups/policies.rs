//! The handlers for snapshot policies, which set the schedule and the retention that the controller follows.

use cetcd_api::{
    Effect, Error,
    actions::{
        CreateEtcdSnapshotPolicy, CreateEtcdSnapshotPolicyRequest, CreateEtcdSnapshotPolicyResponse,
        DeleteEtcdSnapshotPolicy, DeleteEtcdSnapshotPolicyRequest, DeleteEtcdSnapshotPolicyResponse,
        DescribeEtcdRetentionChange, DescribeEtcdRetentionChangeRequest, DescribeEtcdRetentionChangeResponse,
        DescribeEtcdSnapshotPolicies, DescribeEtcdSnapshotPoliciesRequest, DescribeEtcdSnapshotPoliciesResponse,
        ModifyEtcdSnapshotPolicy, ModifyEtcdSnapshotPolicyRequest, ModifyEtcdSnapshotPolicyResponse,
        ModifyEtcdSnapshotRetention, ModifyEtcdSnapshotRetentionRequest, ModifyEtcdSnapshotRetentionResponse,
    },
    refusal,
    structures::{EtcdBackupSettings, EtcdSnapshotPolicy},
};
use cetcd_core::{
    Instance, InstanceId,
    base::time_of_day::TimeOfDay,
    desired::{instance::BackupSettings, policy::Policy},
    recorded::backup::Snapshot,
};
use cetcd_rules::backups::retention;
use cetcd_store::{
    Compare, Op, Txn,
    records::{self, Record},
};
use zeroize::Zeroizing;

use crate::{
    Context, Handler, Service,
    changes::{commit::store_error, ownership::require_policy_owner},
    handlers::{
        instances::parameters::{check_bucket, parse_backup_settings},
        lookup::parse_instance_id,
    },
};

/// The most policies of an instance. Each takes its own snapshots.
const MAX_POLICIES: usize = 20;

impl Handler<CreateEtcdSnapshotPolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: CreateEtcdSnapshotPolicyRequest,
    ) -> Result<CreateEtcdSnapshotPolicyResponse, Error> {
        let name = request.snapshot_policy_name;
        check_bucket(request.backup_settings.as_ref(), "BackupSettings")?;
        let has_chosen_count = request.backup_settings.as_ref().is_some_and(|one| one.max_backup_count > 0);
        let (settings, password) = request.backup_settings.map_or_else(Default::default, parse_backup_settings);
        self.require_allowed_bucket(context, settings.cos_bucket_name.as_deref())?;
        self.change_policy(context, &request.instance_id, &name, |instance, present| {
            let id = &instance.id;
            if present.is_some() {
                return Err(already_exists_error(id, &name));
            }
            if self.view.policies_of(id).len() >= MAX_POLICIES {
                return Err(refusal!(
                    OperationDenied,
                    "The instance `{id}` has reached the limit of {MAX_POLICIES} snapshot policies. Delete one first.",
                    "实例 `{id}` 的快照策略已达 {MAX_POLICIES} 个的上限，请先删除一个。"
                ));
            }
            if self.view.snapshots_of(id).iter().any(|one| one.is_stored() && one.policy() == Some(name.as_str())) {
                context.require_effect(Effect::ADOPTS_BACKUPS, &context.instance_resource(id.as_str()))?;
            }
            let mut policy =
                Policy::new(name.clone(), settings.clone(), context.now).with_default_tiers(has_chosen_count);
            set_time_of_day(context, id, &mut policy, request.time_of_day.as_deref())?;
            let mut changes = vec![records::put_policy(id, &policy)];
            changes.extend(password.as_ref().map(|password| self.put_password(id, &name, password)));
            Ok(changes)
        })
        .await?;
        Ok(CreateEtcdSnapshotPolicyResponse {})
    }
}

impl Handler<ModifyEtcdSnapshotPolicy> for Service {
    /// Omitted or null fields keep their value, because nobody can read the password to send it again. An empty `User`
    /// removes the user and the password.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdSnapshotPolicyRequest,
    ) -> Result<ModifyEtcdSnapshotPolicyResponse, Error> {
        let (name, wanted) = (request.snapshot_policy_name, request.backup_settings);
        check_bucket(Some(&wanted), "BackupSettings")?;
        self.require_allowed_bucket(context, wanted.cos_bucket_name.as_deref())?;
        self.change_policy(context, &request.instance_id, &name, |instance, present| {
            let id = &instance.id;
            let present = present.ok_or_else(|| not_found(id, &name))?;
            let mut policy = present.clone();
            policy.set_settings(id, merge_settings(&present.settings, &wanted));
            set_time_of_day(context, id, &mut policy, request.time_of_day.as_deref())?;
            authorize_retention(context, id, present, &policy)?;
            require_policy_owner(context, instance, present, Some(&policy))?;
            let mut changes = Vec::new();
            if policy != *present {
                changes.push(records::put_policy(id, &policy));
            }
            match wanted.password.as_deref().filter(|password| !password.is_empty()) {
                _ if policy.settings.user.is_none() => {
                    changes.push(Op::delete(records::policy_password_key(id, &name)));
                }
                Some(password) => changes.push(self.put_password(id, &name, &Zeroizing::new(password.to_owned()))),
                None => {}
            }
            Ok(changes)
        })
        .await?;
        Ok(ModifyEtcdSnapshotPolicyResponse {})
    }
}

impl Handler<ModifyEtcdSnapshotRetention> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdSnapshotRetentionRequest,
    ) -> Result<ModifyEtcdSnapshotRetentionResponse, Error> {
        let name = &request.snapshot_policy_name;
        self.change_policy(context, &request.instance_id, name, |instance, present| {
            let present = present.ok_or_else(|| not_found(&instance.id, name))?;
            let mut policy = present.clone();
            for (wanted, field) in [
                (request.keep_hourly, &mut policy.tiers.hourly),
                (request.keep_daily, &mut policy.tiers.daily),
                (request.keep_weekly, &mut policy.tiers.weekly),
                (request.prove_every, &mut policy.test_every),
            ] {
                // The action's declaration limits these values to 1000.
                *field = wanted.and_then(|wanted| u32::try_from(wanted).ok()).unwrap_or(*field);
            }
            authorize_retention(context, &instance.id, present, &policy)?;
            require_policy_owner(context, instance, present, Some(&policy))?;
            Ok(if policy == *present { Vec::new() } else { vec![records::put_policy(&instance.id, &policy)] })
        })
        .await?;
        Ok(ModifyEtcdSnapshotRetentionResponse {})
    }
}

impl Handler<DescribeEtcdRetentionChange> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdRetentionChangeRequest,
    ) -> Result<DescribeEtcdRetentionChangeResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let id = &instance.id;
        let name = &request.snapshot_policy_name;
        let before: Vec<Policy> = self.view.policies_of(id).iter().map(|policy| Policy::clone(policy)).collect();

        let mut after = before.clone();
        let policy = after.iter_mut().find(|policy| policy.name == *name).ok_or_else(|| not_found(id, name))?;
        for (wanted, field) in [
            (request.max_backup_count.filter(|count| *count > 0), &mut policy.settings.max_count),
            (request.keep_hourly, &mut policy.tiers.hourly),
            (request.keep_daily, &mut policy.tiers.daily),
            (request.keep_weekly, &mut policy.tiers.weekly),
        ] {
            *field = wanted.and_then(|wanted| u32::try_from(wanted).ok()).unwrap_or(*field);
        }

        let snapshots: Vec<Snapshot> = self.view.snapshots_of(id).iter().map(|one| Snapshot::clone(one)).collect();
        let lost = retention::lost_by_change(&before, &after, &snapshots, self.present(context));
        Ok(DescribeEtcdRetentionChangeResponse { deleted_count: lost.len() as u64 })
    }
}

impl Handler<DeleteEtcdSnapshotPolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdSnapshotPolicyRequest,
    ) -> Result<DeleteEtcdSnapshotPolicyResponse, Error> {
        let name = &request.snapshot_policy_name;
        self.change_policy(context, &request.instance_id, name, |instance, present| {
            let id = &instance.id;
            require_policy_owner(context, instance, present.ok_or_else(|| not_found(id, name))?, None)?;
            Ok(vec![Op::delete(records::policy_key(id, name)), Op::delete(records::policy_password_key(id, name))])
        })
        .await?;
        Ok(DeleteEtcdSnapshotPolicyResponse {})
    }
}

impl Handler<DescribeEtcdSnapshotPolicies> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdSnapshotPoliciesRequest,
    ) -> Result<DescribeEtcdSnapshotPoliciesResponse, Error> {
        let id = parse_instance_id(&request.instance_id)?;
        let instance = self.visible_instance(context, id.as_str())?;
        let policies = self.view.policies_of(&instance.id);
        Ok(DescribeEtcdSnapshotPoliciesResponse {
            snapshot_policies: Some(policies.iter().map(|policy| to_api_policy(policy)).collect()),
        })
    }
}

impl Service {
    /// Commits the writes that `change` returns for the policy `name` of the caller's instance `id`, unless either has
    /// changed meanwhile. Without writes, nothing is committed.
    async fn change_policy(
        &self,
        context: &Context,
        id: &str,
        name: &str,
        change: impl Fn(&Instance, Option<&Policy>) -> Result<Vec<Op>, Error> + Send + Sync,
    ) -> Result<(), Error> {
        self.retry_on_conflict(id, || async {
            let _alone = self.queues.lock_instance(id).await;
            let instance = self.load_instance_for_change(context, id).await?;
            let key = records::policy_key(&instance.value.id, name);
            let present: Option<Record<Policy>> = records::get(self.store.as_ref(), &key)
                .await
                .map_err(|error| store_error("read a snapshot policy", &error))?;
            let changes = change(&instance.value, present.as_ref().map(|record| &record.value))?;
            if changes.is_empty() {
                return Ok(Some(()));
            }
            let mut txn = Txn::new()
                .if_instance_at(&instance.value.id, instance.revision)
                .when(Compare::mod_revision(key, present.map_or(0, |record| record.revision)));
            txn.then = changes;
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await
    }

    fn put_password(&self, id: &InstanceId, policy: &str, password: &Zeroizing<String>) -> Op {
        records::put_secret(&self.sealer, &records::policy_password_key(id, policy), password.as_bytes())
    }
}

fn authorize_retention(context: &Context, id: &InstanceId, before: &Policy, after: &Policy) -> Result<(), Error> {
    if retention::shortens_retention(before, after) {
        context.require_effect(Effect::SHORTENS_RETENTION, &context.instance_resource(id.as_str()))?;
    }
    Ok(())
}

/// Applies the parameter `TimeOfDay`, and checks that the policy's interval fits its time.
fn set_time_of_day(context: &Context, id: &InstanceId, policy: &mut Policy, wanted: Option<&str>) -> Result<(), Error> {
    if let Some(text) = wanted.map(str::trim) {
        let time = (!text.is_empty()).then(|| TimeOfDay::parse(text)).transpose().map_err(|_| {
            refusal!(
                InvalidParameterParam,
                "`TimeOfDay` must be a time such as `02:30`, in UTC unless a time zone such as `Asia/Shanghai` follows after a space (got `{text}`).",
                "`TimeOfDay` 必须是 `02:30` 这样的时间，默认为 UTC，也可在空格后加上 `Asia/Shanghai` 这样的时区（收到的是 `{text}`）。"
            )
        })?;
        policy.set_time_of_day(id, time, context.now);
    }

    if policy.time_of_day.is_none() || policy.runs_in_whole_days() {
        return Ok(());
    }
    let seconds = policy.interval();
    Err(refusal!(
        InvalidParameterParam,
        "A policy with a time of day needs an interval of whole days (got {seconds} s). Change `BackupSettings.BackupInterval`, or remove the time with an empty `TimeOfDay`.",
        "设置了执行时间的策略，其间隔必须是整数天（当前为 {seconds} 秒）。请修改 `BackupSettings.BackupInterval`，或将 `TimeOfDay` 置空以取消该时间。"
    ))
}

/// Returns `present` with the changes in `wanted`. An empty text clears its field.
fn merge_settings(present: &BackupSettings, wanted: &EtcdBackupSettings) -> BackupSettings {
    let positive = |number: i64| u64::try_from(number).ok().filter(|number| *number > 0);
    let text = |wanted: &Option<String>, present: &Option<String>| match wanted {
        Some(text) if text.is_empty() => None,
        Some(text) => Some(text.clone()),
        None => present.clone(),
    };
    let count = positive(wanted.max_backup_count).and_then(|count| u32::try_from(count).ok());
    BackupSettings {
        interval_seconds: positive(wanted.backup_interval).unwrap_or(present.interval_seconds),
        max_count: count.unwrap_or(present.max_count),
        user: text(&wanted.user, &present.user),
        cos_bucket_name: text(&wanted.cos_bucket_name, &present.cos_bucket_name),
    }
}

/// The policy as the API shows it. It does not even reveal whether there is a password.
fn to_api_policy(policy: &Policy) -> EtcdSnapshotPolicy {
    let settings = &policy.settings;
    EtcdSnapshotPolicy {
        name: policy.name.clone(),
        backup_settings: EtcdBackupSettings {
            backup_interval: i64::try_from(settings.interval_seconds).unwrap_or(i64::MAX),
            max_backup_count: settings.max_count.into(),
            user: settings.user.clone(),
            password: None,
            cos_bucket_name: settings.cos_bucket_name.clone(),
        },
    }
}

fn already_exists_error(id: &InstanceId, name: &str) -> Error {
    refusal!(
        FailedOperationResourceExistAlready,
        "The instance `{id}` already has a snapshot policy named `{name}`. Choose another name, or modify the existing policy.",
        "实例 `{id}` 已存在快照策略 `{name}`。请更换名称，或修改已有策略。"
    )
}

fn not_found(id: &InstanceId, name: &str) -> Error {
    refusal!(
        ResourceNotFound,
        "The instance `{id}` has no snapshot policy `{name}`.",
        "实例 `{id}` 不存在快照策略 `{name}`。"
    )
}
