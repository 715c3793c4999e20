//! The number of logins and connections that the client's requests cost a member.

use std::{net::TcpListener, time::Duration};

use cetcd_cluster::{ClusterAdmin, ClusterClient, ClusterReader, Target, browse::KeyRange, users::PageRequest};
use cetcd_core::{effects::user_step::UserStep, security::users::Bcrypt};
use futures::future::join_all;
use rustix::process::Signal;

use crate::support::{newest, started};

/// The hash of `secret` with the cost 15. Checking it takes about two seconds.
const SLOW_HASH: &str = "$2a$15$abcdefghijklmnopqrstuuB1A/ENTI1pzO2sjUa3mRvMw8Yfwf38.";

async fn logins(client: &ClusterClient, target: &Target) -> u64 {
    let metrics = client.metrics(target).await.unwrap();
    let line = metrics.lines().find(|line| line.starts_with(r#"grpc_server_started_total{grpc_method="Authenticate""#));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn one_slow_login_serves_all_requests_and_connections() {
    let (mut member, admin, _) = started(&newest()).await;
    let target = member.target.clone();
    let through = [target.clone()];
    admin.enable_auth(&through, "secret").await.unwrap();
    let step = UserStep::SetHash { name: "root".to_owned(), hash: Bcrypt(SLOW_HASH.to_owned()) };
    admin.apply_user_step(&through, &step).await.unwrap();
    let before = logins(&admin, &target).await;

    let client = ClusterClient::default();
    client.set_password_candidates(&target.instance, &["secret"]);
    let range = KeyRange::single_key(b"key".to_vec());
    tokio::time::timeout(Duration::from_millis(200), client.keys(&through, &range)).await.map(drop).unwrap_err();
    let reads: Vec<_> = (0..20).map(|_| client.keys(&through, &range)).collect();
    for read in join_all(reads).await {
        read.unwrap();
    }
    member.serving(&client).await;
    client.users(&through, PageRequest { offset: 0, limit: 10 }).await.unwrap();
    client.snapshot(&target, None).await.unwrap();
    assert_eq!(logins(&admin, &target).await - before, 1);

    // A timeout closes the connection, but keeps the token.
    member.signal(Signal::STOP);
    client.status(&target).await.unwrap_err();
    member.signal(Signal::CONT);
    client.keys(&through, &range).await.unwrap();
    assert_eq!(logins(&admin, &target).await - before, 1);

    client.drop_tokens(&target.instance);
    client.keys(&through, &range).await.unwrap();
    assert_eq!(logins(&admin, &target).await - before, 2);
}

#[tokio::test]
async fn member_that_has_just_failed_is_tried_last() {
    let (member, ..) = started(&newest()).await;
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let first = Target::hosted(member.target.instance.clone(), silent.local_addr().unwrap(), None);
    let through = [first, member.target.clone()];

    let client = ClusterClient::default();
    for _ in 0..5 {
        client.members(&through).await.unwrap();
    }
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}
