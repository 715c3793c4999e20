//! Implements the runtime traits for `AgentClient`, by sending each method as a call.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::Path,
    sync::PoisonError,
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::instance::Internet,
    effects::{
        member::{LogPage, LogRange, MemberCertificates, MemberSpec},
        release::Site,
    },
    observed::{MemberData, inspection::Inspection, stored_data::StoredData},
    recorded::{
        backup::{Replay, Replayed, RestoreFindings, RestoreTest},
        internet::PublicAddress,
        v2::V2Data,
    },
    report::disk::Disk,
};
use cetcd_runtime::{
    EndpointSpec, EndpointView, Endpoints, Error, Members, MembersView, NewData, Placement, PlainSnapshot, Software,
    Stop, Traffic, clients,
};
use tokio::sync::broadcast;

use super::AgentClient;
use crate::protocol::{Call, RESTORE_TEST_HEADER, TEST_RESTORE_PATH};

#[async_trait]
impl Members for AgentClient {
    async fn find_address(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        subnet_id: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        let (subnet, taken) = (subnet_id.to_owned(), taken.clone());
        self.call(Call::Place { instance: instance.clone(), ordinal, subnet, taken }).await
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        self.call(Call::Ensure(Box::new(spec.clone()))).await
    }

    async fn put_certificates(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error> {
        let certificates = Box::new(certificates.clone());
        self.call(Call::PutCertificates { instance: instance.clone(), ordinal, certificates }).await
    }

    async fn stop(&self, instance: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error> {
        self.call(Call::Stop { instance: instance.clone(), ordinal, stop }).await
    }

    async fn remove(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.call(Call::Remove { instance: instance.clone(), ordinal }).await
    }

    async fn find_v2_data(&self, instance: &InstanceId, ordinal: u32) -> Result<V2Data, Error> {
        self.call(Call::V2Data { instance: instance.clone(), ordinal }).await
    }

    async fn examine_data_dir(&self, instance: &InstanceId, ordinal: u32) -> Result<MemberData, Error> {
        self.call(Call::Examine { instance: instance.clone(), ordinal }).await
    }

    async fn inspect_process(&self, instance: &InstanceId, ordinal: u32) -> Result<Option<Inspection>, Error> {
        self.call(Call::Inspect { instance: instance.clone(), ordinal }).await
    }

    async fn read_stored_data(&self, instance: &InstanceId, ordinal: u32) -> Result<StoredData, Error> {
        self.call(Call::ReadStoredData { instance: instance.clone(), ordinal }).await
    }

    async fn read_database(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        offset: u64,
    ) -> Result<cetcd_runtime::DatabasePart, Error> {
        self.call(Call::ReadDatabase { instance: instance.clone(), ordinal, offset }).await
    }

    async fn remove_defrag_leftovers(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.call(Call::RemoveLeftovers { instance: instance.clone(), ordinal }).await
    }

    async fn read_log(&self, instance: &InstanceId, ordinal: u32, range: LogRange) -> Result<LogPage, Error> {
        self.call(Call::Log { instance: instance.clone(), ordinal, range }).await
    }

    async fn quarantine(&self, instance: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error> {
        self.call(Call::Quarantine { instance: instance.clone(), ordinal, label: label.to_owned() }).await
    }

    async fn drop_quarantined(&self, instance: &InstanceId, name: &str) -> Result<(), Error> {
        self.call(Call::DropQuarantined { instance: instance.clone(), name: name.to_owned() }).await
    }

    async fn stage_restored_data(
        &self,
        instance: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error> {
        let made = self.stage_snapshot(instance, from, members).await;
        from.delete_file().await;
        made
    }

    async fn swap_in_staged_data(&self, instance: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        self.call(Call::SwapData { instance: instance.clone(), ordinal, token: token.to_owned() }).await
    }

    async fn drop_staged(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.call(Call::DropStaged { instance: instance.clone(), ordinal }).await
    }

    async fn drop_replaced(&self, instance: &InstanceId) -> Result<(), Error> {
        self.call(Call::DropReplaced { instance: instance.clone() }).await
    }

    async fn observe(&self, instance: &InstanceId) -> Result<MembersView, Error> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner).insert(instance.clone());
        self.call(Call::Observe { instance: instance.clone() }).await
    }

    async fn clean_up_instance(&self, instance: &InstanceId) -> Result<(), Error> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner).remove(instance);
        self.call(Call::Forget { instance: instance.clone() }).await
    }

    async fn standalone_setup(&self, spec: &MemberSpec, subnet_id: &str) -> Result<Site, Error> {
        self.call(Call::Site { spec: Box::new(spec.clone()), subnet: subnet_id.to_owned() }).await
    }

    async fn release(&self, instance: &InstanceId) -> Result<(), Error> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner).remove(instance);
        self.call(Call::Release { instance: instance.clone() }).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, Error> {
        self.call(Call::Disks).await
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}

#[async_trait]
impl Software for AgentClient {
    async fn is_installed(&self, version: &EtcdVersion) -> Result<bool, Error> {
        self.call(Call::HasVersion(version.clone())).await
    }

    async fn ensure(&self, version: &EtcdVersion) -> Result<(), Error> {
        self.call(Call::EnsureVersion(version.clone())).await
    }

    async fn test_restore(&self, file: &Path, test: &RestoreTest) -> Result<RestoreFindings, Error> {
        self.send_snapshot(TEST_RESTORE_PATH, RESTORE_TEST_HEADER, test, file).await
    }

    async fn replay(&self, file: &Path, job: &Replay) -> Result<Replayed, Error> {
        self.replay_on_agent(file, job).await
    }

    async fn supports_revision_bump(&self, version: &EtcdVersion) -> Result<bool, Error> {
        self.call(Call::RaisesRevisions(version.clone())).await
    }
}

#[async_trait]
impl Endpoints for AgentClient {
    async fn find_address(&self, subnet_id: &str, taken: &BTreeSet<SocketAddr>) -> Result<Placement, Error> {
        self.call(Call::PlaceEndpoint { subnet: subnet_id.to_owned(), taken: taken.clone() }).await
    }

    async fn find_public_address(
        &self,
        wanted: &Internet,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<PublicAddress, Error> {
        self.call(Call::PlacePublic { wanted: wanted.clone(), taken: taken.clone() }).await
    }

    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error> {
        self.call(Call::EnsureEndpoint(spec.clone())).await
    }

    async fn pause(&self, instance: &InstanceId, longest: Duration, leaving: Option<SocketAddr>) -> Result<(), Error> {
        self.call(Call::Pause { instance: instance.clone(), longest, leaving }).await
    }

    async fn resume(&self, instance: &InstanceId) -> Result<(), Error> {
        self.call(Call::Resume { instance: instance.clone() }).await
    }

    async fn close_connections(&self, instance: &InstanceId, revocations: u64) -> Result<(), Error> {
        self.call(Call::EndConnections { instance: instance.clone(), revocations }).await
    }

    async fn remove(&self, instance: &InstanceId) -> Result<(), Error> {
        self.call(Call::RemoveEndpoint { instance: instance.clone() }).await
    }

    async fn observe(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner).insert(instance.clone());
        self.call(Call::ObserveEndpoint { instance: instance.clone() }).await
    }

    async fn clients(&self, instance: &InstanceId, part: clients::Part) -> Result<Option<clients::Report>, Error> {
        self.call(Call::Clients { instance: instance.clone(), part }).await
    }

    fn traffic(&self) -> BTreeMap<InstanceId, Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}
