//! Tests the download of an instance's credentials.

use cetcd_api::actions::{DescribeEtcdCredentials, DescribeEtcdCredentialsRequest};
use cetcd_api::structures::EtcdCredential;
use cetcd_core::effects::member::KeyPair;
use cetcd_store::records::InstanceCertificates;

use super::*;

async fn issue(bench: &Bench, id: &InstanceId) {
    let pair = |name: &str| KeyPair { cert: format!("{name} cert"), key: format!("{name} key") };
    let all = InstanceCertificates::new(pair("ca"), pair("peers"), pair("root"));
    let key = records::certificates_key(id);
    bench.write(Txn::new().then(records::put_secret(&bench.sealer, &key, &records::encode(&all)))).await;
}

async fn credentials(bench: &Bench, id: &str) -> Vec<EtcdCredential> {
    let request = DescribeEtcdCredentialsRequest { instance_id: id.to_owned(), ..Default::default() };
    bench.ask::<DescribeEtcdCredentials>(request).await.unwrap().credentials.unwrap()
}

#[tokio::test]
async fn credentials_are_the_ca_and_the_root_client_without_the_cas_key() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    issue(&bench, &id).await;
    let all = credentials(&bench, id.as_str()).await;
    assert_eq!(all.len(), 1);
    let shown = [all[0].ca_cert.as_deref(), all[0].cert.as_deref(), all[0].key.as_deref()];
    assert_eq!(shown, [Some("ca cert"), Some("root cert"), Some("root key")]);
}

#[tokio::test]
async fn credentials_that_are_not_issued_yet_are_an_empty_list() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    assert_eq!(credentials(&bench, id.as_str()).await, []);
}

#[tokio::test]
async fn an_instance_without_tls_has_no_credentials() {
    let bench = Bench::new().await;
    let id = bench.made_without_tls().await;
    issue(&bench, &id).await;
    assert_eq!(credentials(&bench, id.as_str()).await, []);
}

#[tokio::test]
async fn certificates_that_cannot_be_opened_are_a_fault_of_ours_without_details() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    bench.write(Txn::new().put(records::certificates_key(&id), "not sealed")).await;
    let request = DescribeEtcdCredentialsRequest { instance_id: id.to_string(), ..Default::default() };
    let text = refusal(bench.ask::<DescribeEtcdCredentials>(request).await, Code::InternalError);
    assert!(!text.contains("certificates"), "{text}");
}
