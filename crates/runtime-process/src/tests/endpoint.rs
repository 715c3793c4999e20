//! Tests of how the runtime manages the endpoint process.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
};

use super::*;

/// A backend that sends its name on every connection.
fn backend(name: u8) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            let _ = connection.unwrap().write_all(&[name]);
        }
    });
    address
}

async fn greeting(address: SocketAddr) -> std::io::Result<u8> {
    blocking(move || {
        let mut connection = TcpStream::connect(address)?;
        let mut name = [0];
        connection.read_exact(&mut name).map(|()| name[0])
    })
    .await
}

async fn endpoint_spec(fixture: &Fixture, instance: InstanceId, backends: Vec<SocketAddr>) -> EndpointSpec {
    let placement = fixture.endpoints().find_address("subnet-abcd1234", &BTreeSet::new()).await.unwrap();
    EndpointSpec {
        instance,
        listen: placement.client,
        backends,
        avoided: vec![],
        parting: vec![],
        public: None,
        members: vec![],
    }
}

fn served(spec: &EndpointSpec) -> EndpointView {
    let (listen, backends) = (spec.listen, spec.backends.clone());
    EndpointView {
        avoided: Some(Vec::new()),
        listen,
        serving: true,
        trouble: None,
        crowded: None,
        busy: None,
        reached_file_limit: None,
        backends,
        draining: Vec::new(),
        public: None,
        revocations: Some(0),
        denied: 0,
        member_ports: cetcd_core::observed::member_ports::ObservedPorts {
            routes: Some(Vec::new()),
            blocked: Some(false),
        },
    }
}

#[tokio::test]
async fn an_endpoint_passes_connections_and_follows_its_backends() {
    let fixture = Fixture::new(RUNS).await;
    let mut spec = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    assert_eq!(greeting(spec.listen).await.unwrap(), b'a');
    spec.backends = vec![backend(b'b')];
    fixture.endpoints().ensure(&spec).await.unwrap();
    assert_eq!(greeting(spec.listen).await.unwrap(), b'b');
    until(async || fixture.endpoints().traffic().get(&instance()).is_some_and(|traffic| traffic.accepted >= 2)).await;
    let view = fixture.endpoints().observe(&instance()).await.unwrap().unwrap();
    assert_eq!(view, served(&spec));
    only(&fixture.endpoint_pids());
}

#[tokio::test]
async fn an_endpoint_is_held_until_it_is_released_and_keeps_its_backends() {
    let fixture = Fixture::new(RUNS).await;
    let spec = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    fixture.endpoints().pause(&instance(), Duration::from_secs(1), None).await.unwrap();
    fixture.endpoints().ensure(&spec).await.unwrap();
    // This fails unless the traffic quiesces within the given time.
    fixture.endpoints().pause(&instance(), Duration::from_secs(1), None).await.unwrap();
    let route = || cetcd_endpoint::files::read_route(&endpoint_dir(&fixture.options.root), instance().as_str());
    assert!(route().unwrap().unwrap().pause.is_some());
    fixture.endpoints().resume(&instance()).await.unwrap();
    assert!(route().unwrap().unwrap().pause.is_none());
    let view = fixture.endpoints().observe(&instance()).await.unwrap().unwrap();
    assert_eq!(view, served(&spec));
}

#[tokio::test]
async fn a_killed_endpoint_process_is_started_again_and_reported() {
    let fixture = Fixture::new(RUNS).await;
    let spec = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    let mut changes = fixture.endpoints().changes();
    let pid = only(&fixture.endpoint_pids());
    kill(pid);
    changed(&mut changes).await;
    let serving =
        async || fixture.endpoints().observe(&instance()).await.unwrap().is_some_and(|endpoint| endpoint.serving);
    until(serving).await;
    assert_eq!(greeting(spec.listen).await.unwrap(), b'a');
    assert_ne!(only(&fixture.endpoint_pids()), pid);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_endpoint_process_that_was_stopped_is_reported_and_replaced() {
    let fixture = Fixture::new(RUNS).await;
    let spec = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    let pid = only(&fixture.endpoint_pids());
    let _ = kill_process(Pid::from_raw(pid).unwrap(), Signal::STOP);
    let view = async || fixture.endpoints().observe(&instance()).await.unwrap().unwrap();
    until(async || !view().await.serving).await;
    assert!(view().await.trouble.is_some());
    // Clients that were waiting are disconnected, and new ones are served.
    until(async || greeting(spec.listen).await.is_ok()).await;
    until(async || view().await == served(&spec)).await;
    assert_ne!(only(&fixture.endpoint_pids()), pid);
}

#[tokio::test]
async fn the_next_runtime_adopts_the_endpoint_process_and_keeps_it_running() {
    let mut fixture = Fixture::new(RUNS).await;
    let spec = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    let pid = only(&fixture.endpoint_pids());
    fixture.reopen().await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    assert_eq!(only(&fixture.endpoint_pids()), pid);
    kill(pid);
    // The old process may linger for a moment, and even respond.
    until(async || matches!(fixture.endpoint_pids()[..], [other] if other != pid)).await;
    until(async || greeting(spec.listen).await.is_ok()).await;
}

#[tokio::test]
async fn a_route_without_its_process_makes_the_next_runtime_start_one() {
    let mut fixture = Fixture::new(RUNS).await;
    let spec = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    let pid = only(&fixture.endpoint_pids());
    // Kill the process while no runtime is watching it.
    fixture.endpoints = None;
    kill(pid);
    until(async || greeting(spec.listen).await.is_err()).await;
    fixture.reopen().await;
    until(async || greeting(spec.listen).await.is_ok()).await;
}

#[tokio::test]
async fn a_removed_endpoint_listens_no_more_and_the_last_one_takes_the_process_along() {
    let fixture = Fixture::new(RUNS).await;
    let other = InstanceId::parse("etcd-other000").unwrap();
    let first = endpoint_spec(&fixture, instance(), vec![backend(b'a')]).await;
    let elsewhere = fixture.endpoints().find_address("subnet-abcd1234", &BTreeSet::from([first.listen])).await.unwrap();
    let second = EndpointSpec {
        instance: other.clone(),
        listen: elsewhere.client,
        backends: vec![backend(b'b')],
        avoided: vec![],
        parting: vec![],
        members: vec![],
        public: None,
    };
    fixture.endpoints().ensure(&first).await.unwrap();
    fixture.endpoints().ensure(&second).await.unwrap();
    fixture.endpoints().remove(&instance()).await.unwrap();
    assert!(greeting(first.listen).await.is_err());
    assert_eq!(greeting(second.listen).await.unwrap(), b'b');
    assert_eq!(fixture.left().await, BTreeSet::from([other.clone()]));
    fixture.endpoints().remove(&other).await.unwrap();
    assert!(greeting(second.listen).await.is_err());
    assert_eq!(fixture.endpoint_pids(), [] as [i32; 0]);
    assert!(!endpoint_dir(&fixture.options.root).exists());
    fixture.endpoints().remove(&other).await.unwrap();
}

#[tokio::test]
async fn process_that_predates_member_ports_is_replaced() {
    let mut fixture = Fixture::new(RUNS).await;
    let spec = endpoint_spec(&fixture, instance(), vec![backend(7)]).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    let old = only(&fixture.endpoint_pids());

    // Stopping the process keeps it from correcting its status.
    fixture.endpoints = None;
    fixture.options.grace = Duration::from_millis(50);
    kill_process(Pid::from_raw(old).unwrap(), Signal::STOP).unwrap();
    let dir = endpoint_dir(&fixture.options.root);
    fs::write(cetcd_endpoint::files::status_path(&dir), format!(r#"{{"pid":{old},"routes":{{}}}}"#)).unwrap();
    fixture.reopen().await;

    until(async || fixture.endpoint_pids().iter().any(|pid| *pid != old)).await;
    fixture.endpoints().ensure(&spec).await.unwrap();
    assert_eq!(greeting(spec.listen).await.unwrap(), 7);
}
