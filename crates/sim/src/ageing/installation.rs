//! An installation with the default settings and one instance, in which time passes in large steps.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cetcd_alert::{Alert, InstanceAlerts, Source};
use cetcd_api::actions as api;
use cetcd_controller::{PkiIssuer, TaskRetention, World};
use cetcd_core::{InstanceId, desired::instance::BackupSettings};
use cetcd_driver::Task;
use cetcd_store::{Store, events};
use futures::executor::block_on;
use jiff::Timestamp;

use super::{ClientFiles, Outcome};
use crate::{Client, Fault, PlantedFlaw, Scheduler, Sim, client::SUBNETS, fakes::VERSIONS};

/// How long the control plane may take to catch up after a step, in seconds.
const SETTLE_TIMEOUT_SECS: i64 = 600;

/// The real handlers, controllers and certificates, on the simulated host.
pub struct Installation {
    sim: Sim,
    schedule: Scheduler,
    client: Client,
    retention: TaskRetention,
    id: InstanceId,
}

impl Installation {
    /// Creates an instance from only the required parameters, and waits until it runs.
    pub fn new(size: u8) -> Outcome<Self> {
        let sim = Sim::new(1, PlantedFlaw::None, false);
        let world = World { issuer: Arc::new(PkiIssuer::default()), ..sim.world() };
        let client = sim.client();
        let retention = TaskRetention {
            store: Arc::clone(&world.store),
            view: Arc::clone(&client.as_ref().view),
            clock: Arc::clone(&world.clock),
            keep_for: cetcd_controller::Options::default().task_retention,
        };

        let request = api::CreateEtcdInstanceRequest {
            name: "ageing".to_owned(),
            vpc_id: "vpc-abcd1234".to_owned(),
            service_subnet_id: SUBNETS[0].to_owned(),
            subnet_ids: SUBNETS.map(str::to_owned).to_vec(),
            etcd_version: VERSIONS[2].to_string(),
            size: size.into(),
            ..Default::default()
        };
        let created = block_on(client.call::<api::CreateEtcdInstance>(request))?;
        let id = InstanceId::parse(&created.instance_id).ok_or("the instance ID is malformed")?;

        let schedule = Scheduler::with_world(&sim, world).with_backup_controllers();
        let mut installation = Self { sim, schedule, client, retention, id };
        installation.settle()?;
        Ok(installation)
    }

    /// The time on the host's clock.
    pub fn now(&self) -> Timestamp {
        self.sim.state().clock()
    }

    /// The number of days since the installation.
    pub fn day(&self) -> i64 {
        self.sim.elapsed_seconds() / (24 * 3600)
    }

    /// Advances time, and then lets the control plane do all the work that has become due.
    pub fn pass_hours(&mut self, hours: i64) -> Outcome<()> {
        self.sim.pass_hours(hours);
        self.settle()?;
        // Retention waits until the reconciler has compared the cluster with the new snapshot.
        for _ in 0..2 {
            if self.sim.state().host.stored.len() > BackupSettings::default().max_count as usize {
                self.settle()?;
            }
        }

        block_on(self.client.step_expiry());
        block_on(self.client.step_patching());
        block_on(self.client.run_with_view_updates(self.retention.step()));
        Ok(())
    }

    /// Overwrites one key `count` times.
    pub(super) fn write(&self, count: u64) {
        let host = &mut self.sim.state().host;
        if let Some(cluster) = host.clusters.get_mut(&self.id) {
            cluster.oldest.get_or_insert(1);
            cluster.acknowledged += count;
        }
        for data in host.members_of_mut(&self.id).filter_map(|(_, member)| member.data.as_mut()) {
            data.index += count;
        }
    }

    /// Skips to a later day.
    pub fn skip_to(&mut self, day: i64) -> Outcome<()> {
        self.pass_hours(24 * (day - self.day()))
    }

    /// Sets the clock forward or back. No time passes.
    pub fn shift_clock_days(&mut self, days: i64) -> Outcome<()> {
        self.sim.shift_clock_hours(24 * days);
        self.settle()
    }

    /// Restarts the host with a clock that is off by `days`.
    pub fn reboot(&mut self, days: i64) -> Outcome<()> {
        self.schedule.crash();
        self.sim.state().inject_fault(Fault::Rebooted);
        self.shift_clock_days(days)
    }

    fn settle(&mut self) -> Outcome<()> {
        let deadline = self.sim.elapsed_seconds() + SETTLE_TIMEOUT_SECS;
        self.schedule.require_fresh_observation();
        self.schedule.require_fresh_backup_check();
        while !self.schedule.has_converged() {
            self.schedule.step();
            if self.sim.elapsed_seconds() > deadline {
                return Err(format!(
                    "day {}: not settled: {:?}, {:?}",
                    self.day(),
                    self.schedule.busy_reason(),
                    self.alerts()
                )
                .into());
            }
        }
        self.sim.violations().pop().map_or(Ok(()), |violation| Err(violation.into()))
    }

    /// Downloads the `root` credentials.
    pub fn download_credentials(&mut self) -> Outcome<ClientFiles> {
        let request = api::DescribeEtcdCredentialsRequest { instance_id: self.id.to_string(), ..Default::default() };
        let response = block_on(self.client.call::<api::DescribeEtcdCredentials>(request))?;
        self.settle()?;
        ClientFiles::new(response.credentials.into_iter().flatten().next().ok_or("there are no credentials")?)
    }

    /// Issues a certificate for an etcd user.
    pub fn issue_certificate(&mut self, user: &str, days: u64) -> Outcome<ClientFiles> {
        let common_name = Some(user.to_owned());
        let request = api::IssueEtcdCertificateRequest {
            instance_id: self.id.to_string(),
            common_name,
            days,
            enable_auth_later: Some(true),
            accept_bypass: Some(true),
            ..Default::default()
        };
        let response = block_on(self.client.call::<api::IssueEtcdCertificate>(request))?;
        self.settle()?;
        ClientFiles::new(response.credential)
    }

    /// Requests a rotation of the CA.
    pub fn rotate_ca(&mut self, overlap_seconds: u64) -> Outcome<()> {
        block_on(self.client.change(&self.id, &crate::Change::Rotate(overlap_seconds)))?;
        self.settle()
    }

    /// Ends the overlap of the last rotation.
    pub fn end_overlap(&mut self) -> Outcome<()> {
        let instance_id = self.id.to_string();
        let request = api::RotateEtcdCredentialsRequest { instance_id, end_overlap: Some(true), ..Default::default() };
        block_on(self.client.call::<api::RotateEtcdCredentials>(request))?;
        self.settle()
    }

    /// Connects to every member.
    pub fn connect(&self, files: &ClientFiles) -> Outcome<()> {
        self.connect_at(files, self.now())
    }

    /// Connects to every member from a machine whose clock shows `now`.
    pub fn connect_at(&self, files: &ClientFiles, now: Timestamp) -> Outcome<()> {
        let state = self.sim.state();
        state.host.serving_cluster(&self.id, state.now).ok_or("the cluster does not serve")?;
        for (_, member) in state.host.members_of(&self.id) {
            let (launch, own) = member.launch.as_ref().zip(member.files.as_ref()).ok_or("a member never started")?;
            files.connect(&own.server.cert, &launch.trusts, now, state.clock())?;
        }
        Ok(())
    }

    /// The highest number of client CAs that a member trusts.
    pub fn max_trusted_cas(&self) -> usize {
        let state = self.sim.state();
        let launches = state.host.members_of(&self.id).filter_map(|(_, member)| member.launch.as_ref());
        launches.map(|launch| launch.trusts.matches("BEGIN CERTIFICATE").count()).max().unwrap_or_default()
    }

    /// The alerts that fire now, without the usual delay.
    pub fn alerts(&self) -> Vec<Alert> {
        let service = self.client.as_ref();
        let client = self.client.clone();
        let source = InstanceAlerts::new(
            Arc::clone(&service.view),
            Arc::clone(&service.monitor),
            Duration::ZERO,
            move |one, all, now| client.as_ref().advice_by_condition(one, all, now),
        );
        block_on(self.client.run_with_view_updates(async { source.firing(self.now()) }))
    }

    /// The number and bytes of each kind of record, and the numbers of stored snapshots and readable revisions.
    pub(super) fn sizes(&self) -> Outcome<BTreeMap<String, usize>> {
        let mut sizes = BTreeMap::from([("stored snapshots".to_owned(), self.sim.state().host.stored.len())]);
        let revisions = self.sim.state().host.clusters[&self.id].kept_revisions();
        sizes.insert("revisions".to_owned(), revisions.try_into()?);

        let ring = events::prefix(&self.id);
        for entry in block_on(self.sim.store().range(""))?.entries {
            // An instance can take decades to fill its ring of events, so only records outside the ring count.
            let slot = entry.key.strip_prefix(&ring).and_then(|slot| slot.parse::<u64>().ok());
            if slot.is_some_and(|slot| slot < events::MAX_RECONCILER_EVENTS) {
                continue;
            }
            let kind = entry.key.split('/').find(|part| !part.is_empty()).unwrap_or_default();
            *sizes.entry(format!("records of {kind}")).or_default() += 1;
            *sizes.entry(format!("bytes of {kind}")).or_default() += entry.value.len();
        }
        Ok(sizes)
    }
}
