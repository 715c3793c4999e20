//! Recovers a lost quorum from the salvaged database of a member, if that is the newest data.

use cetcd_api::{
    Code, Error, Text,
    actions::{RecoverEtcdInstanceRequest, RecoverEtcdInstanceResponse},
    structures::EtcdSurvivor,
    text,
};
use cetcd_core::{desired::instance::Restore, report::suggestion::Suggestion};
use cetcd_rules::{
    backups::restorable::{Omission, is_salvaged_as_latest},
    diagnosis::causes::awaits_password,
};

use super::{describe_quorum_loss, recovery_response};
use crate::{Context, Service, steps::SuggestionExt};

impl Service {
    /// Returns `None` if the recovery is to continue with the archive or a survivor.
    pub(super) async fn recover_from_salvage(
        &self,
        context: &Context,
        request: &RecoverEtcdInstanceRequest,
    ) -> Result<Option<RecoverEtcdInstanceResponse>, Error> {
        let Some(instance) = self.find_instance(context, &request.instance_id) else { return Ok(None) };
        let (id, status) = (&instance.id, self.view.status(&instance.id).unwrap_or_default());
        let is_busy = status.pending_restore(&instance).is_some() || awaits_password(&status);
        let Some(salvage) = status.database_to_salvage().filter(|_| !is_busy) else { return Ok(None) };
        let (mut response, is_dry_run) =
            (recovery_response(context, &instance, Some(&status)), request.dry_run == Some(true));
        let (survey, _) = self.scan_backups(context, id, true).await?;
        let found = &survey.restorable;
        let is_latest = is_salvaged_as_latest(salvage, found);
        let skips = request.skip_archive == Some(true);
        // The survivor lacks writes, so continuing with it is the owner's explicit choice.
        if response.recoverable && !is_latest && (skips || found.latest().is_some_and(|data| data.moment().is_some())) {
            return Ok(None);
        }
        for survivor in response.survivors.iter_mut().flatten() {
            survivor.chosen = false;
        }
        let snapshot = survey.snapshots.iter().find(|one| Some(&one.name) == salvage.snapshot.as_ref());
        let Some(snapshot) = snapshot.filter(|_| is_latest && (skips || !found.needs_acceptance())) else {
            let reason = describe_quorum_loss(&instance, Some(&status));
            let mut texts = Text::new(reason.english() + ".", reason.chinese() + "。");
            // Without an obstacle, a backup has the database's revision already, and needs no writable storage.
            let restore =
                self.restore_step(id, found).filter(|_| salvage.snapshot.is_some() || !found.needs_acceptance());
            let instead = restore.as_ref().map(|restore| [found.summary(), restore.advice(id)]);
            for more in instead.into_iter().flatten().chain(found.blocking_omissions().map(Omission::text)) {
                texts = texts.followed_by(more);
            }
            if !is_dry_run {
                let text =
                    text!([texts], "The instance `{id}` was not recovered: {texts}", "未恢复实例 `{id}`：{texts}");
                let error = Error::new(Code::OperationDenied, text);
                return Err(restore.into_iter().map(Suggestion::Restore).fold(error, SuggestionExt::with_suggestion));
            }
            return Ok(Some(RecoverEtcdInstanceResponse {
                recoverable: false,
                reason: context.language.select(texts),
                ..response
            }));
        };
        response.recoverable = true;
        response.survivors.get_or_insert_default().push(EtcdSurvivor {
            member: id.member_name(salvage.ordinal),
            log_index: salvage.end.index,
            revision: salvage.end.revision,
            complete_until: None,
            chosen: true,
        });
        if !is_dry_run {
            let restore = Restore {
                id: self.entropy.uuid(),
                source: id.clone(),
                snapshot: snapshot.name.clone(),
                object: Some(snapshot.object.clone()),
                restores_users: false,
                // A safety backup needs a quorum.
                skip_backup: true,
                moment: None,
                recovery: Some(salvage.end.entry()),
            };
            self.restore_in_place(context, id, snapshot.contents.as_ref().ok_or_else(Error::internal)?, &restore)
                .await?;
        }
        Ok(Some(response))
    }
}
