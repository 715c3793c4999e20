//! DescribeEtcdBackups: the details of an instance's backups and backup policies.

use std::sync::Arc;

use cetcd_api::{
    Error,
    actions::{DescribeEtcdBackups, DescribeEtcdBackupsRequest, DescribeEtcdBackupsResponse},
    structures::{EtcdBackup, EtcdBackupPolicy, EtcdRestoreTransfer, Filter},
};
use cetcd_core::{
    Instance, Status,
    desired::policy::Policy,
    recorded::backup::{MemoryShortage, Origin, Snapshot},
    report::reason::{Fact, Reason},
};
use cetcd_rules::backups::only_copy::{self, OnlyCopy};
use jiff::{SignedDuration, Timestamp};

use crate::{
    Context, Handler, Service, TransferProgress,
    handlers::lookup::{self, format_api_time},
};

/// The default and the largest page size.
const DEFAULT_AND_MAX_PAGE_SIZE: (usize, usize) = (20, 100);

const NOTES_SHOWN_FOR: SignedDuration = SignedDuration::from_hours(7 * 24);

impl Handler<DescribeEtcdBackups> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdBackupsRequest,
    ) -> Result<DescribeEtcdBackupsResponse, Error> {
        let filters = request.filters.unwrap_or_default();
        let mut conditions = Vec::with_capacity(filters.len());
        for (index, filter) in filters.iter().enumerate() {
            conditions.push((filter_attribute(filter, index)?, filter.values.as_slice()));
        }
        let all = self.visible_snapshots(context, &request.instance_id)?;
        let mut found = all.clone();
        found.retain(|snapshot| {
            conditions.iter().all(|(attribute, values)| values.iter().any(|value| value == attribute(snapshot)))
        });
        let total_count = found.len() as u64;
        let page = lookup::paginate(
            found,
            request.offset,
            request.limit,
            DEFAULT_AND_MAX_PAGE_SIZE.0,
            DEFAULT_AND_MAX_PAGE_SIZE.1,
        );
        let instance = self.find_instance(context, &request.instance_id);
        let stored_policies = instance.as_ref().map_or_else(Vec::new, |instance| self.view.policies_of(&instance.id));
        let now = self.present(context);
        let stored: Vec<&Snapshot> = all.iter().map(Arc::as_ref).collect();
        let backups = page.map(|snapshot| {
            let expires_at = self.expiring_backups(&snapshot.instance, &stored).kept_until(&snapshot, now);
            let others = all.iter().map(Arc::as_ref);
            let kept = only_copy::protection(&snapshot, others, stored_policies.iter().map(Arc::as_ref), now);
            // Retention deletes nothing of a deleted instance.
            let kept = kept.filter(|_| instance.is_some());
            to_api_backup(&snapshot, self.storage.transfer_progress(&snapshot.object), kept, expires_at)
        });
        let backups = backups.collect();
        let policies = instance.as_ref().map_or_else(Vec::new, |instance| {
            stored_policies.iter().map(|policy| to_api_policy(instance, policy, context.now)).collect()
        });
        let restore = instance.as_ref().and_then(|instance| instance.spec.requests.restore.as_ref());
        let restoring = restore.and_then(|restore| {
            let transferred = self.storage.transfer_progress(&restore.id)?;
            Some(EtcdRestoreTransfer {
                instance_id: restore.source.to_string(),
                snapshot_name: restore.snapshot.clone(),
                transferred_bytes: transferred.bytes,
                expected_bytes: transferred.expected,
            })
        });
        let status = instance.as_ref().and_then(|instance| self.view.status(&instance.id));
        let restore_notes = status.map_or_default(|status| recent_restore_notes(&status, context));
        let deleted_with_instance = instance.as_ref().map(|instance| instance.spec.meta.delete_backups);
        let health = self.view.backup_storage_health();
        let failure = instance.and_then(|instance| health.failure_for(&instance, &self.view.policies_of(&instance.id)));
        let storage_msg = failure.map_or_default(|failure| failure.reason.clone());
        Ok(DescribeEtcdBackupsResponse {
            backups,
            total_count,
            policies,
            restoring,
            restore_notes,
            storage_msg,
            deleted_with_instance,
        })
    }
}

/// The notes of the last restore, unless they are old or another restore is under way.
fn recent_restore_notes(status: &Status, context: &Context) -> Vec<String> {
    let is_recent = status.restored.as_ref().is_some_and(|done| context.now.duration_since(done.at) < NOTES_SHOWN_FOR);
    let notes = status.restore_notes.facts().iter().filter(|_| is_recent && status.restore.in_progress().is_none());
    notes.map(|fact| context.language.select(Reason::from(fact.clone()).text())).collect()
}

/// The attribute that a filter compares.
fn filter_attribute(filter: &Filter, index: usize) -> Result<fn(&Snapshot) -> &str, Error> {
    match filter.name.as_str() {
        "name" => Ok(|snapshot| snapshot.name.as_str()),
        "state" => Ok(state_name),
        "policy" => Ok(|snapshot| snapshot.policy().unwrap_or_default()),
        other => Err(Error::wrong_value(other, format_args!("Filters.{index}.Name"))),
    }
}

fn state_name(snapshot: &Snapshot) -> &str {
    if snapshot.deleting {
        "deleting"
    } else if snapshot.is_missing() {
        "missing"
    } else {
        snapshot.state.as_str()
    }
}

fn to_api_backup(
    snapshot: &Snapshot,
    transferred: Option<TransferProgress>,
    kept: Option<OnlyCopy>,
    expires_at: Option<Timestamp>,
) -> EtcdBackup {
    let kept_for = kept.map(|kept| match kept.reason {
        only_copy::Reason::KeysVanished => "keys_vanished",
        only_copy::Reason::ReplacedWrites => "replaced_writes",
    });
    let origin = match snapshot.origin {
        Origin::Manual if snapshot.for_copy => "copy",
        Origin::Manual => "manual",
        Origin::Policy { .. } => "policy",
        Origin::BeforeUpgrade { .. } => "before_upgrade",
        Origin::BeforeRestore { .. } => "before_restore",
        Origin::BeforeHibernation => "before_hibernation",
        Origin::BeforeDeletion => "before_deletion",
        Origin::BeforeDrain => "before_drain",
        Origin::Import => "import",
    };
    // Omit the restore test of a missing snapshot, because its result no longer applies.
    let (contents, restore_test) =
        (snapshot.contents.as_ref(), snapshot.restore_test.as_ref().filter(|_| !snapshot.is_missing()));
    let refusal = snapshot.refusal.as_ref().map(|refusal| &refusal.reason);
    let storage_msg = refusal.or(snapshot.trouble.as_ref().map(|trouble| &trouble.reason));
    EtcdBackup {
        name: snapshot.name.clone(),
        state: state_name(snapshot).to_owned(),
        origin: origin.to_owned(),
        policy: snapshot.policy().map(str::to_owned),
        version: contents.map(|contents| contents.version.to_string()),
        revision: contents.map(|contents| contents.revision),
        keys: contents.map(|contents| contents.keys),
        size: contents.map(|contents| contents.bytes),
        stored_size: contents.map(|contents| contents.stored_bytes),
        sha256: contents.map(|contents| contents.sha256.clone()),
        transferred_bytes: transferred.map(|transferred| transferred.bytes),
        expected_bytes: transferred.and_then(|transferred| transferred.expected),
        requested_at: format_api_time(snapshot.requested_at),
        started_at: snapshot.started_at.map(format_api_time),
        ended_at: snapshot.ended_at.map(format_api_time),
        shared_with: snapshot.shared_with.iter().cloned().collect(),
        attempts: snapshot.attempts.into(),
        failed_msg: snapshot.message.clone(),
        proof_state: match restore_test {
            None => "none",
            Some(restore_test) if restore_test.passed => "passed",
            Some(_) => "failed",
        }
        .to_owned(),
        proved_at: restore_test.map(|restore_test| format_api_time(restore_test.at)),
        proof_millis: restore_test.map(|restore_test| restore_test.millis),
        proof_msg: restore_test.map_or_default(|restore_test| restore_test.message.clone()),
        location: snapshot.location.clone(),
        storage_msg: storage_msg.cloned().unwrap_or_default(),
        proof_blocked_msg: untested_reason(snapshot),
        from_archive: snapshot.rebuilt,
        adopted: snapshot.adopted,
        live_keys: snapshot.live_keys,
        kept_for: kept_for
            .or(expires_at.map(|_| if snapshot.for_copy { "copy" } else { "deletion" }))
            .map(str::to_owned),
        kept_until: kept.map(|kept| kept.until).or(expires_at).map(format_api_time),
    }
}

fn untested_reason(snapshot: &Snapshot) -> String {
    match snapshot.read_back {
        Some(MemoryShortage { needed, limit }) if snapshot.test_error.is_empty() => {
            Fact::OnlyReadBack { name: snapshot.name.clone(), needed, limit }.english()
        }
        _ => snapshot.test_error.clone(),
    }
}

fn to_api_policy(instance: &Instance, policy: &Policy, now: Timestamp) -> EtcdBackupPolicy {
    EtcdBackupPolicy {
        name: policy.name.clone(),
        backup_interval: policy.settings.interval_seconds,
        max_backup_count: policy.settings.max_count.into(),
        keep_hourly: policy.tiers.hourly.into(),
        keep_daily: policy.tiers.daily.into(),
        keep_weekly: policy.tiers.weekly.into(),
        prove_every: policy.test_every.into(),
        time_of_day: policy.time_of_day.as_ref().map(|time| time.as_str().to_owned()),
        thins_when_full: Some(policy.thins),
        last_slot: policy.last_slot.map(format_api_time),
        next_slot: format_api_time(policy.next_slot(&instance.id, instance.created_at, now)),
    }
}
