//! DescribeEtcdSlowRequests: groups the slow requests in the members' logs, and finds their real clients.

mod log;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use cetcd_api::{
    Error, Text,
    actions::{DescribeEtcdSlowRequests, DescribeEtcdSlowRequestsRequest, DescribeEtcdSlowRequestsResponse},
    structures::{EtcdSlowClient, EtcdSlowGroup},
    text,
};
use cetcd_core::{Instance, effects::member::LogRange};
use cetcd_endpoint::clients::{Link, Part, Report};
use cetcd_etcd::keyspace::{Options, escape, group_prefix};
use futures::future::{join, join_all};
use jiff::Timestamp;

use self::log::{SlowRequest, SlowRequestLog};
use crate::{
    Context, Handler, Service,
    handlers::{
        data::names::parse_grouping_options,
        lookup::{format_api_time, page_range},
    },
};

/// A page has 1 MiB, and a log is rotated at 16 MiB.
const MAX_PAGES: u64 = 32;
const READ_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_SHOWN_CLIENTS: usize = 5;
/// The tolerated difference between the clocks of a proxy and a member.
const CLOCK_SKEW_MS: u64 = 2000;

impl Handler<DescribeEtcdSlowRequests> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdSlowRequestsRequest,
    ) -> Result<DescribeEtcdSlowRequestsResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        self.require_key_name_access(context, &request.instance_id)?;
        let options = parse_grouping_options(request.prefix, request.depth, request.separator)?;
        let since = context.now.checked_sub(Duration::from_secs(request.seconds.unwrap_or(3600))).unwrap_or_default();
        let members = self.view.status(&instance.id).map_or_default(|status| status.members.clone());
        let mut reads = Vec::new();
        for member in &members {
            reads.push(self.with_timeout(READ_TIMEOUT, self.read_slow_requests(&instance, member.ordinal, since)));
        }
        let (logs, report) = join(join_all(reads), self.client_report(&instance, Part::Links)).await;

        let mut warnings = Vec::new();
        let senders = ClientResolver::new(report.unwrap_or_else(|error| {
            warnings.push(error.message(context.language).to_owned());
            Some(Report::default())
        }));
        let mut warn = |text: Text| warnings.push(context.language.select(text));
        if instance.spec.cluster.version.at_least(3, 7) {
            warn(text!(
                "Streamed reads (RangeStream) are missing, because etcd does not log them as slow requests.",
                "结果不含流式读取（RangeStream），因为 etcd 不会将其记录为慢请求。"
            ));
        }
        let mut requests = Vec::new();
        for (member, log) in members.iter().zip(logs) {
            let name = instance.id.member_name(member.ordinal);
            let Some(log) = log.flatten() else {
                warn(text!("The log of {name} cannot be read.", "无法读取 {name} 的日志。"));
                continue;
            };
            match log.start.map(|start| (start > since, format_api_time(start))) {
                None => warn(text!(
                    "The log of {name} has no JSON lines. It was just rotated, or etcd is older than 3.4.",
                    "{name} 的日志中没有 JSON 行：日志刚刚轮转，或 etcd 版本低于 3.4。"
                )),
                Some((true, start)) => {
                    warn(text!("The log of {name} starts at {start}.", "{name} 的日志始于 {start}。"));
                }
                Some((false, _)) => {}
            }
            requests.extend(
                log.requests.into_iter().map(|request| (senders.client_address(&request, member.client), request)),
            );
        }
        let mut groups = group_slow_requests(requests, &options);
        groups.sort_by_key(|group| match request.sort_by.as_deref() {
            Some("count") => Reverse(group.count),
            Some("size") => Reverse(group.max_response_bytes),
            _ => Reverse(group.total_milliseconds),
        });
        let total_count = groups.len() as u64;
        groups.truncate(page_range(None, request.limit, 20, 1000).end);
        Ok(DescribeEtcdSlowRequestsResponse { groups, total_count, warnings })
    }
}

impl Service {
    async fn read_slow_requests(&self, instance: &Instance, ordinal: u32, since: Timestamp) -> Option<SlowRequestLog> {
        let end = self.logs.read(instance, ordinal, LogRange { from: None, lines: 1 }).await.ok()?.next;
        let (mut log, mut from) = (SlowRequestLog::default(), end.saturating_sub(MAX_PAGES << 20));
        while from < end {
            let page = self.logs.read(instance, ordinal, LogRange { from: Some(from), lines: 1 << 20 }).await.ok()?;
            // The log was rotated meanwhile.
            if page.next <= from {
                return None;
            }
            from = page.next;
            for line in &page.lines {
                log.add_line(line, since);
            }
        }
        Some(log)
    }
}

/// The endpoint's connections, by their source address and member. `None` if there is no proxy, in which case etcd sees
/// the clients' addresses directly.
struct ClientResolver(Option<HashMap<(SocketAddr, SocketAddr), Vec<Link>>>);

impl ClientResolver {
    fn new(report: Option<Report>) -> Self {
        Self(report.map(|report| {
            let mut links = HashMap::<_, Vec<Link>>::new();
            for link in report.links {
                links.entry((link.local, link.member)).or_default().push(link);
            }
            links
        }))
    }

    fn client_address(&self, request: &SlowRequest, member: SocketAddr) -> Option<IpAddr> {
        let remote = request.remote?;
        let Some(links) = &self.0 else { return Some(remote.ip()) };
        // Ports are reused, so the connection must have been open when the request started.
        let started = request.started().as_millisecond().unsigned_abs();
        let distance =
            |link: &&Link| link.opened.saturating_sub(started) + started.saturating_sub(link.closed.unwrap_or(started));
        let nearest = links.get(&(remote, member))?.iter().min_by_key(distance)?;
        (distance(&nearest) <= CLOCK_SKEW_MS).then_some(nearest.client)
    }
}

fn group_slow_requests(mut requests: Vec<(Option<IpAddr>, SlowRequest)>, options: &Options) -> Vec<EtcdSlowGroup> {
    // Several members can log one write. The line with the address is kept.
    requests.sort_by_key(|(_, request)| Reverse((request.remote.is_some(), request.took)));
    let mut seen = HashSet::new();
    requests
        .retain(|(_, request)| request.key.starts_with(&options.prefix) && request.id.is_none_or(|id| seen.insert(id)));
    let mut grouped = BTreeMap::<_, (EtcdSlowGroup, BTreeMap<Option<IpAddr>, u64>)>::new();
    for (client, request) in &requests {
        let (sum, clients) = grouped.entry((&request.operation, group_prefix(&request.key, options))).or_default();
        let milliseconds = u64::try_from(request.took.as_millis()).unwrap_or_default();
        if milliseconds >= sum.max_milliseconds {
            (sum.max_milliseconds, sum.slowest_key) = (milliseconds, escape(&request.key));
        }
        sum.count += 1;
        sum.total_milliseconds += milliseconds;
        sum.max_response_bytes = sum.max_response_bytes.max(request.response_bytes);
        sum.last_time = format_api_time(request.finished).max(std::mem::take(&mut sum.last_time));
        *clients.entry(*client).or_default() += 1;
    }
    let mut groups = Vec::new();
    for ((operation, prefix), (sum, counts)) in grouped {
        let mut clients: Vec<_> = counts
            .into_iter()
            .map(|(address, count)| EtcdSlowClient { address: address.map(|ip| ip.to_string()), count })
            .collect();
        clients.sort_by_key(|client| Reverse((client.address.is_some(), client.count)));
        clients.truncate(MAX_SHOWN_CLIENTS);
        groups.push(EtcdSlowGroup { operation: operation.clone(), prefix: escape(prefix), clients, ..sum });
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_port_belongs_to_the_client_of_that_time() {
        let at = SocketAddr::from(([127, 0, 0, 1], 5));
        let ip = |last: u8| IpAddr::from([10, 0, 0, last]);
        let link = |last, opened, closed| Link { client: ip(last), local: at, member: at, opened, closed };
        let links = vec![link(1, 10_000, Some(20_000)), link(2, 90_000, None)];
        let senders = ClientResolver::new(Some(Report { links, ..Report::default() }));
        let request = |second| SlowRequest {
            finished: Timestamp::UNIX_EPOCH + Duration::from_secs(second),
            took: Duration::from_secs(1),
            operation: String::new(),
            key: Vec::new(),
            response_bytes: 0,
            remote: Some(at),
            id: None,
        };
        assert_eq!(
            [15, 50, 100].map(|second| senders.client_address(&request(second), at)),
            [Some(ip(1)), None, Some(ip(2))]
        );
        assert_eq!(ClientResolver::new(None).client_address(&request(50), at), Some(at.ip()));
    }
}
