//! One observation of an external cluster, and the members that follow from it.

use std::collections::BTreeSet;

use crate::{
    desired::external::Attachment,
    observed::{Health, Observed, ObservedMember, Process, Serving},
    recorded::{
        external::{ExternalMember, ExternalStatus},
        status::MemberPhase,
    },
    security::certificates::Validity,
};

/// What an external cluster reported.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Survey {
    /// The result for each URL that was tried. The owner's endpoints come first.
    pub contacts: Vec<Contact>,
    /// The member list, if a member returned one.
    pub listed: Option<Vec<ListedMember>>,
    /// The raised alarms, if they could be read.
    pub alarms: Option<Alarms>,
    /// Facts that change rarely, and so are read less often.
    pub details: ClusterDetails,
}

/// The result of a health check at one URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact {
    /// The client URL.
    pub url: String,
    /// The result.
    pub reply: Reply,
}

/// How a URL responded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A member of the attached cluster served a read.
    Serving(Serving),
    /// A member of the attached cluster returned its status, but failed the read.
    NotServing {
        /// The member's ID.
        member_id: u64,
        /// Whether it is a voter that reports a leader.
        has_leader: bool,
        /// Why the read failed.
        error: String,
    },
    /// A member of the cluster with this ID responded, which is not the attached cluster.
    OtherCluster(u64),
    /// A voter with a quorum rejected the credentials.
    Rejected,
    /// The connection failed or was forbidden, for this reason.
    Unreachable(String),
}

/// An entry in the cluster's member list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedMember {
    /// Its ID.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Whether it has no vote.
    pub learner: bool,
    /// The client URLs that it advertises, in canonical form.
    pub client_urls: Vec<String>,
}

/// The alarms of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Alarms {
    /// The IDs of the members that raised NOSPACE.
    pub out_of_space: Vec<u64>,
    /// Whether CORRUPT is raised.
    pub corrupt: bool,
}

/// Facts about a cluster that change rarely.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterDetails {
    /// The smallest backend quota of any member that reported one, in bytes.
    pub quota_bytes: Option<u64>,
    /// The validity of the server certificate at each URL.
    pub certificates: Vec<(String, Validity)>,
    /// Whether etcd rejected the password. Older versions pass health checks without a login, but refuse snapshots.
    pub is_password_wrong: bool,
    /// The cluster's v2 data, or `None` if no member serves the v2 API.
    pub v2_data: Option<crate::recorded::v2::V2Data>,
}

impl Contact {
    /// The ID of the member that responded, if it belongs to the attached cluster.
    pub fn member_id(&self) -> Option<u64> {
        match &self.reply {
            Reply::Serving(Serving { member_id, .. }) | Reply::NotServing { member_id, .. } => Some(*member_id),
            Reply::OtherCluster(_) | Reply::Rejected | Reply::Unreachable(_) => None,
        }
    }

    /// The member's status, if it served a read.
    pub fn serving(&self) -> Option<&Serving> {
        if let Reply::Serving(serving) = &self.reply { Some(serving) } else { None }
    }
}

impl Survey {
    /// The result at `url`, if it was tried.
    pub fn contact_at(&self, url: &str) -> Option<&Contact> {
        self.contacts.iter().find(|contact| contact.url == url)
    }

    /// The status of the member `id`, if it served a read at any URL.
    pub fn serving(&self, id: u64) -> Option<&Serving> {
        self.contacts.iter().filter_map(Contact::serving).find(|serving| serving.member_id == id)
    }

    /// The contacts at which a voting member served. Each one proves that the cluster has quorum.
    pub fn serving_voters(&self) -> impl Iterator<Item = &Contact> {
        self.contacts.iter().filter(|contact| contact.serving().is_some_and(|serving| !serving.learner))
    }

    /// Whether a voter rejected the credentials. That proves a quorum too.
    pub fn has_rejecting_voter(&self) -> bool {
        self.contacts.iter().any(|contact| contact.reply == Reply::Rejected)
    }

    /// The members that advertise `url`.
    fn advertisers(&self, url: &str) -> Vec<u64> {
        let listed = self.listed.iter().flatten();
        listed.filter(|member| member.client_urls.iter().any(|own| own == url)).map(|member| member.id).collect()
    }

    /// Returns the advertised URLs that were not tried yet, for members that did not respond at a URL of their own.
    pub fn untried_urls(&self, attachment: &Attachment, previous: &ExternalStatus) -> Vec<String> {
        let status = self.next_status(attachment, previous);
        let is_found = |id| status.members.iter().any(|member| member.id == id && self.responds_directly(member));
        let missing = self.listed.iter().flatten().filter(|member| !is_found(member.id));
        let urls = missing.flat_map(|member| &member.client_urls);
        urls.filter(|url| self.contact_at(url).is_none() && self.advertisers(url).len() == 1).cloned().collect()
    }

    fn responds_directly(&self, member: &ExternalMember) -> bool {
        member.url.as_deref().and_then(|url| self.contact_at(url)?.member_id()) == Some(member.id)
    }

    /// Returns the status to record after `previous`. A member keeps its ordinal for as long as it is listed.
    pub fn next_status(&self, attachment: &Attachment, previous: &ExternalStatus) -> ExternalStatus {
        let mut members = self.members_with_ordinals(previous);
        let count = members.len();
        for member in &mut members {
            member.url = self.direct_url(attachment, member, count);
            let serving = self.serving(member.id);
            member.phase = match serving {
                Some(serving) if serving.learner => Some(MemberPhase::Learner),
                Some(_) => Some(MemberPhase::Running),
                None => self.is_down(member).then_some(MemberPhase::Unhealthy),
            };
            member.version = serving.and_then(|serving| serving.version.parse().ok()).or(member.version.take());
        }
        ExternalStatus { members, serving: self.serving_voters().map(|contact| contact.url.clone()).collect() }
    }

    /// Whether a member that did not serve counts as down. One that rejects the login serves its clients, and a
    /// learner cannot accept a login at all.
    fn is_down(&self, member: &ExternalMember) -> bool {
        let contact = member.url.as_deref().and_then(|url| self.contact_at(url));
        contact.is_some_and(|contact| contact.reply != Reply::Rejected) && !member.learner
    }

    fn members_with_ordinals(&self, previous: &ExternalStatus) -> Vec<ExternalMember> {
        let Some(listed) = &self.listed else { return previous.members.clone() };
        let known = |id| previous.members.iter().find(|member| member.id == id);
        let taken: BTreeSet<u32> = listed.iter().filter_map(|entry| Some(known(entry.id)?.ordinal)).collect();
        let mut free = (0..u32::MAX).filter(|ordinal| !taken.contains(ordinal));
        let mut listed: Vec<_> = listed.iter().collect();
        listed.sort_by_key(|entry| (&entry.name, entry.id));
        let member = |entry: &ListedMember| {
            let known = known(entry.id);
            ExternalMember {
                ordinal: known.map(|known| known.ordinal).or_else(|| free.next()).unwrap_or_default(),
                id: entry.id,
                name: entry.name.clone(),
                learner: entry.learner,
                url: known.and_then(|known| known.url.clone()),
                phase: None,
                version: known.and_then(|known| known.version.clone()),
            }
        };
        let mut members: Vec<_> = listed.into_iter().map(member).collect();
        members.sort_by_key(|member| member.ordinal);
        members
    }

    /// Finds a URL that leads only to `member`. A load balancer must not count: its next connection may reach another
    /// member, which would then be defragmented in this one's place.
    fn direct_url(&self, attachment: &Attachment, member: &ExternalMember, members: usize) -> Option<String> {
        let endpoints = &attachment.endpoints;
        let responders: Vec<u64> = endpoints.iter().filter_map(|url| self.contact_at(url)?.member_id()).collect();
        let is_one_to_one =
            endpoints.len() >= members && responders.iter().collect::<BTreeSet<_>>().len() == responders.len();
        let advertises = |url: &str| self.advertisers(url) == [member.id];
        let is_exclusive = |url: &String| {
            let is_own_endpoint = is_one_to_one && endpoints.contains(url) && self.advertisers(url).is_empty();
            members == 1 || advertises(url) || is_own_endpoint
        };
        let responding = self.contacts.iter().filter(|contact| contact.member_id() == Some(member.id));
        let found = responding.map(|contact| &contact.url).find(|url| is_exclusive(url));

        let leads_to_no_other =
            |url: &&String| self.contact_at(url).and_then(Contact::member_id).is_none_or(|id| id == member.id);
        let is_still_valid = |url: &&String| {
            let is_endpoint = endpoints.contains(url) && (members == 1 || endpoints.len() > 1);
            self.listed.is_none() || advertises(url) || is_endpoint
        };
        let remembered = member.url.iter().filter(is_still_valid);
        let named = endpoints.iter().filter(|url| advertises(url));
        found.or_else(|| remembered.chain(named).find(leads_to_no_other)).cloned()
    }

    /// Returns the observation for the planner. A member counts as serving only at its own URL, where a request can be
    /// sent to it.
    pub fn to_observed(&self, status: &ExternalStatus) -> Observed {
        let member = |member: &ExternalMember| {
            let serving = member.url.as_deref().and_then(|url| self.contact_at(url)?.serving());
            ObservedMember {
                process: Process::Unknown,
                health: serving.cloned().map_or(Health::NotAsked, Health::Serving),
                ..ObservedMember::absent(member.ordinal)
            }
        };
        let alarms = self.alarms.clone().unwrap_or_default();
        Observed {
            members: status.members.iter().map(member).collect(),
            out_of_space: alarms.out_of_space,
            corrupt: alarms.corrupt,
            ..Observed::default()
        }
    }
}
