//! Turns restorable data into a restore that the instance accepts. Every suggested restore comes from here.

use std::fmt::Display;

use crate::{
    Instance, Status,
    migration::Migration,
    plan::restore::would_back_up,
    recovery::QuorumState,
    restorable::{Choice, Restorable},
    shell::quote,
};

/// The records of an instance, or `None` if it was deleted.
pub type Records<'a> = Option<(&'a Instance, &'a Status)>;

/// The data that a restore asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Data {
    /// The latest data. The restore reads the storage, so it may find newer data than the records have.
    Latest {
        /// Whether newer data may exist than can be restored.
        accept_loss: bool,
    },
    /// The snapshot with this name.
    Snapshot(String),
    /// A moment of the archive.
    Moment {
        /// Its timeline.
        timeline: String,
        /// Its index there.
        index: u64,
    },
}

impl Data {
    /// The latest data, unless newer data may exist.
    pub const LATEST: Self = Self::Latest { accept_loss: false };
}

/// Where a restore puts the data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// The instance itself.
    InPlace {
        /// Whether to skip the safety backup.
        skip_backup: bool,
    },
    /// A new instance, with its name if the owner has chosen one.
    New(Option<String>),
}

impl Destination {
    /// The instance itself if cetcd may replace its data, and otherwise a new one.
    pub fn of(records: Records<'_>) -> Self {
        let Some((instance, status)) = records else { return Self::New(None) };
        let spec = &instance.spec;
        let is_ours = spec.hosting.is_hosted() && Migration::with_source(instance, status).is_none();
        let is_hibernated = spec.cluster.hibernate.is_some() && status.is_dormant();
        if !is_ours || is_hibernated || spec.requests.is_leaving() {
            return Self::New(None);
        }
        // The safety backup would wait for a quorum.
        Self::InPlace { skip_backup: status.quorum != QuorumState::Held && would_back_up(instance, status) }
    }
}

/// A restore to suggest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreStep {
    /// The data.
    pub data: Data,
    /// Where it goes.
    pub into: Destination,
}

impl RestoreStep {
    /// The restore of exactly this data.
    pub fn of(choice: &Choice, records: Records<'_>) -> Self {
        match choice {
            Choice::Snapshot { name, version, .. } => {
                // A restore in place keeps the etcd version. A new instance gets one that reads the snapshot.
                let reader = records.filter(|(instance, status)| status.version(&instance.spec).reads_data_of(version));
                Self { data: Data::Snapshot(name.clone()), into: Destination::of(reader) }
            }
            Choice::Archive { timeline, point } => Self {
                data: Data::Moment { timeline: timeline.clone(), index: point.index },
                into: Destination::of(records),
            },
        }
    }

    /// The restore of the newest data, or `None` if nothing can be restored.
    pub fn newest(found: &Restorable, records: Records<'_>) -> Option<Self> {
        let newest = found.newest.as_ref()?;
        let mut step = Self::of(newest, records);
        if found.latest() == Some(newest) {
            step.data = Data::Latest { accept_loss: found.needs_acceptance() };
        }
        Some(step)
    }

    /// A restore in place.
    pub fn in_place(data: Data, skip_backup: bool) -> Self {
        Self { data, into: Destination::InPlace { skip_backup } }
    }

    /// Keeps the choices of an earlier request, so that a request for a copy never leads to replacing the original.
    #[must_use]
    pub fn keeping(self, requested: Option<&Destination>) -> Self {
        match (requested, &self.into) {
            (Some(into @ Destination::New(_)), _)
            | (Some(into @ Destination::InPlace { skip_backup: true }), Destination::InPlace { .. }) => {
                Self { into: into.clone(), ..self }
            }
            _ => self,
        }
    }

    /// Whether the restore gives up newer data that may exist.
    pub fn accepts_loss(&self) -> bool {
        self.data == Data::Latest { accept_loss: true }
    }

    /// Whether the restore replaces data without a safety backup.
    pub fn skips_backup(&self) -> bool {
        self.into == Destination::InPlace { skip_backup: true }
    }

    /// Whether the restore creates an instance.
    pub fn is_into_new(&self) -> bool {
        matches!(self.into, Destination::New(_))
    }

    /// The command line. `instance` is an ID, or a name that is quoted for the shell.
    pub fn command(&self, instance: &dyn Display) -> String {
        format!("cetcd snapshot restore {instance} {}", self.arguments())
    }

    /// The part of the command line after the instance.
    pub fn arguments(&self) -> String {
        let data = match &self.data {
            Data::Latest { .. } => "--latest".to_owned(),
            Data::Snapshot(name) => quote(name),
            Data::Moment { timeline, index } => format!("--timeline {} --index {index}", quote(timeline)),
        };
        let into = match &self.into {
            Destination::InPlace { .. } => "--replace".to_owned(),
            Destination::New(name) => format!("--new {}", quote(name.as_deref().unwrap_or("NAME"))),
        };
        let accept = if self.accepts_loss() { " --accept-loss" } else { "" };
        let skip = if self.skips_backup() { " --skip-backup" } else { "" };
        format!("{data} {into}{accept}{skip}")
    }

    /// Whole sentences that suggest this restore of the newest data, in English and in Chinese.
    pub fn advice(&self, instance: &dyn Display) -> [String; 2] {
        let (command, [en, zh]) = (self.command(instance), self.caution());
        [
            format!("To restore the newest data in the backups, run `{command}`.{en}"),
            format!("如需恢复备份中最新的数据，请执行 `{command}`。{zh}"),
        ]
    }

    /// The sentences to append if the restore accepts a loss, in English and in Chinese.
    pub fn caution(&self) -> [&'static str; 2] {
        if !self.accepts_loss() {
            return ["", ""];
        }
        [
            " Newer data may exist than can be restored now. Without `--accept-loss`, the restore changes nothing and lists the causes, which you may be able to fix.",
            "可能存在目前无法恢复的更新数据。去掉 `--accept-loss` 时，恢复命令不做任何更改，只列出原因，请尽量先排除。",
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        EtcdVersion,
        testing::{at, instance, status},
    };

    fn snapshot(version: EtcdVersion) -> Choice {
        Choice::Snapshot { name: "nightly".to_owned(), time: at(1), revision: 5, version }
    }

    #[test]
    fn data_goes_to_a_new_instance_unless_it_fits_in_place() {
        let (mut instance, status) = (instance(3), status(3));
        let own = snapshot(instance.spec.cluster.version.clone());
        let arguments = |choice: &Choice, records: Records<'_>| RestoreStep::of(choice, records).arguments();
        assert_eq!(arguments(&own, Some((&instance, &status))), "nightly --replace");
        assert_eq!(arguments(&own, None), "nightly --new NAME");
        let later = snapshot(EtcdVersion::new(3, 6, 0));
        assert_eq!(arguments(&later, Some((&instance, &status))), "nightly --new NAME");
        instance.spec.requests.deleting = true;
        assert_eq!(arguments(&own, Some((&instance, &status))), "nightly --new NAME");
    }

    #[test]
    fn requested_destination_is_kept_if_it_can_work() {
        let (copy, new) = (Destination::New(Some("my copy".to_owned())), Destination::New(None));
        let [plain, skipping] = [false, true].map(|skip_backup| Destination::InPlace { skip_backup });
        for (into, requested, expected) in [
            (&skipping, &copy, "--latest --new 'my copy'"),
            (&plain, &skipping, "--latest --replace --skip-backup"),
            (&skipping, &plain, "--latest --replace --skip-backup"),
            (&new, &skipping, "--latest --new NAME"),
        ] {
            let step = RestoreStep { data: Data::LATEST, into: into.clone() };
            assert_eq!(step.keeping(Some(requested)).arguments(), expected);
        }
    }
}
