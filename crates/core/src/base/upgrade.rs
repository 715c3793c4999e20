//! The rules for which etcd upgrades are allowed.

use crate::EtcdVersion;

/// Why a cluster may not go from one version to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The version is older, which takes a downgrade.
    Older,
    /// The version is more than one minor version ahead, so old and new members could not run together.
    SkipsMinor,
    /// The cluster must first reach this patch release of its own minor version.
    NeedsPatch(&'static EtcdVersion),
}

/// The oldest patch releases that can be upgraded to the next minor version.
static OLDEST_UPGRADABLE: [EtcdVersion; 2] = [
    // Older releases may carry members that were removed long ago.
    EtcdVersion::new(3, 5, 26),
    // https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/
    EtcdVersion::new(3, 6, 11),
];

/// Checks an upgrade from `from` to `to`. The same version is accepted.
pub fn check(from: &EtcdVersion, to: &EtcdVersion) -> Result<(), Refusal> {
    if to < from {
        return Err(Refusal::Older);
    }
    if to.major != from.major || to.minor > from.minor + 1 {
        return Err(Refusal::SkipsMinor);
    }
    match OLDEST_UPGRADABLE.iter().find(|oldest| oldest.minor == from.minor) {
        Some(oldest) if to.minor > from.minor && from < oldest => Err(Refusal::NeedsPatch(oldest)),
        _ => Ok(()),
    }
}

/// The upgrades that lead from `from` to `to`, which is the last. Each other one is the first of `offered` that allows a
/// further step. Returns `None` if there is no such route.
pub fn route(from: &EtcdVersion, to: &EtcdVersion, offered: &[EtcdVersion]) -> Option<Vec<EtcdVersion>> {
    let mut steps: Vec<EtcdVersion> = Vec::new();
    loop {
        let present = steps.last().unwrap_or(from);
        let refusal = match check(present, to) {
            Ok(()) => return Some(steps.into_iter().chain([to.clone()]).collect()),
            Err(refusal) => refusal,
        };
        if refusal == Refusal::Older || present.major != to.major {
            return None;
        }

        let minor = if can_leave_minor(present) { present.minor + 1 } else { present.minor };
        let is_step = |next: &&EtcdVersion| (next.major, next.minor) == (to.major, minor) && can_leave_minor(next);
        steps.push(offered.iter().find(is_step)?.clone());
    }
}

fn can_leave_minor(version: &EtcdVersion) -> bool {
    check(version, &EtcdVersion::new(version.major, version.minor + 1, 0)).is_ok()
}

/// Returns the patch release that etcd recommends first, if [`check`] allows the upgrade without it.
pub fn recommended_prior_patch(from: &EtcdVersion, to: &EtcdVersion) -> Option<EtcdVersion> {
    // https://etcd.io/docs/v3.6/upgrades/upgrade_3_6/
    let recommended = EtcdVersion::new(3, 5, 32);
    (to.minor > recommended.minor && *from < recommended && check(from, to).is_ok()).then_some(recommended)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_has_every_upgrade_that_etcd_needs() {
        let offered =
            [(7, 5), (6, 2), (6, 18), (5, 16), (5, 30)].map(|(minor, patch)| EtcdVersion::new(3, minor, patch));
        let route = |from: &str, offered: &[EtcdVersion]| {
            let steps = route(&from.parse().expect(from), &EtcdVersion::new(3, 7, 5), offered)?;
            Some(steps.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
        };

        for from in ["v3.4.23", "v3.5.16"] {
            assert_eq!(route(from, &offered).as_deref(), Some("v3.5.30 v3.6.18 v3.7.5"));
        }
        assert_eq!(route("v3.6.2", &offered).as_deref(), Some("v3.6.18 v3.7.5"));
        assert_eq!([route("v3.5.16", &offered[..4]), route("v3.8.0", &offered)], [None, None]);
    }

    fn path(from: &str, to: &str) -> Result<(), Refusal> {
        check(&from.parse().expect(from), &to.parse().expect(to))
    }

    #[test]
    fn one_minor_version_at_a_time_and_never_back() {
        assert_eq!(path("v3.4.23", "v3.5.30"), Ok(()));
        assert_eq!(path("v3.5.16", "v3.5.30"), Ok(()));
        assert_eq!(path("v3.6.16", "v3.7.3"), Ok(()));
        assert_eq!(path("v3.5.16", "v3.5.16"), Ok(()));
        assert_eq!(path("v3.4.23", "v3.6.16"), Err(Refusal::SkipsMinor));
        assert_eq!(path("v3.5.30", "v3.5.16"), Err(Refusal::Older));
        assert_eq!(path("v3.5.30", "v3.4.23"), Err(Refusal::Older));
    }

    #[test]
    fn only_allowed_upgrades_to_3_6_get_a_recommendation() {
        let warns = |patch, minor| {
            recommended_prior_patch(&EtcdVersion::new(3, 5, patch), &EtcdVersion::new(3, minor, 33)).is_some()
        };
        assert_eq!([25, 26, 31, 32].map(|patch| warns(patch, 6)), [false, true, true, false]);
        assert!(!warns(30, 5) && !warns(30, 7));
    }

    #[test]
    fn upgrades_to_3_6_and_3_7_need_a_recent_patch() {
        for (too_old, oldest, to) in [("v3.5.25", "v3.5.26", "v3.6.18"), ("v3.6.10", "v3.6.11", "v3.7.5")] {
            assert!(matches!(path(too_old, to), Err(Refusal::NeedsPatch(needed)) if needed.to_string() == oldest));
            assert_eq!((path(too_old, oldest), path(oldest, to)), (Ok(()), Ok(())));
        }
    }
}
