//! Object storage beside the simulated machine.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use cetcd_controller::backups::{BackupError, Backups, Cause, Source};
use cetcd_core::{
    EtcdVersion, InstanceId,
    backup::{Contents, RestoreTestReport, Snapshot},
};

use super::{SimEtcd, refused, time_of};
use crate::{Sim, sim::State};

/// Keeps backups where a crash does not reach them.
pub(crate) struct SimBackups(pub Sim);

/// What is stored under a name.
#[derive(Debug, Clone)]
pub(crate) struct Stored {
    /// Its record as it was stored.
    pub snapshot: Snapshot,
    /// What it holds; absent where the storing was cut off.
    pub contents: Option<Contents>,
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
        self.0.effect(format!("{what} {id}"), apply, fault).await
    }
}

fn key(snapshot: &Snapshot) -> (InstanceId, String) {
    (snapshot.instance.clone(), snapshot.object.clone())
}

#[async_trait]
impl Backups for SimBackups {
    async fn take(&self, snapshot: &Snapshot, from: &Source) -> Result<Contents, BackupError> {
        let apply = |state: &mut State| {
            let stored = state.host.stored.get(&key(snapshot)).and_then(|stored| stored.contents.clone());
            if let Some(contents) = stored {
                return Ok(contents);
            }
            let refused = |error: cetcd_etcd::Error| BackupError { reason: error.to_string(), cause: Cause::Passing };
            let (_, data) = SimEtcd::serving(state, &from.target).map_err(refused)?;
            let contents = Contents {
                version: EtcdVersion::new(3, 5, 16),
                cluster_id: data.cluster,
                revision: data.index.cast_signed(),
                keys: data.index,
                bytes: 20_512,
                stored_bytes: 4000,
                sha256: String::new(),
            };
            let whole = Stored { snapshot: snapshot.clone(), contents: Some(contents.clone()) };
            state.host.stored.insert(key(snapshot), whole);
            Ok(contents)
        };
        let half = |state: &mut State| {
            let half = Stored { snapshot: snapshot.clone(), contents: None };
            state.host.stored.entry(key(snapshot)).or_insert(half);
        };
        self.effect("store a snapshot of", &snapshot.instance, apply, half).await
    }

    async fn stored(&self, instance: &InstanceId, _bucket: Option<&str>) -> Result<Vec<Snapshot>, BackupError> {
        let apply = |state: &mut State| {
            let of_it = state.host.stored.iter().filter(|((id, _), _)| id == instance);
            let whole = of_it.filter_map(|(_, stored)| {
                let mut snapshot = stored.snapshot.clone();
                snapshot.succeed(stored.contents.clone()?, time_of(state.now));
                Some(snapshot)
            });
            Ok(whole.collect())
        };
        self.effect("list the stored snapshots of", instance, apply, |_| {}).await
    }

    async fn remove(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        let apply = |state: &mut State| {
            state.check_removal(snapshot);
            state.host.stored.remove(&key(snapshot));
            Ok(())
        };
        self.effect("remove a snapshot of", &snapshot.instance, apply, |_| {}).await
    }

    async fn collect_orphans(&self, instance: &InstanceId, _bucket: Option<&str>) -> Result<(), BackupError> {
        let apply = |state: &mut State| {
            state.host.stored.retain(|(id, _), stored| id != instance || stored.contents.is_some());
            Ok(())
        };
        self.effect("remove what is left of snapshots of", instance, apply, |_| {}).await
    }

    async fn forget(&self, instance: &InstanceId) -> Result<(), BackupError> {
        self.effect("forget the key of", instance, |_| Ok(()), |_| {}).await
    }

    async fn fetch(&self, snapshot: &Snapshot, restore: &str) -> Result<(), BackupError> {
        let apply = |state: &mut State| state.copy_to_machine(snapshot, restore).map(drop);
        self.effect("fetch a snapshot of", &snapshot.instance, apply, |_| {}).await
    }

    async fn fetched(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError> {
        let apply = |state: &mut State| state.copy_to_machine(snapshot, restore).map(|_| PathBuf::from(restore));
        self.effect("look for what was fetched for", &snapshot.instance, apply, |_| {}).await
    }

    async fn test_restore(
        &self,
        snapshot: &Snapshot,
        _: &dyn cetcd_runtime::Software,
    ) -> Result<RestoreTestReport, BackupError> {
        let apply = |state: &mut State| {
            let whole = state.host.stored.get(&key(snapshot)).is_some_and(|stored| stored.contents.is_some());
            let message = if whole { String::new() } else { "it is not there".to_owned() };
            Ok(RestoreTestReport { at: time_of(state.now), passed: whole, message, millis: 1 })
        };
        self.effect("prove a snapshot of", &snapshot.instance, apply, |_| {}).await
    }
}

/// What is in the file of the machine that [`Backups::fetched`] answered.
pub(super) fn fetched_for(state: &State, file: &Path) -> Result<Contents, cetcd_runtime::Error> {
    let known = file.to_str().and_then(|restore| state.host.fetched.get(restore));
    known.cloned().ok_or_else(|| refused(format!("read {}", file.display())))
}

impl State {
    /// What a restore makes data of: its copy, which stays when the stored one goes.
    fn copy_to_machine(&mut self, snapshot: &Snapshot, restore: &str) -> Result<Contents, BackupError> {
        if let Some(copy) = self.host.fetched.get(restore) {
            return Ok(copy.clone());
        }
        let missing = || BackupError { reason: "it is not there".to_owned(), cause: Cause::Missing };
        let stored = self.host.stored.get(&key(snapshot)).and_then(|stored| stored.contents.clone());
        let copy = stored.ok_or_else(missing)?;
        self.host.fetched.insert(restore.to_owned(), copy.clone());
        Ok(copy)
    }

    /// Only what its record says is to go is removed.
    fn check_removal(&mut self, snapshot: &Snapshot) {
        let place = (snapshot.instance.clone(), snapshot.name.clone());
        let known = self.audit.snapshots.get(&place).filter(|known| known.object == snapshot.object);
        if known.is_some_and(|known| !known.deleting) {
            self.host.violations.push(format!("the snapshot {} of {} is removed while it is listed", place.1, place.0));
        }
    }
}
