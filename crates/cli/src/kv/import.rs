//! `cetcd kv import`: compares a file with the cluster, shows the difference, and writes it.

use std::{io, path::PathBuf};

use anyhow::{Context, Result, ensure};
use cetcd_api::actions::DescribeEtcdConfigurationRequest;
use etcd_client::{Compare, CompareOp, KeyValue, Txn, TxnOp, TxnOpResponse, TxnResponse};
use serde::Serialize;

use super::{
    MAX_RESPONSE_BYTES, Session,
    connection::plain,
    counted,
    file::{self, Contents, Stored},
    is_too_large,
};
use crate::{
    address::Choice,
    client::Client,
    confirm,
    key_text::{printed, printed_word},
    output::{Format, inform, print_data, say, size},
    progress::Progress,
};

/// Keys in one transaction. If etcd refuses that many, the transaction is split.
const BATCH_KEYS: usize = 64;
/// Room in a request for its header and the user's name.
const OVERHEAD_BYTES: usize = 128;

/// Imports keys.
#[derive(Debug, clap::Args)]
pub struct Import {
    /// Name or ID of the instance
    id: String,
    /// The file, or - for standard input
    file: PathBuf,
    /// Also write the keys that had a lease in the file. They get no lease, and never expire
    #[arg(long)]
    drop_leases: bool,
    /// Accept output of etcdctl in which every value is empty
    #[arg(long)]
    allow_empty: bool,
    /// Number of keys to list in the preview. It does not limit the import
    #[arg(long, value_name = "N", default_value_t = 100)]
    show: usize,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum)]
    address: Option<Choice>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Create,
    Update,
    Unchanged,
    /// Without its lease, a lock or a registration would never expire.
    HadLease,
    /// A client may hold the key as a lock.
    HasLease,
    /// A client wrote the key after the preview.
    Changed,
}

impl Verdict {
    fn of(stored: &Stored, current: Option<&KeyValue>, drops_leases: bool) -> Self {
        match current {
            Some(current) if current.value() == stored.value => Self::Unchanged,
            Some(current) if current.lease() != 0 => Self::HasLease,
            _ if stored.had_lease && !drops_leases => Self::HadLease,
            Some(_) => Self::Update,
            None => Self::Create,
        }
    }

    /// The operation, and for a skipped key the reason for programs and for people.
    fn words(self) -> (&'static str, Option<(&'static str, &'static str)>) {
        match self {
            Self::Create => ("create", None),
            Self::Update => ("update", None),
            Self::Unchanged => ("keep", None),
            Self::HadLease => ("skip", Some(("had-lease", "it had a lease; --drop-leases writes it without one"))),
            Self::HasLease => ("skip", Some(("has-lease", "a client holds it with a lease"))),
            Self::Changed => ("skip", Some(("changed", "it changed after the preview"))),
        }
    }
}

/// A key of the file.
#[derive(Clone, Copy)]
struct Step<'a> {
    key: &'a [u8],
    value: &'a [u8],
    verdict: Verdict,
    /// In the preview. It is 0 if the key did not exist.
    mod_revision: i64,
}

impl Step<'_> {
    fn print(&self) -> Result<()> {
        let (operation, reason) = self.verdict.words();
        let reason = reason.map(|(_, words)| format!("  ({words})")).unwrap_or_default();
        say!("{operation:6}  {}{reason}", printed_word(self.key))
    }

    fn data(&self) -> Change {
        let (operation, reason) = self.verdict.words();
        Change { key: printed(self.key), operation, skip_reason: reason.map(|(code, _)| code) }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Change {
    key: String,
    operation: &'static str,
    skip_reason: Option<&'static str>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    create_count: usize,
    update_count: usize,
    unchanged_count: usize,
    skip_count: usize,
    done_count: usize,
    /// The first keys of the preview.
    changes: Vec<Change>,
    /// The keys that changed after the preview.
    skipped: Vec<Change>,
}

/// Previews the import, asks a person, and writes the keys.
pub fn run(client: &Client, import: &Import, format: Format) -> Result<()> {
    let contents = read(import)?;
    let session = Session::open(client, &import.id, import.address)?;
    let steps = session.compare(&contents, import.drop_leases)?;
    let count = |verdict| steps.iter().filter(|step| step.verdict == verdict).count();
    let [create, update, unchanged] = [Verdict::Create, Verdict::Update, Verdict::Unchanged].map(count);
    let skip = steps.len() - create - update - unchanged;
    let shown: Vec<_> = steps.iter().filter(|step| step.verdict != Verdict::Unchanged).take(import.show).collect();
    if format == Format::Table {
        shown.iter().try_for_each(|step| step.print())?;
    }
    if shown.len() < steps.len() - unchanged {
        inform!("Showing {} of {} keys. Use --show for more.", shown.len(), steps.len() - unchanged);
    }
    inform!("{create} to create, {update} to update, {unchanged} unchanged, {skip} skipped.");
    let writes: Vec<_> =
        steps.iter().copied().filter(|step| matches!(step.verdict, Verdict::Create | Verdict::Update)).collect();
    session.require_room(client, &writes)?;
    let (mut done, mut changed) = (0, Vec::new());
    if client.is_dry_run() {
        inform!("Dry run: nothing was written.");
    } else if !writes.is_empty() {
        if confirm::is_interactive(client) {
            confirm::explain(
                client,
                &format!("This writes {} to {}.", counted(writes.len()), confirm::subject(&session.instance)),
            );
            ensure!(confirm::agrees("Make these changes? [y/N]"), "nothing was changed");
        }
        if writes.len() > BATCH_KEYS {
            inform!("If this is interrupted, only some keys are written. Run it again for the rest.");
        }
        let mut progress = Progress::default();
        for batch in writes.chunks(BATCH_KEYS) {
            session.write(batch, &mut done, &mut changed).with_context(|| {
                format!("the import stopped after at least {done} of {} keys (run it again for the rest)", writes.len())
            })?;
            progress.show_with("Writing keys", &format!(": {done} of {}", writes.len()));
        }
        inform!("Wrote {}.", counted(done));
    }
    if format == Format::Table {
        changed.iter().try_for_each(Step::print)?;
    } else {
        let report = Report {
            create_count: create,
            update_count: update,
            unchanged_count: unchanged,
            skip_count: skip,
            done_count: done,
            changes: shown.into_iter().map(Step::data).collect(),
            skipped: changed.iter().map(Step::data).collect(),
        };
        print_data(format, &serde_json::to_value(report)?)?;
    }
    ensure!(
        changed.is_empty(),
        "{} changed after the preview. To overwrite them, run the import again",
        counted(changed.len())
    );
    Ok(())
}

fn read(import: &Import) -> Result<Contents> {
    let (text, name) = if import.file.as_os_str() == "-" {
        (cetcd_text::read_from(io::stdin(), "standard input", file::MAX_BYTES)?, "standard input".to_owned())
    } else {
        (cetcd_text::read(&import.file, file::MAX_BYTES)?, import.file.display().to_string())
    };
    let contents = file::parse(&text).with_context(|| format!("nothing was changed: cannot import {name}"))?;
    ensure!(
        !contents.lacks_values || import.allow_empty,
        "nothing was changed: {name} has keys but no values, as after `etcdctl get --keys-only`. If the values are \
         really empty, add --allow-empty"
    );
    if contents.is_partial {
        inform!("warning: {name} has only some of the keys that matched, because etcdctl ran with --limit.");
    }
    if contents.keys.is_empty() {
        inform!("warning: {name} has no keys.");
    }
    Ok(contents)
}

impl Session {
    fn transact(&self, txn: Txn) -> Result<TxnResponse> {
        let mut kv = self.etcd.kv_client().max_decoding_message_size(MAX_RESPONSE_BYTES);
        self.runtime.block_on(kv.txn(txn)).map_err(plain)
    }

    fn compare<'a>(&self, contents: &'a Contents, drops_leases: bool) -> Result<Vec<Step<'a>>> {
        let (mut steps, mut progress) = (Vec::new(), Progress::default());
        let (all, mut batch_keys): (Vec<_>, _) = (contents.keys.iter().collect(), BATCH_KEYS);
        while let Some(batch) = all[steps.len()..].chunks(batch_keys).next() {
            let reads: Vec<_> = batch.iter().map(|(key, _)| TxnOp::get(key.as_slice(), None)).collect();
            let responses = match self.transact(Txn::new().and_then(reads)) {
                Err(error) if is_too_large(&error) && batch.len() > 1 => {
                    batch_keys = batch.len() / 2;
                    continue;
                }
                reply => reply?.op_responses(),
            };
            ensure!(responses.len() == batch.len(), "etcd did not return every key that was requested");
            for (&(key, stored), response) in batch.iter().zip(&responses) {
                let current = if let TxnOpResponse::Get(found) = response { found.kvs().first() } else { None };
                let (verdict, mod_revision) =
                    (Verdict::of(stored, current, drops_leases), current.map_or(0, KeyValue::mod_revision));
                steps.push(Step { key, value: &stored.value, verdict, mod_revision });
            }
            if all.len() > BATCH_KEYS {
                progress.show_with("Comparing keys", &format!(": {} of {}", steps.len(), all.len()));
            }
        }
        Ok(steps)
    }

    /// Refuses an import that the instance's limits would stop half-way. A user who may not read them skips this check.
    fn require_room(&self, client: &Client, writes: &[Step<'_>]) -> Result<()> {
        let request = DescribeEtcdConfigurationRequest { instance_id: self.instance.instance_id.clone() };
        let Ok(limits) = client.call(&request) else { return Ok(()) };
        // The key is in the request twice: in the comparison and in the write.
        let bytes = |step: &Step<'_>| (2 * step.key.len() + step.value.len() + OVERHEAD_BYTES) as u64;
        if let Some(step) = writes.iter().find(|step| bytes(step) > limits.max_request_bytes) {
            anyhow::bail!(
                "nothing was changed: {} needs a request of {} bytes, and the limit is {}. To raise it, run `cetcd \
                 settings {} --max-request-bytes BYTES`",
                printed(step.key),
                bytes(step),
                limits.max_request_bytes,
                self.name
            );
        }
        let used = self
            .runtime
            .block_on(self.etcd.maintenance_client().status())
            .map_or(0, |status| status.raft_used_db_size());
        let (needed, free) =
            (writes.iter().map(bytes).sum::<u64>(), limits.quota_bytes.saturating_sub(u64::try_from(used)?));
        ensure!(
            needed <= free,
            "nothing was changed: the keys need about {}, and the quota has {} left. To raise it, run `cetcd settings {} \
             --disk-size GB`",
            size(needed),
            size(free),
            self.name
        );
        Ok(())
    }

    /// Writes the keys that are still as in the preview. A batch that fails as a whole is split.
    fn write<'a>(&self, batch: &[Step<'a>], done: &mut usize, changed: &mut Vec<Step<'a>>) -> Result<()> {
        let unchanged = batch.iter().map(|step| Compare::mod_revision(step.key, CompareOp::Equal, step.mod_revision));
        let puts = batch.iter().map(|step| TxnOp::put(step.key, step.value, None));
        let txn = Txn::new().when(unchanged.collect::<Vec<_>>()).and_then(puts.collect::<Vec<_>>());
        match (self.transact(txn), batch) {
            (Ok(reply), _) if reply.succeeded() => *done += batch.len(),
            (Ok(_), [step]) => changed.push(Step { verdict: Verdict::Changed, ..*step }),
            (Err(error), _) if batch.len() == 1 || !is_too_large(&error) => return Err(self.with_limit_hint(error)),
            _ => {
                let (first, second) = batch.split_at(batch.len() / 2);
                self.write(first, done, changed)?;
                self.write(second, done, changed)?;
            }
        }
        Ok(())
    }
}
