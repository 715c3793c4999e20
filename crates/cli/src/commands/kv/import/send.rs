//! Sends the planned changes of an import, several parts at once, and has the service record their revisions.

use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use anyhow::{Context, Result, anyhow};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    actions::{DeleteEtcdKeyRequest, RecordEtcdKeyImportRequest, SetEtcdKeyRequest},
    structures::{EtcdImportedKeys, EtcdKeyDeletion, EtcdKeyWrite},
};
use cetcd_cluster::{
    edit::CompareAndSwap,
    import::{Imported, Transactions},
};
use etcd_client::{Compare, CompareOp, ResponseHeader, Txn, TxnOp, TxnResponse};
use tokio::sync::mpsc::{self, UnboundedSender};

use super::super::{
    MAX_RESPONSE_BYTES,
    connection::simplify_error,
    direct::DirectSession,
    route,
    spool::{Phase, Spool},
};
use crate::{client::Client, output::inform, progress::Progress, signals::stop_signal};

/// The parts that are being sent at once.
const WORKERS: usize = 4;
/// The audit log names all keys of a part of this size, if their entries there fit [`AUDITED_BYTES`].
const MIN_PART_KEYS: usize = 500;
const AUDITED_BYTES: usize = 60 << 10;
/// The size of a key's entry in the audit log, without the key.
const AUDIT_ENTRY_BYTES: usize = 72;
/// The most keys that the API takes in a request.
const MAX_PART_KEYS: usize = 2000;
/// Parts grow once there would be more than this many, which is the API's rate limit for one second.
const PREFERRED_PARTS: usize = 20;
/// The largest response for several keys. Their values in the cluster may be much larger than those in the file.
const BATCH_RESPONSE_BYTES: usize = 16 << 20;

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
    /// The first reason why the import stopped.
    pub error: Option<anyhow::Error>,
}

impl Outcome {
    fn failed(error: anyhow::Error) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    /// Whether the service's record has every key that was written. The service drops old records when it has too many,
    /// even that of a running import.
    pub fn is_recorded(&self) -> bool {
        let recorded_keys = self.recorded.as_ref().map_or(0, |(keys, _)| *keys);
        !self.has_unrecorded && recorded_keys >= self.done as u64
    }

    fn absorb(&mut self, part: Self) {
        self.done += part.done;
        self.revisions.extend(part.revisions);
        self.changed.extend(part.changed);
        self.recorded = self.recorded.take().max(part.recorded);
        self.has_unrecorded |= part.has_unrecorded;
        self.is_uncertain |= part.is_uncertain;
        self.error = self.error.take().or(part.error);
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
    session: Option<DirectSession>,
    /// The `ImportId` of all requests.
    number: u64,
    is_stopping: AtomicBool,
    /// Set once the service has failed to record a part. The user may lack that permission.
    has_recording_failed: AtomicBool,
}

impl<'a> Sender<'a> {
    pub fn new(client: &'a Client, id: &'a str, session: Option<DirectSession>) -> Self {
        let number = rand::random_range(100_000_000..1_000_000_000);
        Self { client, id, session, number, is_stopping: false.into(), has_recording_failed: false.into() }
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
        let part_keys = total.div_ceil(PREFERRED_PARTS).clamp(MIN_PART_KEYS, MAX_PART_KEYS);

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
        // The service has also recorded the writes of a request that failed half-way, or whose response was lost.
        if outcome.is_uncertain {
            let recorded = self.record(&Imported::default());
            outcome.absorb(Outcome { recorded, ..Outcome::default() });
        }
        Ok(outcome)
    }

    fn work(&self, feed: &Mutex<Feed<'_>>, results: &UnboundedSender<Outcome>) {
        while !self.is_stopping.load(Ordering::Relaxed) {
            let part = feed.lock().unwrap_or_else(PoisonError::into_inner).take_part();
            let outcome = match (part, &self.session) {
                (Ok(part), _) if part.is_empty() => return,
                (Ok(part), Some(session)) => self.send_directly(session, &part),
                (Ok(part), None) => self
                    .send_to_api(&part)
                    .unwrap_or_else(|error| Outcome { is_uncertain: true, ..Outcome::failed(error) }),
                (Err(error), _) => Outcome::failed(error),
            };

            self.is_stopping.fetch_or(outcome.error.is_some(), Ordering::Relaxed);
            if results.send(outcome).is_err() {
                return;
            }
        }
    }

    fn send_to_api(&self, part: &[CompareAndSwap]) -> Result<Outcome> {
        let imported = self.request(part)?.context("the server did not report the outcome")?;
        let changed = imported.skipped_keys.iter().map(|key| STANDARD.decode(key)).collect::<Result<Vec<_>, _>>();
        let changed = changed.context("the server sent a malformed key")?;

        Ok(Outcome {
            done: part.len().saturating_sub(changed.len()),
            changed,
            has_unrecorded: imported.change_id.is_none() && !imported.revisions.is_empty(),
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
                ..Default::default()
            };
            return Ok(route::send(self.client, &request)?.imported.clone());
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
            ..Default::default()
        };
        Ok(route::send(self.client, &request)?.imported.clone())
    }

    fn send_directly(&self, session: &DirectSession, part: &[CompareAndSwap]) -> Outcome {
        let mut transactions = Transactions::new(part);
        let error = loop {
            let Some(changes) = transactions.pop() else { break None };
            match session.compare_and_swap(changes) {
                Ok(revision) => transactions.settle(changes, revision),
                Err(error) => {
                    if !transactions.retry_smaller(changes, &error.to_string()) {
                        break Some(error);
                    }
                }
            }
        };

        let imported = transactions.imported;
        let has_written = !imported.revisions.is_empty();
        let recorded = if has_written { self.record(&imported) } else { None };
        Outcome {
            done: usize::try_from(imported.created + imported.updated + imported.deleted).unwrap_or(part.len()),
            revisions: imported.revisions,
            changed: imported.skipped,
            has_unrecorded: has_written && recorded.is_none(),
            recorded,
            is_uncertain: error.is_some(),
            error,
        }
    }

    /// Adds revisions to the service's record of the import. Returns the number of its keys so far, and its ID.
    fn record(&self, imported: &Imported) -> Option<(u64, String)> {
        if self.has_recording_failed.load(Ordering::Relaxed) {
            return None;
        }
        let request = RecordEtcdKeyImportRequest {
            instance_id: self.id.to_owned(),
            import_id: self.number,
            revisions: Some(imported.revisions.clone()),
            created_count: Some(imported.created),
            updated_count: Some(imported.updated),
            deleted_count: Some(imported.deleted),
        };

        let reply = route::send(self.client, &request).ok();
        let recorded = reply.and_then(|reply| reply.change_id.clone().map(|id| (reply.key_count, id)));
        self.has_recording_failed.fetch_or(recorded.is_none(), Ordering::Relaxed);
        recorded
    }
}

impl DirectSession {
    pub(super) fn transact(&self, txn: Txn, keys: usize) -> Result<TxnResponse> {
        let limit = if keys > 1 { BATCH_RESPONSE_BYTES } else { MAX_RESPONSE_BYTES };
        let mut kv = self.etcd.kv_client().max_decoding_message_size(limit);
        self.runtime.block_on(kv.txn(txn)).map_err(simplify_error)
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
