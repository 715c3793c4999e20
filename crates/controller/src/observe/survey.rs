//! Reads the state of an external cluster.

use std::collections::BTreeSet;

use cetcd_cluster::{
    AlarmKind, ClientUrl, ClusterMember, ClusterReader, Error, MemberStatus, Target, external::ExternalCluster, quota,
};
use cetcd_core::{
    base::clock::has_elapsed,
    desired::{external::Attachment, migration::Migration},
    observed::survey::{Alarms, ClusterDetails, Contact, ListedMember, Reply, Survey},
    recorded::external::ExternalStatus,
};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};

/// How often details are read, and advertised URLs that did not respond are tried again.
const DETAILS_REFRESH_INTERVAL: SignedDuration = SignedDuration::from_secs(60);

/// Limits the member list that a cluster reports, because the list is stored in the status.
const MAX_MEMBERS: usize = 16;
const MAX_URLS_PER_MEMBER: usize = 4;
const MAX_NAME_CHARS: usize = 128;

/// Reads the state of an external cluster, and caches the details that are not read at every observation.
#[derive(Default)]
pub(crate) struct Surveyor {
    /// The revision of the instance's record that the rest belongs to.
    revision: u64,
    expired_at: Option<Timestamp>,
    are_details_current: bool,
    newest_snapshot: Option<Timestamp>,
    details: ClusterDetails,
    /// Advertised URLs that were tried since `expired_at`.
    tried: BTreeSet<String>,
}

impl Surveyor {
    /// Makes the next survey read everything if the details are old or the instance has changed.
    pub fn expire_stale_details(&mut self, revision: u64, now: Timestamp) {
        if revision != self.revision {
            *self = Self { revision, ..Self::default() };
        }
        if self.expired_at.is_none_or(|at| has_elapsed(at, DETAILS_REFRESH_INTERVAL, now)) {
            (self.expired_at, self.are_details_current) = (Some(now), false);
            self.tried.clear();
        }
    }

    /// Makes the next survey read the details again if there is a new snapshot, because a snapshot does not include the
    /// cluster's v2 data.
    pub fn expire_on_new_snapshot(&mut self, newest: Option<Timestamp>) {
        self.are_details_current &= newest == self.newest_snapshot;
        self.newest_snapshot = newest;
    }

    pub async fn survey(
        &mut self,
        reader: &dyn ClusterReader,
        cluster: &ExternalCluster,
        attachment: &Attachment,
        previous: &ExternalStatus,
    ) -> Survey {
        let known = previous.members.iter().filter_map(|member| member.url.as_ref());
        let urls = attachment.endpoints.iter().chain(known.filter(|url| !attachment.endpoints.contains(url)));
        let first =
            join_all(cluster.targets(urls).into_iter().map(|target| check_target(reader, attachment, target))).await;
        // A member with a quorum has the newest member list.
        let responding = first.iter().filter(|checked| checked.contact.member_id().is_some());
        let best = responding.min_by_key(|checked| checked.contact.serving().is_none_or(|serving| serving.learner));
        let mut survey =
            Survey { contacts: first.iter().map(|checked| checked.contact.clone()).collect(), ..Survey::default() };
        if let Some(best) = best {
            let (listed, alarms) = futures::join!(reader.local_member_list(&best.target), read_alarms(reader, best));
            survey.listed = listed.ok().map(|members| self::sanitize_member_list(attachment, members));
            survey.alarms = alarms;

            let untried = survey.untried_urls(attachment, previous);
            let untried = cluster.targets(untried.iter().filter(|url| !self.tried.contains(*url)));
            let more = join_all(untried.into_iter().map(|target| check_target(reader, attachment, target))).await;
            let failed = more.iter().filter(|checked| checked.contact.member_id().is_none());
            self.tried.extend(failed.map(|checked| checked.contact.url.clone()));
            survey.contacts.extend(more.into_iter().map(|checked| checked.contact));

            if !self.are_details_current {
                self.read_details(reader, cluster, &survey, &[]).await;
            }
        }
        Survey { details: self.details.clone(), ..survey }
    }

    /// Surveys the source of a migration. It does not follow the member list, which includes the hosted members.
    pub async fn survey_source(
        &mut self,
        reader: &dyn ClusterReader,
        cluster: &ExternalCluster,
        migration: &Migration,
        targets: &[Target],
    ) -> Survey {
        let checked =
            join_all(targets.iter().map(|target| check_target(reader, &migration.source, target.clone()))).await;
        let survey = Survey { contacts: checked.into_iter().map(|one| one.contact).collect(), ..Survey::default() };
        let is_due = self.expired_at.is_some() && !self.are_details_current;
        if is_due && survey.contacts.iter().any(|contact| contact.member_id().is_some()) {
            self.read_details(reader, cluster, &survey, &migration.options.metrics_urls).await;
        }
        let quota_bytes = self.details.quota_bytes.or(migration.options.quota_bytes);
        Survey { details: ClusterDetails { quota_bytes, ..self.details.clone() }, ..survey }
    }

    /// A detail that cannot be read keeps its last value.
    async fn read_details(
        &mut self,
        reader: &dyn ClusterReader,
        cluster: &ExternalCluster,
        survey: &Survey,
        metrics_urls: &[String],
    ) {
        let responding = survey.contacts.iter().filter(|contact| contact.member_id().is_some());
        let targets = cluster.targets(responding.map(|contact| &contact.url));
        let password = async { Some(reader.check_password(targets.get(..1)?, cluster.login()?).await) };
        let (quotas, certificates, password) = futures::join!(
            join_all(targets.iter().map(|target| quota::find(reader, target, metrics_urls))),
            join_all(targets.iter().map(|target| reader.server_certificate_validity(target))),
            password,
        );
        let v2 = join_all(targets.iter().map(|target| reader.find_v2_data(target))).await;
        let details = &mut self.details;
        details.v2_data = v2.into_iter().flatten().next();
        details.quota_bytes = quotas.into_iter().flatten().min().or(details.quota_bytes);
        details.certificates.retain(|(url, _)| survey.contact_at(url).is_some());
        for (target, validity) in targets.iter().zip(certificates) {
            let (url, Ok(Some(validity))) = (target.url.to_string(), validity) else { continue };
            details.certificates.retain(|(known, _)| *known != url);
            details.certificates.push((url, validity));
        }
        details.certificates.sort_by(|a, b| a.0.cmp(&b.0));
        match password {
            Some(Ok(Some(false)) | Err(Error::Rejected { .. })) => details.is_password_wrong = true,
            Some(Ok(_)) => details.is_password_wrong = false,
            Some(Err(_)) | None => {}
        }
        self.are_details_current = true;
    }
}

struct CheckedTarget {
    target: Target,
    contact: Contact,
    status: Option<MemberStatus>,
}

/// Runs a health check and a status request against `target`. The status needs no quorum, so it identifies a member
/// that fails the health check.
async fn check_target(reader: &dyn ClusterReader, attachment: &Attachment, target: Target) -> CheckedTarget {
    let (probed, status) = futures::join!(reader.probe(&target), reader.status(&target));
    let status = status.ok();
    let reply = match (probed, &status) {
        (Ok(serving), _) if serving.cluster_id == attachment.cluster_id => Reply::Serving(serving),
        (Ok(serving), _) => Reply::OtherCluster(serving.cluster_id),
        (Err(_), Some(status)) if status.cluster_id != attachment.cluster_id => Reply::OtherCluster(status.cluster_id),
        (Err(Error::Rejected { .. }), _) => Reply::Rejected,
        (Err(error), Some(status)) => Reply::NotServing {
            member_id: status.member_id,
            has_leader: !status.learner && status.leader_id.is_some(),
            error: error.message_without_address(),
        },
        (Err(error), None) => Reply::Unreachable(error.message_without_address()),
    };
    CheckedTarget { contact: Contact { url: target.url.to_string(), reply }, target, status }
}

/// Listing alarms adds an entry to the cluster's Raft log. From etcd 3.4 on, the status shows whether there are any.
async fn read_alarms(reader: &dyn ClusterReader, member: &CheckedTarget) -> Option<Alarms> {
    let status = member.status.as_ref()?;
    let is_serving = member.contact.serving().is_some();
    let has_alarms = status.errors.iter().any(|error| error.contains("alarm"));
    let reports_alarms = !status.version.starts_with("3.3.");
    if reports_alarms && !has_alarms {
        return is_serving.then(Alarms::default);
    }
    // Without a leader, the request would only time out.
    status.leader_id?;
    let raised = reader.alarms(std::slice::from_ref(&member.target)).await.ok()?;
    let of_kind = |kind| raised.iter().filter(move |alarm| alarm.kind == kind);
    Some(Alarms {
        out_of_space: of_kind(AlarmKind::NoSpace).map(|alarm| alarm.member_id).collect(),
        corrupt: of_kind(AlarmKind::Corrupt).next().is_some(),
    })
}

fn sanitize_member_list(attachment: &Attachment, members: Vec<ClusterMember>) -> Vec<ListedMember> {
    let is_loopback = |url: &ClientUrl| {
        url.address.socket().map_or_else(|| url.address.host() == "localhost", |socket| socket.ip().is_loopback())
    };
    // A loopback URL of a remote cluster would lead to this host, where another etcd may ask for the password.
    let is_local = attachment.endpoints.iter().filter_map(|url| url.parse().ok()).any(|url| is_loopback(&url));
    let entry = |member: ClusterMember| {
        let urls = member.client_urls.iter().filter_map(|url| url.parse().ok());
        let urls = urls.filter(|url| is_local || !is_loopback(url)).take(MAX_URLS_PER_MEMBER);
        ListedMember {
            id: member.id,
            name: member.name.chars().filter(|letter| !letter.is_control()).take(MAX_NAME_CHARS).collect(),
            learner: member.learner,
            client_urls: urls.map(|url| url.to_string()).collect(),
        }
    };
    members.into_iter().take(MAX_MEMBERS).map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertised_loopback_urls_count_only_for_a_local_cluster() {
        let usable = |endpoint: &str| {
            let attachment = Attachment {
                endpoints: vec![endpoint.to_owned()],
                cluster_id: 1,
                auth_enabled: false,
                user: None,
                client_certificate: None,
                ca: None,
                restore_tests: None,
            };
            let urls = ["http://localhost:2379", "http://[::1]:2379", "unix://etcd:0", "http://Etcd-0:2379/"];
            let client_urls = urls.map(str::to_owned).to_vec();
            let member =
                ClusterMember { id: 1, name: String::new(), peer_urls: Vec::new(), client_urls, learner: false };
            sanitize_member_list(&attachment, vec![member]).remove(0).client_urls
        };
        assert_eq!(usable("http://10.0.0.1:2379"), ["http://etcd-0:2379"]);
        assert_eq!(
            usable("http://127.0.0.1:2379"),
            ["http://localhost:2379", "http://[::1]:2379", "http://etcd-0:2379"]
        );
    }
}
