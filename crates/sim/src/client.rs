//! A user of the API. Every request goes to the real handlers, so their checks and refusals apply in the simulation.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
};

use cetcd_api::{
    Action, Code, Error, Language,
    actions::{self as api},
    structures::{
        ChargePrepaidConfig, EtcdAdvancedSettings, EtcdBackupSettings, EtcdRestoreTarget, EtcdSecuritySettings,
        InstanceConfig,
    },
    values::{AlarmType, AutoUpgrade, ChargeType, RenewFlag},
};
use cetcd_controller::World;
use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::{instance::Security, operation::OperationKind},
};
use cetcd_driver::Task;
use cetcd_service::{
    Access, BoxedHandler, Context, Service,
    accounts::ROOT_ACCOUNT,
    upkeep::{Expiry, Patching},
};
use futures::future::BoxFuture;

use crate::{
    Sim,
    fakes::{self, REGION, VERSIONS},
};

pub(crate) const SUBNETS: [&str; 3] = ["subnet-abcd1234", "subnet-abcd2345", "subnet-abcd3456"];

/// The parameters of a simulated creation.
#[derive(Debug, Clone)]
pub struct CreateParams {
    /// The instance ID. A random one is used if this is `None`.
    pub id: Option<InstanceId>,
    /// Number of members.
    pub size: u8,
    /// Whether to run the oldest simulated version instead of the middle one.
    pub old: bool,
    /// How clients connect to the instance.
    pub security: Security,
    /// Whether the instance has a backup password.
    pub password: bool,
    /// Seconds between two backups.
    pub backup_seconds: u64,
}

/// A change of an instance that a user can request.
#[derive(Debug, Clone)]
pub enum Change {
    /// Changes the number of members.
    Resize(u8),
    /// Upgrades to the next available version.
    Upgrade,
    /// Upgrades to this version.
    UpgradeTo(EtcdVersion),
    /// Downgrades to this version.
    Downgrade(EtcdVersion),
    /// Changes the memory limit, in GiB, and the number of members at once.
    Configure(u32, u8),
    /// Moves the members to these of the three subnets, by number.
    Move(Vec<usize>),
    /// Turns authentication on or off, sets root's password, or does both.
    Auth {
        /// Whether authentication should be on. `None` leaves it unchanged.
        enabled: Option<bool>,
        /// The number of the new password, whose text is `password-NUMBER`.
        password: Option<u64>,
    },
    /// Restores the snapshot with this name.
    Restore(String),
    /// Rotates the CA, with an overlap of this many seconds.
    Rotate(u64),
    /// Opens or closes the public address.
    Internet(bool),
    /// Runs an operation on one member, or on all.
    Operate(OperationKind, Option<u32>),
    /// Switches to a prepaid month without automatic renewal.
    Prepay,
    /// Renews the instance for one more month.
    Renew,
    /// Turns on automatic upgrades to new patch releases.
    AutoPatch,
    /// Pauses or resumes the instance.
    Pause(bool),
    /// A forced recovery.
    Recover,
    /// Turns deletion protection on or off.
    Protect(bool),
    /// Hibernates the instance.
    Hibernate {
        /// Whether the final backup is skipped.
        skip_backup: bool,
    },
    /// Wakes the instance.
    Wake,
    /// Finishes a migration that is ready.
    FinishMigration,
    /// Aborts a migration.
    AbortMigration,
    /// `migrate finish --force`.
    ForceFinish,
    /// `migrate abort --force`.
    ForceAbort,
}

/// A connection to one control plane.
#[derive(Clone)]
pub struct Client(Arc<Connection>);

struct Connection {
    sim: Sim,
    world: World,
    service: Service,
    /// Brings the handlers' view up to date when it is polled.
    follow: Mutex<BoxFuture<'static, ()>>,
}

impl AsRef<Service> for Client {
    fn as_ref(&self) -> &Service {
        &self.0.service
    }
}

impl Sim {
    /// Connects to a control plane that has just started.
    pub fn client(&self) -> Client {
        let world = self.world();
        let (service, follow) = fakes::service(self, &world);
        Client(Arc::new(Connection { sim: self.clone(), world, service, follow: Mutex::new(follow) }))
    }
}

impl Client {
    /// Creates an instance.
    pub async fn create(&self, wanted: &CreateParams) -> Result<InstanceId, Error> {
        let security_settings = Some(EtcdSecuritySettings {
            https: Some(wanted.security.https),
            client_cert_auth: Some(wanted.security.client_cert_auth),
        });
        let backup_settings = Some(EtcdBackupSettings {
            backup_interval: wanted.backup_seconds.cast_signed(),
            max_backup_count: 2,
            password: wanted.password.then(|| "secret".to_owned()),
            ..Default::default()
        });
        let request = api::CreateEtcdInstanceRequest {
            name: "simulated".to_owned(),
            vpc_id: "vpc-abcd1234".to_owned(),
            service_subnet_id: SUBNETS[0].to_owned(),
            subnet_ids: SUBNETS.map(str::to_owned).to_vec(),
            etcd_version: wanted.version(),
            size: wanted.size.into(),
            advanced_settings: Some(EtcdAdvancedSettings { security_settings, backup_settings, ..Default::default() }),
            ..Default::default()
        };
        if let Some(id) = &wanted.id {
            self.0.sim.state().set_next_instance_id(id);
        }
        parse_instance_id(&self.call::<api::CreateEtcdInstance>(request).await?.instance_id)
    }

    /// Restores a snapshot in place without a safety backup.
    pub(crate) async fn restore_without_backup(&self, id: &InstanceId, name: &str) -> Result<(), Error> {
        let (instance_id, snapshot_name) = (id.to_string(), name.to_owned());
        let request = api::RestoreEtcdSnapshotRequest {
            instance_id,
            snapshot_name: Some(snapshot_name),
            skip_backup: Some(true),
            ..Default::default()
        };
        self.call::<api::RestoreEtcdSnapshot>(request).await.map(drop)
    }

    /// Restores a snapshot into a new instance with the size and version of `wanted`.
    pub async fn restore_to_new(
        &self,
        source: &InstanceId,
        name: &str,
        wanted: &CreateParams,
    ) -> Result<InstanceId, Error> {
        let target = EtcdRestoreTarget {
            name: "restored".to_owned(),
            size: Some(wanted.size.into()),
            etcd_version: (!wanted.old).then(|| wanted.version()),
            ..Default::default()
        };
        self.restore(source, name, Some(target)).await
    }

    /// Restores the newest data into a new instance with one member.
    pub(crate) async fn copy_latest(&self, source: &InstanceId) -> Result<InstanceId, Error> {
        let request = api::RestoreEtcdSnapshotRequest {
            instance_id: source.to_string(),
            latest: Some(true),
            new_instance: Some(EtcdRestoreTarget { name: "copy".to_owned(), size: Some(1), ..Default::default() }),
            ..Default::default()
        };
        parse_instance_id(&self.call::<api::RestoreEtcdSnapshot>(request).await?.instance_id)
    }

    /// Deletes an instance. Succeeds if the instance is already gone.
    pub async fn delete(&self, id: &InstanceId) -> Result<(), Error> {
        let request = api::DeleteEtcdInstanceRequest { instance_id: id.to_string(), ..Default::default() };
        match self.send::<api::DeleteEtcdInstance>(request).await {
            Err(error) if error.code() == Code::ResourceNotFound => Ok(()),
            done => done,
        }
    }

    /// Deletes an instance without a final snapshot.
    pub async fn discard(&self, id: &InstanceId) -> Result<(), Error> {
        let (instance_id, discard_data) = (id.to_string(), Some(true));
        let request = api::DeleteEtcdInstanceRequest { instance_id, discard_data, ..Default::default() };
        self.send::<api::DeleteEtcdInstance>(request).await
    }

    /// Releases an instance: fetches the release's files, and then confirms with their checksum.
    pub(crate) async fn release(&self, id: &InstanceId) -> Result<(), Error> {
        let request = |checksum| api::ReleaseEtcdInstanceRequest { instance_id: id.to_string(), checksum };
        let files = self.call::<api::ReleaseEtcdInstance>(request(None)).await?;
        self.send::<api::ReleaseEtcdInstance>(request(files.checksum)).await
    }

    /// Asks for a snapshot.
    pub async fn create_snapshot(&self, id: &InstanceId, name: &str) -> Result<(), Error> {
        let (instance_id, snapshot_name) = (id.to_string(), name.to_owned());
        let request = api::CreateEtcdSnapshotRequest { instance_id, snapshot_name, ..Default::default() };
        self.send::<api::CreateEtcdSnapshot>(request).await
    }

    /// Deletes a snapshot.
    pub async fn delete_snapshot(&self, id: &InstanceId, name: &str) -> Result<(), Error> {
        let (instance_id, snapshot_name) = (id.to_string(), name.to_owned());
        let request = api::DeleteEtcdSnapshotRequest { instance_id, snapshot_name, ..Default::default() };
        self.send::<api::DeleteEtcdSnapshot>(request).await
    }

    /// Cancels the change that is running. Returns `false` if there is none.
    pub async fn cancel_open_task(&self, id: &InstanceId) -> Result<bool, Error> {
        let open = {
            let state = self.0.sim.state();
            let mut tasks = state.audit.tasks.values();
            tasks.find(|task| task.instance == *id && task.is_open() && task.kind.changes_instance()).cloned()
        };
        let Some(task) = open else { return Ok(false) };
        self.send::<api::CancelEtcdTask>(api::CancelEtcdTaskRequest { task_id: task.id }).await.map(|()| true)
    }

    /// Asks for a change. Returns `false` if it was accepted and the desired state is as before.
    pub async fn change(&self, id: &InstanceId, change: &Change) -> Result<bool, Error> {
        let spec = || self.0.sim.state().audit.instances.get(id).map(|instance| instance.spec.clone());
        let before = spec();
        self.send_change(id, change).await?;
        Ok(spec() != before)
    }

    /// Runs one step of the task that deletes expired instances.
    pub async fn step_expiry(&self) {
        let World { clock, leadership, .. } = self.0.world.clone();
        self.run_with_view_updates(Expiry { service: self.clone(), clock, leadership }.step()).await;
    }

    /// Runs one step of the task that upgrades instances to new patch releases.
    pub async fn step_patching(&self) {
        let World { clock, leadership, policies, .. } = self.0.world.clone();
        self.run_with_view_updates(Patching { service: self.clone(), clock, leadership, policies, at_once: 1 }.step())
            .await;
    }

    async fn send_change(&self, id: &InstanceId, change: &Change) -> Result<(), Error> {
        let instance_id = id.to_string();
        let attributes = api::ModifyEtcdAttributeRequest { instance_id: id.to_string(), ..Default::default() };
        let configuration = api::ModifyEtcdConfigurationRequest { instance_id: id.to_string(), ..Default::default() };
        match change {
            Change::Resize(size) => {
                let request = api::ResizeEtcdInstanceRequest { instance_id, size: (*size).into() };
                self.send::<api::ResizeEtcdInstance>(request).await
            }
            Change::UpgradeTo(version) => {
                let etcd_version = version.to_string();
                let request = api::UpgradeEtcdInstanceRequest { instance_id, etcd_version, discard_v2_data: None };
                self.send::<api::UpgradeEtcdInstance>(request).await
            }
            Change::Downgrade(version) => {
                let request = api::DowngradeEtcdInstanceRequest { instance_id, etcd_version: version.to_string() };
                self.send::<api::DowngradeEtcdInstance>(request).await
            }
            Change::Upgrade => {
                let from =
                    self.0.sim.state().audit.instances.get(id).map(|instance| instance.spec.cluster.version.clone());
                let [.., newest] = VERSIONS;
                let next = VERSIONS.into_iter().find(|version| Some(version) > from.as_ref()).unwrap_or(newest);
                let request = api::UpgradeEtcdInstanceRequest {
                    instance_id,
                    etcd_version: next.to_string(),
                    ..Default::default()
                };
                self.send::<api::UpgradeEtcdInstance>(request).await
            }
            Change::Configure(memory_gib, size) => {
                let instance_config = Some(InstanceConfig { cpu: 1, mem: (*memory_gib).into(), size: (*size).into() });
                let request = api::ModifyEtcdConfigurationRequest { instance_config, ..configuration };
                self.send::<api::ModifyEtcdConfiguration>(request).await
            }
            Change::Move(subnets) => {
                let subnet_ids = Some(subnets.iter().map(|number| SUBNETS[*number].to_owned()).collect());
                self.send::<api::ModifyEtcdAttribute>(api::ModifyEtcdAttributeRequest { subnet_ids, ..attributes })
                    .await
            }
            Change::Auth { enabled: Some(false), .. } => {
                self.send::<api::DisableEtcdAuth>(api::DisableEtcdAuthRequest { instance_id }).await
            }
            Change::Auth { enabled, password } => {
                let password = password.map(|number| format!("password-{number}"));
                let request = api::ModifyEtcdAttributeRequest { enable_auth: *enabled, password, ..attributes };
                self.send::<api::ModifyEtcdAttribute>(request).await
            }
            Change::Restore(name) => self.restore(id, name, None).await.map(drop),
            Change::Rotate(seconds) => {
                let overlap_seconds = Some(*seconds);
                let request = api::RotateEtcdCredentialsRequest { instance_id, overlap_seconds, ..Default::default() };
                self.send::<api::RotateEtcdCredentials>(request).await
            }
            Change::Internet(true) => {
                let allowed_networks = vec!["10.0.0.0".to_owned()];
                self.send::<api::EnableEtcdInternet>(api::EnableEtcdInternetRequest { instance_id, allowed_networks })
                    .await
            }
            Change::Internet(false) => {
                self.send::<api::DisableEtcdInternet>(api::DisableEtcdInternetRequest { instance_id }).await
            }
            Change::Operate(kind, ordinal) => self.send_operation(id, *kind, *ordinal).await,
            Change::Prepay => {
                let request = api::ModifyEtcdConfigurationRequest {
                    charge_type: Some(ChargeType::Prepaid),
                    prepaid_config: Some(ChargePrepaidConfig {
                        period: 1,
                        renew_flag: RenewFlag::NotifyAndManualRenew,
                    }),
                    ..configuration
                };
                self.send::<api::ModifyEtcdConfiguration>(request).await
            }
            Change::Renew => {
                self.send::<api::RenewEtcdInstance>(api::RenewEtcdInstanceRequest { instance_id, period: 1 }).await
            }
            Change::Pause(true) => {
                self.send::<api::PauseEtcdInstance>(api::PauseEtcdInstanceRequest { instance_id, note: None }).await
            }
            Change::Pause(false) => {
                self.send::<api::ResumeEtcdInstance>(api::ResumeEtcdInstanceRequest { instance_id }).await
            }
            Change::Hibernate { skip_backup } => {
                let request = api::HibernateEtcdInstanceRequest { instance_id, skip_backup: Some(*skip_backup) };
                self.send::<api::HibernateEtcdInstance>(request).await
            }
            Change::Wake => self.send::<api::WakeEtcdInstance>(api::WakeEtcdInstanceRequest { instance_id }).await,
            Change::FinishMigration | Change::ForceFinish => {
                let force = Some(matches!(change, Change::ForceFinish));
                self.send::<api::FinishEtcdMigration>(api::FinishEtcdMigrationRequest {
                    instance_id,
                    force,
                    // The simulated source has no metrics, so its clients cannot be counted.
                    refuse_if_clients: Some(false),
                    ..Default::default()
                })
                .await
            }
            Change::AbortMigration | Change::ForceAbort => {
                let force = Some(matches!(change, Change::ForceAbort));
                self.send::<api::AbortEtcdMigration>(api::AbortEtcdMigrationRequest { instance_id, force }).await
            }
            Change::Recover => {
                let request =
                    api::RecoverEtcdInstanceRequest { instance_id, dry_run: Some(false), ..Default::default() };
                self.send::<api::RecoverEtcdInstance>(request).await
            }
            Change::Protect(true) => {
                let request = api::EnableEtcdInstanceDeletionProtectionRequest { instance_id };
                self.send::<api::EnableEtcdInstanceDeletionProtection>(request).await
            }
            Change::Protect(false) => {
                let request = api::DisableEtcdInstanceDeletionProtectionRequest { instance_id };
                self.send::<api::DisableEtcdInstanceDeletionProtection>(request).await
            }
            Change::AutoPatch => {
                let auto_upgrade = Some(AutoUpgrade::Patch);
                let request = api::ModifyEtcdSettingsRequest { instance_id, auto_upgrade, ..Default::default() };
                self.send::<api::ModifyEtcdSettings>(request).await
            }
        }
    }

    async fn send_operation(&self, id: &InstanceId, kind: OperationKind, ordinal: Option<u32>) -> Result<(), Error> {
        let (instance_id, member) = (id.to_string(), ordinal.map(|ordinal| id.member_name(ordinal)));
        match kind {
            OperationKind::RestartMembers => {
                self.send::<api::RestartEtcdMembers>(api::RestartEtcdMembersRequest { instance_id, member }).await
            }
            OperationKind::MoveLeader => {
                self.send::<api::MoveEtcdLeader>(api::MoveEtcdLeaderRequest { instance_id, member }).await
            }
            OperationKind::DefragmentMembers => {
                self.send::<api::DefragmentEtcdMembers>(api::DefragmentEtcdMembersRequest { instance_id, member }).await
            }
            OperationKind::CompactHistory => {
                self.send::<api::CompactEtcdHistory>(api::CompactEtcdHistoryRequest { instance_id }).await
            }
            OperationKind::DisarmNoSpace | OperationKind::DisarmCorrupt => {
                let alarm = if kind == OperationKind::DisarmNoSpace { AlarmType::NoSpace } else { AlarmType::Corrupt };
                self.send::<api::DisarmEtcdAlarm>(api::DisarmEtcdAlarmRequest { instance_id, alarm }).await
            }
        }
    }

    async fn restore(
        &self,
        id: &InstanceId,
        name: &str,
        new_instance: Option<EtcdRestoreTarget>,
    ) -> Result<InstanceId, Error> {
        let (instance_id, snapshot_name) = (id.to_string(), name.to_owned());
        let request = api::RestoreEtcdSnapshotRequest {
            instance_id,
            snapshot_name: Some(snapshot_name),
            new_instance,
            ..Default::default()
        };
        parse_instance_id(&self.call::<api::RestoreEtcdSnapshot>(request).await?.instance_id)
    }

    async fn send<A: Action>(&self, request: A::Request) -> Result<(), Error>
    where
        Service: BoxedHandler<A>,
    {
        self.call::<A>(request).await.map(drop)
    }

    pub(crate) async fn call<A: Action>(&self, request: A::Request) -> Result<A::Response, Error>
    where
        Service: BoxedHandler<A>,
    {
        let context = Context {
            action: None,
            request_id: uuid::Uuid::nil(),
            account: ROOT_ACCOUNT.into(),
            user: ROOT_ACCOUNT.into(),
            secret_id: "AKIDsimulated".into(),
            access: Access::ROOT,
            region: REGION.into(),
            language: Language::En,
            source_ip: std::net::Ipv4Addr::LOCALHOST.into(),
            now: self.0.world.clock.now(),
        };
        let result =
            self.run_with_view_updates(BoxedHandler::<A>::handle_boxed(&self.0.service, &context, request)).await;
        if let Err(error) = &result {
            self.0.sim.state().add_trace(format_args!("{} fails: {error}", A::INFO.name));
        }
        result
    }

    /// Runs `work`, and lets the view catch up before each of its steps. No other task would poll the view.
    pub(crate) async fn run_with_view_updates<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            let _ = self.0.follow.lock().unwrap_or_else(PoisonError::into_inner).as_mut().poll(context);
            work.as_mut().poll(context)
        })
        .await
    }
}

impl CreateParams {
    fn version(&self) -> String {
        VERSIONS[usize::from(!self.old)].to_string()
    }
}

fn parse_instance_id(id: &str) -> Result<InstanceId, Error> {
    InstanceId::parse(id).ok_or_else(Error::internal)
}
