//! Reads an object in protobuf. The field numbers are those of `generated.proto` in k8s.io/api and k8s.io/apimachinery.

use std::collections::BTreeMap;

use prost::Message;

use super::{
    ACCOUNT_ANNOTATION, Body, Format, Meta, Object, Reference, is_terminal_job_condition, secret_body, service_body,
};
use crate::value::Envelope;

/// The fields after the metadata. They are a spec and a status only for some kinds.
#[derive(Message)]
#[prost(skip_debug)]
struct SpecAndStatus {
    #[prost(bytes = "vec", tag = "2")]
    spec: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    status: Vec<u8>,
}

#[derive(Message)]
struct MetadataOnly {
    #[prost(message, required, tag = "1")]
    metadata: ObjectMeta,
}

#[derive(Message)]
struct ObjectMeta {
    #[prost(string, tag = "5")]
    uid: String,
    #[prost(bytes = "vec", optional, tag = "9")]
    deletion_timestamp: Option<Vec<u8>>,
    #[prost(btree_map = "string, bytes", tag = "12")]
    annotations: BTreeMap<String, Vec<u8>>,
    #[prost(message, repeated, tag = "13")]
    owners: Vec<OwnerReference>,
}

#[derive(Message)]
struct OwnerReference {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "3")]
    name: String,
    #[prost(string, tag = "4")]
    uid: String,
    #[prost(string, tag = "5")]
    api_version: String,
}

#[derive(Message)]
struct VolumeSpec {
    #[prost(message, optional, tag = "4")]
    claim: Option<ObjectReference>,
    #[prost(string, tag = "5")]
    reclaim_policy: String,
}

#[derive(Message)]
struct ObjectReference {
    #[prost(string, tag = "2")]
    namespace: String,
    #[prost(string, tag = "3")]
    name: String,
    #[prost(string, tag = "4")]
    uid: String,
}

#[derive(Message)]
struct ClaimSpec {
    #[prost(string, tag = "3")]
    volume: String,
}

#[derive(Message)]
struct ServiceSpec {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<ServicePort>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    selector: Vec<Vec<u8>>,
    #[prost(string, tag = "3")]
    cluster_ip: String,
    #[prost(int64, tag = "12")]
    health_check_node_port: i64,
    #[prost(string, repeated, tag = "18")]
    cluster_ips: Vec<String>,
}

#[derive(Message)]
struct ServicePort {
    #[prost(int64, tag = "5")]
    node_port: i64,
}

#[derive(Message)]
struct JobStatus {
    #[prost(message, repeated, tag = "1")]
    conditions: Vec<Condition>,
}

#[derive(Message)]
struct Condition {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    status: String,
}

pub(super) fn parse(bytes: &[u8]) -> Option<Object> {
    let Envelope { type_meta, raw, .. } = Envelope::decode(bytes).ok()?;
    let metadata = MetadataOnly::decode(raw.as_slice()).ok()?.metadata;
    let parts = || SpecAndStatus::decode(raw.as_slice()).ok();
    let body = match (type_meta.api_version.as_str(), type_meta.kind.as_str()) {
        ("v1", "PersistentVolume") => {
            let VolumeSpec { claim, reclaim_policy } = Message::decode(parts()?.spec.as_slice()).ok()?;
            let claim = claim.map(|ObjectReference { namespace, name, uid }| Reference {
                namespace,
                name,
                uid,
                ..Reference::default()
            });
            Body::Volume { claim, reclaim_policy }
        }
        ("v1", "PersistentVolumeClaim") => {
            Body::Claim { volume: ClaimSpec::decode(parts()?.spec.as_slice()).ok()?.volume }
        }
        ("v1", "Service") => {
            let mut spec = ServiceSpec::decode(parts()?.spec.as_slice()).ok()?;
            spec.cluster_ips.push(spec.cluster_ip);
            let numbers = spec.ports.iter().map(|port| port.node_port).chain([spec.health_check_node_port]);
            service_body(spec.cluster_ips, numbers, !spec.selector.is_empty())
        }
        ("v1", "Secret") => {
            let account = metadata.annotations.get(ACCOUNT_ANNOTATION).map_or_default(Vec::as_slice);
            // The third field of a Secret is its type.
            secret_body(&String::from_utf8_lossy(&parts()?.status), &String::from_utf8_lossy(account))
        }
        ("batch/v1", "Job") => {
            let status = JobStatus::decode(parts()?.status.as_slice()).ok()?;
            Body::Job {
                is_finished: status.conditions.iter().any(|one| is_terminal_job_condition(&one.kind, &one.status)),
            }
        }
        _ => Body::Other,
    };
    let owner = |OwnerReference { kind, name, uid, api_version }| Reference {
        api_version,
        kind,
        name,
        uid,
        namespace: String::new(),
    };
    let meta = Meta {
        uid: metadata.uid,
        is_deleting: metadata.deletion_timestamp.is_some(),
        owners: metadata.owners.into_iter().map(owner).collect(),
    };
    Some(Object { format: Format::Plain(type_meta.api_version), kind: type_meta.kind, meta: Some(meta), body })
}
