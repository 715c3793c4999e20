//! Settles the users and the authentication of a restored cluster, while its endpoint is still closed.

use std::collections::BTreeSet;

use cetcd_cluster::Target;
use cetcd_core::{
    InstanceId, Status,
    desired::instance::Restore,
    effects::user_step::UserStep,
    recorded::{
        access_changes::{Place, RestoredData, UsersAfterRestore},
        backup::Snapshot,
        lineage::ancestry::Source,
        status::Restoring,
    },
    report::reason::{Fact, Reason},
    security::users::UserTable,
};
use cetcd_rules::backups::replaced::{PasswordSources, UserPlan, plan_users};
use cetcd_store::{Txn, access_changes, kept_users, passwords::RootPasswords, records};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::{
    Subject, required,
    restore::{requested_restore, restore_in_progress},
};
use crate::{Result, World, error::require_committed};

const RANDOM_PASSWORD_CHARS: usize = 32;
/// etcd writes concurrent changes to its WAL together, and hashes their passwords on all cores.
const MAX_CONCURRENT_USERS: usize = 16;
/// Limits for a list of users in the status.
const MAX_LISTED_USERS: usize = 200;
const MAX_NAME_CHARS: usize = 100;

/// Gives the cluster its users, and turns authentication on if its source had it on. `serving` are the members that
/// serve it, and `next` is the status that finishes the restore. Returns what the owner has to know, and the writes that
/// go with that status.
pub(super) async fn settle(
    world: &World,
    subject: &Subject<'_>,
    snapshot: &Snapshot,
    serving: &[u32],
    next: &mut Status,
) -> Result<(Reason, Txn)> {
    let instance = &subject.instance.value;
    let (restore, begun) = (requested_restore(subject)?, restore_in_progress(subject)?);
    let targets: Vec<Target> = serving.iter().map(|ordinal| subject.target(*ordinal)).collect::<Result<_>>()?;

    let users = match (restore.restores_users, begun.replaced.has_saved_users) {
        (true, _) => UsersAfterRestore::OfBackup,
        (false, true) => UsersAfterRestore::Kept,
        (false, false) => UsersAfterRestore::Limited,
    };
    let mut changes = access_changes::get(world.store.as_ref(), &world.sealer, &instance.id).await?;
    let source = Source::from_snapshot(snapshot, restore.moment.as_deref()).unwrap_or_default();
    let end = Place::new(source.branch.as_ref(), source.revision, source.index);
    let data = RestoredData { end, shared_revision: begun.replaced.shared_revision };

    let mut notes = if users == UsersAfterRestore::Kept {
        keep_users(world, subject, serving, &targets, next).await?
    } else {
        // Setting the password again would undo a later change with etcdctl.
        if follows_applied_password(next, snapshot, restore)
            && world.admin.auth_enabled(&targets).await?
            && let (Some(applied), Some(cluster_id)) = (&mut next.root_password, next.cluster_id)
        {
            applied.cluster_id = cluster_id;
        }
        let mut ended = Reason::default();
        if users == UsersAfterRestore::Limited && changes.value.may_revive_access(&data) {
            let restored = read_restored_users(world, subject, serving).await?;
            let limited = changes.value.limit(&data, &restored);
            ended = end_access_again(world, &instance.id, &targets, &restored, &limited).await?;
        }
        ended.and(list_users(world, &targets).await)
    };

    // If the owner has asked for a state, the planner applies it before it opens the endpoint.
    let is_left_alone = instance.spec.cluster.auth.desired_state(next.observed_generation).is_none();
    if is_left_alone && had_auth(subject, begun) {
        if !world.admin.auth_enabled(&targets).await? {
            enable_auth(world, subject, &targets).await?;
            notes = notes.and(Fact::AuthTurnedOnAfterRestore { id: instance.id.to_string() });
        }
        next.auth_seen_after = Some(restore.id.clone());
    }

    let Some(branch) = next.branch().filter(|_| changes.revision > 0) else { return Ok((notes, Txn::new())) };
    changes.value.settle(&data, &branch, users);
    Ok((notes, access_changes::replace(&world.sealer, &instance.id, changes)))
}

/// Takes away the access that `restored` has beyond `limited`, and names the users and roles that had some.
async fn end_access_again(
    world: &World,
    id: &InstanceId,
    targets: &[Target],
    restored: &UserTable,
    limited: &UserTable,
) -> Result<Reason> {
    // A user whose hash differs gets a password that nobody knows.
    let plan = {
        let random = || world.entropy.lowercase_alphanumeric(RANDOM_PASSWORD_CHARS);
        plan_users(restored, limited, &PasswordSources { takes_hashes: false, root: None, random: &random })
    };
    apply_plan(world, targets, &plan).await?;

    let users =
        restored.users.iter().filter(|(name, user)| limited.users.get(*name).is_none_or(|now| now.roles != user.roles));
    let roles = restored.roles.iter().filter(|(name, role)| limited.roles.get(*name) != Some(role));
    let names: BTreeSet<&String> = users.map(|(name, _)| name).chain(roles.map(|(name, _)| name)).collect();
    let names: Vec<String> = names.into_iter().cloned().collect();
    let ended = (!names.is_empty()).then(|| Fact::AccessEndedAgain { names: list(&names) });
    let lost = &plan.lost_passwords;
    let lost = (!lost.is_empty()).then(|| Fact::FormerPasswordsEnded { names: list(lost), id: id.to_string() });
    Ok(Reason::from(ended).and(lost))
}

async fn apply_plan(world: &World, targets: &[Target], plan: &UserPlan) -> Result<()> {
    for stage in plan.stages() {
        let sequences: Vec<_> = stage.into_iter().map(|steps| apply_in_order(world, targets, steps).boxed()).collect();
        stream::iter(sequences).buffer_unordered(MAX_CONCURRENT_USERS).try_collect::<()>().await?;
    }
    Ok(())
}

/// Whether the restored data is from after the last password that cetcd gave root.
fn follows_applied_password(status: &Status, snapshot: &Snapshot, restore: &Restore) -> bool {
    let cluster_id = snapshot.contents.as_ref().map(|contents| contents.cluster_id);
    let is_same_cluster = status.root_password.is_some_and(|applied| Some(applied.cluster_id) == cluster_id);
    let source = Source::from_snapshot(snapshot, restore.moment.as_deref());
    is_same_cluster && source.zip(status.root_password_index).is_some_and(|(source, index)| source.index >= index)
}

/// Whether root had another password than this one, as after a change with etcdctl.
fn is_former_root_password(password: &str, users: &UserTable) -> bool {
    let hash = users.users.get("root").and_then(|root| root.password.as_ref());
    hash.is_some_and(|hash| bcrypt::verify(password, &hash.0).is_ok_and(|matches| !matches))
}

fn had_auth(subject: &Subject<'_>, begun: &Restoring) -> bool {
    subject.instance.value.spec.requests.expects_auth || begun.replaced.had_auth
}

/// Names the backup's users. The restore does not wait for a list that cannot be read.
async fn list_users(world: &World, targets: &[Target]) -> Option<Fact> {
    for target in targets {
        if let Ok(names) = world.admin.user_names(target).await {
            return (!names.is_empty()).then(|| Fact::UsersFromBackup { names: list(&names) });
        }
    }
    None
}

fn list(names: &[String]) -> String {
    let printable = |name: &String| name.chars().filter(|one| !one.is_control()).take(MAX_NAME_CHARS).collect();
    let mut listed: Vec<String> = names.iter().take(MAX_LISTED_USERS).map(printable).collect();
    if names.len() > listed.len() {
        listed.push(format!("… (+{})", names.len() - listed.len()));
    }
    listed.join(", ")
}

/// Replaces the backup's users and roles with the saved ones.
async fn keep_users(
    world: &World,
    subject: &Subject<'_>,
    serving: &[u32],
    targets: &[Target],
    next: &mut Status,
) -> Result<Reason> {
    let instance = &subject.instance.value;
    let store = world.store.as_ref();
    let kept = required(kept_users::get(store, &world.sealer, &instance.id).await?, "the record of the kept users")?;
    let restored = read_restored_users(world, subject, serving).await?;
    let stored = records::root_passwords(store, &world.sealer, &instance.id).await?.value;
    let takes_hashes = next.members.iter().all(|member| (member.run.version.major, member.run.version.minor) >= (3, 5));
    let root = last_root_password(subject, &stored);
    // Without client certificates, cetcd could not log in after it had given root a random password.
    let gives_up_root = !takes_hashes
        && instance.spec.cluster.security.client_cert_auth
        && root.is_some_and(|password| is_former_root_password(password, &kept));
    let plan = {
        let random = || world.entropy.lowercase_alphanumeric(RANDOM_PASSWORD_CHARS);
        let root = root.filter(|_| !gives_up_root);
        plan_users(&restored, &kept, &PasswordSources { takes_hashes, root, random: &random })
    };
    apply_plan(world, targets, &plan).await?;

    // Root has its former password again, so cetcd must not reset one that was changed with etcdctl.
    let replaced_cluster = restore_in_progress(subject)?.replaced.cluster_id;
    if let (Some(applied), Some(cluster_id)) = (&mut next.root_password, next.cluster_id)
        && Some(applied.cluster_id) == replaced_cluster
        && (takes_hashes || gives_up_root)
        && kept.auth_enabled
    {
        applied.cluster_id = cluster_id;
    }

    let id = || instance.id.to_string();
    let lost = &plan.lost_passwords;
    let lost = (!lost.is_empty()).then(|| Fact::PasswordsNotKept { names: list(lost), id: id() });
    let turned_on = (restored.auth_enabled && !kept.auth_enabled).then(|| Fact::AuthOnAsInBackup { id: id() });
    Ok(Reason::from(lost).and(turned_on))
}

async fn apply_in_order(world: &World, targets: &[Target], steps: &[UserStep]) -> Result<()> {
    for step in steps {
        world.admin.apply_user_step(targets, step).await?;
    }
    Ok(())
}

/// Reads the users from the files of the first member that can, because etcd returns no hashes.
async fn read_restored_users(world: &World, subject: &Subject<'_>, serving: &[u32]) -> Result<UserTable> {
    let read = |ordinal: u32| async move {
        // The changes of an interrupted attempt may not be in the file yet.
        world.admin.flush_database(&subject.target(ordinal)?).await?;
        Ok(world.members.read_stored_data(&subject.instance.value.id, ordinal).await?.users)
    };
    let mut outcome = required(None, "a serving member");
    for ordinal in serving {
        outcome = read(*ordinal).await;
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

/// The password that the owner last gave for root. A copy has only those of its source.
fn last_root_password<'a>(subject: &Subject<'_>, stored: &'a RootPasswords) -> Option<&'a str> {
    let desired = stored.password_of_generation(subject.instance.value.spec.cluster.auth.password_generation);
    desired.or_else(|| stored.newest_first().first().copied())
}

/// Turns authentication on. If no password is known, root gets a random one, which is stored first so that cetcd can
/// always log in.
async fn enable_auth(world: &World, subject: &Subject<'_>, targets: &[Target]) -> Result<()> {
    let id = &subject.instance.value.id;
    let mut stored = records::root_passwords(world.store.as_ref(), &world.sealer, id).await?;
    if last_root_password(subject, &stored.value).is_none() {
        stored.value.add(&world.entropy.lowercase_alphanumeric(RANDOM_PASSWORD_CHARS), None);
        let plain = zeroize::Zeroizing::new(records::encode(&stored.value));
        let key = records::root_passwords_key(id);
        let txn = Txn::new().if_instance_exists(id).replace_secret(&world.sealer, &key, &plain, stored.revision);
        require_committed(world.store.txn(txn).await?.succeeded, "the root password")?;
    }
    let password = required(last_root_password(subject, &stored.value), "the root password")?;
    Ok(world.admin.enable_auth(targets, password).await?)
}
