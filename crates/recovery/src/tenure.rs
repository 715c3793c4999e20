//! Decides whether this process may change backup storage. See `docs/design/store.md#ownership-of-backup-storage`.
//!
//! A cloned host, a booted disk image and a recovered store all have the original's backup locations. Their files
//! cannot prove that the original is gone, and two services in one location would delete each other's backups. So a
//! start that may not continue the previous run must first check for another service. Its `Rights` go through these
//! states:
//!
//! 1. `must_ask`: writes and deletions wait, and reads continue. The service writes a question to its home, which a
//!    running service answers (`succession`). While in this state it answers no questions itself.
//! 2. If nobody answers, or the home has no copy of this store, the service owns the home.
//! 3. If another service answers, this one yields. It moves to a new prefix below `backup.url`, and treats the
//!    original's locations as read-only. A known copy (`must_yield`) yields without asking.
//!
//! A wrong guess costs no data, because a service that has yielded still makes backups. It does not return by itself
//! when the other service stops, since that may be only a restart of production. A person must confirm the return.
//!
//! [`Ownership`] makes the decisions. This module does the I/O, and blocks changes until the decision is made.

mod gate;
mod home;
#[cfg(test)]
mod tests;

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use cetcd_backup::{DATA_DIR_PLACEHOLDER, ObjectStore, store::with_prefix};
use cetcd_core::{
    recorded::backup::clone_prefix,
    report::reason::{Fact, Reason},
};
use cetcd_store::{
    Store,
    generation::CopyLedger,
    ownership::{self, ClonePrefix, Ownership, Rights, StartCircumstances},
    state,
};
use tokio::{
    sync::{Mutex, watch},
    time::sleep,
};

use self::home::HomeStorage;
use crate::{
    Error, Result, StoreCopies,
    succession::{ANSWER_POLL_INTERVAL, ListenerState, QuestionChannel},
};

/// The message for a service that has yielded: the problem and how to resolve it.
pub fn possible_clone_message(prefix: &ClonePrefix) -> String {
    Reason::from(Fact::PossibleClone { location: prefix.location() }).english()
}

/// The right of one process to change backup storage. The process is `serve` or a command on the host.
pub struct Tenure {
    store: Arc<dyn Store>,
    /// The storage of `backup.url`.
    storage: Arc<dyn ObjectStore>,
    /// The identity of that storage.
    location: String,
    home: Arc<dyn ObjectStore>,
    copies: Arc<StoreCopies>,
    /// A random number that identifies this run in its question.
    run: u64,
    /// The ID of the next clone prefix. It counts up from `run`.
    next_prefix: AtomicU64,
    /// The facts about this start, until the store has recorded them. They are kept in memory because a full disk must
    /// neither stop the service nor lift its restrictions. The lock is held while the record is read or written, so
    /// that stale rights never replace newer ones.
    unrecorded: Mutex<Option<StartCircumstances>>,
    rights: watch::Sender<Rights>,
    /// Held while this process asks its question.
    asking: Mutex<()>,
    /// Whether the storage refused the last listing.
    is_refused: AtomicBool,
}

impl Tenure {
    /// Reads the rights of a process whose `backup.url` is `storage`, with the identity `location`. `run` must be
    /// random.
    pub async fn load(
        store: Arc<dyn Store>,
        storage: Arc<dyn ObjectStore>,
        location: String,
        run: u64,
    ) -> Result<Arc<Self>> {
        let rights = watch::Sender::new(ownership::get(store.as_ref()).await?.rights(&location));
        let home: Arc<dyn ObjectStore> =
            Arc::new(HomeStorage { storage: Arc::clone(&storage), rights: rights.subscribe() });
        Ok(Arc::new(Self {
            copies: StoreCopies::new(Arc::clone(&store), Arc::clone(&home)),
            home,
            next_prefix: AtomicU64::new(run),
            store,
            storage,
            location,
            run,
            unrecorded: Mutex::default(),
            rights,
            asking: Mutex::default(),
            is_refused: AtomicBool::default(),
        }))
    }

    /// The rights as they were last read.
    pub fn rights(&self) -> Rights {
        self.rights.borrow().clone()
    }

    /// Returns the storage for the store's copies: `backup.url`, or this service's prefix in it. The handle switches to
    /// the new home when the rights change.
    pub fn home_storage(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.home)
    }

    /// The identity of the current home.
    pub fn home_location(&self) -> String {
        self.rights.borrow().prefix.as_ref().map_or_else(|| self.location.clone(), ClonePrefix::location)
    }

    /// Whether writes must wait until it is known if another service uses the storage.
    ///
    /// An instance's own bucket is exempt if `backup.url` refuses listings, because the default bucket need not exist.
    pub fn must_writes_wait(&self, in_own_bucket: bool) -> bool {
        let is_exempt = in_own_bucket && self.is_refused.load(Ordering::Relaxed);
        self.rights().must_ask && !is_exempt
    }

    /// Whether the service has yielded its home to another service, or has not found out yet whether it must.
    pub fn is_possible_clone(&self) -> bool {
        self.must_writes_wait(true) || self.rights().prefix.is_some()
    }

    /// Applies the restrictions that follow from `start`, in memory. The next update of the ownership record stores
    /// them.
    pub async fn apply_start(&self, start: StartCircumstances) -> cetcd_store::Result<()> {
        *self.unrecorded.lock().await = Some(start);
        self.refresh_rights().await.map(drop)
    }

    /// Re-reads the ownership record, because a command or another replica may have changed it.
    pub async fn refresh_rights(&self) -> cetcd_store::Result<Rights> {
        let unrecorded = self.unrecorded.lock().await;
        let mut record = ownership::get(self.store.as_ref()).await?;
        if let Some(start) = unrecorded.as_ref() {
            record.record_start(&self.location, start);
        }

        self.rights.send_replace(record.rights(&self.location));
        Ok(self.rights())
    }

    /// Updates the ownership record, and stores the start if it is not recorded yet.
    pub async fn update_ownership(
        &self,
        change: &(dyn Fn(&mut Ownership) + Send + Sync),
    ) -> cetcd_store::Result<Rights> {
        let mut unrecorded = self.unrecorded.lock().await;
        let start = unrecorded.clone();
        let with_start = |record: &mut Ownership| {
            if let Some(start) = &start {
                record.record_start(&self.location, start);
            }
            change(record);
        };
        let record = ownership::update(self.store.as_ref(), &with_start).await?;

        *unrecorded = None;
        self.rights.send_replace(record.rights(&self.location));
        Ok(self.rights())
    }

    /// Checks whether another service uses this service's home, and yields if one does.
    ///
    /// Returns at once if the result is already known. Takes several seconds if nobody answers.
    pub async fn resolve_ownership(&self) -> Result<Rights> {
        let known = self.rights();
        if !known.must_ask {
            return Ok(known);
        }

        let home = known.prefix.as_ref().map_or_else(|| self.location.clone(), ClonePrefix::location);
        if known.must_yield {
            return self.yield_home(&home).await;
        }

        let listed = self.copies.list().await;
        let is_refused = matches!(listed, Err(Error::Storage(cetcd_backup::Error::Refused { .. })));
        self.is_refused.store(is_refused, Ordering::Relaxed);
        // A service uploads its store as soon as it uses a location, so a location without copies has no service.
        if listed?.is_empty() {
            return Ok(self.update_ownership(&|record| record.record_no_answer(&self.location)).await?);
        }

        let _asking = self.asking.lock().await;
        // Record the start before asking, so that other processes on this same store do not answer.
        if self.update_ownership(&|_| {}).await?.must_ask {
            tracing::info!("checking whether another service uses the backup storage; backups wait meanwhile");
            let storage = self.storage_of(&home);
            let channel = self.question_channel(storage.as_ref()).await?;
            let was_answered = tokio::select! {
                biased;
                asked = channel.ask_if_service_runs(self.run) => asked?,
                decided = self.wait_for_other_process_result() => return decided,
            };

            if was_answered {
                self.yield_home(&home).await?;
            } else {
                self.update_ownership(&|record| record.record_no_answer(&self.location)).await?;
            }
            channel.delete_question_and_answer(self.run, was_answered).await;
        }
        Ok(self.rights())
    }

    /// Waits until another process of this store has recorded the result of its question.
    async fn wait_for_other_process_result(&self) -> Result<Rights> {
        loop {
            sleep(ANSWER_POLL_INTERVAL).await;
            let rights = self.refresh_rights().await?;
            if !rights.must_ask {
                return Ok(rights);
            }
        }
    }

    /// Leaves `home` to another service and continues in a new prefix. Does nothing if this service has already left
    /// it.
    pub async fn yield_home(&self, home: &str) -> Result<Rights> {
        let known = CopyLedger::read(self.store.as_ref()).await?.newest_known();
        let id = format!("{:016x}", self.next_prefix.fetch_add(1, Ordering::Relaxed));
        let change = |record: &mut Ownership| {
            if record.home_for(&self.location) == home {
                record.yield_to_prefix(&self.location, id.clone(), known);
            }
        };

        let rights = self.update_ownership(&change).await?;
        if let Some(prefix) = rights.prefix.as_ref().filter(|prefix| prefix.id == id) {
            tracing::warn!("{}", possible_clone_message(prefix));
        }
        Ok(rights)
    }

    /// Yields if another service is running in `home`. Call it when the store is older than its newest copy there.
    ///
    /// An answer that was recorded earlier counts. If there is none and `may_ask` is set, this asks now.
    pub async fn yield_if_answered(&self, home: &str, may_ask: bool) -> Result<()> {
        let _asking = self.asking.lock().await;
        let was_answered = ownership::get(self.store.as_ref()).await?.was_answered_in(&self.location);
        let may_ask = may_ask && !home.starts_with(DATA_DIR_PLACEHOLDER) && self.home_location() == home;
        if was_answered || (may_ask && self.is_service_running_in(home).await?) {
            self.yield_home(home).await?;
        }
        Ok(())
    }

    /// Makes a possible clone the owner of `backup.url`, after a person has confirmed that the original is gone.
    ///
    /// Fails if a service answers there, or if the original has uploaded changes that this store lacks.
    pub async fn leave_prefix(&self) -> Result<()> {
        let Some(prefix) = self.resolve_ownership().await?.prefix else { return Ok(()) };
        if self.is_service_running_in(&self.location).await? {
            return Err(Error::InUse(self.location.clone()));
        }

        let stored = StoreCopies::new(Arc::clone(&self.store), Arc::clone(&self.storage)).list().await?;
        let newest = stored.first().and_then(|copy| copy.generation).unwrap_or_default();
        if prefix.recovered_from.is_some() || newest > prefix.known {
            return Err(Error::Continued(self.location.clone()));
        }

        let last = CopyLedger::read(self.store.as_ref()).await?.newest_known();
        self.update_ownership(&|record| drop(record.leave_prefix(&self.location, last))).await?;
        Ok(())
    }

    /// Asks whether a service uses `location`, which is `backup.url` or a clone's prefix in it.
    pub async fn is_service_running_in(&self, location: &str) -> Result<bool> {
        let storage = self.storage_of(location);
        let channel = self.question_channel(storage.as_ref()).await?;
        let was_answered = channel.ask_if_service_runs(self.run).await?;
        channel.delete_question_and_answer(self.run, was_answered).await;
        Ok(was_answered)
    }

    fn storage_of(&self, location: &str) -> Arc<dyn ObjectStore> {
        let id = clone_prefix::parse_clone_id(location).filter(|_| location != self.location);
        with_prefix(&self.storage, id.map_or_default(clone_prefix::for_clone))
    }

    /// Answers a pending question in `storage`, unless this service is itself undecided or fenced.
    pub async fn answer_pending_question(&self, storage: &dyn ObjectStore, heard: &mut ListenerState) -> Result<()> {
        let before = self.rights();
        if before.must_ask {
            return Ok(());
        }

        let channel = self.question_channel(storage).await?;
        let ListenerState { cursor, answered } = heard;
        let is_new = |asker: &u64| *asker != self.run && Some(*asker) != *answered;
        let Some(asker) = channel.read_newest_asker(cursor).await?.filter(is_new) else { return Ok(()) };
        let rights = self.refresh_rights().await?;
        if rights.must_ask || rights.prefix != before.prefix {
            return Ok(());
        }

        if matches!(channel.has_answer(asker).await, Ok(true)) {
            *answered = Some(asker);
            return Ok(());
        }
        if let Err(error @ (Error::Behind(_) | Error::Superseded(_))) = self.copies.require_store_is_current().await {
            *answered = Some(asker);
            return Err(error);
        }
        channel.write_answer(asker).await?;
        *answered = Some(asker);
        tracing::warn!("answered the question whether this service still runs; it keeps the backup storage");
        Ok(())
    }

    async fn question_channel<'a>(&self, storage: &'a dyn ObjectStore) -> Result<QuestionChannel<'a>> {
        Ok(QuestionChannel { storage, identity: state::store_identity(self.store.as_ref()).await? })
    }
}
