//! Implements `Members` with processes on this machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{
    InstanceId,
    effects::{
        member::{LogPage, LogRange, MemberCertificates, MemberSpec},
        release::Site,
    },
    observed::{MemberData, inspection::Inspection, stored_data::StoredData},
    recorded::{backup::ExportedData, v2::V2Data},
    report::disk::Disk,
};
use cetcd_host::files::{RESERVED_BYTES, require_free_space_leaving};
use tokio::sync::broadcast;

use super::{
    Launcher, MemberToRestore, Options,
    addresses::AddressScheme,
    cgroup::Cgroups,
    changes::ExitNotifier,
    disks::{MeasuredFolder, measure_disks},
    files, kept, logs,
    member::{self, Member, StartContext, blocking},
    members_dir, quarantine, replace, space, spawn,
};
use cetcd_runtime::{Error, Members, MembersView, NewData, Placement, PlainSnapshot, Stop};

/// A running member allocates a file of this size whenever it has filled one.
const WAL_FILE_BYTES: u64 = 64_000_000;
/// Many members do not fill their files at the same time.
const MAX_SPACE_FOR_RUNNING_MEMBERS: u64 = 2_000_000_000;

/// Runs members as processes of this machine.
pub struct ProcessMembers {
    pub(super) options: Options,
    pub(super) launcher: Arc<dyn Launcher>,
    addresses: AddressScheme,
    pub(super) cgroups: Arc<Cgroups>,
    changes: Arc<ExitNotifier>,
    members: Mutex<BTreeMap<(InstanceId, u32), Arc<Member>>>,
}

impl ProcessMembers {
    /// Opens the root folder and adopts the running members. Only one `ProcessMembers` may use a folder at a time.
    pub async fn open(options: Options, launcher: Arc<dyn Launcher>) -> Result<Arc<Self>, Error> {
        let root = options.open_root().await?;
        let marked = blocking(spawn::marked_processes).await.map_err(Error::io("list the processes"))?;
        let members = Arc::new(Self {
            addresses: AddressScheme::open_async(&root, options.addresses).await?,
            cgroups: Arc::new(Cgroups::new(&options.cgroup_root, &root, options.allows_limits)),
            changes: Arc::default(),
            members: Mutex::default(),
            launcher,
            options: Options { root, ..options },
        });
        members.find_members(&marked).await?;
        let (of, log_bytes) = (Arc::downgrade(&members), members.options.log_bytes);
        cetcd_driver::spawn(logs::rotate_periodically(log_bytes, move || Some(Weak::upgrade(&of)?.log_paths())));
        Ok(members)
    }

    pub(super) fn member_handle(&self, instance: &InstanceId, ordinal: u32) -> Arc<Member> {
        let mut members = self.members();
        let member = members.entry((instance.clone(), ordinal)).or_insert_with(|| {
            let dir = self.members_dir().join(instance.as_str()).join(ordinal.to_string());
            let program = self.launcher.program_name();
            Member::new(instance, ordinal, dir, program, Arc::clone(&self.options.clock), &self.changes)
        });
        Arc::clone(member)
    }

    fn known_members(&self, instance: &InstanceId) -> Vec<Arc<Member>> {
        let members = self.members();
        members.range((instance.clone(), 0)..=(instance.clone(), u32::MAX)).map(|(_, member)| member.clone()).collect()
    }

    pub(super) fn members(&self) -> MutexGuard<'_, BTreeMap<(InstanceId, u32), Arc<Member>>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The folder for data that a restore replaced.
    fn replaced_dir(&self, instance: &InstanceId) -> PathBuf {
        self.options.root.join("replaced").join(instance.as_str())
    }

    /// The folder in which earlier releases kept snapshots from before upgrades.
    fn snapshots_dir(&self, instance: &InstanceId) -> PathBuf {
        self.options.root.join("snapshots").join(instance.as_str())
    }

    /// The folder for quarantined data.
    fn quarantine_dir(&self, instance: &InstanceId) -> PathBuf {
        quarantine::folder(&self.options.root, instance)
    }

    fn instance_dir(&self, instance: &InstanceId) -> PathBuf {
        self.members_dir().join(instance.as_str())
    }

    pub(super) fn members_dir(&self) -> PathBuf {
        members_dir(&self.options.root)
    }

    /// Returns an unused path beside the member's data, for staging new data.
    async fn prepare_staging_path(&self, instance: &InstanceId, ordinal: u32) -> Result<PathBuf, Error> {
        loop {
            let member = self.member_handle(instance, ordinal);
            let gone = member.gone.lock().await;
            if !*gone {
                return member.prepare_staging_path().await;
            }
        }
    }

    /// The free space that the running members need for their next WAL files, if `counts` accepts them.
    fn space_for_running_members(&self, counts: impl Fn(&InstanceId, u32) -> bool) -> u64 {
        let members = self.members();
        let running = members.iter().filter(|((id, ordinal), member)| counts(id, *ordinal) && member.is_running());
        (running.count() as u64 * WAL_FILE_BYTES).min(MAX_SPACE_FOR_RUNNING_MEMBERS)
    }

    fn log_paths(&self) -> Vec<PathBuf> {
        self.members().values().map(|member| member.log_path().to_owned()).collect()
    }
}

#[async_trait]
impl Members for ProcessMembers {
    async fn find_address(
        &self,
        _instance: &InstanceId,
        _ordinal: u32,
        subnet_id: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        self.addresses.find_free_placement(&self.options.networks, subnet_id, taken, self.options.internet.as_ref())
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        let tools = StartContext {
            launcher: &self.launcher,
            session_wrapper: self.options.session_wrapper.as_ref(),
            cgroups: self.options.enforces_limits.then_some(&self.cgroups),
            default_resources: self.options.default_resources,
            held_limit: self.known_members(&spec.instance).iter().find_map(|member| member.held_limit()),
        };
        loop {
            let member = self.member_handle(&spec.instance, spec.ordinal);
            let gone = member.gone.lock().await;
            // If the member was removed while we waited for the lock, loop to get a fresh handle.
            if !*gone {
                return member.ensure(spec, &tools).await;
            }
        }
    }

    async fn put_certificates(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error> {
        let Some(member) = self.members().get(&(instance.clone(), ordinal)).cloned() else { return Ok(()) };
        let gone = member.gone.lock().await;
        if *gone { Ok(()) } else { member.put_certificates(certificates).await }
    }

    async fn stop(&self, instance: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error> {
        let Some(member) = self.members().get(&(instance.clone(), ordinal)).cloned() else { return Ok(()) };
        let _changing = member.gone.lock().await;
        member.leave_freezer(&self.options.cgroup_root).await;
        member
            .stop(match stop {
                Stop::Gracefully => self.options.grace,
                Stop::AtOnce => Duration::ZERO,
            })
            .await
    }

    async fn remove(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        // Create a handle even for an unknown member, because it may have files on disk.
        let member = self.member_handle(instance, ordinal);
        let mut gone = member.gone.lock().await;
        if *gone {
            return Ok(());
        }
        member.remove(&self.cgroups).await?;
        *gone = true;
        self.members().remove(&(instance.clone(), ordinal));
        Ok(())
    }

    async fn find_v2_data(&self, instance: &InstanceId, ordinal: u32) -> Result<V2Data, Error> {
        let data = member::paths(&self.members_dir().join(instance.as_str()).join(ordinal.to_string())).data;
        let failed = Error::io(format!("read {}", data.display()));
        let launcher = Arc::clone(&self.launcher);
        blocking(move || launcher.find_v2_data(&data)).await.map_err(failed)
    }

    async fn examine_data_dir(&self, instance: &InstanceId, ordinal: u32) -> Result<MemberData, Error> {
        let data = member::paths(&self.members_dir().join(instance.as_str()).join(ordinal.to_string())).data;
        let failed = Error::io(format!("read {}", data.display()));
        let launcher = Arc::clone(&self.launcher);
        blocking(move || launcher.examine_data_dir(&data)).await.map_err(failed)
    }

    async fn read_stored_data(&self, instance: &InstanceId, ordinal: u32) -> Result<StoredData, Error> {
        let data = member::paths(&self.instance_dir(instance).join(ordinal.to_string())).data;
        let failed = Error::io(format!("read {}", data.display()));
        let launcher = Arc::clone(&self.launcher);
        blocking(move || launcher.read_stored_data(&data)).await.map_err(failed)
    }

    async fn inspect_process(&self, instance: &InstanceId, ordinal: u32) -> Result<Option<Inspection>, Error> {
        let Some(member) = self.members().get(&(instance.clone(), ordinal)).cloned() else { return Ok(None) };
        Ok(member.inspect(&self.options.cgroup_root).await)
    }

    async fn read_database(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        offset: u64,
    ) -> Result<cetcd_runtime::DatabasePart, Error> {
        if self.members().get(&(instance.clone(), ordinal)).is_some_and(|member| member.is_running()) {
            return Err(Error::StillRunning { member: instance.member_name(ordinal) });
        }
        let data = member::paths(&self.instance_dir(instance).join(ordinal.to_string())).data;
        let failed = Error::io(format!("read the database in {}", data.display()));
        let launcher = Arc::clone(&self.launcher);
        blocking(move || launcher.read_database(&data, offset)).await.map_err(failed)
    }

    async fn remove_defrag_leftovers(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        let data = member::paths(&self.members_dir().join(instance.as_str()).join(ordinal.to_string())).data;
        let failed = Error::io(format!("remove temporary files in {}", data.display()));
        blocking(move || space::remove_leftovers(&data)).await.map_err(failed)
    }

    async fn read_log(&self, instance: &InstanceId, ordinal: u32, range: LogRange) -> Result<LogPage, Error> {
        let Some(member) = self.members().get(&(instance.clone(), ordinal)).cloned() else {
            return Ok(LogPage::default());
        };
        let failed = Error::io(format!("read {}", member.log_path().display()));
        blocking(move || logs::read_page(member.log_path(), range)).await.map_err(failed)
    }

    async fn quarantine(&self, instance: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error> {
        let Some(member) = self.members().get(&(instance.clone(), ordinal)).cloned() else { return Ok(()) };
        let _changing = member.gone.lock().await;
        member.quarantine(self.quarantine_dir(instance), label).await
    }

    async fn export_quarantined(&self, instance: &InstanceId, name: &str, into: &Path) -> Result<ExportedData, Error> {
        let (folder, of) = (self.quarantine_dir(instance), self.instance_dir(instance));
        let failed = Error::io(format!("copy {name} from {}", folder.display()));
        let (name, into) = (name.to_owned(), into.to_owned());
        let launcher = Arc::clone(&self.launcher);
        blocking(move || launcher.export_data(&quarantine::find(&folder, &of, &name)?, &into)).await.map_err(failed)
    }

    async fn drop_quarantined(&self, instance: &InstanceId, name: &str) -> Result<(), Error> {
        let (folder, name) = (self.quarantine_dir(instance), name.to_owned());
        let failed = Error::io(format!("remove {name} from {}", folder.display()));
        let of = self.instance_dir(instance);
        blocking(move || {
            quarantine::remove(&folder, &name)?;
            kept::folders(&of, kept::QUARANTINED_DIR)?.iter().try_for_each(|folder| quarantine::remove(folder, &name))
        })
        .await
        .map_err(failed)
    }

    async fn stage_restored_data(
        &self,
        instance: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error> {
        let mut to_make = Vec::with_capacity(members.len());
        for new in members {
            let (name, data) =
                (instance.member_name(new.ordinal), self.prepare_staging_path(instance, new.ordinal).await?);
            to_make.push(MemberToRestore { name, new: new.clone(), data });
        }
        let (file, of) = (from.file.clone(), self.instance_dir(instance));
        let dirs: Vec<PathBuf> = members.iter().map(|new| of.join(new.ordinal.to_string())).collect();
        let needed_by_others = self.space_for_running_members(|id, ordinal| {
            id != instance || members.iter().all(|new| new.ordinal != ordinal)
        });
        let reserve = if members.iter().any(|new| new.may_use_reserve) { needed_by_others } else { RESERVED_BYTES };
        blocking(move || replace::check_space(&file, &dirs, reserve)).await.map_err(Error::from_space_check)?;
        let made = self.launcher.restore_data_dirs(from, to_make).await;
        made.map_err(|error| Error::Data { instance: instance.clone(), reason: error.to_string() })
    }

    async fn swap_in_staged_data(&self, instance: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        loop {
            let member = self.member_handle(instance, ordinal);
            let gone = member.gone.lock().await;
            if !*gone {
                return member.replace_data(self.replaced_dir(instance), token).await;
            }
        }
    }

    async fn drop_staged(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        let Some(member) = self.members().get(&(instance.clone(), ordinal)).cloned() else { return Ok(()) };
        let _changing = member.gone.lock().await;
        member.drop_staged().await
    }

    async fn drop_replaced(&self, instance: &InstanceId) -> Result<(), Error> {
        let dir = self.replaced_dir(instance);
        let failed = Error::io(format!("remove {}", dir.display()));
        let of = self.instance_dir(instance);
        blocking(move || {
            files::remove_tree(&dir)?;
            let folders = kept::folders(&of, kept::REPLACED_DIR)?;
            folders.iter().filter(|folder| folder.exists()).try_for_each(|folder| files::remove_tree(folder))
        })
        .await
        .map_err(failed)
    }

    async fn observe(&self, instance: &InstanceId) -> Result<MembersView, Error> {
        if self.is_released(instance).await {
            return Ok(MembersView { released: true, ..MembersView::default() });
        }
        let unlisted = self.find_new_members(instance).await?;
        let mut members = Vec::new();
        for member in self.known_members(instance) {
            member.review_held_limit(&self.cgroups).await;
            members.push(member.observe(&self.launcher, &self.options.cgroup_root).await);
        }
        let (folder, root) = (self.quarantine_dir(instance), self.options.root.clone());
        let of = self.instance_dir(instance);
        let quarantine = blocking(move || Ok(quarantine::list_all_copies(&folder, &root, &of))).await;
        let quarantine = quarantine.map_err(Error::io("read the quarantine"))?;
        Ok(MembersView { members, unlisted, quarantine, released: false })
    }

    async fn clean_up_instance(&self, instance: &InstanceId) -> Result<(), Error> {
        let (launcher, id) = (Arc::clone(&self.launcher), instance.clone());
        blocking(move || launcher.stop_jobs(&id)).await.map_err(Error::io(format!("stop the jobs of {instance}")))?;
        for dir in [self.snapshots_dir(instance), self.quarantine_dir(instance)] {
            let failed = Error::io(format!("remove {}", dir.display()));
            blocking(move || files::remove_tree(&dir)).await.map_err(failed)?;
        }
        self.drop_replaced(instance).await?;
        let of = self.instance_dir(instance);
        let failed = Error::io(format!("remove {}", of.display()));
        blocking(move || kept::remove_kept_data(&of)).await.map_err(failed)
    }

    async fn standalone_setup(&self, spec: &MemberSpec, _subnet_id: &str) -> Result<Site, Error> {
        self.standalone_process(spec).await.map(Site::Process)
    }

    async fn release(&self, instance: &InstanceId) -> Result<(), Error> {
        self.mark_released(instance).await
    }

    async fn require_room_for_members(&self, count: u32, bytes: u64) -> Result<(), Error> {
        let reserve = self.space_for_running_members(|_, _| true);
        let needed = u64::from(count).saturating_mul(bytes.saturating_add(replace::WAL_BYTES));
        let root = self.options.root.clone();
        if reserve == 0 {
            return Ok(());
        }
        blocking(move || require_free_space_leaving(&root, needed, reserve)).await.map_err(Error::from_space_check)
    }

    async fn disks(&self) -> Result<Vec<Disk>, Error> {
        let data = MeasuredFolder { holds: "data", path: self.options.root.clone(), may_be_read_only: false };
        blocking(move || Ok(measure_disks(&[data]))).await.map_err(Error::io("measure the disks"))
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}
