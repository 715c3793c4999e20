//! Replaces etcdctl's `--cluster` by one endpoint for each member, because members may advertise a shared address.

use std::{
    ffi::OsString,
    io::{self, Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs},
    thread,
    time::Duration,
};

use anyhow::{Context, Result};
use cetcd_api::{actions::DescribeEtcdMembersRequest, structures::Etcd};
use cetcd_endpoint::select;
use cetcd_text::command;

use crate::{address::is_loopback, client::Client, output::inform};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the endpoints and arguments to run etcdctl with. If the members cannot be told apart, warns and changes
/// nothing.
pub fn expand_cluster_flag(
    client: &Client,
    instance: &Etcd,
    endpoint: String,
    arguments: &[OsString],
) -> (String, Vec<OsString>) {
    if let Some(others) = strip_cluster_flag(arguments) {
        match member_urls(client, instance, &endpoint) {
            Ok(urls) => return (urls.join(","), others),
            Err(error) => inform!(
                client.ui(),
                "warning: --cluster may repeat or miss members: {error:#}. `{}` and `{}` \
                 cover each member once.",
                command!("status", instance.instance_id),
                command!("defrag", instance.instance_id)
            ),
        }
    }
    (endpoint, arguments.to_vec())
}

/// Returns the other arguments if `--cluster` is on and the user has named no endpoints.
fn strip_cluster_flag(arguments: &[OsString]) -> Option<Vec<OsString>> {
    let words = || arguments.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    let is_flag = |word: &str| word == "--cluster" || word.starts_with("--cluster=");
    let last = words().filter(|word| is_flag(word)).last()?;
    let is_on = last.split_once('=').is_none_or(|(_, value)| ["1", "t", "T", "true", "True", "TRUE"].contains(&value));
    let applies = words().any(|word| word == "endpoint" || word == "defrag");
    let has_endpoints = words().any(|word| word.starts_with("--endpoints"));
    let others = arguments.iter().filter(|word| !word.to_str().is_some_and(is_flag));
    (is_on && applies && !has_endpoints).then(|| others.cloned().collect())
}

fn member_urls(client: &Client, instance: &Etcd, endpoint: &str) -> Result<Vec<String>> {
    let private = instance.endpoint.as_deref().unwrap_or_default();
    if endpoint == private
        && let Some(urls) = direct_urls(client, instance)
    {
        return Ok(urls);
    }
    let other_cause = if is_loopback(private) {
        "its endpoint process is from an earlier release"
    } else {
        "the instance has no proxy pods of this release"
    };
    let (scheme, host) = endpoint.split_once("://").context("the endpoint is not a URL")?;
    let mut addresses = host.to_socket_addrs().with_context(|| format!("cannot resolve {host}"))?;
    let address = addresses
        .find(|address| connect_to_member(*address, 0).is_ok())
        .with_context(|| format!("{endpoint} is unreachable, or {other_cause}"))?;
    let mut urls = Vec::new();
    for member in instance.members.iter().flatten() {
        let ordinal = member.name.rsplit('-').next().and_then(|number| number.parse::<u32>().ok());
        let ordinal = ordinal.with_context(|| format!("the name {} has no member number", member.name))?;
        let local = forward_to_member(address, ordinal).context("cannot listen on 127.0.0.1")?;
        inform!(client.ui(), "{scheme}://{local} leads to {}", member.name);
        urls.push(format!("{scheme}://{local}"));
    }
    anyhow::ensure!(!urls.is_empty(), "the instance has no members");
    Ok(urls)
}

/// The members' own URLs. A policy may deny the request.
fn direct_urls(client: &Client, instance: &Etcd) -> Option<Vec<String>> {
    let reply = client.call(&DescribeEtcdMembersRequest { instance_id: instance.instance_id.clone() }).ok()?;
    let urls: Vec<String> = reply.members.iter().flatten().map(|member| member.endpoint.clone()).collect();
    (!urls.is_empty()).then_some(urls)
}

/// Forwards a local port to one member until this process exits. Every member's certificate is valid for 127.0.0.1.
fn forward_to_member(endpoint: SocketAddr, ordinal: u32) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let local = listener.local_addr()?;
    thread::spawn(move || {
        for etcdctl in listener.incoming().map_while(Result::ok) {
            thread::spawn(move || {
                // etcdctl retries a closed connection, and reports the failure.
                let Ok(member) = connect_to_member(endpoint, ordinal) else { return };
                thread::scope(|scope| {
                    scope.spawn(|| copy(&etcdctl, &member));
                    copy(&member, &etcdctl);
                });
            });
        }
    });
    Ok(local)
}

fn connect_to_member(endpoint: SocketAddr, ordinal: u32) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&endpoint, CONNECT_TIMEOUT)?;
    stream.write_all(&select::request(ordinal))?;
    stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
    let mut response = [0];
    stream.read_exact(&mut response)?;
    stream.set_read_timeout(None)?;
    if response == [select::ACCEPTED] { Ok(stream) } else { Err(io::ErrorKind::Unsupported.into()) }
}

fn copy(mut from: &TcpStream, mut to: &TcpStream) {
    let _ = to.set_nodelay(true);
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_is_replaced_only_where_etcdctl_would_follow_it() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        for (line, others) in [
            ("defrag --cluster", Some("defrag")),
            ("-w json endpoint --cluster=true status", Some("-w json endpoint status")),
            ("defrag --cluster --cluster=false", None),
            ("defrag --cluster --endpoints=a:1", None),
            ("put defrag -- --cluster", None),
            ("get key --cluster", None),
        ] {
            assert_eq!(strip_cluster_flag(&words(line)), others.map(words), "{line}");
        }
    }
}
