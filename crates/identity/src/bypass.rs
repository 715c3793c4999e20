//! Finds denies that can be bypassed. Policies apply only to the API, so a user who gets credentials for etcd itself
//! can bypass a deny of an action on keys.

use crate::Policy;
use crate::policy::{Effect, Statement};

/// The actions whose work a client of etcd can do directly.
pub const KEY_ACTIONS: [&str; 6] =
    ["DescribeEtcdKeys", "SetEtcdKey", "DeleteEtcdKey", "UndoEtcdKeys", "DescribeEtcdLeases", "RevokeEtcdLease"];

/// The actions that give credentials for etcd. A deny of the first blocks all of them.
pub const CREDENTIAL_ACTIONS: [&str; 3] = ["DescribeEtcdCredentials", "IssueEtcdCertificate", "SetEtcdUser"];

impl Policy {
    /// Whether the policy lets its holder download or issue a certificate of etcd's `root`, for some instance.
    pub fn gives_root_certificate(&self) -> bool {
        let with = |effect| self.statements.iter().filter(move |statement| statement.effect == effect);
        let [download, issue, _] = CREDENTIAL_ACTIONS;
        let gives = |allow: &Statement, action: &str| {
            let blocks = |deny: &Statement| deny.matches_cetcd_action(action) || deny.matches_cetcd_action(download);
            allow.matches_cetcd_action(action) && !with(Effect::Deny).any(|deny| blocks(deny) && deny.covers(allow))
        };
        with(Effect::Allow).any(|allow| gives(allow, download) || gives(allow, issue))
    }

    /// Returns the actions on keys that this policy denies without also denying etcd credentials for the same resources
    /// and conditions.
    pub fn bypassable_denies(&self) -> Vec<&'static str> {
        let denies = || self.statements.iter().filter(|statement| statement.effect == Effect::Deny);
        let is_enforced = |deny: &Statement| {
            denies().any(|other| other.matches_cetcd_action(CREDENTIAL_ACTIONS[0]) && other.covers(deny))
        };

        let is_bypassable =
            |action: &&str| denies().any(|deny| deny.matches_cetcd_action(action) && !is_enforced(deny));
        KEY_ACTIONS.into_iter().filter(is_bypassable).collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn bypassable(denies: &[(&str, &str)]) -> Vec<&'static str> {
        let deny = |(action, resource): &(&str, &str)| {
            format!(r#"{{"effect":"deny","action":"cetcd:{action}","resource":"{resource}"}}"#)
        };
        let statements: Vec<_> = denies.iter().map(deny).collect();
        let document = format!(r#"{{"version":"2.0","statement":[{}]}}"#, statements.join(","));
        Policy::parse(&document).unwrap().bypassable_denies()
    }

    #[test]
    fn wildcard_gives_the_root_certificate_unless_a_deny_covers_it() {
        let one = "qcs::cetcd:::instance/etcd-abcd1234";
        for (allowed, denied_on, gives) in [
            ("Describe*", None, true),
            ("IssueEtcdCertificate", None, true),
            ("DescribeEtcdInstances", None, false),
            ("*", Some("*"), false),
            ("*", Some(one), true),
        ] {
            let statement = |effect: &str, action: &str, resource: &str| {
                format!(r#"{{"effect":"{effect}","action":"cetcd:{action}","resource":"{resource}"}}"#)
            };
            let deny = denied_on.map(|resource| statement("deny", "DescribeEtcdCredentials", resource));
            let all: Vec<_> = deny.into_iter().chain([statement("allow", allowed, "*")]).collect();
            let document = format!(r#"{{"version":"2.0","statement":[{}]}}"#, all.join(","));
            assert_eq!(Policy::parse(&document).unwrap().gives_root_certificate(), gives, "{document}");
        }
    }

    #[test]
    fn deny_holds_only_where_credentials_are_denied_too() {
        let one = "qcs::cetcd:::instance/etcd-abcd1234";
        assert_eq!(bypassable(&[("Delete*", "*")]), ["DeleteEtcdKey"]);
        assert_eq!(bypassable(&[("SetEtcdKey", "*"), ("DescribeEtcdCredentials", one)]), ["SetEtcdKey"]);
        assert_eq!(bypassable(&[("SetEtcdKey", one), ("DescribeEtcdCredentials", "*")]), [""; 0]);
        assert_eq!(bypassable(&[("*", one)]), [""; 0]);
        assert_eq!(bypassable(&[("DeleteEtcdInstance", "*")]), [""; 0]);
    }
}
