//! Finds the members that fail together because they share a host or a node.

use std::collections::BTreeMap;

use cetcd_api::{Language, Text, structures::EtcdSharedHost, text};
use cetcd_core::{Instance, Status, base::quorum::fault_tolerance};

/// Lists the hosts that run more than one member. A pod whose node is not known yet is left out.
pub(super) fn shared_hosts(instance: &Instance, status: &Status, language: Language) -> Vec<EtcdSharedHost> {
    let mut hosts: BTreeMap<Option<&str>, Vec<String>> = BTreeMap::new();
    for member in status.members.iter().filter(|member| instance.spec.hosting.is_process() || member.node.is_some()) {
        hosts.entry(member.node.as_deref()).or_default().push(instance.id.member_name(member.ordinal));
    }
    let all = status.members.len();
    let describe = |(node, members): (Option<&str>, Vec<String>)| {
        let count = members.len();
        let loses_quorum = count > fault_tolerance(all);
        let outcome = if loses_quorum {
            Text::new("the cluster loses quorum", "集群会失去法定人数")
        } else {
            Text::new("these members fail together", "这些成员会同时不可用")
        };
        let summary = language.select(match node {
            None => text!(
                "All {all} members run on one host. If the host fails, the cluster is down.",
                "全部 {all} 个成员运行在同一台主机上。主机故障时，整个集群都不可用。"
            ),
            Some(node) => text!(
                [outcome],
                "{count} of {all} members run on the node {node}. If it fails, {outcome}.",
                "{all} 个成员中有 {count} 个运行在节点 {node} 上。该节点故障时，{outcome}。"
            ),
        });
        EtcdSharedHost { node: node.map(str::to_owned), members: Some(members), loses_quorum, summary }
    };
    hosts.into_iter().filter(|(_, members)| members.len() > 1).map(describe).collect()
}
