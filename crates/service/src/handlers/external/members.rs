//! The members of an external cluster, as the API shows them.

use cetcd_api::structures::{EtcdMember, EtcdMemberState};
use cetcd_cluster::{MemberStatus, external::ExternalCluster};
use cetcd_core::{Instance, InstanceId, Status, recorded::external::ExternalMember};
use futures::future::join_all;

use crate::{
    Service,
    handlers::{
        data::members::{applied_or_raft_index, with_status},
        monitoring::health::UNKNOWN_MEMBER_STATUS,
    },
};

fn status_name(member: &ExternalMember) -> String {
    member.phase.map_or(UNKNOWN_MEMBER_STATUS, |phase| phase.as_str()).to_owned()
}

/// The entry in DescribeEtcdInstances.
pub(crate) fn to_api_member(id: &InstanceId, member: &ExternalMember) -> EtcdMember {
    EtcdMember {
        name: id.member_name(member.ordinal),
        version: member.version.as_ref().map_or_default(ToString::to_string),
        zone: String::new(),
        status: status_name(member),
    }
}

impl Service {
    /// The entries of DescribeEtcdMembers. Only members with a URL of their own are asked.
    pub(crate) async fn external_members(
        &self,
        instance: &Instance,
        status: &Status,
        is_out_of_date: bool,
    ) -> Vec<EtcdMemberState> {
        let cluster = self.clusters.targets.external(instance).await.ok();
        let members = status.external_members();
        let all = join_all(members.iter().map(|member| self.external_status(cluster.as_ref(), member))).await;
        let furthest = all.iter().flatten().map(applied_or_raft_index).max().unwrap_or(0);
        let shown = members.iter().zip(all).map(|(member, status)| {
            let known = EtcdMemberState {
                name: instance.id.member_name(member.ordinal),
                etcd_name: Some(member.name.clone()),
                status: if is_out_of_date && status.is_none() {
                    UNKNOWN_MEMBER_STATUS.to_owned()
                } else {
                    status_name(member)
                },
                endpoint: member.url.clone().unwrap_or_default(),
                ..EtcdMemberState::default()
            };
            with_status(known, status.as_ref(), furthest)
        });
        shown.collect()
    }

    async fn external_status(
        &self,
        cluster: Option<&ExternalCluster>,
        member: &ExternalMember,
    ) -> Option<MemberStatus> {
        let target = cluster?.target(member.url.as_deref()?)?;
        self.clusters.reader.status(&target).await.ok().filter(|status| status.member_id == member.id)
    }
}
