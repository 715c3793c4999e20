//! The warning and the refusals for a cluster with data in etcd's v2 store.

use cetcd_api::{Error, Text, refusal, text};
use cetcd_core::{
    EtcdVersion, Instance,
    desired::migration::Goal,
    recorded::v2::{FIRST_VERSION_DISCARDING_V2, V2Data},
    report::suggestion::{RestoreData, RestoreStep},
};
use cetcd_rules::diagnosis::restore_step;
use futures::future::join_all;

use crate::{Context, Service};

impl Service {
    /// Asks the attached cluster whether it has v2 data. Falls back on the last recorded check if the v2 API does not
    /// respond, or if the data is of a kind that the API may not list.
    async fn has_v2_data(&self, instance: &Instance) -> bool {
        let recorded = self.view.status(&instance.id).and_then(|status| status.v2_data);
        if matches!(recorded, Some(V2Data::Hidden | V2Data::Expiring)) {
            return true;
        }
        let urls = instance.spec.attachment().map_or_default(|attachment| attachment.endpoints.as_slice());
        let cluster = self.clusters.targets.external(instance).await;
        let targets = cluster.map_or_default(|cluster| cluster.targets(urls));
        let responses = join_all(targets.iter().map(|target| self.clusters.reader.find_v2_data(target))).await;
        let is_present = responses.into_iter().flatten().map(|data| data != V2Data::Absent).max();
        is_present.unwrap_or(recorded == Some(V2Data::Present))
    }

    /// The warning about v2 data in a migration's preflight check.
    pub(crate) async fn v2_warning(&self, context: &Context, instance: &Instance) -> Option<String> {
        let texts = Text::new(
            "The source has v2 data, which hosted members do not serve and snapshots do not contain. Move its clients to the v3 API and delete the v2 keys. Otherwise the finish needs `--discard-v2-data`.",
            "源集群中有 v2 数据：托管成员不提供这些数据，快照中也不包含。请将相关客户端切换到 v3 API 并删除 v2 键，否则完成迁移时需要 `--discard-v2-data`。",
        );
        self.has_v2_data(instance).await.then(|| context.language.select(texts.map(str::to_owned)))
    }

    /// Refuses to finish a migration if that would make v2 data unreadable.
    pub(crate) async fn require_no_v2_data(&self, context: &Context, id: &str) -> Result<(), Error> {
        let instance = self.visible_instance(context, id)?;
        let is_open = instance.spec.requests.migration.as_ref().is_some_and(|open| open.goal != Goal::Finish);
        if !is_open || !self.has_v2_data(&instance).await {
            return Ok(());
        }
        Err(refusal!(
            OperationDenied,
            "The source has v2 data, which nobody can read after the finish. Move its clients to the v3 API and delete the v2 keys, or accept their loss with `--discard-v2-data` (DiscardV2Data). v2 users and hidden keys, which begin with `_`, count too. A deletion can take a minute to be noticed.",
            "源集群中有 v2 数据，迁移完成后将无法读取。请将相关客户端切换到 v3 API 并删除 v2 键，或使用 `--discard-v2-data`（DiscardV2Data）接受这些数据的丢失。v2 用户和以 `_` 开头的隐藏键也计算在内。删除操作最多需要一分钟才会被察觉。"
        ))
    }

    /// Refuses an upgrade to 3.6 if v2 data would crash the members. With `discard`, configures the members to ignore
    /// that data instead.
    pub(crate) fn refuse_or_discard_v2_data(
        &self,
        instance: &mut Instance,
        to: &EtcdVersion,
        discard: bool,
    ) -> Result<(), Error> {
        let id = &instance.id;
        let status = self.view.status(id).filter(|status| status.has_v2_data() && to.minor == 6);
        let Some(status) = status else { return Ok(()) };
        let advice = if !discard {
            text!(
                "etcd 3.6 does not start with it. To delete it for good, add `--discard-v2-data` (DiscardV2Data).",
                "etcd 3.6 无法带着这些数据启动。若要永久删除它们，请加上 `--discard-v2-data`（DiscardV2Data）。"
            )
        } else if *to < FIRST_VERSION_DISCARDING_V2 {
            text!(
                "Only etcd {FIRST_VERSION_DISCARDING_V2} and later can discard it, so upgrade to such a version.",
                "只有 etcd {FIRST_VERSION_DISCARDING_V2} 及更高版本才能丢弃它们，请升级到这些版本。"
            )
        } else if status.v2_data == Some(V2Data::Expiring) {
            // Name the snapshot explicitly, because "latest" would select an older one if the new one failed.
            let data = RestoreData::Snapshot("without-v2".to_owned());
            let restore =
                RestoreStep { data, into: restore_step::destination(Some((&*instance, &*status))) }.command(id);
            text!(
                "Some keys have a TTL, which would crash etcd 3.6. Try again a minute after they have expired. Or stop the clients, run `cetcd snapshot create {id} without-v2` and then `{restore}`, which drops the v2 data.",
                "部分键带有 TTL，会导致 etcd 3.6 崩溃。请在它们过期一分钟后重试；或停止客户端，依次执行 `cetcd snapshot create {id} without-v2` 和 `{restore}`，以清除 v2 数据。"
            )
        } else {
            instance.spec.cluster.tuning.discards_v2_data = Some(true);
            return Ok(());
        };
        Err(refusal!(
            OperationDenied,
            [advice],
            "The instance `{id}` has v2 data from its migration. {advice}",
            "实例 `{id}` 中有迁移带来的 v2 数据。{advice}"
        ))
    }
}
