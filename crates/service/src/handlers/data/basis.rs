//! Ties the requests of a long read or change to one history. See `docs/design/history.md#long-reads-and-changes`.

use cetcd_api::{Error, refusal, structures::EtcdKeyBasis};
use cetcd_core::{Instance, InstanceId, report::suggestion::Suggestion};

use super::clusters::unresponsive_error;
use crate::{Service, steps::SuggestionExt};

impl Service {
    /// The ID that clients send back in `BasedOn`.
    pub(super) fn branch_for_basis(&self, instance: &Instance) -> Option<String> {
        Some(self.current_branch(instance)).filter(|branch| !branch.is_empty())
    }

    /// Refuses the request unless the cluster still has the history `basis`.
    pub(super) async fn require_basis(&self, instance: &Instance, basis: Option<&EtcdKeyBasis>) -> Result<(), Error> {
        if basis.is_some() {
            self.revision_on_basis(instance, basis).await?;
        }
        Ok(())
    }

    /// Like [`Self::require_basis`]. Returns a revision that the cluster has reached.
    pub(super) async fn revision_on_basis(
        &self,
        instance: &Instance,
        basis: Option<&EtcdKeyBasis>,
    ) -> Result<u64, Error> {
        self.require_recorded_basis(instance, basis)?;
        let live = Box::pin(self.live_cluster_id_and_revision(instance)).await?;
        let Some(basis) = basis else { return Ok(live.map_or(1, |(_, revision)| revision)) };
        let Some((cluster_id, revision)) = live else { return Ok(basis.revision) };

        // The status follows the cluster only at the next observation.
        let recorded_id = self.view.status(&instance.id).and_then(|status| status.cluster_id);
        if revision < basis.revision || recorded_id.is_some_and(|recorded| recorded != cluster_id) {
            return Err(replaced_error(&instance.id));
        }
        self.require_recorded_basis(instance, Some(basis))?;
        Ok(revision)
    }

    /// The part of [`Self::require_basis`] that needs no member.
    pub(super) fn require_recorded_basis(
        &self,
        instance: &Instance,
        basis: Option<&EtcdKeyBasis>,
    ) -> Result<(), Error> {
        let Some(basis) = basis else { return Ok(()) };
        let id = &instance.id;
        let status = self.view.status(id).unwrap_or_default();
        if status.branch().is_none_or(|branch| branch.id != basis.branch) {
            return Err(replaced_error(id));
        }

        let is_restoring = status.pending_restore(instance).is_some() && self.open_change_task(id).is_some();
        if basis.lasting == Some(true) && (is_restoring || status.quorum.recovery().is_some()) {
            return Err(refusal!(
                FailedOperation,
                "A restore or a forced recovery is replacing the data of the instance `{id}`. Wait until it has finished.",
                "实例 `{id}` 的数据正在被恢复或强制恢复操作替换，请等待该操作完成。"
            )
            .with_suggestion(Suggestion::Status));
        }
        Ok(())
    }

    /// Returns `None` if cetcd's user in an attached cluster may not ask for them.
    async fn live_cluster_id_and_revision(&self, instance: &Instance) -> Result<Option<(u64, u64)>, Error> {
        let Some(past) = self.past.as_deref() else { return Ok(None) };
        let through = self.member_targets(instance).await?;
        match past.live_clusters().cluster_id_and_revision(&through).await {
            Ok(live) => Ok(Some(live)),
            Err(cetcd_cluster::Error::Refused { .. }) if !instance.spec.hosting.is_hosted() => Ok(None),
            Err(error) => Err(unresponsive_error(&instance.id, &error)),
        }
    }
}

fn replaced_error(id: &InstanceId) -> Error {
    refusal!(
        FailedOperation,
        "The data of the instance `{id}` was replaced after the keys were first read, as by a restore, a forced recovery or a rollback. Start again with the present keys.",
        "首次读取这些键之后，实例 `{id}` 的数据已被替换，原因可能是恢复、强制恢复或回滚。请基于当前的键重新开始。"
    )
}
