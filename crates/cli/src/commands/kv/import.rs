//! `cetcd kv import`: compares a file or a directory with the cluster, shows the difference, and writes it.

mod compare;
mod preview;
mod rollback;
mod send;

use std::{ffi::OsString, fs::File, io, os::unix::ffi::OsStrExt, path::PathBuf};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    actions::{
        DeleteEtcdKeyRequest, DescribeEtcdConfigurationRequest, DescribeEtcdConfigurationResponse,
        DescribeEtcdMembersRequest, SetEtcdKeyRequest,
    },
    structures::Etcd,
    values::KeyCommand,
};
use cetcd_client::Reply;
use cetcd_cluster::import::MAX_KEYS;
use cetcd_text::command;
use serde::Serialize;

use self::{
    preview::{Change, KeyVerdict, Preview},
    send::{Outcome, Sender},
};
use super::{
    direct::{DirectSession, Purpose},
    directory,
    file::{self, Contents},
    format_key_count,
    route::Route,
    source::HostedReader,
    spool::Spool,
    with_limit_hint,
};
use crate::{
    address::Choice,
    basis::{Basis, only_if_replaced},
    client::{Client, unless_refused},
    confirm,
    declaration::{InstanceName, Rare},
    exit::{self, Exit, UsageError},
    key_text::{Escaped, escape_key},
    output::{Format, Ui, format_bytes, inform},
    value_display::ValueDisplay,
};

/// Room in a request for its header and the user's name.
const OVERHEAD_BYTES: usize = 128;

/// Imports keys.
#[derive(Debug, Clone, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub struct Import {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// A directory with a file for each key, the output of `kv export` or `etcdctl get -w json`, a JSON or YAML map of
    /// keys to strings, or - for standard input
    file: PathBuf,
    /// Put the keys below this prefix, in place of the exported one. A directory needs it
    #[arg(long)]
    prefix: Option<OsString>,
    /// Delete the keys below --prefix that the source lacks, except those with a lease
    #[arg(long, requires = "prefix")]
    prune: bool,
    /// With --dry-run, exit with code 6 if there is a difference. This needs only the permission to read
    #[arg(long)]
    exit_code: bool,
    /// Also write the keys that had a lease in the file. They get no lease, and never expire
    #[arg(long, add = Rare)]
    drop_leases: bool,
    /// Accept output of etcdctl in which every value is empty
    #[arg(long)]
    allow_empty: bool,
    /// Number of keys to list in the preview, and of surplus keys. It does not limit the import
    #[arg(long, value_name = "N", default_value_t = 100)]
    show: usize,
    #[command(flatten)]
    display: ValueDisplay,
    #[command(flatten)]
    escaped: Escaped,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
    /// Set for a dry run.
    #[arg(skip)]
    shows_values: bool,
}

/// The size of the request that imports a key. The key is in it twice: in the comparison and in the write.
pub fn request_bytes(key: &[u8], value: &[u8]) -> u64 {
    (2 * key.len() + value.len() + OVERHEAD_BYTES) as u64
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    create_count: usize,
    update_count: usize,
    delete_count: usize,
    unchanged_count: usize,
    skip_count: usize,
    /// The keys below the prefix that the source lacks, and that are not deleted.
    kept_count: usize,
    done_count: usize,
    /// The first keys of the preview.
    changes: Vec<Change>,
    /// The keys that changed after the preview.
    skipped: Vec<Change>,
    undo_commands: Vec<String>,
}

/// Previews the import, asks a person, and writes the keys.
pub fn run(client: &Client, import: &Import) -> Result<()> {
    let ui = client.ui();
    let import = &Import { shows_values: client.is_dry_run(), ..import.clone() };
    let prefix = import.checked_prefix(client)?;
    let prefix = prefix.as_deref();
    let mut spool = read(ui, import, prefix)?.keys;

    let key = prefix.unwrap_or_default();
    let purpose =
        Purpose { command: KeyCommand::Import, id: &import.id, address: import.address, key, is_preview: true };
    let mut source = HostedReader::open(client, purpose, None)?;
    let mut preview = source.compare(ui, &spool, import)?;
    if key.ends_with(b"/") && (import.prune || client.is_dry_run()) {
        source.add_surplus(&mut preview, &spool, key, import)?;
    }

    if ui.format == Format::Table {
        preview.shown.iter().try_for_each(|step| step.print(ui))?;
    }
    preview.print_totals(ui, import.prune);
    if import.exit_code {
        report(ui, import, &preview, Outcome::default())?;
        return exit::with_code(if preview.has_difference() { Exit::Differs } else { Exit::Done });
    }

    source.require_room(client, &preview, &import.id)?;
    let command = if import.prune { KeyCommand::Prune } else { KeyCommand::Import };
    let route = choose_route(client, import, &preview, key)?;
    let session = route.connect(client, Purpose { command, is_preview: client.is_dry_run(), ..purpose })?;

    let mut outcome = Outcome::default();
    if client.is_dry_run() {
        inform!(ui, "Dry run: nothing was written.");
    } else if preview.change_count() > 0 {
        confirm_changes(client, &source.instance, &preview)?;
        outcome = write(client, import, &source, session.as_ref(), &mut spool, preview.change_count())?;
        if !outcome.is_replaced() {
            let verb = if preview.delete > 0 { "Wrote or deleted" } else { "Wrote" };
            inform!(ui, "{verb} {}.", format_key_count(outcome.done));
        }
    }
    report(ui, import, &preview, outcome)
}

/// Makes the `total` planned changes, and then checks that the cluster still has the history of the preview.
fn write(
    client: &Client,
    import: &Import,
    source: &HostedReader<'_>,
    session: Option<&DirectSession>,
    spool: &mut Spool,
    total: usize,
) -> Result<Outcome> {
    let id = &source.instance.instance_id;
    let mut basis = source.basis.clone();
    let sessions: Vec<&DirectSession> = session.into_iter().chain(source.session()).collect();
    let check_sessions = || sessions.iter().try_for_each(|session| session.check_history());

    // A direct preview has no branch. The sessions notice a restore between the preview and this probe.
    if import.address.is_some() {
        unless_refused(basis.probe(client, id, true))?;
    }
    check_sessions().context("nothing was changed")?;
    if session.is_some() {
        basis.check(client, id).context("nothing was changed")?;
    }
    basis.observe(None, sessions.iter().map(|session| session.highest_revision()).max().unwrap_or(0));

    let undo = (total > MAX_KEYS).then(|| command!("undo", import.id));
    let mut outcome = Sender::new(client, id, session, basis.clone(), undo).send_all(spool, total)?;
    basis.observe(None, outcome.revisions.iter().copied().max().unwrap_or(0));

    let confirmed = if outcome.error.is_some() {
        // A restore may be the cause of the failure.
        basis.check(client, id).or_else(only_if_replaced).and_then(|()| check_sessions().or_else(only_if_replaced))
    } else {
        confirm_history(client, id, &mut basis, &sessions)
    };
    if let Err(error) = confirmed {
        outcome.absorb(Outcome::failed(error));
    }
    Ok(outcome)
}

/// A direct connection can confirm the history by itself, so it does not wait for the service.
fn confirm_history(client: &Client, id: &str, basis: &mut Basis, sessions: &[&DirectSession]) -> Result<()> {
    if sessions.is_empty() {
        return basis.confirm(client, id);
    }
    if basis.is_known() {
        match basis.check(client, id) {
            Ok(()) => return Ok(()),
            Err(error) => only_if_replaced(error)?,
        }
    }

    // The first request after a member's restart can fail on the old connection.
    let check = |session: &&DirectSession| session.check_history().or_else(|_| session.check_history());
    sessions.iter().try_for_each(check)
}

impl Import {
    /// Checks the flags that depend on each other, and returns the prefix.
    fn checked_prefix(&self, client: &Client) -> Result<Option<Vec<u8>>> {
        let usage = |message: &str| UsageError(message.to_owned());
        ensure!(!self.exit_code || client.is_dry_run(), usage("--exit-code needs --dry-run"));
        let Some(prefix) = &self.prefix else { return Ok(None) };

        let prefix = self.escaped.decode_key(prefix.as_bytes())?;
        ensure!(
            !self.prune || prefix.ends_with(b"/"),
            usage("--prune needs a prefix that ends in /, because /app would also cover /app-old/")
        );
        if prefix.last().is_some_and(u8::is_ascii_alphanumeric) {
            let prefix = escape_key(&prefix);
            inform!(client.ui(), "warning: the prefix does not end in /, so `mode` becomes `{prefix}mode`.");
        }
        Ok(Some(prefix))
    }
}

fn confirm_changes(client: &Client, instance: &Etcd, preview: &Preview) -> Result<()> {
    if !confirm::is_interactive(client) {
        return Ok(());
    }
    let writes = format_key_count(preview.create + preview.update);
    let deletions = match preview.delete {
        0 => String::new(),
        count => format!(", and deletes {}", format_key_count(count)),
    };

    confirm::explain_loss(
        client,
        &format!("This writes {writes} to {}{deletions}.", confirm::instance_label(instance)),
    );
    ensure!(confirm::ask_yes_no(client.ui(), "Make these changes? [y/N]"), "nothing was changed");
    Ok(())
}

/// Prints the way back, and fails unless every planned change was made.
fn report(ui: &Ui, import: &Import, preview: &Preview, outcome: Outcome) -> Result<()> {
    // The way back comes first, because a closed stdout ends the command.
    let is_replaced = outcome.is_replaced();
    let undos = if is_replaced { Vec::new() } else { rollback::change_ids(&outcome) };
    let undo_commands: Vec<String> =
        undos.iter().map(|ids| ui.command(command!("undo", import.id).options("--change", ids))).collect();
    match undo_commands.as_slice() {
        [] => {}
        [command] => inform!(ui, "To undo the import, run: {command}"),
        commands => inform!(ui, "To undo the import, run:\n  {}", commands.join("\n  ")),
    }
    if !outcome.is_recorded() && !is_replaced {
        inform!(ui, "warning: the service has not recorded all of this import, so history lists it in several lines.");
    }
    if outcome.is_uncertain && !is_replaced {
        let remedy = if outcome.is_recorded() {
            "The undo includes them".to_owned()
        } else {
            format!("The undo leaves them, and `{}` lists them", command!("history", import.id))
        };
        inform!(ui, "The failed request may have changed further keys. {remedy}.");
    }

    let Outcome { done, mut changed, error, .. } = outcome;
    changed.sort_unstable();
    let changed: Vec<KeyVerdict> = changed.into_iter().map(KeyVerdict::changed).collect();
    if ui.format == Format::Table {
        changed.iter().try_for_each(|step| step.print(ui))?;
    } else {
        let report = Report {
            create_count: preview.create,
            update_count: preview.update,
            delete_count: preview.delete,
            unchanged_count: preview.unchanged,
            skip_count: preview.skip,
            kept_count: preview.kept,
            done_count: done,
            changes: preview.shown.iter().map(KeyVerdict::to_change).collect(),
            skipped: changed.iter().map(KeyVerdict::to_change).collect(),
            undo_commands,
        };
        ui.print_data(&serde_json::to_value(report)?)?;
    }

    if let Some(error) = error {
        let total = preview.change_count();
        let stopped = if is_replaced {
            "the import failed, and any of its writes and deletions may be lost (run it again to compare with the present keys)"
                .to_owned()
        } else if done + changed.len() >= total {
            "the import has sent all keys, but cannot confirm that the instance still has them (run it again to check)"
                .to_owned()
        } else {
            format!("the import stopped after at least {done} of {total} keys (run it again for the rest)")
        };
        return Err(with_limit_hint(error, &import.id).context(stopped));
    }
    ensure!(
        changed.is_empty(),
        "{} changed after the preview. To overwrite them, run the import again",
        format_key_count(changed.len())
    );
    Ok(())
}

/// Takes the API if it would accept the writes, and with `--prune` also a deletion.
fn choose_route(client: &Client, import: &Import, preview: &Preview, prefix: &[u8]) -> Result<Route> {
    let has_changes = preview.change_count() > 0;
    if !has_changes && !import.prune {
        return Ok(Route::Api);
    }
    let key = STANDARD.encode(if has_changes { preview.largest.1.as_slice() } else { prefix });

    let instance_id = import.id.clone();
    let write = SetEtcdKeyRequest { instance_id, key, unconditional: Some(true), ..Default::default() };
    let route = Route::choose(client, import.address, preview.longest, &write)?;
    if !import.prune || matches!(route, Route::Direct(_)) {
        return Ok(route);
    }

    let SetEtcdKeyRequest { instance_id, key, unconditional, .. } = write;
    let deletion = DeleteEtcdKeyRequest { instance_id, key, unconditional, ..Default::default() };
    Route::choose(client, import.address, preview.longest, &deletion)
}

fn read(ui: &Ui, import: &Import, prefix: Option<&[u8]>) -> Result<Contents> {
    let is_stdin = import.file.as_os_str() == "-";
    let name = if is_stdin { "standard input".to_owned() } else { import.file.display().to_string() };
    let contents = if is_stdin {
        file::parse(io::stdin(), prefix)
    } else if import.file.is_dir() {
        let lacks_prefix =
            || UsageError(format!("{name} is a directory. Add its keys' prefix, as in --prefix /config/"));
        directory::read(&import.file, prefix.ok_or_else(lacks_prefix)?)
    } else {
        file::parse(File::open(&import.file).with_context(|| format!("cannot read {name}"))?, prefix)
    };
    let contents = contents.with_context(|| format!("nothing was changed: cannot import {name}"))?;

    ensure!(
        !contents.lacks_values || import.allow_empty,
        "nothing was changed: {name} has keys but no values, as after `etcdctl get --keys-only`. If the values are \
         really empty, add --allow-empty"
    );
    let gap = if contents.is_partial {
        Some("has only some of the keys that matched, because etcdctl ran with --limit")
    } else if contents.keys.count() == 0 {
        Some("has no keys")
    } else if contents.may_be_partial && import.prune {
        Some("does not name the prefix that was read, as `cetcd kv export` does, so it may lack keys")
    } else {
        None
    };
    if let Some(gap) = gap {
        ensure!(!import.prune, "nothing was changed: {name} {gap}. --prune would delete the others");
        inform!(ui, "warning: {name} {gap}.");
    }
    Ok(contents)
}

/// Returns `None` if the user may not read the instance's limits.
pub fn instance_limits(client: &Client, instance: &Etcd) -> Option<Reply<DescribeEtcdConfigurationResponse>> {
    client.call(&DescribeEtcdConfigurationRequest { instance_id: instance.instance_id.clone() }).ok()
}

impl HostedReader<'_> {
    /// The bytes of the database that are in use, or 0 if no member reports them.
    fn used_bytes(&self, client: &Client) -> u64 {
        if let Some(session) = self.session() {
            let status = session.runtime.block_on(session.etcd.maintenance_client().status());
            return status.map_or(0, |status| status.raft_used_db_size().unsigned_abs());
        }
        let reply = client.call(&DescribeEtcdMembersRequest { instance_id: self.instance.instance_id.clone() });
        let members = reply.iter().flat_map(|reply| reply.members.iter().flatten());
        members.filter_map(|member| member.database_in_use).max().unwrap_or(0)
    }

    /// Refuses an import that the instance's limits would stop half-way. `name` is the instance.
    fn require_room(&self, client: &Client, preview: &Preview, name: &str) -> Result<()> {
        let Some(limits) = instance_limits(client, &self.instance) else { return Ok(()) };
        let (bytes, key) = &preview.largest;
        ensure!(
            *bytes <= limits.max_request_bytes,
            "nothing was changed: {} needs a request of {bytes} bytes, and the limit is {}. To raise it, run `{}`",
            escape_key(key),
            limits.max_request_bytes,
            command!("settings", name; "--max-request-bytes" = "BYTES")
        );
        let (needed, free) = (preview.bytes, limits.quota_bytes.saturating_sub(self.used_bytes(client)));
        ensure!(
            needed <= free,
            "nothing was changed: the keys need about {}, and the quota has {} left. To raise it, run `{}`",
            format_bytes(needed),
            format_bytes(free),
            command!("settings", name; "--disk-size" = "GB")
        );
        Ok(())
    }
}
