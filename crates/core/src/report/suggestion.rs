//! The steps that cetcd suggests, as data. Each client chooses its own wording. See
//! `docs/design/diagnosis.md#steps-as-data`.

mod restore;

use std::fmt::Display;

use cetcd_text::{CommandLine, Text, command};

pub use self::restore::{Destination, RestoreData, RestoreStep};

/// A way in which a step can lose data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// A forced recovery drops the writes that its survivor lacks.
    Recovery,
    /// A restore drops the writes after its backup.
    Restore,
    /// An accepted loss lets retention delete the backups that have the lost writes.
    Acceptance,
    /// The instance or a backup is deleted.
    Deletion,
}

/// Declares the steps without parameters: the variant, its name in the API, its command, and how it can lose data.
macro_rules! suggestions {
    ($($variant:ident $kind:literal $command:literal $(loses $loss:ident)?,)*) => {
        /// A step that the owner of an instance can take.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Suggestion {
            $(#[doc = concat!("`cetcd ", $command, "`")] $variant,)*
            /// Cancel the task with this ID.
            Cancel(String),
            /// Restore a backup.
            Restore(RestoreStep),
        }

        impl Suggestion {
            /// The steps without parameters.
            pub const PLAIN: &[Self] = &[$(Self::$variant),*];

            /// The step's name in the API.
            pub fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant => $kind,)*
                    Self::Cancel(_) => "cancel",
                    Self::Restore(_) => "restore",
                }
            }

            /// How the step can lose data, or `None` if it is harmless.
            pub fn loss(&self) -> Option<Loss> {
                match self {
                    $($(Self::$variant => Some(Loss::$loss),)?)*
                    Self::Restore(_) => Some(Loss::Restore),
                    _ => None,
                }
            }

            /// The command line. `instance` is an ID or a name.
            pub fn command(&self, instance: &dyn Display) -> String {
                let pattern = match self {
                    $(Self::$variant => $command,)*
                    Self::Cancel(task) => return command!("cancel", task).to_string(),
                    Self::Restore(restore) => return restore.command(instance),
                };
                fill_in_instance(pattern, instance).to_string()
            }
        }
    };
}

/// The command of a pattern, in which the word `ID` stands for the instance.
fn fill_in_instance(pattern: &'static str, instance: &dyn Display) -> CommandLine {
    let Some((name, rest)) = pattern.split_once(" ID") else { return CommandLine::new(pattern) };
    let (placeholders, flags) = rest.split_at(rest.find(" -").unwrap_or(rest.len()));

    let command = CommandLine::new(name).argument(instance);
    let command = placeholders.split_whitespace().fold(command, CommandLine::argument);
    flags.split_whitespace().fold(command, CommandLine::flag)
}

suggestions! {
    Status "status" "status ID",
    Get "get" "get ID",
    List "list" "list",
    Logs "logs" "logs ID",
    Events "events" "events ID",
    Tasks "tasks" "tasks ID",
    Top "top" "top ID",
    SlowRequests "slow_requests" "slow ID",
    Doctor "doctor" "doctor",
    ListMembers "list_members" "ctl ID -- member list",
    MigrationStatus "migration_status" "migrate status ID",
    Recover "recover" "recover ID" loses Recovery,
    AcceptLoss "accept_loss" "accept-loss ID" loses Acceptance,
    Resume "resume" "resume ID",
    Restart "restart" "restart ID",
    Wake "wake" "wake ID",
    Renew "renew" "renew ID --months 1",
    GrowDisk "grow_disk" "settings ID --disk-size GB",
    RaiseMemory "raise_memory" "settings ID --cpu CORES --memory GIB",
    Defragment "defragment" "defrag ID",
    Downgrade "downgrade" "downgrade ID VERSION",
    Apply "apply" "apply -f FILE",
    Unprotect "unprotect" "protect ID --off" loses Deletion,
    Delete "delete" "delete ID" loses Deletion,
    Release "release" "release ID --write DIR",
    ArchiveStatus "archive_status" "archive status ID",
    ListSnapshots "list_snapshots" "snapshot list ID",
    DeleteSnapshot "delete_snapshot" "snapshot delete ID NAME" loses Deletion,
    Import "import" "import FILE --new NAME",
    SetPassword "set_password" "auth password ID",
    SendPassword "send_password" "auth enable ID --password-stdin",
    EnableAuth "enable_auth" "auth enable ID",
    DisableAuth "disable_auth" "auth disable ID",
    SetRole "set_role" "auth role set ID NAME",
    ListCertificates "list_certificates" "credentials list ID",
    RotateCredentials "rotate_credentials" "credentials rotate ID",
    EndOverlap "end_overlap" "credentials rotate ID --end-overlap",
    EnableInternet "enable_internet" "internet enable ID --allow CIDR",
    DisableInternet "disable_internet" "internet disable ID",
    ListPrometheus "list_prometheus" "prometheus list",
    DetachPrometheus "detach_prometheus" "prometheus detach ID",
    DeletePrometheus "delete_prometheus" "prometheus delete PROMETHEUS",
}

impl Suggestion {
    /// A hint for API callers that may accompany the command in a text, in English and in Chinese.
    pub fn api_hint(&self) -> Text<&'static str> {
        match self {
            Self::Recover => Text::new(" (RecoverEtcdInstance with DryRun)", "（即 RecoverEtcdInstance 的 DryRun）"),
            Self::SetPassword => {
                Text::new(" (ModifyEtcdAttribute with Password)", "（即 ModifyEtcdAttribute 的 Password）")
            }
            Self::SendPassword => Text::new(" (`EnableAuth`)", "（`EnableAuth`）"),
            Self::Wake => Text::new(" (WakeEtcdInstance)", "（WakeEtcdInstance）"),
            Self::Status => Text::new(" or call DescribeEtcdHealth", "或调用 DescribeEtcdHealth "),
            Self::Downgrade => Text::new(" or call DowngradeEtcdInstance", " 或调用 DowngradeEtcdInstance"),
            Self::DisableAuth => Text::new("call DisableEtcdAuth or ", " DisableEtcdAuth 或"),
            _ => Text::new("", ""),
        }
    }
}
