//! Keeps new instances from filling the disk of the running ones, and names the deleted instances that take space there.

use cetcd_api::{Error, refusal};
use cetcd_core::{
    Instance, InstanceId,
    desired::instance::Spec,
    recorded::backup::Snapshot,
    report::reason::{Fact, Reason},
};

use crate::{Context, Service};

const MAX_NAMED_INSTANCES: usize = 5;

impl Service {
    /// Refuses an empty instance whose members would use the space that the others need.
    pub(super) async fn require_room(&self, context: &Context, spec: &Spec) -> Result<(), Error> {
        let vpc = self.networks.vpc(&context.region, &spec.cluster.vpc_id);
        let Some(sites) = self.sites.as_ref().filter(|_| vpc.is_some_and(|vpc| vpc.on_kubernetes().is_none())) else {
            return Ok(());
        };

        // The members of instances that were just accepted have not allocated their files yet.
        let accepted = self.view.instances_where(|instance: &Instance| instance.spec.hosting.is_process());
        let is_unplaced = |id: &InstanceId| self.view.status(id).is_none_or(|status| status.members.is_empty());
        let unplaced =
            accepted.iter().filter(|instance| is_unplaced(&instance.id) && !instance.spec.requests.is_leaving());
        let count: u32 =
            unplaced.map(|instance| &instance.spec).chain([spec]).map(|one| u32::from(one.cluster.size)).sum();

        let Some(shortage) = sites.lack_of_room(count).await else { return Ok(()) };
        let reason = Reason::quoting(&shortage).and(self.deleted_instances_holding_space(context));
        Err(refusal!(
            ResourceInsufficient,
            [reason = reason.text()],
            "The instance was not created, because its members would use the disk space that the running members need: {reason}. Free some space, or create fewer members.",
            "未创建实例，因为它的成员会占用正在运行的成员所需的磁盘空间：{reason}。请释放空间，或减少成员数量。"
        ))
    }

    /// Names the caller's deleted instances that have data on the server's disks, the largest first.
    pub(crate) fn deleted_instances_holding_space(&self, context: &Context) -> Option<Fact> {
        let measure = |id: InstanceId| {
            let snapshots = self.visible_snapshots(context, id.as_str()).ok()?;
            let in_folder = snapshots.iter().filter(|one| one.location.as_deref().is_some_and(is_folder));
            let archive = self.storage.archives().and_then(|archives| archives.cached_record(&id));
            let archive = archive.filter(|record| record.locations.iter().any(|place| is_folder(&place.name)));
            let bytes =
                in_folder.map(|one| stored_bytes(one)).sum::<u64>() + archive.map_or(0, |record| record.stored_bytes());
            let is_quarantined = self.view.kept_data(&id).is_some_and(|kept| kept.instance.spec.hosting.is_process());
            (bytes > 0 || is_quarantined).then_some((is_quarantined, bytes, id))
        };
        let visible = self.view.deleted_ids_with_backups().into_iter();
        let mut all: Vec<_> = visible
            .filter(|id| context.is_allowed_on(&context.instance_resource(id.as_str())))
            .filter_map(measure)
            .collect();
        // Quarantined data may be the only copy, so it is not the first to be given up.
        all.sort_by_key(|(is_quarantined, bytes, _)| (*is_quarantined, std::cmp::Reverse(*bytes)));

        let describe = |(is_quarantined, bytes, id): &(bool, u64, InstanceId)| {
            let kept = self.view.kept_data(id);
            let name = self
                .view
                .last_outline(id)
                .map(|outline| outline.name)
                .or_else(|| Some(kept.as_ref()?.instance.spec.meta.name.clone()));
            let place = kept.filter(|_| *is_quarantined).map_or_default(|kept| format!(" + {}", kept.place));
            format!("{} ({id}, {} MiB{place})", name.unwrap_or_default(), bytes.div_ceil(1 << 20))
        };
        let mut named: Vec<String> = all.iter().take(MAX_NAMED_INSTANCES).map(describe).collect();
        named.extend((all.len() > named.len()).then(|| format!("… (+{})", all.len() - MAX_NAMED_INSTANCES)));
        Some(Fact::DeletedInstancesHoldSpace { instances: named.join(", "), id: all.first()?.2.to_string() })
    }
}

fn is_folder(location: &str) -> bool {
    !location.contains("://") || location.starts_with("file://")
}

fn stored_bytes(snapshot: &Snapshot) -> u64 {
    snapshot.contents.as_ref().map_or(0, |contents| contents.stored_bytes)
}
