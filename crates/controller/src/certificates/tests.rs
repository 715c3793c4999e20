//! Tests of the renewal of certificates and of CA rotations.

#![allow(clippy::unwrap_used)]

mod retirement;
mod user_ca;

use serde_json::json;

use super::*;

fn records() -> (Instance, Status) {
    let security = json!({ "https": true, "client_cert_auth": true });
    let instance = json!({
        "id": "etcd-abcd1234", "account": "1", "region": "ap-guangzhou", "created_at": "2026-11-23T10:00:00Z",
        "generation": 1,
        "spec": {
            "name": "", "description": "", "vpc_id": "vpc-abcd1234", "service_subnet_id": "subnet-abcd1234",
            "subnet_ids": ["subnet-abcd1234"], "version": "v3.5.30", "size": 1, "security": security,
            "auto_compaction": null, "backup": cetcd_core::desired::instance::BackupSettings::default(), "monitor": null,
            "custom_domains": [], "custom_ips": [], "charge": cetcd_core::desired::instance::Charge::default(),
            "disk_size_gb": 20, "resources": null, "deletion_protection": false, "deleting": false,
        },
    });
    let member = json!({
        "ordinal": 0, "subnet_id": "subnet-abcd1234", "zone": "z", "client": "127.0.0.2:2379",
        "peer": "127.0.0.2:2380", "phase": "Pending", "version": null,
        "run": {
            "version": "v3.5.30", "security": security, "auto_compaction": null, "quota_bytes": 1, "resources": null,
        },
    });
    let members = vec![serde_json::from_value(member).unwrap()];
    let status = Status { endpoint: Some("127.0.0.3:2379".parse().unwrap()), members, ..Status::default() };
    (serde_json::from_value(instance).unwrap(), status)
}

fn validities(all: &InstanceCertificates) -> Vec<Validity> {
    let member = &all.members[&0];
    let certs = [&all.authority, &all.client, &member.server, &member.peer];
    certs.map(|pair| PkiIssuer::default().parse_certificate(&pair.cert).unwrap().validity).to_vec()
}

#[test]
fn what_was_issued_while_the_clock_was_ahead_is_issued_anew_for_the_same_keys() {
    let ((instance, status), issuer) = (records(), PkiIssuer::default());
    let now: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    for days in [2, 300] {
        let ahead = now + SignedDuration::from_hours(24 * days);
        let early = issue_missing_or_due(&issuer, &instance, &status, None, ahead).unwrap();
        assert!(validities(&early).iter().all(|validity| !validity.is_valid_at(now)));
        let known = ParsedInstanceCertificates::new(&issuer, &early).unwrap().summarize_for_planner(&instance, &status);
        assert!(known.has_invalid_ca(now) && known.leaves.iter().all(|leaf| leaf.validity.is_due_for_renewal(now)));
        let renewed = issue_missing_or_due(&issuer, &instance, &status, Some(early.clone()), now).unwrap();
        assert!(validities(&renewed).iter().all(|validity| validity.is_valid_at(now)));
        let keys = |all: &InstanceCertificates| {
            [all.authority.key.clone(), all.members[&0].server.key.clone(), all.members[&0].peer.key.clone()]
        };
        assert_eq!(keys(&renewed), keys(&early), "whoever trusts the CA by its key goes on");
        let again = issue_missing_or_due(&issuer, &instance, &status, Some(renewed.clone()), now).unwrap();
        assert_eq!(validities(&again), validities(&renewed), "once is enough");
    }
}

#[test]
fn clock_that_went_back_keeps_every_expiry() {
    let (instance, status) = records();
    let issuer = PkiIssuer::default();
    let right: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let first = issue_missing_or_due(&issuer, &instance, &status, None, right).unwrap();

    for wrong in ["2026-11-28T00:00:00Z", "2022-01-01T00:00:00.5Z", "1970-01-01T00:01:00Z"] {
        let wrong: Timestamp = wrong.parse().unwrap();
        let (_, grown) = two_members();
        let reissued = issue_missing_or_due(&issuer, &instance, &grown, Some(first.clone()), wrong).unwrap();
        for (before, after) in validities(&first).into_iter().zip(validities(&reissued)) {
            assert_eq!(after.until, before.until, "{wrong}");
        }

        let known =
            ParsedInstanceCertificates::new(&issuer, &reissued).unwrap().summarize_for_planner(&instance, &grown);
        for now in [wrong, right] {
            assert!(!known.has_invalid_ca(now) && !known.is_ca_rotation_due(now), "{wrong}");
            assert!(
                known.leaves.iter().all(|leaf| leaf.validity.is_valid_at(now) && !known.is_renewal_overdue(leaf, now)),
                "{wrong}"
            );
        }
    }
}

#[test]
fn a_ca_that_has_ended_is_extended_instead_of_keeping_everybody_out() {
    let ((instance, status), issuer) = (records(), PkiIssuer::default());
    let now: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let first = issue_missing_or_due(&issuer, &instance, &status, None, now).unwrap();
    let late = now + SignedDuration::from_hours(24 * 366 * 30);
    assert!(
        validities(&issue_missing_or_due(&issuer, &instance, &status, Some(first), late).unwrap())
            .iter()
            .all(|v| v.is_valid_at(late))
    );
}

/// Whether one of the CAs of `bundle` issued `cert`.
fn trusts(bundle: &str, cert: &str) -> bool {
    let issuer = inspect(cert).unwrap().issuer;
    let begin = "-----BEGIN";
    bundle.split(begin).skip(1).any(|ca| inspect(&format!("{begin}{ca}")).unwrap().subject == issuer)
}

/// Takes two members through these steps, and checks at each that they trust each other, restarted or not.
fn walked(mut all: InstanceCertificates, steps: &[RotationStage]) -> InstanceCertificates {
    let ((instance, mut status), issuer) = (two_members(), PkiIssuer::default());
    let now: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let mut read = [0, 1].map(|ordinal| all.member_certificates(ordinal).unwrap().peer_ca);
    for to in steps {
        let trust = status.rotation.trust;
        (all, status) = advance_rotation_step(&issuer, &instance, &status, &all, *to, now, now).unwrap();
        for restarted in 0..=2 {
            if restarted > 0 && status.rotation.trust > trust {
                read[restarted - 1] = all.member_certificates(u32::try_from(restarted - 1).unwrap()).unwrap().peer_ca;
            }
            for trusted in &read {
                assert!(all.members.values().all(|pairs| trusts(trusted, &pairs.peer.cert)), "{to:?}");
            }
        }
    }
    assert!(read.iter().all(|trusted| !trusts(trusted, &all.client.cert)), "a client is no peer");
    assert!(!all.peer_port_accepts_clients() && rotation_step(&all) == RotationStage::None);
    all
}

fn two_members() -> (Instance, Status) {
    let (instance, mut status) = records();
    status.members.push(MemberRecord { ordinal: 1, ..status.members[0].clone() });
    (instance, status)
}

const ROTATION: [RotationStage; 4] =
    [RotationStage::Introduced, RotationStage::Overlap, RotationStage::Withdrawn, RotationStage::None];

#[test]
fn peers_believe_each_other_and_no_client_all_along_a_rotation() {
    let ((instance, status), now) = (two_members(), "2026-12-01T00:00:00Z".parse().unwrap());
    let all = issue_missing_or_due(&PkiIssuer::default(), &instance, &status, None, now).unwrap();
    walked(all, &ROTATION);
}

#[test]
fn peers_that_shared_the_ca_of_clients_get_their_own_by_a_rotation_or_alone() {
    let ((instance, status), issuer) = (two_members(), PkiIssuer::default());
    let now: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let mut shared = issue_missing_or_due(&issuer, &instance, &status, None, now).unwrap();
    shared.peers = None;
    for member in &status.members {
        let peer = issuer.issue_leaf(&shared.authority, &peer_request(&instance, member), None, now).unwrap();
        shared.members.get_mut(&member.ordinal).unwrap().peer = peer;
    }
    assert!(shared.peer_port_accepts_clients());
    let alone =
        walked(shared.clone(), &[RotationStage::PeersIntroduced, RotationStage::Withdrawn, RotationStage::None]);
    assert!(alone.client == shared.client && alone.authority == shared.authority, "clients are not concerned");
    walked(shared, &ROTATION);
}

#[test]
fn client_certificates_of_a_withdrawn_ca_are_left_out() {
    let ((instance, status), issuer) = (records(), PkiIssuer::default());
    let now: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let mut all = issue_missing_or_due(&issuer, &instance, &status, None, now).unwrap();
    let certificate = |serial: &str, authority: &str| IssuedCertificate {
        serial: serial.to_owned(),
        common_name: None,
        issued_at: now,
        until: now + LEAF_LIFETIME,
        authority: authority.to_owned(),
        revocation: None,
        issued_by: None,
        holding: cetcd_store::issued::Holding::default(),
    };
    let current = inspect(&all.authority.cert).unwrap().key_id;
    all.downloaded = Some(certificate("01", &current));
    let requested = [certificate("02", &current), certificate("03", "withdrawn")];
    let known = ParsedInstanceCertificates::new(&issuer, &all)
        .unwrap()
        .with_clients(&all, &requested)
        .summarize_for_planner(&instance, &status);
    let kept: Vec<_> =
        known.clients.iter().map(|one| (one.serial.as_str(), one.origin == Origin::Downloaded)).collect();
    assert_eq!(kept, [("01", true), ("02", false)]);
}
