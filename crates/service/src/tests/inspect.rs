//! Tests the actions that inspect members, keys, steps and the audit log.

use std::sync::Mutex;

use cetcd_api::{
    actions::{
        DescribeEtcdAuditLog, DescribeEtcdAuditLogRequest, DescribeEtcdKeys, DescribeEtcdKeysRequest,
        DescribeEtcdMembers, DescribeEtcdMembersRequest, DescribeEtcdTaskSteps, DescribeEtcdTaskStepsRequest,
    },
    values::StepState,
};

use cetcd_cluster::{
    MemberStatus, Target,
    browse::{FoundKey, KeyPage, KeyRange},
    edit::{Edit, EditOutcome},
    users::{self as etcd_users, Change, Page, PageRequest, Permission, Role, User},
};
use cetcd_core::effects::member::{LogPage, LogRange};
use cetcd_fakes::{Responses, no_response};

use super::*;
use crate::{LogError, MemberLogs};

/// A fake cluster whose responses the test sets.
pub struct Clusters {
    /// The metrics of every member, or the reason why they cannot be read.
    pub metrics: Mutex<Result<String, String>>,
    /// Each member's applied index. A member without one does not respond.
    pub applied: Mutex<Vec<Option<u64>>>,
    page: Mutex<Option<KeyPage>>,
    /// Whether authentication is on. `None` if no member responds.
    pub auth: Mutex<Option<bool>>,
    asked: Mutex<Vec<(Vec<u32>, KeyRange)>>,
    edits: Mutex<Vec<Edit>>,
    /// Changes of users and roles that were made.
    pub changed: Mutex<Vec<Change>>,
}

impl Default for Clusters {
    fn default() -> Self {
        Self {
            metrics: Mutex::new(Ok(String::new())),
            applied: Mutex::default(),
            page: Mutex::default(),
            auth: Mutex::default(),
            asked: Mutex::default(),
            edits: Mutex::default(),
            changed: Mutex::default(),
        }
    }
}

#[async_trait]
impl Responses for Clusters {
    async fn metrics(&self, target: &Target) -> cetcd_cluster::Result<String> {
        let text = self.metrics.lock().unwrap().clone();
        let text =
            text.map_err(|reason| cetcd_cluster::Error::NotServing { address: target.address().clone(), reason })?;
        Ok(text.replace("MEMBER", &format!("Of{}", ordinal(target))))
    }

    fn status(&self, target: &Target) -> cetcd_cluster::Result<MemberStatus> {
        let applied = self.applied.lock().unwrap().get(ordinal(target) as usize).copied().flatten();
        let applied = applied.ok_or_else(|| no_response(std::slice::from_ref(target)))?;
        Ok(MemberStatus {
            cluster_id: 7,
            member_id: ordinal(target).into(),
            leader_id: Some(0),
            learner: ordinal(target) == 2,
            version: "3.5.16".to_owned(),
            raft_term: 2,
            raft_index: applied,
            applied_index: Some(applied),
            revision: 7,
            database_bytes: 100,
            database_bytes_in_use: None,
            quota_bytes: None,
            errors: Vec::new(),
        })
    }

    fn members(&self, through: &[Target]) -> cetcd_cluster::Result<Vec<cetcd_cluster::ClusterMember>> {
        let responds = self.applied.lock().unwrap().iter().any(Option::is_some);
        responds.then(Vec::new).ok_or_else(|| no_response(through))
    }

    fn auth_enabled(&self, through: &[Target]) -> cetcd_cluster::Result<bool> {
        self.auth.lock().unwrap().ok_or_else(|| no_response(through))
    }

    fn keys(&self, through: &[Target], range: &KeyRange) -> cetcd_cluster::Result<KeyPage> {
        self.asked.lock().unwrap().push((through.iter().map(ordinal).collect(), range.clone()));
        self.page.lock().unwrap().clone().ok_or_else(|| no_response(through))
    }

    fn edit(&self, through: &[Target], edit: &Edit) -> cetcd_cluster::Result<Option<EditOutcome>> {
        // As in the real client, a change of keys needs a member that serves reads.
        if !matches!(edit, Edit::Revoke(_)) && self.page.lock().unwrap().is_none() {
            return Err(no_response(through));
        }
        self.edits.lock().unwrap().push(edit.clone());
        Ok(Some(EditOutcome::default()))
    }

    fn users(&self, _: &[Target], part: PageRequest) -> cetcd_cluster::Result<Page<User>> {
        let user = User { name: "app".to_owned(), roles: vec!["app".to_owned()] };
        Ok(Page { items: [user].into_iter().skip(part.offset).take(part.limit).collect(), total: 1 })
    }

    fn roles(&self, _: &[Target], _: PageRequest) -> cetcd_cluster::Result<Page<Role>> {
        let app = Permission { access: etcd_users::Access::Read, from: b"/app/".to_vec(), to: b"/app0".to_vec() };
        Ok(Page { items: vec![Role { name: "app".to_owned(), permissions: vec![app] }], total: 1 })
    }

    /// There is one role, `app`.
    fn change_users(&self, _: &[Target], change: &Change) -> cetcd_cluster::Result<()> {
        let roles = match change {
            Change::SetUser(user) => user.roles.clone().unwrap_or_default(),
            Change::Check(roles) => roles.clone(),
            _ => Vec::new(),
        };
        if let Some(name) = roles.into_iter().find(|role| role != "app") {
            return Err(cetcd_cluster::Error::NoSuchRole { name });
        }
        if !matches!(change, Change::Check(_)) {
            self.changed.lock().unwrap().push(change.clone());
        }
        Ok(())
    }
}

#[async_trait]
impl MemberLogs for Clusters {
    async fn read(&self, _: &Instance, _: u32, _: LogRange) -> Result<LogPage, LogError> {
        Ok(LogPage::default())
    }
}

/// Returns the ordinal of a member from the address that [`running`] gives it.
fn ordinal(target: &Target) -> u32 {
    target.address().host().parse::<Ipv4Addr>().unwrap().octets()[3].saturating_sub(1).into()
}

fn key(key: &[u8], value: &[u8]) -> FoundKey {
    let (key, value) = (key.to_vec(), value.to_vec());
    FoundKey { key, value, version: 1, create_revision: 2, mod_revision: 3, lease: 255 }
}

async fn with_members(size: u8) -> (Bench, InstanceId) {
    let bench = Bench::new().await;
    let id = bench.made().await;
    bench.set_status(&id, &running(size)).await;
    (bench, id)
}

fn keys_of(id: &InstanceId) -> DescribeEtcdKeysRequest {
    DescribeEtcdKeysRequest { instance_id: id.to_string(), ..DescribeEtcdKeysRequest::default() }
}

#[tokio::test]
async fn members_report_their_roles_and_how_far_they_are_behind_and_an_unresponsive_one_is_listed_all_the_same() {
    let (bench, id) = with_members(4).await;
    *bench.clusters.applied.lock().unwrap() = vec![Some(20), Some(15), Some(20), None];
    let request = DescribeEtcdMembersRequest { instance_id: id.to_string() };
    let members = bench.ask::<DescribeEtcdMembers>(request).await.unwrap().members.unwrap();
    let found: Vec<_> = members.iter().map(|member| (member.role.as_deref(), member.lag)).collect();
    let expected = [(Some("Leader"), Some(0)), (Some("Voter"), Some(5)), (Some("Learner"), Some(0)), (None, None)];
    assert_eq!(found, expected);
    assert_eq!(members[3].name, format!("{id}-etcd-3"));
    assert_eq!((members[0].version.as_deref(), members[3].version.as_deref()), (Some("v3.5.16"), None));
}

#[tokio::test]
async fn members_and_keys_of_others_are_not_there() {
    let (bench, id) = with_members(1).await;
    for caller in [stranger(), elsewhere()] {
        let request = DescribeEtcdMembersRequest { instance_id: id.to_string() };
        refusal(bench.ask_as::<DescribeEtcdMembers>(&caller, request).await, Code::ResourceNotFound);
        refusal(bench.ask_as::<DescribeEtcdKeys>(&caller, keys_of(&id)).await, Code::ResourceNotFound);
    }
    assert!(bench.clusters.asked.lock().unwrap().is_empty());
}

#[tokio::test]
async fn keys_come_in_pages_without_values_and_the_next_page_begins_behind_the_last_key() {
    let (bench, id) = with_members(3).await;
    let page = KeyPage { keys: vec![key(b"a", b""), key(b"\xff", b"")], more: true, count: 9, revision: 7 };
    *bench.clusters.page.lock().unwrap() = Some(page);
    let first = DescribeEtcdKeysRequest { prefix: Some("a".to_owned()), limit: Some(2), ..keys_of(&id) };
    let answer = bench.ask::<DescribeEtcdKeys>(first).await.unwrap();
    assert_eq!((answer.count, answer.revision, answer.next.as_deref()), (9, 7, Some("/w==")));
    let keys = answer.keys.unwrap();
    assert_eq!((keys[0].key.as_str(), keys[0].value.as_deref(), keys[0].lease.as_deref()), ("a", None, Some("ff")));
    bench.ask::<DescribeEtcdKeys>(DescribeEtcdKeysRequest { after: answer.next, ..keys_of(&id) }).await.unwrap();
    let asked = bench.clusters.asked.lock().unwrap();
    assert_eq!(asked[0], (vec![0, 1, 2], KeyRange::page(b"a".to_vec(), None, 2)));
    assert_eq!(asked[1].1, KeyRange::page(Vec::new(), Some(b"\xff"), 50));
}

#[tokio::test]
async fn one_key_comes_with_its_value() {
    let (bench, id) = with_members(1).await;
    *bench.clusters.page.lock().unwrap() =
        Some(KeyPage { keys: vec![key(b"a", b"{}")], more: false, count: 1, revision: 7 });
    let request = DescribeEtcdKeysRequest { key: Some("YQ==".to_owned()), ..keys_of(&id) };
    let answer = bench.ask::<DescribeEtcdKeys>(request).await.unwrap();
    let key = answer.keys.unwrap().remove(0);
    let value = (key.value.as_deref(), key.value_encoding.as_deref(), key.value_size, key.truncated);
    assert_eq!(value, (Some("{}"), Some("utf-8"), Some(2), Some(false)));
    assert_eq!(bench.clusters.asked.lock().unwrap()[0].1, KeyRange::single_key(b"a".to_vec()));
}

#[tokio::test]
async fn keys_are_refused_where_that_is_off_in_bad_form_or_where_no_member_answers() {
    let (mut bench, id) = with_members(1).await;
    let bad = DescribeEtcdKeysRequest { after: Some("no base64".to_owned()), ..keys_of(&id) };
    refusal(bench.ask::<DescribeEtcdKeys>(bad).await, Code::InvalidParameterValue);
    refusal(bench.ask::<DescribeEtcdKeys>(keys_of(&id)).await, Code::ResourceUnavailable);
    bench.service.key_access = Some(KeyAccess::Off);
    let reason = refusal(bench.ask::<DescribeEtcdKeys>(keys_of(&id)).await, Code::UnauthorizedOperation);
    assert!(reason.contains("console.keys"), "{reason}");
}

#[tokio::test]
async fn the_steps_of_any_task_are_reported_to_whom_it_belongs() {
    let (bench, id) = with_members(1).await;
    let request = || DescribeEtcdTaskStepsRequest { task_id: bench.task(&id).id.clone() };
    let steps = bench.ask::<DescribeEtcdTaskSteps>(request()).await.unwrap().steps.unwrap();
    assert_eq!((steps.len(), steps[0].step.as_str(), steps[4].life_state), (5, "prepare_env", StepState::Pending));
    refusal(bench.ask_as::<DescribeEtcdTaskSteps>(&stranger(), request()).await, Code::ResourceNotFound);
    let unknown = DescribeEtcdTaskStepsRequest { task_id: "no-such-task".to_owned() };
    refusal(bench.ask::<DescribeEtcdTaskSteps>(unknown).await, Code::ResourceNotFound);
}

#[tokio::test]
async fn the_audit_log_is_empty_where_none_is_written_and_a_moment_has_to_be_one() {
    let bench = Bench::new().await;
    let answer = bench.ask::<DescribeEtcdAuditLog>(DescribeEtcdAuditLogRequest::default()).await.unwrap();
    assert_eq!((answer.records.unwrap().len(), answer.next), (0, None));
    let bad = DescribeEtcdAuditLogRequest { before: Some("yesterday".to_owned()), ..Default::default() };
    refusal(bench.ask::<DescribeEtcdAuditLog>(bad).await, Code::InvalidParameterValue);
}

#[tokio::test]
async fn nothing_is_written_where_keys_may_only_be_read_or_where_clients_are_kept_out() {
    let (mut bench, id) = settled().await;
    *bench.clusters.page.lock().unwrap() = Some(KeyPage::default());
    let isolated = Status { isolated_since: Some(context().now), ..running(3) };
    for (access, status, code) in [
        (KeyAccess::Read, running(3), Code::UnauthorizedOperation),
        (KeyAccess::Write, isolated, Code::OperationDenied),
    ] {
        bench.service.key_access = Some(access);
        bench.set_status(&id, &status).await;
        for action in ["SetEtcdKey", "DeleteEtcdKey", "RevokeEtcdLease"] {
            refusal(authorize::call(&bench, &context(), cetcd_api::find(action).unwrap(), &id).await, code);
        }
    }
    assert!(bench.clusters.edits.lock().unwrap().is_empty());
}
