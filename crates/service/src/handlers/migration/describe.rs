//! DescribeEtcdMigration.

use cetcd_api::{
    Error, Text,
    actions::{DescribeEtcdMigration, DescribeEtcdMigrationRequest, DescribeEtcdMigrationResponse},
    structures::EtcdMigrationMember,
    text,
};
use cetcd_core::{
    Instance, Status,
    desired::migration::Goal,
    recorded::{
        migration::{MigrationStatus, SourceMember, Stage},
        status::{MemberPhase, MemberRecord},
    },
    report::{condition::ConditionKind, suggestion::RestoreStep},
};

use crate::{Context, Handler, Service, handlers::lookup::client_endpoint};

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    None,
    Joining,
    Ready,
    Finishing,
    Finished,
    Aborting,
    Aborted,
}

impl State {
    fn from_goal_and_stage(goal: Option<Goal>, stage: Option<Stage>) -> Self {
        match (goal, stage) {
            (Some(Goal::Join), Some(Stage::Ready)) => Self::Ready,
            (Some(Goal::Join), _) => Self::Joining,
            (Some(Goal::Finish), _) => Self::Finishing,
            (Some(Goal::Abort | Goal::Abandon), _) => Self::Aborting,
            (None, Some(Stage::Finished)) => Self::Finished,
            (None, Some(Stage::Aborted)) => Self::Aborted,
            (None, _) => Self::None,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Joining => "joining",
            Self::Ready => "ready",
            Self::Finishing => "finishing",
            Self::Finished => "finished",
            Self::Aborting => "aborting",
            Self::Aborted => "aborted",
        }
    }
}

impl Handler<DescribeEtcdMigration> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdMigrationRequest,
    ) -> Result<DescribeEtcdMigrationResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let status = self.view.status(&instance.id).unwrap_or_default();
        let open = instance.spec.requests.migration.as_deref();
        let progress = match open {
            Some(open) => open.progress(&status),
            None => status.migration.as_ref(),
        };
        let state = State::from_goal_and_stage(open.map(|open| open.goal), progress.map(|progress| progress.stage));
        let mut members = Vec::new();
        if let Some(progress) = progress {
            members.extend(progress.source.iter().map(to_api_source_member));
            members.extend(status.members.iter().map(|record| to_api_hosted_member(&instance, progress, record)));
        }
        let activity = status.activity.as_ref().filter(|_| open.is_some());
        let public = self.open_public_endpoint(&instance);
        let restore = open.and_then(|_| self.restore_step(&instance.id, &self.restorable_from_records(&instance.id)));
        let steps = progress
            .map_or_default(|progress| next_steps(state, &instance, &status, progress, public, restore.as_ref()));
        let mut ahead = None;
        if open.is_some() && status.quorum.loss().is_some() && (status.is_source_down() || status.has_lost_history()) {
            ahead = self.newer_watched_writes(&instance, &status, self.archive_state(&instance.id).await?.summary());
        }
        let steps = ahead.map(|ahead| ahead.text).into_iter().chain(steps);
        let clients =
            if request.count_clients == Some(true) { self.source_client_warnings(&instance).await } else { Vec::new() };
        Ok(DescribeEtcdMigrationResponse {
            warnings: Some(clients.into_iter().map(|texts| context.language.select(texts)).collect()),
            state: state.as_str().to_owned(),
            reason_is_pause: activity.map(|activity| activity.reason.is_pause()),
            reason: activity.map_or_default(|activity| context.localized_reason(&activity.reason)),
            members,
            next_steps: steps.map(|texts| context.language.select(texts)).collect(),
        })
    }
}

fn to_api_source_member(member: &SourceMember) -> EtcdMigrationMember {
    EtcdMigrationMember {
        name: member.name.clone(),
        side: "source".to_owned(),
        member_id: format!("{:x}", member.id),
        role: if member.removed { "removed" } else { "voter" }.to_owned(),
        peer_url: member.peer_url.clone(),
    }
}

fn has_left(progress: &MigrationStatus, id: u64) -> bool {
    progress.withdrawn.contains(&id) && !progress.reached.contains(&id)
}

fn to_api_hosted_member(instance: &Instance, progress: &MigrationStatus, record: &MemberRecord) -> EtcdMigrationMember {
    let identity = record.identity.filter(|own| !has_left(progress, own.member_id));
    let role = identity.map_or("pending", |identity| if identity.learner { "learner" } else { "voter" });
    EtcdMigrationMember {
        name: instance.id.member_name(record.ordinal),
        side: "hosted".to_owned(),
        member_id: identity.map_or_default(|identity| format!("{:x}", identity.member_id)),
        role: role.to_owned(),
        peer_url: record.peer_url(),
    }
}

/// Each step in English and in Chinese.
fn next_steps(
    state: State,
    instance: &Instance,
    status: &Status,
    progress: &MigrationStatus,
    public: Option<String>,
    restore: Option<&RestoreStep>,
) -> Vec<Text> {
    let id = &instance.id;
    if status.has_lost_history() && instance.spec.requests.migration.is_some() {
        return steps_after_data_loss(state, instance, status, progress, restore);
    }
    if status.is_source_down() && !(state == State::Finishing && status.can_continue_hosted()) {
        return steps_if_source_down(state, instance, status, progress, restore);
    }
    let mut steps =
        if matches!(state, State::Joining | State::Ready) { maintenance_advice(instance, status) } else { Vec::new() };
    if state == State::Finishing && !progress.findings.differing.is_empty() {
        steps.push(text!(
            "If the hosted members keep differing from the source, run `cetcd migrate abort {id} --force`, which deletes them.",
            "若托管成员始终与源集群不一致，请执行 `cetcd migrate abort {id} --force` 删除它们。"
        ));
    }
    if state == State::Ready {
        let is_local = public.is_none() && status.endpoint.is_some_and(|address| address.ip().is_loopback());
        let endpoint = public.or_else(|| client_endpoint(instance, status)).unwrap_or_default();
        if is_local {
            steps.push(text!(
                "The hosted endpoint is reachable only from the cetcd server. For clients on other machines, first run `cetcd internet enable {id} --allow NETWORK`, and use the address that it prints.",
                "托管实例的访问地址目前只能从 cetcd 服务器本机访问。若客户端在其他机器上，请先执行 `cetcd internet enable {id} --allow NETWORK`，并使用它输出的地址。"
            ));
        }
        let clients = if is_local {
            Text::new("clients on that server", "该服务器上的客户端")
        } else {
            Text::new("the clients", "客户端")
        };
        steps.push(if status.members.iter().any(|record| record.phase == MemberPhase::Running) {
            text!(
                [clients],
                "Move {clients} to {endpoint}, with the credentials from `cetcd credentials {id}`.",
                "请将{clients}切换到 {endpoint}，凭证可通过 `cetcd credentials {id}` 获取。"
            )
        } else {
            text!(
                "{endpoint} serves clients only from the finish on. Prepare them with `cetcd credentials {id}`.",
                "{endpoint} 要到完成迁移时才开始提供服务。请先用 `cetcd credentials {id}` 为客户端准备凭证。"
            )
        });
        steps.push(text!(
            "Then run `cetcd migrate finish {id}` to remove the source's members.",
            "然后执行 `cetcd migrate finish {id}`，移除源集群的成员。"
        ));
    }
    if matches!(state, State::Joining | State::Ready) {
        steps.push(text!(
            "To remove the hosted members and keep the source as it was, run `cetcd migrate abort {id}`.",
            "如需移除托管成员并保持源集群不变，请执行 `cetcd migrate abort {id}`。"
        ));
    }
    if state == State::Finishing && status.quorum.loss().is_some() {
        steps.push(text!(
            "The hosted members have no quorum. The finish continues when the source is reachable again. If the source is lost for good, make sure that none of its members runs, then run `cetcd recover {id}`.",
            "托管成员不满足法定人数。源集群恢复连通后，迁移会继续完成。若源集群已彻底丢失，请确认其成员均已停止，再执行 `cetcd recover {id}`。"
        ));
    }
    if matches!(state, State::Finishing | State::Finished) {
        for SourceMember { name, peer_url, .. } in progress.source.iter().filter(|member| member.removed) {
            steps.push(text!(
                "Stop {name} ({peer_url}) and disable its systemd unit, static pod or StatefulSet. It was removed from the cluster, and crash-loops if it is restarted.",
                "请停止 {name}（{peer_url}），并禁用其 systemd 单元、静态 Pod 或 StatefulSet。该成员已被移出集群，再次启动会反复崩溃。"
            ));
        }
    }
    if state == State::Finished && instance.spec.cluster.auto_compaction.is_none() {
        steps.push(text!(
            "If the source used automatic compaction, turn it on with `cetcd settings --keep-history`. It is not carried over.",
            "若源集群开启了自动压缩，请用 `cetcd settings --keep-history` 重新开启。该设置不会随迁移保留。"
        ));
    }
    for member in &progress.abandoned {
        steps.push(text!(
            "If the source still lists the hosted member {member:x}, run `etcdctl member remove {member:x}`.",
            "若源集群的成员列表中仍有托管成员 {member:x}，请执行 `etcdctl member remove {member:x}`。"
        ));
    }
    steps
}

/// The advice for conditions whose usual commands are refused during a migration.
fn maintenance_advice(instance: &Instance, status: &Status) -> Vec<Text> {
    let id = &instance.id;
    let fails = |kinds: &[ConditionKind]| status.conditions.iter().any(|one| !one.holds && kinds.contains(&one.kind));
    let mut steps = Vec::new();
    if fails(&[ConditionKind::SpaceLeft]) {
        steps.push(text!(
            "To free space, run `etcdctl compact REVISION`, then `etcdctl defrag` on each full member, then `etcdctl alarm disarm`.",
            "如需释放空间，请先执行 `etcdctl compact REVISION`，再对每个已满的成员执行 `etcdctl defrag`，最后执行 `etcdctl alarm disarm`。"
        ));
    } else if fails(&[ConditionKind::QuotaLeft]) {
        steps.push(text!(
            "A database is near its quota. To free space, run `etcdctl compact REVISION`, then `etcdctl defrag` on one member at a time.",
            "有数据库即将用尽配额。如需释放空间，请先执行 `etcdctl compact REVISION`，再逐个对成员执行 `etcdctl defrag`。"
        ));
    } else if fails(&[ConditionKind::Fragmentation]) {
        steps.push(text!(
            "A database is fragmented, which does not block the migration. To free its space now, run `etcdctl defrag` on one member at a time.",
            "有数据库碎片过多，但这不影响迁移。如需立即释放空间，请逐个对成员执行 `etcdctl defrag`。"
        ));
    }
    if fails(&[ConditionKind::CertificatesFresh, ConditionKind::ClientCertificatesValid]) {
        steps.push(text!(
            "Renew the certificates that `cetcd status {id}` names. Give cetcd a new one for the source with `cetcd attach {id} --update`.",
            "请续期 `cetcd status {id}` 列出的证书。cetcd 访问源集群所用的证书可通过 `cetcd attach {id} --update` 更换。"
        ));
    }
    if fails(&[ConditionKind::VersionSupported]) {
        steps.push(text!(
            "`cetcd status {id}` warns about this etcd version. Upgrade it after the migration has ended.",
            "`cetcd status {id}` 对当前的 etcd 版本给出了警告。请在迁移结束后升级。"
        ));
    }
    steps
}

/// The owner's choices while no voter of either side serves.
fn steps_if_source_down(
    state: State,
    instance: &Instance,
    status: &Status,
    progress: &MigrationStatus,
    restore: Option<&RestoreStep>,
) -> Vec<Text> {
    let id = &instance.id;
    let mut steps = vec![text!(
        "The migration continues when the source is back with its data. The other steps are for a source that is lost for good.",
        "源集群带着原有数据恢复后，迁移会继续。其余步骤适用于源集群已彻底丢失的情况。"
    )];
    steps.extend(data_rescue_steps(state, instance, status, progress, restore));
    steps.push(text!(
        "To delete the hosted members and their data, run `cetcd migrate abort {id} --force`.",
        "如需删除托管成员及其数据，请执行 `cetcd migrate abort {id} --force`。"
    ));
    steps
}

/// The ways to keep the hosted members' data.
fn data_rescue_steps(
    state: State,
    instance: &Instance,
    status: &Status,
    progress: &MigrationStatus,
    restore: Option<&RestoreStep>,
) -> Vec<Text> {
    let id = &instance.id;
    let mut steps = Vec::new();
    if status.can_continue_hosted() {
        if state != State::Finishing {
            steps.push(text!(
                "To continue with the hosted members' data, run `cetcd migrate finish {id} --force --no-wait`.",
                "如需以托管成员的数据继续，请执行 `cetcd migrate finish {id} --force --no-wait`。"
            ));
        }
        steps.push(text!(
            "If the finish has no quorum, stop the source's members and run `cetcd recover {id}`.",
            "若完成迁移时不满足法定人数，请停止源集群的成员，再执行 `cetcd recover {id}`。"
        ));
    }
    let has_data = |record: &&MemberRecord| {
        record.identity.is_some_and(|own| status.has_lost_history() || !has_left(progress, own.member_id))
    };
    if let Some(MemberRecord { ordinal, .. }) = status.members.iter().find(has_data) {
        let place = if instance.spec.hosting.kubernetes().is_some() {
            let pod = id.member_name(*ordinal);
            text!("a copy of the data directory in the pod {pod}", "Pod {pod} 中数据目录的副本")
        } else {
            let path = format!("runtime/members/{id}/{ordinal}/data");
            text!("{path} in the server's data directory", "服务器数据目录下的 {path}")
        };
        // The host may have been lost together with the source.
        let has_started = status.members.iter().any(|record| record.phase != MemberPhase::Pending);
        if let Some(advice) = restore.filter(|_| !has_started).map(|restore| restore.advice(id)) {
            return vec![text!(
                [place, advice],
                "No hosted member has started. {advice} If their disks still exist, they may have newer data: use `cetcd import` with {place}.",
                "托管成员均未启动。{advice}若它们的磁盘仍在，其中可能有更新的数据，请用 `cetcd import` 导入：{place}。"
            )];
        }
        // The earlier backups may be ahead of the hosted members, or behind them.
        steps.push(text!(
            [place],
            "To copy the newest data to a new instance, run `cetcd snapshot create {id} rescued`, then `cetcd snapshot restore {id} --at latest --new rescued`. If no member can provide a snapshot, that restore has only the earlier backups. Then also use `cetcd import` with {place}, and keep the copy with the newer data.",
            "如需将最新的数据复制到新实例，请执行 `cetcd snapshot create {id} rescued`，再执行 `cetcd snapshot restore {id} --at latest --new rescued`。若没有成员能提供快照，该恢复只能使用此前的备份。此时请再用 `cetcd import` 导入：{place}，并保留数据较新的那一份。"
        ));
    } else {
        let nothing = || text!("No backup is usable.", "没有可用的备份。");
        let advice = restore.map_or_else(nothing, |restore| restore.advice(id));
        steps.push(text!([advice], "No hosted member has data. {advice}", "托管成员都没有数据。{advice}"));
    }
    steps
}

/// The owner's choices after the source has lost data.
fn steps_after_data_loss(
    state: State,
    instance: &Instance,
    status: &Status,
    progress: &MigrationStatus,
    restore: Option<&RestoreStep>,
) -> Vec<Text> {
    let id = &instance.id;
    let mut steps = data_rescue_steps(state, instance, status, progress, restore);
    steps.push(text!(
        "If the source has its original data directories back, run `cetcd attach {id} --update --accept-new-cluster` with its credentials.",
        "若源集群已找回原来的数据目录，请带上凭证执行 `cetcd attach {id} --update --accept-new-cluster`。"
    ));
    steps.push(text!(
        "To keep the source as it is now and delete the hosted members' data, run `cetcd migrate abort {id} --force`.",
        "如需保留源集群的现状并删除托管成员的数据，请执行 `cetcd migrate abort {id} --force`。"
    ));
    steps
}
