//! A suggested restore, as data and as a command.

use std::fmt::Display;

use cetcd_text::{CommandLine, Text, command, text};

/// The data that a restore asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoreData {
    /// The latest data. The restore reads the storage, so it may find newer data than the records have.
    Latest {
        /// Whether to restore even if newer data may exist that cannot be restored.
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

impl RestoreData {
    /// The latest data, without accepting the loss of newer data that may exist.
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

/// A restore to suggest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreStep {
    /// The data.
    pub data: RestoreData,
    /// Where it goes.
    pub into: Destination,
}

impl RestoreStep {
    /// A restore in place.
    pub fn in_place(data: RestoreData, skip_backup: bool) -> Self {
        Self { data, into: Destination::InPlace { skip_backup } }
    }

    /// Keeps the choices of an earlier request, so that a request for a copy never leads to replacing the original.
    #[must_use]
    pub fn keeping_requested_destination(self, requested: Option<&Destination>) -> Self {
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
        self.data == RestoreData::Latest { accept_loss: true }
    }

    /// Whether the restore replaces data without a safety backup.
    pub fn skips_backup(&self) -> bool {
        self.into == Destination::InPlace { skip_backup: true }
    }

    /// Whether the restore creates an instance.
    pub fn creates_instance(&self) -> bool {
        matches!(self.into, Destination::New(_))
    }

    /// The command line. `instance` is an ID or a name.
    pub fn command(&self, instance: &dyn Display) -> String {
        self.add_arguments(command!("snapshot restore", instance)).to_string()
    }

    /// The part of the command line after the instance.
    pub fn arguments(&self) -> String {
        self.add_arguments(command!("restore")).parameters()
    }

    /// Completes a restore command that names its instance.
    pub fn add_arguments(&self, command: CommandLine) -> CommandLine {
        let command = match &self.data {
            RestoreData::Latest { .. } => command.option("--at", "latest"),
            RestoreData::Snapshot(name) => command.argument(name),
            RestoreData::Moment { timeline, index } => command.option("--timeline", timeline).option("--index", index),
        };
        let command = match &self.into {
            Destination::InPlace { .. } => command.flag("--replace"),
            Destination::New(name) => command.option("--new", name.as_deref().unwrap_or("NAME")),
        };
        command.flag_if("--accept-loss", self.accepts_loss()).flag_if("--skip-backup", self.skips_backup())
    }

    /// Whole sentences that suggest this restore of the newest data, in English and in Chinese.
    pub fn advice(&self, instance: &dyn Display) -> Text {
        let (command, warning) = (self.command(instance), self.loss_warning());
        text!(
            [warning],
            "To restore the newest data in the backups, run `{command}`.{warning}",
            "如需恢复备份中最新的数据，请执行 `{command}`。{warning}"
        )
    }

    /// The sentences to append if the restore accepts a loss, in English and in Chinese.
    pub fn loss_warning(&self) -> Text<&'static str> {
        if !self.accepts_loss() {
            return Text::new("", "");
        }
        Text::new(
            " Newer data may exist than can be restored now. Without `--accept-loss`, the restore changes nothing and lists the causes, which you may be able to fix.",
            "可能存在目前无法恢复的更新数据。去掉 `--accept-loss` 时，恢复命令不做任何更改，只列出原因，请尽量先排除。",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_destination_is_kept_if_it_can_work() {
        let (copy, new) = (Destination::New(Some("my copy".to_owned())), Destination::New(None));
        let [plain, skipping] = [false, true].map(|skip_backup| Destination::InPlace { skip_backup });
        for (into, requested, expected) in [
            (&skipping, &copy, "--at latest --new 'my copy'"),
            (&plain, &skipping, "--at latest --replace --skip-backup"),
            (&skipping, &plain, "--at latest --replace --skip-backup"),
            (&new, &skipping, "--at latest --new NAME"),
        ] {
            let step = RestoreStep { data: RestoreData::LATEST, into: into.clone() };
            assert_eq!(step.keeping_requested_destination(Some(requested)).arguments(), expected);
        }
    }
}
