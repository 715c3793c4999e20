//! Recognises a node that an autoscaler drains without a cordon.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Taint;

use crate::object::Object;

/// The keys that Karpenter (from 1.0, and before) and the cluster autoscaler set before they evict a node's pods.
const OF_AUTOSCALERS: [&str; 3] =
    ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler"];

fn announces_drain(taint: &Taint, more_keys: &BTreeSet<String>) -> bool {
    let is_listed = OF_AUTOSCALERS.contains(&taint.key.as_str()) || more_keys.contains(&taint.key);
    // This effect only marks a candidate.
    is_listed && taint.effect != "PreferNoSchedule"
}

/// Marks our copy of a node as cordoned if a taint announces its drain.
pub fn cordon_if_tainted(object: &mut Object, more_keys: &BTreeSet<String>) {
    let Object::Node(node) = object else { return };
    let Some(spec) = &mut node.spec else { return };
    if spec.taints.iter().flatten().any(|taint| announces_drain(taint, more_keys)) {
        spec.unschedulable = Some(true);
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::{Node, NodeSpec};

    use super::*;

    #[test]
    fn only_a_taint_that_announces_a_drain_is_a_cordon() {
        let more_keys = BTreeSet::from(["example.com/retiring".to_owned()]);
        for (key, effect, is_cordoned) in [
            ("karpenter.sh/disrupted", "NoSchedule", true),
            ("karpenter.sh/disruption", "NoSchedule", true),
            ("ToBeDeletedByClusterAutoscaler", "NoSchedule", true),
            ("example.com/retiring", "NoExecute", true),
            ("example.com/retiring", "PreferNoSchedule", false),
            ("DeletionCandidateOfClusterAutoscaler", "PreferNoSchedule", false),
            ("karpenter.sh/unregistered", "NoExecute", false),
            ("dedicated", "NoSchedule", false),
        ] {
            let taint = Taint { key: key.to_owned(), effect: effect.to_owned(), ..Taint::default() };
            let spec = NodeSpec { taints: Some(vec![taint]), ..NodeSpec::default() };
            let mut node = Object::from(Node { spec: Some(spec), ..Node::default() });

            cordon_if_tainted(&mut node, &more_keys);
            assert_eq!(node.is_cordoned(), is_cordoned, "{key}:{effect}");
        }
    }
}
