//! The client against a scripted server on a loopback port.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::mpsc,
};

use cetcd_api::{
    actions::{
        AddUserRequest, DeleteEtcdInstanceRequest, DescribeEtcdInstancesRequest, DescribeEtcdQuotaRequest,
        DescribeEtcdTaskStepsResponse, ListGroupsRequest, SetEtcdUser,
    },
    structures::EtcdMetricSeries,
    values::StepState,
};
use serde_json::{Value, json};

use crate::{Client, Document, Error, Key, Reply};

/// Serves one response of the API for each request. The receiver gets the requests' bodies.
fn serve(responses: Vec<Value>) -> (Client, mpsc::Receiver<Value>) {
    let wrap = |mut response: Value| {
        response["RequestId"] = "r-1".into();
        json!({ "Response": response })
    };
    serve_bodies(responses.into_iter().map(wrap).collect())
}

/// Like [`serve`], with whole bodies.
fn serve_bodies(responses: Vec<Value>) -> (Client, mpsc::Receiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (sender, bodies) = mpsc::channel();
    std::thread::spawn(move || {
        for response in responses {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            let mut length = 0;
            for line in stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()) {
                if let Some(value) = line.to_lowercase().strip_prefix("content-length: ") {
                    length = value.parse().unwrap();
                }
            }
            let mut body = vec![0; length];
            stream.read_exact(&mut body).unwrap();
            sender.send(serde_json::from_slice(&body).unwrap_or_default()).unwrap();
            let body = response.to_string();
            let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", body.len());
            write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
        }
    });
    let key = Key { secret_id: "AKIDexample".to_owned(), secret_key: "secret".into(), token: None };
    (Client::new(&endpoint, None, key, "ap-guangzhou").unwrap(), bodies)
}

fn refusal(code: &str) -> Value {
    json!({ "Error": { "Code": code, "Message": "No." } })
}

#[test]
fn replies_of_older_and_newer_servers_are_read_and_kept() {
    let steps = json!([{ "New": 1, "LifeState": "skipped", "Step": null }, { "LifeState": "failed" }]);
    let json = json!({ "Steps": steps, "Other": true });
    let reply = Reply::<DescribeEtcdTaskStepsResponse>::from_json(json.clone()).unwrap();
    let items = reply.items(|f| f.steps);
    assert_eq!([items[0].life_state, items[1].life_state], [StepState::Pending, StepState::Failed]);
    assert_eq!(items[0].json_of(|f| f.life_state), "skipped");
    assert_eq!(json!(items).to_string(), steps.to_string());
    assert_eq!(json!(reply), json);
}

#[test]
fn null_sample_does_not_fail_a_metric_series() {
    let series = Reply::<EtcdMetricSeries>::from_json(json!({ "Values": [null, 1.5] })).unwrap();
    assert_eq!(json!(series.values), json!([0.0, 1.5]));
    assert_eq!(*series.json_of(|f| f.values), json!([null, 1.5]));
}

#[test]
fn wrong_type_in_a_response_is_an_error() {
    let (client, _bodies) = serve(vec![json!({ "QuotaLimit": "many" })]);
    assert!(matches!(client.call(&DescribeEtcdQuotaRequest {}), Err(Error::Mismatch { part: "response", .. })));
}

#[test]
fn debug_output_has_no_secrets() {
    let (client, _bodies) = serve(vec![json!({ "Name": "ci", "SecretKey": "hunter2", "NewSecret": "hunter2" })]);
    let reply = client.call(&AddUserRequest::default()).unwrap();
    assert_eq!(reply.secret_key.as_deref(), Some("hunter2"));
    let mut document = Document::<SetEtcdUser>::new(serde_json::Map::new());
    document.set(|f| f.password, "hunter2");
    let shown = format!("{reply:?} {document:?}");
    assert!(shown.contains("ci") && !shown.contains("hunter2"), "{shown}");
}

#[test]
fn lists_are_paged_by_offset_or_page_number() {
    let instances = |count| json!({ "Etcds": vec![json!({ "Name": "a" }); count] });
    let groups = json!({ "GroupInfo": vec![json!({}); 200] });
    let (client, bodies) = serve(vec![instances(50), instances(1), groups, json!({ "GroupInfo": null })]);
    assert_eq!(client.list(&DescribeEtcdInstancesRequest::default()).unwrap().len(), 51);
    assert_eq!(client.list(&ListGroupsRequest::default()).unwrap().len(), 200);
    let expected = [
        json!({ "Offset": 0, "Limit": 50 }),
        json!({ "Offset": 50, "Limit": 50 }),
        json!({ "Page": 1, "Rp": 200 }),
        json!({ "Page": 2, "Rp": 200 }),
    ];
    assert_eq!(bodies.try_iter().collect::<Vec<_>>(), expected);
}

#[test]
fn dry_run_is_sent_with_changes_only() {
    let (mut client, bodies) = serve(vec![refusal("DryRunOperation"), refusal("DryRunOperation"), json!({})]);
    let delete = DeleteEtcdInstanceRequest { instance_id: "etcd-abcd1234".to_owned(), ..Default::default() };
    client.check_with_dry_run(&delete).unwrap();
    client.dry_run = true;
    assert!(matches!(client.call(&delete), Err(Error::DryRun { .. })));
    client.call(&DescribeEtcdQuotaRequest {}).unwrap();
    let checked = json!({ "InstanceId": "etcd-abcd1234", "DryRun": true });
    assert_eq!(bodies.try_iter().collect::<Vec<_>>(), [checked.clone(), checked, json!({})]);
}

#[test]
fn rate_limited_request_is_repeated_until_it_passes() {
    let limited = ["RequestLimitExceeded.UinLimitExceeded", "RequestLimitExceeded"].map(refusal);
    let (client, bodies) = serve([limited.to_vec(), vec![json!({})]].concat());
    client.call(&DescribeEtcdQuotaRequest {}).unwrap();
    assert_eq!(bodies.try_iter().count(), 3);
}

#[test]
fn reply_without_the_envelope_is_no_success() {
    for body in [json!({ "message": "no upstream" }), json!([]), json!({ "Response": "ok" }), json!({ "Response": {} })]
    {
        let (client, _bodies) = serve_bodies(vec![body; 4]);
        let delete = DeleteEtcdInstanceRequest::default();

        assert!(matches!(client.call(&DescribeEtcdQuotaRequest {}), Err(Error::NoResponse { is_change: false, .. })));
        assert!(matches!(client.check_with_dry_run(&delete), Err(Error::NoResponse { is_change: false, .. })));
        assert!(matches!(client.call(&delete), Err(Error::NoResponse { is_change: true, .. })));
        assert!(!client.is_ready().unwrap());
    }
}
