//! What the tests of this crate start from.
#![allow(clippy::unwrap_used)]

use std::net::{Ipv4Addr, SocketAddr};

use jiff::Timestamp;

use crate::{
    EtcdVersion, Instance, InstanceId, Status,
    divergence::{Comparison, Party},
    instance::{ClusterSpec, Hosting, Meta, Requests, Spec},
    observed::{Observed, ObservedMember, Peer, Process},
    plan::{Inputs, Step, decide},
    policies::Policies,
    presence::Presence,
    starts::FailedStarts,
    status::MemberRecord,
    window::Window,
};

/// A moment, so many seconds after the first.
pub fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// An instance of `size` members, as it is when its creation was accepted.
pub fn instance(size: u8) -> Instance {
    Instance {
        id: InstanceId::parse("etcd-abcd1234").unwrap(),
        account: "100000000001".to_owned(),
        region: "ap-guangzhou".to_owned(),
        created_at: at(0),
        generation: 1,
        spec: Spec {
            meta: Meta { name: "test".to_owned(), ..Meta::default() },
            cluster: ClusterSpec {
                vpc_id: "vpc-abcd1234".to_owned(),
                service_subnet_id: "subnet-abcd1234".to_owned(),
                subnet_ids: vec!["subnet-abcd1234".to_owned()],
                size,
                ..ClusterSpec::new(EtcdVersion::new(3, 5, 16))
            },
            requests: Requests::default(),
            hosting: Hosting::Process,
        },
    }
}

/// Where member `ordinal` of [`status`] serves clients.
pub fn client(ordinal: u8) -> SocketAddr {
    (Ipv4Addr::new(127, 77, 0, ordinal), 2379).into()
}

/// The record of member `ordinal` when it was placed.
pub fn member(ordinal: u8) -> MemberRecord {
    let (subnet_id, zone) = ("subnet-abcd1234".to_owned(), "ap-guangzhou-1".to_owned());
    let at = [client(ordinal), (client(ordinal).ip(), 2380).into()];
    MemberRecord::placed(ordinal.into(), subnet_id, zone, instance(1).spec.run_config(0), at)
}

/// The status of an instance of `size` members when it was placed.
pub fn status(size: u8) -> Status {
    Status {
        cluster_token: "token".to_owned(),
        endpoint: Some((Ipv4Addr::new(127, 77, 1, 0), 2379).into()),
        members: (0..size).map(member).collect(),
        ..Status::default()
    }
}

/// A member with its data, whose process is like that and which was not asked.
pub fn observed(ordinal: u32, process: Process) -> ObservedMember {
    ObservedMember { process, footprint: true, data: Presence::Present, ..ObservedMember::absent(ordinal) }
}

/// What a decision depends on beside an instance, its record and an observation.
#[derive(Default)]
pub struct Given {
    pub policies: Policies,
    pub failed_starts: FailedStarts,
    pub may_refresh: bool,
}

impl Given {
    /// All that a decision about these depends on.
    pub fn inputs<'a>(
        &'a self,
        instance: &'a Instance,
        status: &'a Status,
        observed: &'a Observed,
        now: Timestamp,
    ) -> Inputs<'a> {
        let Self { policies, failed_starts, may_refresh } = self;
        Inputs { instance, status, observed, policies, failed_starts, may_refresh: *may_refresh, now }
    }

    /// What is decided.
    pub fn plan(&self, instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> Step {
        decide(&self.inputs(instance, status, observed, now)).step
    }
}

/// What is decided where nothing else is given.
pub fn plan(instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> Step {
    Given::default().plan(instance, status, observed, now)
}

/// Why nothing can be done now, in English. It panics where something can.
pub fn why_waits(instance: &Instance, status: &Status, observed: &Observed, now: Timestamp) -> String {
    let decision = decide(&Given::default().inputs(instance, status, observed, now));
    assert!(matches!(decision.step, Step::Wait { .. }), "{decision:?}");
    decision.because.english()
}

/// Policies whose maintenance window is always open.
pub fn always_open() -> Policies {
    Policies { window: Some(Window::parse("00:00-23:59", "UTC").unwrap()), ..Policies::default() }
}

/// Comparisons in which each learner has the revision of a voter.
pub fn matching_learners(peers: &[Peer]) -> Vec<Comparison> {
    let party = |peer: &Peer| Party { id: peer.id, learner: peer.learner };
    let matching = |learner: &Peer| {
        let voter = peers.iter().find(|peer| !peer.learner)?;
        Some(Comparison { parties: [party(learner), party(voter)], order: Some(std::cmp::Ordering::Equal) })
    };
    peers.iter().filter(|peer| peer.learner).filter_map(matching).collect()
}
