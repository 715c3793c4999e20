//! What an event is about where that is one of a few steps. Records have them by their names.

macro_rules! steps {
    ($($(#[doc = $of:literal])+ $step:ident { $($(#[doc = $doc:literal])+ $name:ident = $word:literal,)+ })+) => {
        $(
            $(#[doc = $of])+
            #[derive(Debug, Clone, Copy, PartialEq, Eq)]
            pub enum $step {
                $($(#[doc = $doc])+ $name,)+
            }

            impl $step {
                /// The step of that name; absent where only another release has it.
                pub fn named(word: &str) -> Option<Self> {
                    match word {
                        $($word => Some(Self::$name),)+
                        _ => None,
                    }
                }
            }

            impl From<$step> for String {
                fn from(step: $step) -> Self {
                    match step {
                        $($step::$name => $word,)+
                    }
                    .to_owned()
                }
            }
        )+
    };
}

steps! {
    /// A change of etcd's authentication.
    AuthChange {
        /// It was turned on.
        On = "on",
        /// It was turned off.
        Off = "off",
        /// root has another password.
        Password = "password",
    }
    /// A step from one CA to the next.
    AuthorityStep {
        /// The next one is trusted.
        Introduced = "introduced",
        /// The next one of peers is trusted.
        PeersIntroduced = "peers_introduced",
        /// The next one issues, and the former is still trusted by clients.
        Overlap = "overlap",
        /// The former issues nothing any more.
        Withdrawn = "withdrawn",
        /// The former is forgotten.
        Done = "done",
    }
    /// A step of continuing without a quorum.
    RecoveryStep {
        /// It was decided.
        Begun = "begun",
        /// The data of the others was quarantined.
        Quarantined = "set_aside",
        /// The survivor was started as a cluster of its own.
        Forced = "forced",
        /// The cluster serves.
        Done = "done",
        /// A quorum came back before anything was forced.
        NotNeeded = "not_needed",
        /// The archive is restored instead.
        FromArchive = "from_archive",
    }
    /// A step of a restore.
    RestoreStep {
        /// It was begun.
        Begun = "begun",
        /// What is replaced was backed up.
        ReplacedKept = "replaced_kept",
        /// Members have their data from the snapshot.
        Data = "data",
        /// What members serve was compared with the snapshot.
        Checked = "checked",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_known_by_its_name() {
        for step in [RecoveryStep::Begun, RecoveryStep::Quarantined, RecoveryStep::NotNeeded] {
            assert_eq!(RecoveryStep::named(&String::from(step)), Some(step));
        }
        assert_eq!(RestoreStep::named("unheard"), None);
    }
}
