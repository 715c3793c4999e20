//! What the API's handlers write: the same transactions as the gateway's service, without the checks of a request.

use std::net::IpAddr;

use cetcd_controller::World;
use cetcd_core::{
    Instance, InstanceId, Status, Task,
    backup::{Origin, Snapshot, SnapshotState},
    cancel::spec_without,
    instance::{BackupSettings, Internet, Resources, Restore, Security, Spec},
    internet::is_guarded,
    operation::{Operation, OperationKind},
    reason::Fact,
    task::{TaskKind, TaskState},
};
use cetcd_store::{
    Compare, Error, Op, Txn,
    records::{self, Record},
};

use ipnet::IpNet;

use crate::fakes::VERSIONS;

/// What a simulated creation asks for.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// Its ID; drawn, where it is not given.
    pub id: Option<InstanceId>,
    /// Number of members.
    pub size: u8,
    /// The oldest of the versions that there are, in place of the one in the middle.
    pub old: bool,
    /// How clients reach it.
    pub security: Security,
    /// Whether a password for backups is sealed with it.
    pub password: bool,
    /// Seconds between two backups.
    pub backup_seconds: u64,
}

const ACCOUNT: &str = "100000000001";
const REGION: &str = "ap-guangzhou";

/// Accepts a creation. `None`: another request was quicker, nothing was written.
pub async fn create(world: &World, wanted: &Wanted) -> Result<Option<InstanceId>, Error> {
    accept(world, wanted.id.clone(), spec(wanted), TaskKind::CreateInstance, wanted.password).await
}

/// Accepts a new instance that begins with a snapshot of another. `None`: that is not there, or another request was quicker.
pub async fn restore_to_new(
    world: &World,
    source: &InstanceId,
    name: &str,
    wanted: &Wanted,
) -> Result<Option<InstanceId>, Error> {
    let Some(restore) = restore_of(world, source, name).await? else { return Ok(None) };
    let spec = Spec { restore: Some(restore), ..spec(wanted) };
    accept(world, wanted.id.clone(), spec, TaskKind::RestoreRemoteSnapshot, false).await
}

async fn accept(
    world: &World,
    id: Option<InstanceId>,
    spec: Spec,
    kind: TaskKind,
    password: bool,
) -> Result<Option<InstanceId>, Error> {
    let quota_key = records::quota_key(ACCOUNT, REGION);
    let revision = world.store.get(&quota_key).await?.map_or(0, |entry| entry.mod_revision);
    let now = world.clock.now();
    let instance = Instance {
        id: id.unwrap_or_else(|| InstanceId::draw(world.entropy.as_ref())),
        account: ACCOUNT.to_owned(),
        region: REGION.to_owned(),
        created_at: now,
        generation: 1,
        spec,
    };
    let task = Task::accepted(world.entropy.uuid(), kind, &instance, now);
    let mut txn = Txn::new()
        .when(Compare::mod_revision(&quota_key, revision))
        .when(Compare::absent(records::instance_key(&instance.id)))
        .when(Compare::absent(records::task_key(&task)))
        .then(records::put_instance(&instance))
        .then(records::put_task(&task))
        .then(Op::put(&quota_key, instance.id.as_str().to_owned()));
    if password {
        txn = txn.then(records::put_secret(&world.sealer, &records::backup_password_key(&instance.id), b"secret"));
    }
    Ok(world.store.txn(txn).await?.succeeded.then_some(instance.id))
}

/// Accepts a deletion. False: another writer was quicker, nothing was written.
pub async fn delete(world: &World, id: &InstanceId) -> Result<bool, Error> {
    let store = world.store.as_ref();
    let current: Option<Record<Instance>> = records::get(store, &records::instance_key(id)).await?;
    let Some(Record { value: mut instance, revision }) = current else { return Ok(true) };
    if instance.spec.deleting {
        return Ok(true);
    }
    instance.spec.deleting = true;
    instance.generation += 1;
    let now = world.clock.now();
    let mut txn = Txn::new()
        .when(Compare::mod_revision(records::instance_key(id), revision))
        .then(records::put_instance(&instance));
    for entry in store.range(&records::tasks_prefix(id)).await?.entries {
        let Record { value: mut task, revision }: Record<Task> = records::decode(&entry)?;
        if task.state == TaskState::Process {
            task.fail(Fact::OvertakenByDeletion, now);
            txn = txn.when(Compare::mod_revision(records::task_key(&task), revision)).then(records::put_task(&task));
        }
    }
    let task = Task::accepted(world.entropy.uuid(), TaskKind::DeleteInstance, &instance, now);
    let txn = txn.when(Compare::absent(records::task_key(&task))).then(records::put_task(&task));
    Ok(store.txn(txn).await?.succeeded)
}

/// Asks for a snapshot. False: there is one of that name, or nothing to take it of.
pub async fn snapshot(world: &World, id: &InstanceId, name: &str) -> Result<bool, Error> {
    let store = world.store.as_ref();
    let current: Option<Record<Instance>> = records::get(store, &records::instance_key(id)).await?;
    let Some(Record { value: instance, revision }) = current.filter(|record| !record.value.spec.deleting) else {
        return Ok(false);
    };
    let (now, object) = (world.clock.now(), Snapshot::draw_object(world.entropy.as_ref()));
    let task = Task::accepted(world.entropy.uuid(), TaskKind::CreateSnapshot, &instance, now);
    let wanted = Snapshot::wanted(&instance, name.to_owned(), Origin::Manual, now, object);
    let wanted = Snapshot { task: Some(task.id.clone()), ..wanted };
    let txn = Txn::new()
        .when(Compare::mod_revision(records::instance_key(id), revision))
        .when(Compare::absent(records::snapshot_key(id, name)))
        .then(records::put_snapshot(&wanted))
        .then(records::put_task(&task));
    Ok(store.txn(txn).await?.succeeded)
}

/// A change that takes time.
#[derive(Debug, Clone)]
pub enum Change {
    /// To another number of members.
    Resize(u8),
    /// To the next version that there is.
    Upgrade,
    /// Another limit of memory, in GiB, and number of members at once.
    Configure(u32, u8),
    /// To those of the three subnets, by number.
    Move(Vec<usize>),
    /// Authentication on or off, where that is said, and a new password of root, where one is given.
    Auth {
        /// Whether it is to be on.
        enabled: Option<bool>,
        /// Whether there is a new password: [`password`] of the next generation.
        password: bool,
    },
    /// To what the snapshot of that name holds.
    Restore(String),
    /// To another CA; how many seconds the former is good.
    Rotate(u64),
    /// Open to the public, or not.
    Internet(bool),
    /// Something that is done once: to one member, or to all.
    Operate(OperationKind, Option<u32>),
}

/// The password of a generation.
pub fn password(generation: u64) -> String {
    format!("password-{generation}")
}

/// The subnets that there are.
const SUBNETS: [&str; 3] = ["subnet-abcd1234", "subnet-abcd2345", "subnet-abcd3456"];

/// Accepts a change. False: it was refused, or another writer was quicker; nothing was written.
pub async fn change(world: &World, id: &InstanceId, change: &Change) -> Result<bool, Error> {
    let store = world.store.as_ref();
    let current: Option<Record<Instance>> = records::get(store, &records::instance_key(id)).await?;
    let Some(Record { value: before, revision }) = current else { return Ok(false) };
    let tasks = store.range(&records::tasks_prefix(id)).await?.entries;
    for entry in &tasks {
        let task: Record<Task> = records::decode(entry)?;
        if task.value.is_open() && task.value.kind.changes_instance() {
            return Ok(false);
        }
    }
    let mut instance = before.clone();
    let mut txn = Txn::new().when(Compare::mod_revision(records::instance_key(id), revision));
    let kind = match change {
        Change::Resize(size) => {
            instance.spec.size = *size;
            TaskKind::ResizeInstance
        }
        Change::Upgrade => {
            let next = VERSIONS.into_iter().find(|version| *version > instance.spec.version);
            if let Some(next) = next {
                instance.spec.version = next;
                instance.spec.upgrades += 1;
            }
            TaskKind::UpgradeInstance
        }
        Change::Configure(memory_gib, size) => {
            instance.spec.resources = Some(Resources { cpu: 1, memory_gib: *memory_gib });
            instance.spec.size = *size;
            TaskKind::ModifyConfiguration
        }
        Change::Rotate(overlap_seconds) => {
            let status: Option<Record<Status>> = records::get(store, &records::status_key(id)).await?;
            if status.is_some_and(|status| status.value.rotation.overlap_since.is_some()) {
                return Ok(false);
            }
            instance.spec.credentials.rotations += 1;
            instance.spec.credentials.overlap_seconds = *overlap_seconds;
            TaskKind::RotateCredentials
        }
        Change::Internet(open) => {
            if *open && !is_guarded(instance.spec.security, instance.spec.auth) {
                return Ok(false);
            }
            let allowed = vec![IpNet::from(IpAddr::from([10, 0, 0, 0]))];
            instance.spec.internet = open.then_some(Internet { allowed });
            if *open { TaskKind::EnableInternet } else { TaskKind::DisableInternet }
        }
        Change::Operate(kind, member) => {
            instance.spec.operation =
                Some(Operation { generation: instance.generation + 1, kind: *kind, member: *member });
            TaskKind::ModifyConfiguration
        }
        Change::Move(subnets) => {
            instance.spec.subnet_ids = subnets.iter().map(|number| SUBNETS[*number].to_owned()).collect();
            TaskKind::ModifyAttribute
        }
        Change::Auth { enabled, password: new } => {
            let auth = &mut instance.spec.auth;
            if *new {
                let status: Option<Record<Status>> = records::get(store, &records::status_key(id)).await?;
                let applied = status.and_then(|status| status.value.root_password).map(|applied| applied.generation);
                let mut known = records::root_passwords(store, &world.sealer, id).await?;
                let next = known.value.clone().add("", applied);
                auth.password_generation = known.value.add(&password(next), applied);
                txn = txn
                    .when(Compare::mod_revision(records::root_passwords_key(id), known.revision))
                    .then(records::put_root_passwords(&world.sealer, id, &known.value));
            }
            if *enabled == Some(true) && auth.password_generation == 0 {
                return Ok(false);
            }
            match enabled {
                Some(true) => auth.enabled = Some(true),
                Some(false) => (auth.enabled, auth.off_asked) = (None, instance.generation + 1),
                None => {}
            }
            if instance.spec.internet.is_some() && !is_guarded(instance.spec.security, instance.spec.auth) {
                return Ok(false);
            }
            TaskKind::ModifyAttribute
        }
        Change::Restore(name) => {
            let Some(restore) = restore_of(world, id, name).await? else { return Ok(false) };
            instance.spec.restore = Some(restore);
            TaskKind::RestoreRemoteSnapshot
        }
    };
    if instance == before || instance.spec.deleting {
        return Ok(false);
    }
    instance.generation += 1;
    let task = Task::accepted(world.entropy.uuid(), kind, &instance, world.clock.now()).after(&before.spec);
    let txn = txn
        .when(Compare::absent(records::task_key(&task)))
        .then(records::put_instance(&instance))
        .then(records::put_task(&task));
    Ok(store.txn(txn).await?.succeeded)
}

/// The restore of a snapshot, if that is there and nothing bad is known of it.
async fn restore_of(world: &World, source: &InstanceId, name: &str) -> Result<Option<Restore>, Error> {
    let snapshot: Option<Record<Snapshot>> =
        records::get(world.store.as_ref(), &records::snapshot_key(source, name)).await?;
    Ok(snapshot.filter(|record| record.value.is_good()).map(|record| Restore {
        id: world.entropy.uuid(),
        source: source.clone(),
        snapshot: name.to_owned(),
        object: Some(record.value.object),
        skip_backup: false,
    }))
}

/// Asks for a snapshot to be removed. False: there is none of that name, or another writer was quicker.
pub async fn delete_snapshot(world: &World, id: &InstanceId, name: &str) -> Result<bool, Error> {
    let (store, key) = (world.store.as_ref(), records::snapshot_key(id, name));
    let current: Option<Record<Snapshot>> = records::get(store, &key).await?;
    let is_free = |snapshot: &Snapshot| snapshot.state != SnapshotState::Running || snapshot.is_independent();
    let Some(Record { value, revision }) = current.filter(|record| is_free(&record.value)) else { return Ok(false) };
    let txn = Txn::new()
        .when(Compare::mod_revision(key, revision))
        .then(records::put_snapshot(&Snapshot { deleting: true, ..value }));
    Ok(store.txn(txn).await?.succeeded)
}

/// Cancels the change of an instance that is under way. False: there is none that can be, or another writer was quicker.
pub async fn cancel(world: &World, id: &InstanceId) -> Result<bool, Error> {
    let store = world.store.as_ref();
    let current: Option<Record<Instance>> = records::get(store, &records::instance_key(id)).await?;
    let Some(current) = current.filter(|current| !current.value.spec.deleting) else { return Ok(false) };
    let status: Option<Record<Status>> = records::get(store, &records::status_key(id)).await?;
    for entry in store.range(&records::tasks_prefix(id)).await?.entries {
        let Record { value: mut task, revision }: Record<Task> = records::decode(&entry)?;
        let known = status.as_ref().map(|status| &status.value);
        let Ok(spec) = spec_without(&task, &current.value, known) else { continue };
        let wanted = Instance { spec, generation: current.value.generation + 1, ..current.value.clone() };
        task.fail(Fact::Cancelled, world.clock.now());
        let kind = task.kind.way_back(wanted.spec.internet.is_some());
        let back = Task::accepted(world.entropy.uuid(), kind, &wanted, world.clock.now());
        let txn = Txn::new()
            .when(Compare::mod_revision(records::task_key(&task), revision))
            .when(Compare::mod_revision(records::instance_key(id), current.revision))
            .when(Compare::mod_revision(records::status_key(id), status.map_or(0, |status| status.revision)))
            .then(records::put_task(&task))
            .then(records::put_task(&back))
            .then(records::put_instance(&wanted));
        return Ok(store.txn(txn).await?.succeeded);
    }
    Ok(false)
}

fn spec(wanted: &Wanted) -> Spec {
    Spec {
        name: "simulated".to_owned(),
        vpc_id: "vpc-abcd1234".to_owned(),
        service_subnet_id: "subnet-abcd1234".to_owned(),
        subnet_ids: SUBNETS.map(str::to_owned).to_vec(),
        size: wanted.size,
        security: wanted.security,
        backup: BackupSettings { interval_seconds: wanted.backup_seconds, max_count: 2, ..BackupSettings::default() },
        ..Spec::new(VERSIONS[usize::from(!wanted.old)].clone())
    }
}
