//! The short list of things that an installation still lacks for production. `doctor` and the console show it.

use crate::Instance;

/// One item of the list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProductionGap {
    /// Backups would be lost with the server's machine.
    RemoteBackups,
    /// New or existing instances have no archive.
    Archive,
    /// Alerts notify nobody.
    AlertReceiver,
}

impl ProductionGap {
    /// The API's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::RemoteBackups => "remote_backups",
            Self::Archive => "archive",
            Self::AlertReceiver => "alert_receiver",
        }
    }
}

/// The facts about the server's settings that the list depends on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Setup {
    /// Whether backups are stored on another machine.
    pub has_remote_backups: bool,
    /// Whether new instances get an archive.
    pub archives_by_default: bool,
    /// Whether a webhook or an Alertmanager is set.
    pub has_alert_receiver: bool,
}

impl Setup {
    /// Returns the list, most important first.
    pub fn gaps<'a>(self, instances: impl IntoIterator<Item = &'a Instance>) -> Vec<ProductionGap> {
        let archives_all = self.archives_by_default && !instances.into_iter().any(lacks_archive);
        let items = [
            (ProductionGap::RemoteBackups, self.has_remote_backups),
            (ProductionGap::Archive, archives_all),
            (ProductionGap::AlertReceiver, self.has_alert_receiver),
        ];
        items.into_iter().filter(|(_, is_done)| !is_done).map(|(gap, _)| gap).collect()
    }
}

/// Whether a hosted instance could have an archive and has none.
pub fn lacks_archive(Instance { spec, .. }: &Instance) -> bool {
    let can_have_one = spec.hosting.is_hosted() && spec.cluster.version.at_least(3, 4) && !spec.requests.deleting;
    can_have_one && spec.meta.archive_days.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    #[test]
    fn archive_is_a_gap_until_existing_instances_have_it_too() {
        let complete = Setup { has_remote_backups: true, archives_by_default: true, has_alert_receiver: true };
        let mut instance = testing::instance(1);
        assert_eq!(complete.gaps([&instance]), [ProductionGap::Archive]);

        instance.spec.meta.archive_days = Some(7);
        assert_eq!(complete.gaps([&instance]), []);
        assert_eq!(
            Setup::default().gaps([&instance]),
            [ProductionGap::RemoteBackups, ProductionGap::Archive, ProductionGap::AlertReceiver]
        );
    }
}
