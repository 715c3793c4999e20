//! Creates, restores and deletes instances through the API, and times each from its request.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::{
    api::ApiError,
    etcd::{self, Credentials},
    processes::{self, Process},
    server::Server,
};

/// The polling interval. It is short, because it adds to the measured time.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// When to give up. Defragmenting three members with 1 GB each can take over three minutes.
const WAIT_TIMEOUT: Duration = Duration::from_mins(10);

/// An instance that serves.
pub struct Instance {
    /// Its ID.
    pub id: String,
    /// Where clients connect.
    pub endpoint: SocketAddr,
    /// The clients' credentials.
    pub credentials: Credentials,
    /// When the request was sent, in seconds since the system started.
    pub requested: f64,
    /// The time from the request to the first write through the endpoint, or the first read after a restore.
    pub first_answer: Duration,
    /// From the request to the success of all steps.
    pub complete: Duration,
}

impl Instance {
    /// Creates an instance using only the API, and writes to it as early as possible.
    pub async fn create(server: &Server, name: &str, size: u64, version: &str) -> Result<Self> {
        let parameters = json!({
            "Name": name, "VpcId": "vpc-abcd1234", "ServiceSubnetId": "subnet-abcd1234",
            "SubnetIds": ["subnet-abcd1234"], "EtcdVersion": version, "Size": size,
        });
        let requested = processes::uptime()?;
        let began = Instant::now();
        let answer = server.api.call("CreateEtcdInstance", &parameters).await?;
        let id = answer["InstanceId"].as_str().context("CreateEtcdInstance gave no InstanceId")?.to_owned();
        let (endpoint, credentials) = await_endpoint_and_credentials(server, &id).await?;
        etcd::await_first_write(&[endpoint], &credentials).await?;
        let first_answer = began.elapsed();
        poll_until(&format!("the five steps of {id}"), async || {
            let answer = server.api.call("DescribeEtcdCreatingProgress", &json!({ "InstanceId": id })).await?;
            let steps = answer["Steps"].as_array().filter(|steps| !steps.is_empty());
            let done = steps.is_some_and(|steps| steps.iter().all(|step| step["LifeState"] == "success"));
            Ok(done.then_some(()))
        })
        .await?;
        Ok(Self { id, endpoint, credentials, requested, first_answer, complete: began.elapsed() })
    }

    /// Restores a snapshot into a new instance of one member, and reads `key` as early as possible.
    pub async fn restore(server: &Server, source: &str, snapshot: &str, key: &str) -> Result<Self> {
        Self::restore_with(server, json!({ "InstanceId": source, "SnapshotName": snapshot }), key).await
    }

    /// Like [`Self::restore`], from the source that `parameters` names.
    pub async fn restore_with(server: &Server, mut parameters: serde_json::Value, key: &str) -> Result<Self> {
        parameters["NewInstance"] = json!({ "Name": "restored", "Size": 1 });
        let requested = processes::uptime()?;
        let began = Instant::now();
        let answer = server.api.call("RestoreEtcdSnapshot", &parameters).await?;
        let id = answer["InstanceId"].as_str().context("RestoreEtcdSnapshot gave no InstanceId")?.to_owned();
        let (endpoint, credentials) = await_endpoint_and_credentials(server, &id).await?;
        etcd::await_first_read(endpoint, &credentials, key).await?;
        let first_answer = began.elapsed();
        poll_until(&format!("the end of the restore to {id}"), async || {
            let answer = server.api.call("DescribeEtcdInstances", &json!({ "InstanceIds": [id] })).await?;
            Ok((answer["Etcds"][0]["Status"] == "running").then_some(()))
        })
        .await?;
        Ok(Self { id, endpoint, credentials, requested, first_answer, complete: began.elapsed() })
    }

    /// The processes of its members, sorted by name.
    pub fn members(&self, server: &Server) -> Vec<Process> {
        let prefix = format!("{}-etcd-", self.id);
        let all = processes::find_marked(server.data_dir()).into_iter().filter(Process::is_etcd);
        let mut own: Vec<_> = all.filter(|p| p.flag("name").is_some_and(|name| name.starts_with(&prefix))).collect();
        own.sort_by_key(|process| process.flag("name").map(str::to_owned));
        own
    }

    /// Where its members serve clients.
    pub fn client_addresses(&self, server: &Server) -> Result<Vec<SocketAddr>> {
        let members = self.members(server);
        let address = |member: &Process| client_address(member).with_context(|| format!("pid {}", member.pid));
        members.iter().map(address).collect()
    }

    /// Deletes it and waits until it is gone.
    pub async fn delete(self, server: &Server) -> Result<()> {
        server.api.call("DeleteEtcdInstance", &json!({ "InstanceId": self.id, "DiscardData": true })).await?;
        poll_until(&format!("the end of {}", self.id), async || {
            match server.api.call("DescribeEtcdInstances", &json!({ "InstanceIds": [self.id] })).await {
                Ok(answer) => Ok((answer["TotalCount"] == 0).then_some(())),
                Err(error) => match error.downcast_ref::<ApiError>() {
                    Some(refused) if refused.code.starts_with("ResourceNotFound") => Ok(Some(())),
                    _ => Err(error),
                },
            }
        })
        .await
    }
}

/// Waits until the API returns the instance's endpoint and credentials.
async fn await_endpoint_and_credentials(server: &Server, id: &str) -> Result<(SocketAddr, Credentials)> {
    let endpoint = poll_until(&format!("the endpoint of {id}"), async || {
        let answer = server.api.call("DescribeEtcdInstances", &json!({ "InstanceIds": [id] })).await?;
        let url = answer["Etcds"][0]["Endpoint"].as_str().unwrap_or_default();
        Ok(url.strip_prefix("https://").and_then(|address| address.parse().ok()))
    })
    .await?;
    let credentials = poll_until(&format!("the credentials of {id}"), async || {
        let answer = server.api.call("DescribeEtcdCredentials", &json!({ "InstanceId": id })).await?;
        Ok(parse_credentials(&answer["Credentials"][0]))
    })
    .await?;
    Ok((endpoint, credentials))
}

/// Where a member serves clients.
pub fn client_address(member: &Process) -> Result<SocketAddr> {
    let url = member.flag("listen-client-urls").context("a member without --listen-client-urls")?;
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    address.parse().with_context(|| format!("--listen-client-urls={url}"))
}

/// The etcd version that cetcd recommends for a new host.
pub fn recommended_version() -> Result<String> {
    let line = cetcd_etcd::lines::all().iter().find(|line| line.is_for_hosts);
    let line = line.context("etcd-lines.txt marks no line for hosts")?;
    Ok(line.recommended.to_string())
}

fn parse_credentials(value: &Value) -> Option<Credentials> {
    let text = |name: &str| value[name].as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    Some(Credentials { ca: text("CACert")?, cert: text("Cert")?, key: text("Key")? })
}

/// Polls `observe` until it returns a value.
pub async fn poll_until<T>(what: &str, observe: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
    poll_with_interval(POLL_INTERVAL, what, observe).await
}

/// Like [`poll_until`], with `pause` as the polling interval.
pub async fn poll_with_interval<T>(
    pause: Duration,
    what: &str,
    mut observe: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let began = Instant::now();
    loop {
        if let Some(found) = observe().await? {
            return Ok(found);
        }
        if began.elapsed() > WAIT_TIMEOUT {
            bail!("{what}: nothing after {} s", WAIT_TIMEOUT.as_secs());
        }
        tokio::time::sleep(pause).await;
    }
}
