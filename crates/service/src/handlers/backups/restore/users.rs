//! Tells the caller of a dry run what a restore in place does to etcd's users, as far as cetcd has changed them.

use cetcd_api::{Code, Error, Text, text};
use cetcd_core::{
    desired::instance::Restore,
    recorded::{
        access_changes::{AccessChanges, Place, RestoredData},
        lineage::ancestry::Source,
    },
};

use super::requested::ResolvedRestore;
use crate::{
    Service,
    handlers::{
        archive::watched::add_dry_run_warning,
        data::enforcement::{MAX_LISTED_NAMES, name_list},
    },
};

impl Service {
    /// Adds the description to `outcome`, if that is a dry run that would succeed and take the backup's users.
    pub(super) async fn describe_users_in_dry_run(
        &self,
        outcome: Result<(), Error>,
        ResolvedRestore { restore, contents, .. }: &ResolvedRestore,
    ) -> Result<(), Error> {
        let error = match outcome {
            Err(error) if error.code() == Code::DryRunOperation => error,
            outcome => return outcome,
        };
        let id = &restore.source;
        let status = self.view.status(id).unwrap_or_default();
        let is_intact = self.restorable_from_records(id).is_live || status.is_asleep();
        if is_intact && !status.has_lost_history() && !restore.restores_users {
            return Err(error);
        }

        let end = self.end_of_restored_data(restore, contents.revision);
        let data = RestoredData { end, shared_revision: status.revision_before_rollback() };
        let lines = describe(&self.access_changes(id).await?.value, &data, restore.restores_users);
        Err(lines.iter().fold(error, |error, line| add_dry_run_warning(error, Some(line))))
    }

    fn end_of_restored_data(&self, restore: &Restore, revision: i64) -> Place {
        if let Some(moment) = &restore.moment {
            let archive = self.storage.archives().and_then(|archives| archives.cached_record(&restore.source));
            let timelines = archive.map_or_default(|archive| archive.summary().timelines);
            let branch = timelines.iter().find(|one| one.id == moment.timeline).and_then(|one| one.branch.as_ref());
            return Place::new(branch, revision, if moment.revision.is_none() { moment.index } else { 0 });
        }

        let snapshot = self.view.snapshots_of(&restore.source).into_iter().find(|one| one.name == restore.snapshot);
        let source = snapshot.and_then(|snapshot| Source::from_snapshot(&snapshot, None)).unwrap_or_default();
        Place::new(source.branch.as_ref(), source.revision, source.index)
    }
}

fn describe(changes: &AccessChanges, data: &RestoredData, restores_users: bool) -> Vec<Text> {
    let [users, roles] = changes.missing_from(data);
    let mut lines = Vec::new();
    if let Some(names) = subjects(&users.deleted, &roles.deleted) {
        lines.push(if restores_users {
            text!(
                [names],
                "Deleted after this backup, and back if it has them: {names}.",
                "在此备份之后被删除，若备份中存在则会恢复：{names}。"
            )
        } else {
            text!(
                [names],
                "Deleted after this backup, and deleted again by the restore: {names}.",
                "在此备份之后被删除，恢复时将再次删除：{names}。"
            )
        });
    }
    if let Some(names) = subjects(&users.recreated, &[]) {
        lines.push(if restores_users {
            text!(
                [names],
                "Deleted and created again after this backup, and back to their former password and roles: {names}.",
                "在此备份之后被删除并重新创建，将恢复原有的密码和角色：{names}。"
            )
        } else {
            text!(
                [names],
                "Deleted and created again after this backup, and without a password until you set one: {names}.",
                "在此备份之后被删除并重新创建，重新设置之前没有可用的密码：{names}。"
            )
        });
    }
    if let Some(names) = subjects(&users.narrowed, &roles.narrowed) {
        lines.push(if restores_users {
            text!(
                [names],
                "Limited after this backup, and back to their former access: {names}.",
                "在此备份之后被收回部分权限，将恢复原有权限：{names}。"
            )
        } else {
            text!(
                [names],
                "Limited after this backup, and limited again by the restore: {names}.",
                "在此备份之后被收回部分权限，恢复时将再次收回：{names}。"
            )
        });
    }
    if let Some(names) = subjects(&users.widened, &roles.widened) {
        lines.push(text!(
            [names],
            "The backup lacks later grants, so repeat them afterwards for: {names}.",
            "备份中没有此后的授权，请在恢复后重新授权：{names}。"
        ));
    }
    if let Some(names) = subjects(&users.passwords, &[]) {
        lines.push(text!([names], "Back to the password in the backup: {names}.", "将恢复为备份中的密码：{names}。"));
    }
    if changes.is_incomplete {
        lines.push(text!(
            "cetcd no longer has a record of the oldest deletions of users and roles, so check them afterwards.",
            "cetcd 已不再保留最早删除的用户和角色的记录，请在恢复后检查用户和角色。"
        ));
    }
    lines
}

/// Names users and roles. `None` if there are none.
fn subjects(users: &[String], roles: &[String]) -> Option<Text> {
    let users = users.iter().map(|name| ("user", "用户", name));
    let all: Vec<_> = users.chain(roles.iter().map(|name| ("role", "角色", name))).collect();
    let listed = all.iter().take(MAX_LISTED_NAMES).map(|(en, zh, name)| {
        let name = name_list(&[name]);
        (format!("{en} {name}"), format!("{zh} {name}"))
    });
    let more = (all.len() > MAX_LISTED_NAMES).then(|| format!("… (+{})", all.len() - MAX_LISTED_NAMES));
    let (en, zh): (Vec<_>, Vec<_>) = listed.chain(more.clone().zip(more)).unzip();
    (!all.is_empty()).then(|| Text::new(en.join(", "), zh.join("、")))
}
