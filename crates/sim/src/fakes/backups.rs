//! The simulated backup storage.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use cetcd_backup_storage::{BackupError, Backups, Cause, LocalSnapshot, Source, Stager, TakenSnapshot};
use cetcd_cluster::Target;
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    desired::instance::{Moment, Restore},
    recorded::backup::{
        Contents, Finding, RestoreTestReport, Snapshot, TroubleKind,
        location::{LookupResult, locate_snapshot},
    },
    recorded::lineage::Branch,
};

use super::{SimEtcd, injected_io_error, timestamp_at};
use crate::{PlantedFlaw, Sim, crossings::model::Write, sim::State, storage::LOCATIONS};

/// Backup storage that survives a crash of the control plane.
pub(crate) struct SimBackups(pub Sim);

/// One stored snapshot.
#[derive(Debug, Clone)]
pub(crate) struct StoredSnapshot {
    /// Its record as it was stored.
    pub snapshot: Snapshot,
    /// Its contents. Absent if the upload was interrupted.
    pub contents: Option<Contents>,
    /// The location that has its objects; absent while they have vanished or are half copied.
    pub at: Option<&'static str>,
}

fn unavailable() -> BackupError {
    BackupError { reason: "the storage does not answer".to_owned(), cause: Cause::Passing }
}

impl SimBackups {
    async fn effect<T: Send>(
        &self,
        what: &str,
        id: &InstanceId,
        apply: impl FnMut(&mut State) -> Result<T, BackupError> + Send,
        half: impl FnOnce(&mut State) + Send,
    ) -> Result<T, BackupError> {
        let fault = |state: &mut State| {
            half(state);
            unavailable()
        };
        self.0.run_effect(format!("{what} {id}"), apply, fault).await
    }
}

fn key(snapshot: &Snapshot) -> (InstanceId, String) {
    (snapshot.instance.clone(), snapshot.object.clone())
}

/// The contents of a snapshot that is taken from the member now.
fn contents_of_member(state: &mut State, member: &Target, branch: Option<Branch>) -> Result<Contents, BackupError> {
    let refused = |error: cetcd_cluster::Error| BackupError { reason: error.to_string(), cause: Cause::Passing };
    let (_, data) = SimEtcd::serving_member(state, member).map_err(refused)?;
    // A member applies only the entries that are committed.
    let applied = data.index.min(state.host.clusters[&member.instance].acknowledged);
    state.record_snapshot(&member.instance, Write { cluster: data.cluster, number: applied });

    let cluster = &state.host.clusters[&member.instance];
    Ok(Contents {
        version: EtcdVersion::new(3, 5, 16),
        cluster_id: data.cluster,
        revision: applied.cast_signed(),
        keys: data.index.saturating_sub(cluster.oldest.unwrap_or(0).unsigned_abs()),
        bytes: 20_512,
        stored_bytes: 4000,
        sha256: String::new(),
        position: branch.map(|branch| cetcd_core::recorded::backup::Position { branch, index: data.index }),
    })
}

#[async_trait]
impl Backups for SimBackups {
    fn is_possible_clone(&self) -> bool {
        false
    }

    async fn take_snapshot(&self, snapshot: &Snapshot, from: &Source) -> Result<TakenSnapshot, BackupError> {
        self.0.slow_call(crate::jobs::SlowCallKind::Snapshot).await;
        let apply = |state: &mut State| {
            let location = state.configured_location()?;
            let stored = state.host.stored.get(&key(snapshot)).filter(|stored| stored.at == Some(location));
            if let Some(contents) = stored.and_then(|stored| stored.contents.clone()) {
                let earlier_start = stored.and_then(|stored| stored.snapshot.started_at);
                return Ok(TakenSnapshot { contents, location: location.to_owned(), earlier_start });
            }
            if state.host.storage.is_full {
                return Err(BackupError { reason: "the storage is full".to_owned(), cause: Cause::Passing });
            }
            let contents = contents_of_member(state, &from.target, from.branch.clone())?;
            let backed_up = state.host.replaced.backed_up.entry(contents.cluster_id).or_default();
            *backed_up = contents.revision.unsigned_abs().max(*backed_up);
            let whole =
                StoredSnapshot { snapshot: snapshot.clone(), contents: Some(contents.clone()), at: Some(location) };
            state.host.stored.insert(key(snapshot), whole);
            Ok(TakenSnapshot { contents, location: location.to_owned(), earlier_start: None })
        };
        let half = |state: &mut State| {
            let half = StoredSnapshot { snapshot: snapshot.clone(), contents: None, at: None };
            state.host.stored.entry(key(snapshot)).or_insert(half);
        };
        self.effect("store a snapshot of", &snapshot.instance, apply, half).await
    }

    async fn list_snapshots(&self, instance: &InstanceId, _bucket: Option<&str>) -> Result<Vec<Snapshot>, BackupError> {
        let apply = |state: &mut State| {
            let location = state.configured_location()?;
            let of_it =
                state.host.stored.iter().filter(|((id, _), stored)| id == instance && stored.at == Some(location));
            let whole = of_it.filter_map(|(_, stored)| {
                let mut snapshot = stored.snapshot.clone();
                snapshot.succeed(stored.contents.clone()?, timestamp_at(state.now));
                snapshot.location = Some(location.to_owned());
                Some(snapshot)
            });
            Ok(whole.collect())
        };
        self.effect("list the stored snapshots of", instance, apply, |_| {}).await
    }

    async fn locate(&self, snapshots: &[Snapshot]) -> Result<Vec<Finding>, BackupError> {
        let Some(first) = snapshots.first() else { return Ok(Vec::new()) };
        let apply = |state: &mut State| {
            let finding = |snapshot: &Snapshot| match (state.flaw, &snapshot.location) {
                (PlantedFlaw::AbsenceIsDamage | PlantedFlaw::TrustsSnapshotRecords, Some(recorded)) => {
                    Finding::At(recorded.clone())
                }
                _ => state.locate_snapshot(snapshot),
            };
            Ok(snapshots.iter().map(finding).collect())
        };
        self.effect("look for the snapshots of", &first.instance, apply, |_| {}).await
    }

    async fn read_back(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        let apply = |state: &mut State| match state.flaw {
            PlantedFlaw::TrustsSnapshotRecords => Ok(()),
            _ => state.read_snapshot(snapshot).map(drop),
        };
        self.effect("read back a snapshot of", &snapshot.instance, apply, |_| {}).await
    }

    async fn remove(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        let apply = |state: &mut State| {
            if snapshot.location.as_deref().is_some_and(|location| state.host.storage.unreadable.contains(location)) {
                return Err(unavailable());
            }
            state.check_snapshot_removal(snapshot);
            state.host.stored.remove(&key(snapshot));
            Ok(())
        };
        self.effect("remove a snapshot of", &snapshot.instance, apply, |_| {}).await
    }

    async fn remove_orphans(
        &self,
        instance: &InstanceId,
        _bucket: Option<&str>,
        _: &BTreeSet<String>,
    ) -> Result<(), BackupError> {
        let apply = |state: &mut State| {
            state.host.stored.retain(|(id, _), stored| id != instance || stored.contents.is_some());
            Ok(())
        };
        self.effect("remove what is left of snapshots of", instance, apply, |_| {}).await
    }

    async fn remove_backup_key(&self, instance: &InstanceId) -> Result<(), BackupError> {
        self.effect("forget the key of", instance, |_| Ok(()), |_| {}).await
    }

    async fn fetch(&self, snapshot: &Snapshot, restore: &str) -> Result<(), BackupError> {
        let apply = |state: &mut State| state.fetch_for_restore(snapshot, restore).map(drop);
        self.effect("fetch a snapshot of", &snapshot.instance, apply, |_| {}).await
    }

    async fn rebuild(
        &self,
        instance: &Instance,
        restore: &Restore,
        moment: &Moment,
        _: &dyn cetcd_runtime::Software,
        _: Option<&dyn Stager>,
    ) -> Result<(Snapshot, bool), BackupError> {
        let apply = |state: &mut State| Ok((state.rebuild_snapshot(instance, restore, moment)?, false));
        self.effect("replay the archive of", &instance.id, apply, |_| {}).await
    }

    async fn store_quarantined(
        &self,
        instance: &Instance,
        from: &cetcd_backup_storage::QuarantinedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        let late = from.late;
        let apply = |state: &mut State| {
            let location = state.configured_location()?;
            let copy = state.host.quarantined.get(&instance.id).and_then(|copies| copies.get(&late.copy)).copied();
            let data = copy.filter(|_| !state.host.storage.is_full).ok_or_else(unavailable)?;
            let contents = Contents {
                version: late.version.clone(),
                cluster_id: data.cluster,
                revision: data.index.cast_signed(),
                keys: data.index,
                bytes: 20_512,
                stored_bytes: 4000,
                sha256: String::new(),
                position: Some(cetcd_core::recorded::backup::Position {
                    branch: late.branch.clone(),
                    index: data.index,
                }),
            };
            state.record_snapshot(&instance.id, Write::last_in(&contents));
            let whole = StoredSnapshot {
                snapshot: late.snapshot.clone(),
                contents: Some(contents.clone()),
                at: Some(location),
            };
            state.host.stored.insert(key(&late.snapshot), whole);
            Ok(TakenSnapshot { contents, location: location.to_owned(), earlier_start: None })
        };
        self.effect("store the quarantined data of", &instance.id, apply, |_| {}).await
    }

    async fn salvage_database(
        &self,
        instance: &Instance,
        snapshot: &Snapshot,
        from: &cetcd_backup_storage::StoppedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        let apply = |state: &mut State| {
            let location = state.configured_location()?;
            let member = state.host.members.get(&(instance.id.clone(), from.ordinal));
            let readable = member.filter(|member| !member.is_running() && !state.host.storage.is_full);
            let data = readable.and_then(|member| member.data).ok_or_else(unavailable)?;
            let contents = Contents {
                version: from.version.clone(),
                cluster_id: data.cluster,
                revision: data.index.min(state.host.clusters[&instance.id].acknowledged).cast_signed(),
                keys: data.index,
                bytes: 20_512,
                stored_bytes: 4000,
                sha256: String::new(),
                position: Some(cetcd_core::recorded::backup::Position {
                    branch: from.branch.clone(),
                    index: data.index,
                }),
            };
            state.record_snapshot(&instance.id, Write::last_in(&contents));
            let whole =
                StoredSnapshot { snapshot: snapshot.clone(), contents: Some(contents.clone()), at: Some(location) };
            state.host.stored.insert(key(snapshot), whole);
            Ok(TakenSnapshot { contents, location: location.to_owned(), earlier_start: None })
        };
        self.effect("store a member's database of", &instance.id, apply, |_| {}).await
    }

    async fn save_locally(&self, member: &Target) -> Result<LocalSnapshot, BackupError> {
        self.0.slow_call(crate::jobs::SlowCallKind::Snapshot).await;
        let apply = |state: &mut State| {
            let contents = contents_of_member(state, member, None)?;
            let (file, revision) = (member.instance.to_string(), contents.revision);
            state.host.replaced.backed_up.insert(contents.cluster_id, revision.unsigned_abs());
            state.host.fetched.insert(file.clone(), contents);
            Ok(LocalSnapshot { file: file.into(), revision, folder: None })
        };
        self.effect("save a local snapshot of", &member.instance, apply, |_| {}).await
    }

    async fn fetched_file(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError> {
        let apply = |state: &mut State| state.fetch_for_restore(snapshot, restore).map(|_| PathBuf::from(restore));
        self.effect("look for what was fetched for", &snapshot.instance, apply, |_| {}).await
    }

    async fn remove_fetched_file(&self, restore: &str) -> Result<(), BackupError> {
        self.0.state().host.fetched.remove(restore);
        Ok(())
    }

    async fn test_restore(
        &self,
        snapshot: &Snapshot,
        _: &dyn cetcd_runtime::Software,
    ) -> Result<RestoreTestReport, BackupError> {
        let apply = |state: &mut State| {
            let message = match state.read_snapshot(snapshot) {
                Ok(_) => String::new(),
                Err(error) if error.cause == Cause::Missing && state.flaw == PlantedFlaw::AbsenceIsDamage => {
                    error.reason
                }
                Err(error) => return Err(error),
            };
            Ok(RestoreTestReport { at: timestamp_at(state.now), passed: message.is_empty(), message, millis: 1 })
        };
        self.effect("prove a snapshot of", &snapshot.instance, apply, |_| {}).await
    }
}

/// Returns the contents of the file that [`Backups::fetched_file`] returned.
pub(super) fn fetched_contents(state: &State, file: &Path) -> Result<Contents, cetcd_runtime::Error> {
    let known = file.to_str().and_then(|restore| state.host.fetched.get(restore));
    known.cloned().ok_or_else(|| injected_io_error(format!("read {}", file.display())))
}

impl State {
    /// The location that new snapshots go to, if it responds.
    fn configured_location(&self) -> Result<&'static str, BackupError> {
        let location = self.host.storage.configured;
        if self.host.storage.unreadable.contains(location) { Err(unavailable()) } else { Ok(location) }
    }

    /// Searches the recorded location, the configured one and all others, and passes the results to the real code.
    fn locate_snapshot(&self, snapshot: &Snapshot) -> Finding {
        let storage = &self.host.storage;
        let stored = self.host.stored.get(&key(snapshot)).filter(|stored| stored.contents.is_some());
        let sighting = |location: &str| match stored.and_then(|stored| stored.at) {
            _ if storage.unreadable.contains(location) => LookupResult::Unknown("access denied".to_owned()),
            Some(at) if at == location => LookupResult::Complete,
            None if stored.is_some() && location == storage.configured => LookupResult::NoManifest,
            _ => LookupResult::Absent,
        };
        let all = snapshot.location.as_deref().into_iter().chain([storage.configured]).chain(LOCATIONS);
        let sightings: Vec<_> = all.map(|location| (location.to_owned(), sighting(location))).collect();
        locate_snapshot(snapshot, storage.configured, &sightings)
    }

    fn read_snapshot(&self, snapshot: &Snapshot) -> Result<Contents, BackupError> {
        let contents = self.host.stored.get(&key(snapshot)).and_then(|stored| stored.contents.clone());
        match (self.locate_snapshot(snapshot), contents) {
            (Finding::At(_), Some(contents)) => Ok(contents),
            (Finding::Unusable(TroubleKind::Unreadable, _), _) => Err(unavailable()),
            _ => Err(BackupError { reason: "it is not there".to_owned(), cause: Cause::Missing }),
        }
    }

    /// Downloads a snapshot for a restore. This copy stays even if the stored one is deleted.
    fn fetch_for_restore(&mut self, snapshot: &Snapshot, restore: &str) -> Result<Contents, BackupError> {
        if let Some(copy) = self.host.fetched.get(restore) {
            return Ok(copy.clone());
        }
        let copy = self.read_snapshot(snapshot)?;
        self.host.fetched.insert(restore.to_owned(), copy.clone());
        Ok(copy)
    }

    /// Checks that a snapshot is removed only after its record is marked for deletion.
    fn check_snapshot_removal(&mut self, snapshot: &Snapshot) {
        let place = (snapshot.instance.clone(), snapshot.name.clone());
        let known = self.audit.snapshots.get(&place).filter(|known| known.object == snapshot.object);
        if known.is_some_and(|known| !known.deleting) {
            self.host.violations.push(format!("the snapshot {} of {} is removed while it is listed", place.1, place.0));
        }
    }
}
