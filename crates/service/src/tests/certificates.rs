//! Tests issuing, listing and revoking client certificates.

use cetcd_api::actions::{
    DescribeEtcdCertificates, DescribeEtcdCertificatesRequest, DescribeEtcdCredentials, DescribeEtcdCredentialsRequest,
    IssueEtcdCertificate, IssueEtcdCertificateRequest, IssueEtcdCertificateResponse, RevokeEtcdCertificate,
    RevokeEtcdCertificateRequest, RevokeEtcdCertificateResponse,
};
use cetcd_api::structures::EtcdCertificate;
use cetcd_core::{
    effects::member::KeyPair,
    report::condition::{Condition, ConditionKind},
};
use cetcd_pki::{Authority, inspect};
use cetcd_store::records::InstanceCertificates;
use jiff::SignedDuration;

use super::*;

fn authority(now: Timestamp) -> KeyPair {
    let made = Authority::create("etcd-test0000", now, cetcd_pki::CA_LIFETIME).unwrap();
    KeyPair { cert: made.cert_pem().to_owned(), key: made.key_pem().to_string() }
}

async fn keep(bench: &Bench, id: &InstanceId, all: &InstanceCertificates) {
    let key = records::certificates_key(id);
    bench.write(Txn::new().then(records::put_secret(&bench.sealer, &key, &records::encode(all)))).await;
}

/// An instance that has a CA.
pub async fn certified(bench: &Bench) -> (InstanceId, InstanceCertificates) {
    let id = bench.made().await;
    let all = certify(bench, &id).await;
    (id, all)
}

pub async fn certify(bench: &Bench, id: &InstanceId) -> InstanceCertificates {
    let now = context().now;
    let all = InstanceCertificates::new(authority(now), authority(now), authority(now));
    keep(bench, id, &all).await;
    all
}

fn wanted(id: &InstanceId, name: Option<&str>, days: u64) -> IssueEtcdCertificateRequest {
    IssueEtcdCertificateRequest {
        instance_id: id.to_string(),
        common_name: name.map(str::to_owned),
        days,
        enable_auth_later: Some(true),
        ..Default::default()
    }
}

async fn issued(bench: &Bench, id: &InstanceId, name: Option<&str>) -> IssueEtcdCertificateResponse {
    bench.ask::<IssueEtcdCertificate>(wanted(id, name, 30)).await.unwrap()
}

async fn listed(bench: &Bench, caller: &Context, id: &InstanceId) -> Vec<EtcdCertificate> {
    let request = DescribeEtcdCertificatesRequest { instance_id: id.to_string() };
    bench.ask_as::<DescribeEtcdCertificates>(caller, request).await.unwrap().certificates.unwrap()
}

fn later(days: i64) -> Context {
    let now = context().now.checked_add(SignedDuration::from_hours(24 * days)).unwrap();
    Context { now, ..context() }
}

#[tokio::test]
async fn a_certificate_stands_for_the_user_named_or_for_none() {
    let bench = Bench::new().await;
    let (id, all) = certified(&bench).await;
    for name in [Some("app"), None, Some("")] {
        let answer = issued(&bench, &id, name).await;
        let info = inspect(answer.credential.cert.as_deref().unwrap()).unwrap();
        assert_eq!(info.common_name.as_deref(), name.filter(|name| !name.is_empty()));
        assert_eq!(info.serial, answer.serial_number);
        assert_eq!(answer.credential.ca_cert, Some(all.trusted_client_cas_pem()));
    }
    let names: Vec<_> = listed(&bench, &context(), &id).await.into_iter().map(|one| one.common_name).collect();
    assert_eq!(names.len(), 3);
    assert!(names.contains(&"app".to_owned()));
}

#[tokio::test]
async fn its_key_is_in_the_answer_and_nowhere_in_the_store() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    let key = issued(&bench, &id, None).await.credential.key.unwrap();
    let prefix = records::secrets_prefix(&id);
    for entry in bench.store.range(&prefix).await.unwrap().entries {
        let plain = bench.sealer.open(&entry.key, &entry.value).unwrap();
        assert!(!String::from_utf8_lossy(&plain).contains(key.lines().nth(1).unwrap()), "{}", entry.key);
    }
}

#[tokio::test]
async fn expired_certificate_is_forgotten_once_it_is_replaced() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    issued(&bench, &id, Some("app")).await;
    assert_eq!(listed(&bench, &context(), &id).await[0].state, "valid");
    assert_eq!(listed(&bench, &later(31), &id).await[0].state, "expired");
    bench.ask_as::<IssueEtcdCertificate>(&later(31), wanted(&id, Some("next"), 1)).await.unwrap();
    let names: Vec<_> = listed(&bench, &later(31), &id).await.into_iter().map(|one| one.common_name).collect();
    assert_eq!(names, ["next", "app"], "its warning still needs the unreplaced one");
    bench.ask_as::<IssueEtcdCertificate>(&later(32), wanted(&id, Some("app"), 30)).await.unwrap();
    bench.ask_as::<IssueEtcdCertificate>(&later(33), wanted(&id, Some("last"), 1)).await.unwrap();
    let names: Vec<_> = listed(&bench, &later(33), &id).await.into_iter().map(|one| one.common_name).collect();
    assert_eq!(names, ["last", "app", "next"], "a user's last one makes the next a renewal");
}

#[tokio::test]
async fn it_outlives_the_change_to_the_next_ca_until_the_former_is_withdrawn() {
    let bench = Bench::new().await;
    let (id, before) = certified(&bench).await;
    issued(&bench, &id, Some("app")).await;
    let next = InstanceCertificates { authority: authority(context().now), ..before.clone() };
    keep(&bench, &id, &InstanceCertificates { outgoing: Some(before.authority), ..next.clone() }).await;
    assert_eq!(listed(&bench, &context(), &id).await[0].state, "valid");
    keep(&bench, &id, &next).await;
    assert_eq!(listed(&bench, &context(), &id).await[0].state, "withdrawn");
}

#[tokio::test]
async fn none_is_issued_by_a_ca_that_is_about_to_go() {
    let bench = Bench::new().await;
    let (id, all) = certified(&bench).await;
    keep(&bench, &id, &InstanceCertificates { incoming: Some(authority(context().now)), ..all }).await;
    let text = refusal(bench.ask::<IssueEtcdCertificate>(wanted(&id, None, 1)).await, Code::OperationDenied);
    assert!(text.contains("rotate_credentials"), "{text}");
}

#[tokio::test]
async fn a_name_that_no_certificate_can_have_is_refused() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    let refused = bench.ask::<IssueEtcdCertificate>(wanted(&id, Some("a\nb"), 1)).await;
    let text = refusal(refused, Code::InvalidParameterValue);
    assert!(text.contains("control characters"), "{text}");
}

async fn revoked(bench: &Bench, id: &InstanceId, serial: &str) -> Result<RevokeEtcdCertificateResponse, Error> {
    let request = RevokeEtcdCertificateRequest { instance_id: id.to_string(), serial_number: serial.to_owned() };
    bench.ask::<RevokeEtcdCertificate>(request).await
}

async fn revocations(bench: &Bench, id: &InstanceId) -> u64 {
    let all = records::certificates(bench.store.as_ref(), &bench.sealer, id).await.unwrap().unwrap();
    all.value.revocations.number
}

#[tokio::test(start_paused = true)]
async fn a_certificate_counts_as_revoked_once_members_refuse_it() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    let serial = issued(&bench, &id, Some("app")).await.serial_number;
    let answer = revoked(&bench, &id, &serial).await.unwrap();
    assert_eq!((answer.state.as_str(), answer.connections_end_by), ("revoking", None));
    assert_eq!(listed(&bench, &context(), &id).await[0].state, "revoking");
    bench.set_status(&id, &Status { revocations: 1, ..Status::default() }).await;
    // Repeat the request, with the number as openssl prints it.
    let answer = revoked(&bench, &id, &serial.to_uppercase()).await.unwrap();
    assert!(answer.state == "revoked" && answer.connections_end_by.is_some());
    assert_eq!(listed(&bench, &context(), &id).await[0].state, "revoked");
    assert_eq!(revocations(&bench, &id).await, 1, "it is revoked once");
}

#[tokio::test]
async fn only_what_was_issued_for_a_program_can_be_revoked() {
    let bench = Bench::new().await;
    let (id, all) = certified(&bench).await;
    let text = refusal(revoked(&bench, &id, &inspect(&all.client.cert).unwrap().serial).await, Code::ResourceNotFound);
    assert!(text.contains("DescribeEtcdCertificates"), "{text}");
    assert_eq!(revocations(&bench, &id).await, 0);
}

#[tokio::test]
async fn only_a_member_that_is_too_old_prevents_a_revocation() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    let serial = issued(&bench, &id, None).await.serial_number;
    let outdated = Condition::new(ConditionKind::MembersRefreshed, false, String::new(), at(1));
    let mut status = Status { conditions: vec![outdated], revocations: 1, ..super::running(3) };

    status.members[1].metrics_socket = false;
    bench.set_status(&id, &status).await;
    let text = refusal(revoked(&bench, &id, &serial).await, Code::OperationDenied);
    assert!(text.contains(&id.member_name(1)), "{text}");

    status.members[1].metrics_socket = true;
    bench.set_status(&id, &status).await;
    assert_eq!(revoked(&bench, &id, &serial).await.unwrap().state, "revoked");
}

/// Reads the credentials, and returns the stored certificates afterwards.
async fn download(bench: &Bench, id: &InstanceId, temporary: Option<bool>) -> records::Record<InstanceCertificates> {
    let request = DescribeEtcdCredentialsRequest { instance_id: id.to_string(), temporary, ..Default::default() };
    assert_eq!(bench.ask::<DescribeEtcdCredentials>(request).await.unwrap().credentials.unwrap().len(), 1);
    bench.service.instance_certificates(id).await.unwrap().unwrap()
}

#[tokio::test]
async fn a_download_is_recorded_once_unless_it_is_temporary() {
    let bench = Bench::new().await;
    let (id, all) = certified(&bench).await;
    assert_eq!(download(&bench, &id, Some(true)).await.value.downloaded, None);
    bench.store.losses.store(1, Ordering::Relaxed);
    let first = download(&bench, &id, None).await;
    assert_eq!(first.value.downloaded.unwrap().serial, inspect(&all.client.cert).unwrap().serial);
    assert_eq!(download(&bench, &id, None).await.revision, first.revision);
}

#[tokio::test]
async fn credentials_are_returned_when_the_store_refuses_writes() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    bench.store.refuses_writes.store(true, Ordering::Relaxed);
    assert_eq!(download(&bench, &id, None).await.value.downloaded, None);
}

#[tokio::test]
async fn issuing_changes_the_revision_that_the_controller_caches_by() {
    let bench = Bench::new().await;
    let (id, _) = certified(&bench).await;
    let before = download(&bench, &id, None).await.revision;
    issued(&bench, &id, None).await;
    assert!(download(&bench, &id, None).await.revision > before);
}
