//! Turns restorable data into a restore that the instance accepts. Every suggested restore comes from here.

use cetcd_core::{
    Instance, Status,
    desired::migration::Migration,
    recorded::recovery::QuorumState,
    report::suggestion::{Destination, RestoreData, RestoreStep},
};

use crate::{
    backups::restorable::{Restorable, RestorePoint},
    plan::restore::would_back_up,
};

/// The records of an instance, or `None` if it was deleted.
pub type Records<'a> = Option<(&'a Instance, &'a Status)>;

/// Chooses where a restore goes: into the instance itself if cetcd may replace its data, and otherwise into a new one.
pub fn destination(records: Records<'_>) -> Destination {
    let Some((instance, status)) = records else { return Destination::New(None) };
    let spec = &instance.spec;
    let is_ours = spec.hosting.is_hosted() && Migration::while_source_remains(instance, status).is_none();
    let is_hibernated = spec.cluster.hibernate.is_some() && status.is_dormant();
    if !is_ours || is_hibernated || spec.requests.is_leaving() {
        return Destination::New(None);
    }
    // The safety backup would wait for a quorum.
    Destination::InPlace { skip_backup: status.quorum != QuorumState::Held && would_back_up(instance, status) }
}

/// The restore of exactly this data.
pub fn for_restore_point(choice: &RestorePoint, records: Records<'_>) -> RestoreStep {
    match choice {
        RestorePoint::Snapshot { name, version, .. } => {
            // A restore in place keeps the etcd version. A new instance gets one that reads the snapshot.
            let reader = records.filter(|(instance, status)| status.version(&instance.spec).reads_data_of(version));
            RestoreStep { data: RestoreData::Snapshot(name.clone()), into: destination(reader) }
        }
        RestorePoint::Archive { timeline, point } => RestoreStep {
            data: RestoreData::Moment { timeline: timeline.clone(), index: point.index },
            into: destination(records),
        },
    }
}

/// The restore of the newest data, or `None` if nothing can be restored.
pub fn for_newest_data(found: &Restorable, records: Records<'_>) -> Option<RestoreStep> {
    let newest = found.newest.as_ref()?;
    let mut step = for_restore_point(newest, records);
    // "Latest" does not replace the data of a cluster that has it.
    if !found.is_live {
        // The newer data can still be had after `cetcd store claim`, or from the quarantine. The restore is left to be
        // refused, and the refusal explains that option.
        let has_better_way = found.may_need_claim() || found.lacks_quarantined_data();
        step.data = RestoreData::Latest { accept_loss: found.needs_acceptance() && !has_better_way };
    }
    Some(step)
}

#[cfg(test)]
mod tests {
    use cetcd_core::EtcdVersion;

    use super::*;
    use crate::{
        diagnosis::restore_step,
        testing::{at, instance, status},
    };

    fn snapshot(version: EtcdVersion) -> RestorePoint {
        RestorePoint::Snapshot { name: "nightly".to_owned(), time: at(1), revision: 5, version }
    }

    #[test]
    fn data_goes_to_a_new_instance_unless_it_fits_in_place() {
        let (mut instance, status) = (instance(3), status(3));
        let own = snapshot(instance.spec.cluster.version.clone());
        let arguments =
            |choice: &RestorePoint, records: Records<'_>| restore_step::for_restore_point(choice, records).arguments();
        assert_eq!(arguments(&own, Some((&instance, &status))), "nightly --replace");
        assert_eq!(arguments(&own, None), "nightly --new NAME");
        let later = snapshot(EtcdVersion::new(3, 6, 0));
        assert_eq!(arguments(&later, Some((&instance, &status))), "nightly --new NAME");
        instance.spec.requests.deleting = true;
        assert_eq!(arguments(&own, Some((&instance, &status))), "nightly --new NAME");
    }
}
