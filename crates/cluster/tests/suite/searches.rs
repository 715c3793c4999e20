//! Searches on a member that stops responding to them.

use std::{
    slice,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use cetcd_cluster::{ClusterReader, Error, Target, search::Search};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
};

use crate::support::{newest, started};

const PREFIX: &[u8] = b"/searched/";

/// Relays connections to `member`. A connection hangs at the first request that names [`PREFIX`], which is counted.
async fn stalling_relay(member: &Target, stalled: &Arc<AtomicUsize>) -> Target {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = Target::hosted(member.instance.clone(), listener.local_addr().unwrap(), None);
    let (address, stalled) = (member.address().to_string(), Arc::clone(stalled));
    tokio::spawn(async move {
        loop {
            let (mut requests, mut to_client) = listener.accept().await.unwrap().0.into_split();
            let (mut responses, mut to_member) = TcpStream::connect(&address).await.unwrap().into_split();
            let stalled = Arc::clone(&stalled);
            tokio::spawn(async move { copy(&mut responses, &mut to_client).await });
            tokio::spawn(async move {
                let mut sent = Vec::new();
                while let Ok(count @ 1..) = requests.read_buf(&mut sent).await {
                    if sent.windows(PREFIX.len()).any(|part| part == PREFIX) {
                        stalled.fetch_add(1, SeqCst);
                        std::future::pending::<()>().await;
                    }
                    to_member.write_all(&sent[sent.len() - count..]).await.unwrap();
                }
            });
        }
    });
    relay
}

#[tokio::test]
async fn a_timeout_pauses_searches_on_all_members() {
    let (member, own, mut client) = started(&newest()).await;
    client.put("/searched/web", "value", None).await.unwrap();
    let stalled = Arc::default();
    let relays = [stalling_relay(&member.target, &stalled).await, stalling_relay(&member.target, &stalled).await];
    let search = Search { prefix: PREFIX.to_vec(), after: None, text: "web".into(), limit: 10 };

    // One search times out, and the other waits for its turn.
    let outcomes: [_; 2] = tokio::join!(own.search_keys(&relays, &search), own.search_keys(&relays, &search)).into();
    let pauses = outcomes.map(|outcome| match outcome {
        Err(Error::SearchBusy { seconds }) => Duration::from_secs(seconds),
        other => panic!("expected a busy cluster, got {other:?}"),
    });
    assert_eq!(stalled.load(SeqCst), 1);

    // A retry succeeds after the delay that the error suggests.
    tokio::time::sleep(pauses[0].max(pauses[1])).await;
    let found = own.search_keys(slice::from_ref(&member.target), &search).await.unwrap();
    assert_eq!(found.keys.iter().map(|found| &found.key).collect::<Vec<_>>(), [b"/searched/web"]);
}
