//! Asks the controller to close the open connections when a change of etcd users or roles takes access away.

use cetcd_api::{Error, refusal, values::OpenConnections};
use cetcd_core::{
    Instance, InstanceId,
    desired::narrowing::{Closing, Narrowing},
};
use cetcd_store::{Txn, records};

use crate::{Context, Service};

/// The API's word for how the instance's open connections end.
pub(crate) fn open_connections(instance: &Instance) -> OpenConnections {
    match instance.spec.closing() {
        Closing::ByEndpoint => OpenConnections::Closing,
        Closing::ByRollingRestart => OpenConnections::RollingRestart,
        Closing::AfterPause => OpenConnections::NeedsResume,
        Closing::OnRequest => OpenConnections::NeedsRestart,
    }
}

impl Service {
    /// Runs `change`, which narrows access, between two marks in the desired state.
    ///
    /// The first mark gets the connections closed after a crash or a timeout, and the second without further delay.
    /// Either is enough, and a store that refuses both must not keep the access open for new requests too.
    pub(super) async fn with_narrowing(
        &self,
        context: &Context,
        id: &InstanceId,
        change: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let before = self.mark_narrowing(context, id, true).await;
        let outcome = change.await;
        let after = self.mark_narrowing(context, id, outcome.is_err()).await;
        outcome?;

        before.or(after).map_err(|error| {
            tracing::warn!(instance = %id, %error, "cannot record that open connections must be closed");
            refusal!(
                ResourceUnavailable,
                "The change was applied, but open watches remain, because the metadata store could not record it. Once the store accepts writes, end them with `cetcd restart {id}`.",
                "变更已生效，但元数据存储未能记录该变更，因此已建立的 watch 仍未结束。请在存储恢复写入后执行 `cetcd restart {id}` 将其结束。"
            )
        })
    }

    async fn mark_narrowing(&self, context: &Context, id: &InstanceId, is_unconfirmed: bool) -> Result<(), Error> {
        self.retry_on_conflict(id.as_str(), || async {
            let _alone = self.queues.lock_instance(id.as_str()).await;
            let mut record = self.load_instance_for_change(context, id.as_str()).await?;
            let mark = &mut record.value.spec.meta.narrowing;
            *mark = Narrowing { number: mark.number + 1, is_unconfirmed };
            let txn = Txn::new().if_instance_at(id, record.revision).then(records::put_instance(&record.value));
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await
    }
}
