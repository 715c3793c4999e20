//! Sends the planned changes of an import, several parts at once, and has the service record their revisions.

use std::{
    sync::{
        Mutex, Once, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    Action, RequestOf,
    actions::{DeleteEtcdKeyRequest, RecordEtcdKeyImportRequest, SetEtcdKeyRequest},
    limits,
    structures::{EtcdImportedKeys, EtcdKeyBasis, EtcdKeyDeletion, EtcdKeyWrite},
};
use cetcd_client::Reply;
use cetcd_cluster::{
    edit::CompareAndSwap,
    import::{Report, Transactions},
};
use cetcd_history::rows::ChangeId;
use cetcd_text::CommandLine;
use etcd_client::{Compare, CompareOp, ResponseHeader, Txn, TxnOp, TxnResponse};
use tokio::sync::mpsc::{self, UnboundedSender};

use super::super::{
    MAX_RESPONSE_BYTES,
    connection::simplify_error,
    direct::DirectSession,
    route,
    spool::{Phase, Spool},
};
use crate::{
    basis::{Basis, Replaced, only_if_replaced},
    client::Client,
    output::inform,
    progress::Progress,
    signals::stop_signal,
};

/// The parts that are being sent at once.
const WORKERS: usize = 4;
/// The audit log names all keys of a part of this size, if their entries there fit [`AUDITED_BYTES`].
const MIN_PART_KEYS: usize = 500;
const AUDITED_BYTES: usize = 60 << 10;
/// The size of a key's entry in the audit log, without the key.
const AUDIT_ENTRY_BYTES: usize = 72;
/// Parts grow once there would be more than this many, which is the API's rate limit for one second.
const PREFERRED_PARTS: usize = 20;
/// The largest response for several keys. Their values in the cluster may be much larger than those in the file.
const BATCH_RESPONSE_BYTES: usize = 16 << 20;
/// How long a part waits for a task that began during the import, such as a resize.
const TASK_TIMEOUT: Duration = Duration::from_mins(10);
const TASK_POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The result of sending some or all parts.
#[derive(Default)]
pub struct Outcome {
    /// The number of keys that are known to be written or deleted.
    pub done: usize,
    /// Their revisions, in any order.
    pub revisions: Vec<u64>,
    /// The keys that changed after the preview.
    pub changed: Vec<Vec<u8>>,
    /// The widest ID that the service has given the import, after the number of keys that it covers.
    pub recorded: Option<(u64, String)>,
    /// Whether the service lacks some of `revisions`.
    pub has_unrecorded: bool,
    /// Whether a failed request may have written further keys.
    pub is_uncertain: bool,
    /// The ID that selects every write which the service was told of, including those without a response.
    pub open_id: Option<ChangeId>,
    /// The first reason why the import stopped.
    pub error: Option<anyhow::Error>,
}

impl Outcome {
    pub fn failed(error: anyhow::Error) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    /// Whether the service's record has every key that was written. The service drops old records when it has too many,
    /// even that of a running import.
    pub fn is_recorded(&self) -> bool {
        let recorded_keys = self.recorded.as_ref().map_or(0, |(keys, _)| *keys);
        !self.has_unrecorded && recorded_keys >= self.done as u64
    }

    /// Whether the cluster has lost the history that the import was written to, or is about to.
    pub fn is_replaced(&self) -> bool {
        self.error.as_ref().is_some_and(anyhow::Error::is::<Replaced>)
    }

    pub fn absorb(&mut self, part: Self) {
        let is_replaced = part.is_replaced();
        self.done += part.done;
        self.revisions.extend(part.revisions);
        self.changed.extend(part.changed);
        self.recorded = self.recorded.take().max(part.recorded);
        self.has_unrecorded |= part.has_unrecorded;
        self.is_uncertain |= part.is_uncertain;

        // A replaced history also explains any other failure.
        self.error = if is_replaced { part.error } else { self.error.take().or(part.error) };
    }
}

/// Hands out the parts of one phase.
struct Feed<'a> {
    spool: &'a mut Spool,
    phase: Phase,
    part_keys: usize,
    /// The last key that was handed out.
    after: Vec<u8>,
}

impl Feed<'_> {
    /// Returns an empty part at the end.
    fn take_part(&mut self) -> Result<Vec<CompareAndSwap>> {
        let mut part = self.spool.planned(self.phase, &self.after, self.part_keys)?;
        if self.part_keys == MIN_PART_KEYS {
            let mut bytes = 0;
            let audited = part.iter().take_while(|change| {
                bytes += AUDIT_ENTRY_BYTES + 4 * change.key.len().div_ceil(3);
                bytes <= AUDITED_BYTES
            });
            let count = audited.count().max(1);
            part.truncate(count);
        }

        if let Some(last) = part.last() {
            self.after.clone_from(&last.key);
        }
        Ok(part)
    }
}

/// Sends one import.
pub struct Sender<'a> {
    client: &'a Client,
    /// The instance's ID.
    id: &'a str,
    /// Set if the route is direct.
    session: Option<&'a DirectSession>,
    /// The history of the preview.
    basis: Basis,
    /// The highest revision that was written.
    revision: AtomicU64,
    /// The `ImportId` of all requests.
    number: u64,
    /// The start of a command to print before the first write, such as `cetcd undo shop`.
    undo: Option<CommandLine>,
    undo_printed: Once,
    wait_printed: Once,
    is_stopping: AtomicBool,
    /// Set once the service has failed to record a part. The user may lack that permission.
    has_recording_failed: AtomicBool,
}

impl<'a> Sender<'a> {
    pub fn new(
        client: &'a Client,
        id: &'a str,
        session: Option<&'a DirectSession>,
        basis: Basis,
        undo: Option<CommandLine>,
    ) -> Self {
        Self {
            client,
            id,
            session,
            basis,
            revision: 0.into(),
            number: rand::random_range(100_000_000..1_000_000_000),
            undo,
            undo_printed: Once::new(),
            wait_printed: Once::new(),
            is_stopping: false.into(),
            has_recording_failed: false.into(),
        }
    }

    fn open_id(&self) -> ChangeId {
        ChangeId::for_open_import(self.number, self.basis.revision.max(1) + 1)
    }

    /// A command that is killed cannot print its undo afterwards.
    fn print_undo_once(&self) {
        let Some(undo) = &self.undo else { return };
        self.undo_printed.call_once(|| {
            let ui = self.client.ui();
            inform!(
                ui,
                "If this is interrupted, undo it with: {}",
                ui.command(undo.clone().option("--change", self.open_id()))
            );
        });
    }

    fn note_recording_failure(&self) {
        if !self.has_recording_failed.swap(true, Ordering::Relaxed) && self.undo_printed.is_completed() {
            inform!(
                self.client.ui(),
                "warning: the service has stopped recording this import, so that undo is incomplete."
            );
        }
    }

    fn based_on(&self) -> Option<EtcdKeyBasis> {
        let mut basis = self.basis.clone();
        basis.observe(None, self.revision.load(Ordering::Relaxed));
        basis.parameter(true)
    }

    /// Makes the `total` planned changes. After a failure or a signal, it waits for the parts that are being sent, so
    /// that the outcome has their revisions.
    pub fn send_all(&self, spool: &mut Spool, total: usize) -> Result<Outcome> {
        let ui = self.client.ui();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut signal = {
            let _entered = runtime.enter();
            Box::pin(stop_signal()?)
        };
        let mut is_interrupted = false;
        let mut outcome = Outcome::default();
        let mut progress = Progress::new(ui);
        let part_keys = total.div_ceil(PREFERRED_PARTS).clamp(MIN_PART_KEYS, limits::MAX_IMPORT_KEYS);

        // A key that was renamed exists under its new name before the old one is deleted.
        for phase in [Phase::Writes, Phase::Deletions] {
            let feed = &Mutex::new(Feed { spool: &mut *spool, phase, part_keys, after: Vec::new() });
            let (results, mut finished) = mpsc::unbounded_channel();
            thread::scope(|scope| {
                for results in std::iter::repeat_n(results, WORKERS) {
                    scope.spawn(move || self.work(feed, &results));
                }

                runtime.block_on(async {
                    loop {
                        tokio::select! {
                            part = finished.recv() => {
                                let Some(part) = part else { break };
                                outcome.absorb(part);
                                progress.show_with("Writing keys", &format!(": {} of {total}", outcome.done));
                            }
                            () = &mut signal, if !is_interrupted => {
                                is_interrupted = true;
                                self.is_stopping.store(true, Ordering::Relaxed);
                                inform!(ui, "Stopping after the requests that were already sent.");
                            }
                        }
                    }
                });
            });
        }

        if is_interrupted && outcome.done + outcome.changed.len() < total {
            outcome.absorb(Outcome::failed(anyhow!("it was interrupted")));
        }
        outcome.open_id = Some(self.open_id());
        Ok(outcome)
    }

    fn work(&self, feed: &Mutex<Feed<'_>>, results: &UnboundedSender<Outcome>) {
        while !self.is_stopping.load(Ordering::Relaxed) {
            let part = feed.lock().unwrap_or_else(PoisonError::into_inner).take_part();
            let outcome = match (part, self.session) {
                (Ok(part), _) if part.is_empty() => return,
                (Ok(part), Some(session)) => self.send_directly(session, &part),
                (Ok(part), None) => self
                    .send_to_api(&part)
                    .unwrap_or_else(|error| Outcome { is_uncertain: true, ..Outcome::failed(error) }),
                (Err(error), _) => Outcome::failed(error),
            };

            self.revision.fetch_max(outcome.revisions.last().copied().unwrap_or(0), Ordering::Relaxed);
            self.is_stopping.fetch_or(outcome.error.is_some(), Ordering::Relaxed);
            if results.send(outcome).is_err() {
                return;
            }
        }
    }

    fn send_to_api(&self, part: &[CompareAndSwap]) -> Result<Outcome> {
        self.print_undo_once();
        let imported = self.request(part)?.context("the server did not report the outcome")?;
        let changed = imported.skipped_keys.iter().map(|key| STANDARD.decode(key)).collect::<Result<Vec<_>, _>>();
        let changed = changed.context("the server sent a malformed key")?;

        let has_unrecorded = imported.change_id.is_none() && !imported.revisions.is_empty();
        if has_unrecorded {
            self.note_recording_failure();
        }

        Ok(Outcome {
            done: part.len().saturating_sub(changed.len()),
            changed,
            has_unrecorded,
            recorded: imported.change_id.map(|id| (imported.key_count, id)),
            revisions: imported.revisions,
            ..Outcome::default()
        })
    }

    /// A part has only writes, or only deletions.
    fn request(&self, part: &[CompareAndSwap]) -> Result<Option<EtcdImportedKeys>> {
        let (first, others) = part.split_first().context("there are no keys to send")?;
        let Some(value) = &first.value else {
            let deletion = |one: &CompareAndSwap| EtcdKeyDeletion {
                key: STANDARD.encode(&one.key),
                mod_revision: one.mod_revision,
            };
            let request = DeleteEtcdKeyRequest {
                instance_id: self.id.to_owned(),
                key: STANDARD.encode(&first.key),
                mod_revision: Some(first.mod_revision),
                other_keys: Some(others.iter().map(deletion).collect()),
                import_id: Some(self.number),
                based_on: self.based_on(),
                ..Default::default()
            };
            return Ok(self.send_after_task(&request)?.imported.clone());
        };

        let write = |one: &CompareAndSwap| EtcdKeyWrite {
            key: STANDARD.encode(&one.key),
            content: STANDARD.encode(one.value.as_deref().unwrap_or_default()),
            mod_revision: one.mod_revision,
        };
        let request = SetEtcdKeyRequest {
            instance_id: self.id.to_owned(),
            key: STANDARD.encode(&first.key),
            content: STANDARD.encode(value),
            mod_revision: Some(first.mod_revision),
            other_keys: Some(others.iter().map(write).collect()),
            import_id: Some(self.number),
            based_on: self.based_on(),
            ..Default::default()
        };
        Ok(self.send_after_task(&request)?.imported.clone())
    }

    /// The API takes no writes during a task. Waits for that, unless it replaces the history.
    fn send_after_task<A: Action>(&self, request: &impl RequestOf<A>) -> Result<Reply<A::Response>> {
        let began = Instant::now();
        loop {
            let result = self.client.call(request);
            let may_wait = began.elapsed() < TASK_TIMEOUT && !self.is_stopping.load(Ordering::Relaxed);
            if !may_wait || !result.as_ref().is_err_and(route::is_refused_for_task) {
                return result.map_err(route::explain_failure);
            }

            self.basis.clone().check(self.client, self.id).or_else(only_if_replaced)?;
            self.wait_printed
                .call_once(|| inform!(self.client.ui(), "Waiting for a task that is changing the instance."));
            thread::park_timeout(TASK_POLL_INTERVAL);
        }
    }

    fn send_directly(&self, session: &DirectSession, part: &[CompareAndSwap]) -> Outcome {
        let mut transactions = Transactions::new(part);
        let mut outcome = Outcome::default();
        let sent = self.send_transactions(session, &mut transactions, &mut outcome);
        let recorded = self.record(transactions.finish(), &mut outcome);

        let imported = transactions.imported;
        outcome.done = usize::try_from(imported.created + imported.updated + imported.deleted).unwrap_or(part.len());
        outcome.revisions = imported.revisions;
        outcome.changed = imported.skipped;
        for error in [sent.err(), recorded.err()].into_iter().flatten() {
            outcome.absorb(Outcome::failed(error));
        }
        outcome
    }

    fn send_transactions(
        &self,
        session: &DirectSession,
        transactions: &mut Transactions<'_>,
        outcome: &mut Outcome,
    ) -> Result<()> {
        // The service may not be there to check the history.
        session.check_history()?;
        loop {
            if let Some(report) = transactions.announce() {
                self.record(report, outcome)?;
            }
            let Some(changes) = transactions.pop() else { return Ok(()) };

            match session.compare_and_swap(changes) {
                Ok(revision) => transactions.settle(changes, revision),
                Err(error) if transactions.retry_smaller(changes, &error.to_string()) => {}
                Err(error) => {
                    outcome.is_uncertain = true;
                    outcome.has_unrecorded |= self.has_recording_failed.load(Ordering::Relaxed);
                    return Err(error);
                }
            }
        }
    }

    /// Adds a report to the service's record of the import. Fails only if the import must stop.
    fn record(&self, Report { written, sending, settled }: Report, outcome: &mut Outcome) -> Result<()> {
        let has_written = !written.revisions.is_empty();
        let needs_record = has_written || !sending.is_empty();
        if self.has_recording_failed.load(Ordering::Relaxed) || (!needs_record && settled.is_empty()) {
            outcome.has_unrecorded |= has_written;
            return Ok(());
        }
        let request = RecordEtcdKeyImportRequest {
            instance_id: self.id.to_owned(),
            import_id: self.number,
            revisions: Some(written.revisions),
            created_count: Some(written.created),
            updated_count: Some(written.updated),
            deleted_count: Some(written.deleted),
            sending: Some(sending),
            settled: Some(settled),
            based_on: self.based_on(),
        };

        let reply = match route::send(self.client, &request) {
            Err(error) if error.is::<Replaced>() => return Err(error),
            reply => reply.ok(),
        };
        if let Some((keys, id)) = reply.as_ref().and_then(|reply| Some((reply.key_count, reply.change_id.clone()?))) {
            outcome.recorded = Some((keys, id));
            self.print_undo_once();
        } else if needs_record {
            outcome.has_unrecorded |= has_written;
            self.note_recording_failure();
        }
        ensure!(!reply.is_some_and(|reply| reply.undone), "it is being undone, so it writes no further keys");
        Ok(())
    }
}

impl DirectSession {
    pub(super) fn transact(&self, txn: Txn, keys: usize) -> Result<TxnResponse> {
        let limit = if keys > 1 { BATCH_RESPONSE_BYTES } else { MAX_RESPONSE_BYTES };
        let mut kv = self.etcd.kv_client().max_decoding_message_size(limit);
        self.in_same_history(|| self.runtime.block_on(kv.txn(txn)).map_err(simplify_error), TxnResponse::header)
    }

    /// Returns the revision of the changes, or `None` if a key has changed and nothing was written.
    fn compare_and_swap(&self, changes: &[CompareAndSwap]) -> Result<Option<u64>> {
        let mut conditions = Vec::new();
        let mut operations = Vec::new();
        for CompareAndSwap { key, value, mod_revision } in changes {
            conditions.push(Compare::mod_revision(key.clone(), CompareOp::Equal, mod_revision.cast_signed()));
            operations.push(match value {
                Some(value) => TxnOp::put(key.clone(), value.clone(), None),
                None => TxnOp::delete(key.clone(), None),
            });
        }

        let response = self.transact(Txn::new().when(conditions).and_then(operations), changes.len())?;
        let revision = response.header().map_or(0, ResponseHeader::revision).unsigned_abs();
        Ok(response.succeeded().then_some(revision))
    }
}
