//! The states of an instance in which an action is allowed. `docs/states.md` is generated from these declarations.

macro_rules! documented {
    ($(#[doc = $doc:literal])+ $name:ident { $(#[doc = $meaning:literal] $variant:ident,)+ }) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = $meaning] $variant,)+
        }

        impl $name {
            /// Every value, in the order of declaration.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The description for the reference page.
            pub const fn meaning(self) -> &'static str {
                match self {
                    $(Self::$variant => $meaning.trim_ascii(),)+
                }
            }
        }
    };
}

documented! {
    /// An instance is in exactly one of the first four states, and may be in several of the others. A refusal names the first
    /// state that forbids the request.
    State {
        /// cetcd runs all members.
        Hosted,
        /// The cluster is only attached.
        External,
        /// Hosted members share the cluster with the source of a migration.
        Migrating,
        /// The finish of a migration was requested, and the source still has members.
        Finishing,
        /// A release was confirmed.
        Releasing,
        /// A deletion was accepted.
        Deleting,
        /// The prepaid period has expired, and clients are blocked.
        Expired,
        /// The instance is paused.
        Paused,
        /// A task is changing the instance, and none of Releasing, Deleting, Waking and Restoring applies.
        Busy,
        /// A task is open, and the members are starting after a hibernation.
        Waking,
        /// A restore in place has passed its point of no return, and has not reopened the endpoint.
        Restoring,
        /// A forced recovery has begun.
        Recovering,
        /// A creation or restore failed and left no cluster to run.
        Halted,
        /// A hibernation was requested, and the members still run.
        Hibernating,
        /// The members are stopping or stopped for a hibernation.
        Hibernated,
    }
}

documented! {
    /// A case in which a request is allowed although its action otherwise is not.
    Case {
        /// The request changes nothing.
        Unchanged,
        /// The request changes only cetcd's own records, such as the name, the billing mode or the maintenance window.
        RecordsOnly,
        /// The request sets only `Name`, `Description` or `EnableDeleteCos`.
        LabelsOnly,
        /// The request restores into a new instance.
        NewInstance,
        /// The request sets `DryRun`, and only lists the survivors.
        Preview,
        /// The request supplies what the open task waits for, or replaces that task.
        ResolvesTask,
        /// The task that hibernates the instance is still open.
        HibernationOpen,
        /// The source of a migration has been removed, but the migration has not ended.
        MigrationOpen,
        /// The source of a migration has lost data, differs from the hosted members, or is down while none of them votes.
        SourceLostData,
        /// The restored data has passed its check.
        RestoreChecked,
        /// The request replaces a user's CA that has expired.
        ExpiredCa,
        /// The new connection details lead to the same cluster.
        SameCluster,
        /// The request builds a snapshot from the archive, which needs no member.
        FromArchive,
        /// The finish of a migration is making progress. The request waits for it.
        FinishUnderWay,
    }
}

/// The states in which an action is allowed. Every other state refuses it. The constants list their states one by one, so a
/// new state starts with every action refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct States {
    always: u32,
    by_case: [u32; Case::ALL.len()],
}

const fn to_bitmask(states: &[State]) -> u32 {
    match states {
        [] => 0,
        [first, rest @ ..] => (1 << (*first as u32)) | to_bitmask(rest),
    }
}

impl States {
    /// No state. An action that declares nothing gets this.
    pub const NONE: Self = Self { always: 0, by_case: [0; Case::ALL.len()] };

    /// For an action that always starts a task on the members. The task waits for an automatic recovery.
    pub const OPERATION: Self = states!(NONE and [Hosted, Recovering]);

    /// For a change of the cluster. Repeating the current value succeeds.
    pub const CHANGE: Self = states!(OPERATION
        and [Releasing, Deleting, Expired, Paused, Busy, Waking, Restoring, Halted, Hibernating, Hibernated] if Unchanged);

    /// For an action that changes the cluster or only cetcd's records, depending on its parameters.
    pub const SETTINGS: Self = states!(CHANGE
        and [Releasing, Expired, Paused, Busy, Waking, Restoring, Halted, Hibernating, Hibernated] if RecordsOnly);

    /// For a write of keys. It bypasses the endpoint, so it is refused whenever the endpoint may keep clients out.
    pub const KEY_WRITE: Self = states!(NONE and [Hosted, External, Migrating, Finishing, Paused, Halted, Hibernating]);

    /// For an action that sends requests to running members.
    pub const MEMBERS: Self =
        states!(KEY_WRITE and [Releasing, Deleting, Expired, Busy, Waking, Restoring, Recovering]);

    /// For an action that needs only cetcd's own records or the backup storage.
    pub const RECORDS: Self = states!(MEMBERS and [Hibernated]);

    pub(crate) const fn and(mut self, states: &[State], cases: &[Case]) -> Self {
        match cases.first() {
            Some(case) => self.by_case[*case as usize] |= to_bitmask(states),
            None => self.always |= to_bitmask(states),
        }
        self
    }

    pub(crate) const fn except(mut self, states: &[State]) -> Self {
        self.always &= !to_bitmask(states);
        let mut case = 0;
        while case < self.by_case.len() {
            self.by_case[case] &= !to_bitmask(states);
            case += 1;
        }
        self
    }

    /// Whether `state` allows every request of the action.
    pub const fn allows(self, state: State) -> bool {
        self.always & to_bitmask(&[state]) != 0
    }

    /// The cases in which `state` allows a request even if [`Self::allows`] is false.
    pub fn allowed_cases(self, state: State) -> impl Iterator<Item = Case> {
        Case::ALL.iter().copied().filter(move |case| self.by_case[*case as usize] & to_bitmask(&[state]) != 0)
    }
}
