//! Turns etcd's own authentication on and off, and sets root's password.

use cetcd_core::{Status, recorded::status::AppliedPassword};
use cetcd_store::{passwords::RootPasswords, records};

use super::{Subject, required, write_status};
use crate::{Result, World};

const PASSWORD_DESCRIPTION: &str = "the root password";

/// Turns authentication on with the desired password, and records which password that is.
pub(super) async fn enable(world: &World, subject: &Subject<'_>) -> Result<()> {
    if !ensure_intent_recorded(world, subject).await? {
        return Ok(());
    }
    let passwords = load_root_passwords(world, subject).await?;
    world.admin.enable_auth(&subject.targets(), desired_password(subject, &passwords)?).await?;
    record_applied_password(world, subject).await
}

/// Turns authentication off.
pub(super) async fn disable(world: &World, subject: &Subject<'_>) -> Result<()> {
    if ensure_intent_recorded(world, subject).await? {
        world.admin.disable_auth(&subject.targets()).await?;
    }
    Ok(())
}

/// Sets root's password to the desired one, and records which password that is.
///
/// After a crash between the two steps, the cluster has the new password and the status names the old one. Both are
/// stored, so the retry can still log in as root.
pub(super) async fn set_root_password(world: &World, subject: &Subject<'_>) -> Result<()> {
    if !ensure_intent_recorded(world, subject).await? {
        return Ok(());
    }
    let passwords = load_root_passwords(world, subject).await?;
    world.admin.set_root_password(&subject.targets(), desired_password(subject, &passwords)?).await?;
    record_applied_password(world, subject).await
}

/// Returns whether the status records that this generation's change of authentication may have been applied.
///
/// If it does not, this function records that, and the next reconciliation applies the change. After a crash it is
/// unknown whether the change was applied, and a task that may have changed authentication must not be cancelled as if
/// it had not.
async fn ensure_intent_recorded(world: &World, subject: &Subject<'_>) -> Result<bool> {
    let (generation, status) = (subject.instance.value.generation, &subject.status.value);
    if status.auth_settled_for == generation {
        return Ok(true);
    }
    write_status(world, subject, &Status { auth_settled_for: generation, ..status.clone() }).await?;
    Ok(false)
}

async fn load_root_passwords(world: &World, subject: &Subject<'_>) -> Result<RootPasswords> {
    let passwords = records::root_passwords(world.store.as_ref(), &world.sealer, &subject.instance.value.id).await?;
    Ok(passwords.value)
}

fn desired_password<'a>(subject: &Subject<'_>, passwords: &'a RootPasswords) -> Result<&'a str> {
    required(
        passwords.password_of_generation(subject.instance.value.spec.cluster.auth.password_generation),
        PASSWORD_DESCRIPTION,
    )
}

async fn record_applied_password(world: &World, subject: &Subject<'_>) -> Result<()> {
    let mut status = subject.status.value.clone();
    let cluster_id = required(status.cluster_id, "the cluster's ID")?;
    let generation = subject.instance.value.spec.cluster.auth.password_generation;
    let applied = Some(AppliedPassword { cluster_id, generation });
    status.root_password = applied;
    let targets = subject.targets();
    let positions = futures::future::join_all(targets.iter().map(|target| world.admin.status(target))).await;
    // A follower may not know yet that the password's entry is committed.
    let leader = positions.into_iter().flatten().find(|found| found.leader_id == Some(found.member_id));
    status.root_password_index = Some(required(leader, "the leader's position")?.raft_index);
    write_status(world, subject, &status).await
}
