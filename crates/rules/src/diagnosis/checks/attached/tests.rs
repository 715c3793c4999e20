//! Tests the conditions of an attached cluster.

#![allow(clippy::unwrap_used, missing_docs)]

use cetcd_core::{
    EtcdVersion, Instance, Status,
    desired::{
        external::{Attachment, reader_version},
        instance::Hosting,
    },
    observed::{
        Observed, Serving,
        survey::{Alarms, Contact, ListedMember, Reply, Survey},
    },
    recorded::external::ExternalStatus,
    report::{
        condition::{Condition, ConditionKind, Severity},
        reason::Fact,
    },
    security::certificates::Validity,
    testing::attachment,
};

use crate::{
    diagnosis::checks::attached,
    testing::{self, PlannerFixture, at},
};

const BALANCER: &str = "https://balancer:2379";
const DAY: i64 = 24 * 3600;

/// The URL that the member with this ID advertises.
pub fn url(id: u64) -> String {
    format!("https://m{id}:2379")
}

/// Member 1 is the leader.
pub fn serving(member_id: u64) -> Reply {
    Reply::Serving(Serving {
        cluster_id: 7,
        member_id,
        leader: member_id == 1,
        learner: false,
        version: "3.5.21".to_owned(),
        database_bytes: 800 << 20,
        database_bytes_in_use: 800 << 20,
        revision: 1,
        downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
    })
}

pub fn refused() -> Reply {
    Reply::Unreachable("connection refused".to_owned())
}

/// A cluster with the members 1 to `size` and no alarms.
pub fn survey(size: u64, contacts: impl IntoIterator<Item = (String, Reply)>) -> Survey {
    let listed = |id| ListedMember { id, name: format!("m{id}"), learner: false, client_urls: vec![url(id)] };
    Survey {
        contacts: contacts.into_iter().map(|(url, reply)| Contact { url, reply }).collect(),
        listed: Some((1..=size).map(listed).collect()),
        alarms: Some(Alarms::default()),
        ..Survey::default()
    }
}

/// The records after one observation at the given second, as the controller makes them.
pub fn recorded(
    attachment: &Attachment,
    before: &Status,
    survey: &Survey,
    second: i64,
) -> (Instance, Status, Observed) {
    let mut instance = testing::instance(3);
    instance.spec.hosting = Hosting::External(Box::new(attachment.clone()));
    let external = survey.next_status(attachment, &before.external.clone().unwrap_or_default());
    let observed = survey.to_observed(&external);
    let mut status = Status { external: Some(external), cluster_id: Some(7), ..before.clone() };
    let given = PlannerFixture::default();
    status.conditions =
        attached::survey_conditions(&given.inputs(&instance, &status, &observed, at(second)), attachment, survey);
    (instance, status, observed)
}

fn status_after(endpoints: &[String], surveys: &[Survey]) -> Status {
    surveys.iter().fold(Status::default(), |status, survey| recorded(&attachment(endpoints), &status, survey, 0).1)
}

fn failing(status: &Status) -> Vec<(ConditionKind, Severity)> {
    status.conditions.iter().filter(|one| !one.holds).map(|one| (one.kind, one.severity())).collect()
}

fn find(status: &Status, kind: ConditionKind) -> Option<&Condition> {
    status.conditions.iter().find(|one| one.kind == kind)
}

fn urls(status: &Status) -> Vec<Option<&str>> {
    status.external_members().iter().map(|member| member.url.as_deref()).collect()
}

fn healthy() -> Survey {
    survey(3, (1..=3).map(|id| (url(id), serving(id))))
}

#[test]
fn advertised_urls_are_tried_only_for_members_not_yet_reached() {
    let attachment = attachment(&[url(1)]);
    let mut first = survey(3, [(url(1), serving(1))]);
    // Bitnami's chart also advertises the Service that all members share.
    first.listed.iter_mut().flatten().for_each(|member| member.client_urls.push(BALANCER.to_owned()));
    assert_eq!(first.untried_urls(&attachment, &ExternalStatus::default()), [url(2), url(3)]);
    assert_eq!(failing(&status_after(&[url(1)], &[healthy()])), []);
}

#[test]
fn members_behind_a_load_balancer_are_unknown_and_not_down() {
    let contacts = [(BALANCER.to_owned(), serving(2)), (url(1), refused()), (url(2), refused()), (url(3), refused())];
    let status = status_after(&[BALANCER.to_owned()], &[survey(3, contacts)]);
    assert_eq!(urls(&status), [None; 3]);
    assert_eq!(failing(&status), [(ConditionKind::MembersObserved, Severity::Info)]);
    assert_eq!(status.external.unwrap().serving, [BALANCER]);
}

#[test]
fn one_forwarded_port_for_each_member_identifies_it_even_when_down() {
    let ports = [1, 2, 3].map(|port| format!("https://gateway:{port}"));
    let through = |last| survey(3, ports.clone().into_iter().zip([serving(3), serving(2), last]));
    let status = status_after(&ports, &[through(serving(1)), through(refused())]);
    assert_eq!(urls(&status), [Some("https://gateway:3"), Some("https://gateway:2"), Some("https://gateway:1")]);
    assert_eq!(
        find(&status, ConditionKind::MembersHealthy).unwrap().reason.english(),
        "1 of 3 members is down. Member 0 (m1) is not serving requests at https://gateway:3: connection refused"
    );
}

#[test]
fn listed_endpoint_that_never_responded_is_down() {
    let contacts = [(url(1), serving(1)), (url(2), serving(2)), (url(3), refused())];
    let status = status_after(&[url(1), url(2), url(3)], &[survey(3, contacts)]);
    assert_eq!(failing(&status), [(ConditionKind::MembersHealthy, Severity::Warning)]);
}

#[test]
fn replaced_member_takes_the_free_ordinal() {
    let mut replaced = survey(4, [1, 3, 4].map(|id| (url(id), serving(id))));
    replaced.listed.as_mut().unwrap().remove(1);
    let status = status_after(&[url(1)], &[healthy(), replaced]);
    let ids: Vec<_> = status.external_members().iter().map(|member| (member.ordinal, member.id)).collect();
    assert_eq!(ids, [(0, 1), (1, 4), (2, 3)]);
}

#[test]
fn quorum_is_unknown_while_the_cluster_is_inaccessible() {
    for reply in [refused(), Reply::OtherCluster(8)] {
        let cut_off = Survey { listed: None, alarms: None, ..survey(3, (1..=3).map(|id| (url(id), reply.clone()))) };
        let status = status_after(&[url(1)], &[healthy(), cut_off]);
        assert!(failing(&status).contains(&(ConditionKind::ClusterAccessible, Severity::Critical)), "{reply:?}");
        assert_eq!((find(&status, ConditionKind::Quorum), find(&status, ConditionKind::SpaceLeft)), (None, None));
        assert_eq!(status.external_members().len(), 3);
    }
}

#[test]
fn rejected_login_ends_an_outage_and_is_no_outage_itself() {
    let all = |reply: &dyn Fn(u64) -> Reply| Survey {
        listed: None,
        alarms: None,
        ..survey(3, (1..=3).map(|id| (url(id), reply(id))))
    };
    let lost = all(&|member_id| Reply::NotServing { member_id, has_leader: false, error: "no leader".to_owned() });
    let status = status_after(&[url(1)], &[healthy(), lost, all(&|_| Reply::Rejected)]);

    assert!(failing(&status).contains(&(ConditionKind::ClusterAccessible, Severity::Critical)));
    for kind in [ConditionKind::Quorum, ConditionKind::MembersHealthy] {
        assert!(find(&status, kind).unwrap().holds, "{kind:?}");
    }
    assert_eq!(find(&status, ConditionKind::SpaceLeft), None);
}

#[test]
fn failed_reads_mean_quorum_loss_unless_corrupt_is_raised() {
    let alone = Reply::NotServing { member_id: 1, has_leader: false, error: "no leader".to_owned() };
    let mut lost = survey(1, [(url(1), alone)]);
    assert!(!find(&status_after(&[url(1)], &[lost.clone()]), ConditionKind::Quorum).unwrap().holds);
    lost.alarms = Some(Alarms { corrupt: true, ..Alarms::default() });
    let status = status_after(&[url(1)], &[lost]);
    assert_eq!(find(&status, ConditionKind::Quorum), None);
    assert!(!find(&status, ConditionKind::DataConsistent).unwrap().holds);
}

#[test]
fn reads_that_time_out_beside_a_leader_are_slowness() {
    let reason_if_led = |led: u64| {
        let reply = |member_id| Reply::NotServing { member_id, has_leader: member_id <= led, error: "slow".to_owned() };
        let status = status_after(&[url(1)], &[healthy(), survey(3, (1..=3).map(|id| (url(id), reply(id))))]);
        find(&status, ConditionKind::Quorum).unwrap().reason.facts()[0].clone()
    };

    assert!(matches!(reason_if_led(2), Fact::LeaderIsSlow { running: 3, voters: 3, .. }));
    assert!(matches!(reason_if_led(1), Fact::ReadFails { .. }));
}

#[test]
fn quota_warning_uses_the_quota_that_the_cluster_reports() {
    let mut full = healthy();
    full.details.quota_bytes = Some(900 << 20);
    assert_eq!(failing(&status_after(&[url(1)], &[full])), [(ConditionKind::QuotaLeft, Severity::Critical)]);
}

#[test]
fn certificates_warn_thirty_days_before_they_expire() {
    let year = Validity { from: at(0), until: at(365 * DAY) };
    let attachment = Attachment { client_certificate: Some(year), ..attachment(&[url(1)]) };
    let mut survey = healthy();
    survey.details.certificates = vec![(url(1), year)];
    let on = |day| failing(&recorded(&attachment, &Status::default(), &survey, day * DAY).1);
    assert_eq!(on(334), []);
    let kinds = [ConditionKind::CertificatesFresh, ConditionKind::ClientCertificatesValid];
    assert_eq!(on(335), kinds.map(|kind| (kind, Severity::Warning)));
}

#[test]
fn snapshot_is_opened_by_the_closest_offered_version() {
    let offered = ["3.4.23", "3.5.16", "3.5.30", "3.6.18"].map(|text| text.parse().unwrap());
    let reader = |writer: &str| reader_version(&writer.parse().unwrap(), &offered).map(EtcdVersion::without_v_prefix);
    for (writer, expected) in [("3.5.16", "3.5.16"), ("3.5.0", "3.5.30"), ("3.5.99", "3.5.30"), ("3.3.11", "3.4.23")] {
        assert_eq!(reader(writer).as_deref(), Some(expected), "{writer}");
    }
    assert_eq!(reader("3.7.0"), None);
}

#[test]
fn attachment_is_stored_under_its_own_key() {
    let spec = recorded(&attachment(&[url(1)]), &Status::default(), &healthy(), 0).0.spec;
    let stored = serde_json::to_value(&spec).unwrap();
    assert!(stored["external"].is_object() && stored.get("kubernetes").is_none(), "{stored}");
    assert_eq!(serde_json::from_value::<cetcd_core::desired::instance::Spec>(stored).unwrap(), spec);
}

#[test]
fn requested_defragmentation_is_planned_unless_another_member_is_down() {
    let endpoints = [1, 2, 3].map(url);
    let mut before = status_after(&endpoints, &[healthy()]);
    let ordinal = before.external_members().iter().find(|member| member.id == 3).unwrap().ordinal;
    before.defragmenting = Some(cetcd_core::recorded::status::Defragmenting { ordinal, since: at(0) });

    for (second_reply, is_planned) in [(serving(2), true), (refused(), false)] {
        let during = survey(3, endpoints.clone().into_iter().zip([serving(1), second_reply, refused()]));
        let status = recorded(&attachment(&endpoints), &before, &during, 1).1;
        assert_eq!(find(&status, ConditionKind::MembersHealthy).unwrap().is_planned(), is_planned);
    }
}
