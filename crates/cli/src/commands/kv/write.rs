//! `cetcd kv put` and `cetcd kv del`: write and delete keys.

use std::os::unix::ffi::OsStrExt;

use anyhow::{Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    actions::{DeleteEtcdKeyRequest, DescribeEtcdKeysRequest, SetEtcdKeyRequest, SetEtcdKeyResponse},
    values::KeyCommand,
};
use etcd_client::{DeleteOptions, GetOptions, GetResponse, PutOptions, ResponseHeader};
use serde::Serialize;

use super::{
    Keys, Target,
    attached::AttachedCluster,
    connection::simplify_error,
    direct::{DirectReason, DirectSession},
    format_key_count, no_match_hint,
    route::{self, Route},
    sample, with_limit_hint,
};
use crate::{
    basis::Basis,
    client::{Client, unless_refused},
    confirm::{self, BackupSummary},
    key_text::escape_key,
    output::{Ui, inform},
};

/// The outcome of a change, for programs.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Changed {
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    found: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_seconds: Option<u64>,
}

impl Changed {
    fn from_header(header: Option<&ResponseHeader>) -> Self {
        Self { revision: header.map(|header| header.revision().unsigned_abs()), ..Self::default() }
    }

    fn from_put_reply(reply: &SetEtcdKeyResponse) -> Self {
        Self { revision: reply.revision, lease: reply.lease.clone(), ttl_seconds: reply.ttl_seconds, ..Self::default() }
    }

    fn report(self, ui: &Ui) -> Result<()> {
        ui.set_outcome(serde_json::to_value(self)?);
        Ok(())
    }
}

/// Where a change is sent.
enum Writer {
    /// To the API, for a hosted instance.
    Api,
    /// To the API, on the condition that the key is still as it was read.
    Attached,
    Direct(Box<DirectSession>),
}

impl Writer {
    /// Takes the route to a hosted instance.
    fn hosted(client: &Client, route: Route, target: &Target, command: KeyCommand) -> Result<Self> {
        let direct = route.connect(client, target.purpose(command, client.is_dry_run()))?;
        Ok(direct.map_or(Self::Api, |session| Self::Direct(Box::new(session))))
    }
}

pub fn put(client: &Client, target: &Target, value: Vec<u8>, ttl: Option<i64>) -> Result<()> {
    let ui = client.ui();
    let key = target.key.as_bytes();
    ensure!(!key.is_empty(), "the key is empty");
    let mut request = SetEtcdKeyRequest {
        instance_id: target.id.clone(),
        key: STANDARD.encode(key),
        content: STANDARD.encode(&value),
        unconditional: Some(true),
        ttl_seconds: ttl.map(i64::unsigned_abs),
        ..Default::default()
    };

    let writer = if let Some(cluster) = AttachedCluster::find(client, &target.id) {
        cluster.prepare_put(&mut request, key, value.len())?;
        Writer::Attached
    } else {
        let route = Route::choose(client, target.address, (key.len(), value.len()), &request)?;
        Writer::hosted(client, route, target, KeyCommand::Put)?
    };
    if client.is_dry_run() {
        inform!(ui, "Dry run: {} was not written.", escape_key(key));
        return Ok(());
    }

    let is_attached = matches!(writer, Writer::Attached);
    let explain = |error| with_limit_hint(error, &target.id);
    let changed = match writer {
        Writer::Api => Changed::from_put_reply(&*route::send(client, &request).map_err(explain)?),
        Writer::Attached => Changed::from_put_reply(&*client.call(&request)?),
        Writer::Direct(mut session) => session.put(key, value, ttl).map_err(explain)?,
    };

    let revision = changed.revision.map_or_default(|revision| format!(" at revision {revision}"));
    let expiry = changed.ttl_seconds.map_or_default(|seconds| format!(" It expires in {seconds} s."));
    inform!(ui, "Wrote {}{revision}.{expiry}", escape_key(key));

    // For an attached cluster, the output is the API's whole response. The client has already recorded it.
    if is_attached { Ok(()) } else { changed.report(ui) }
}

/// Deletes keys. `may_delete_all` allows an empty prefix, which an unset shell variable also gives.
pub fn delete(client: &Client, keys: &Keys, may_delete_all: bool) -> Result<()> {
    let ui = client.ui();
    let target = &keys.target;
    let key = target.key.as_bytes();
    ensure!(keys.prefix || !key.is_empty(), "the key is empty");
    if key.is_empty() && !may_delete_all {
        confirm::require_person(client, "An empty prefix deletes every key. To do that, add --all")?;
    }

    let mut request = DeleteEtcdKeyRequest {
        instance_id: target.id.clone(),
        key: STANDARD.encode(key),
        mod_revision: None,
        as_prefix: keys.prefix.then_some(true),
        unconditional: Some(true),
        all_keys: key.is_empty().then_some(true),
        ..Default::default()
    };

    let writer = if let Some(cluster) = AttachedCluster::find(client, &target.id) {
        cluster.prepare_deletion(&mut request, key)?;
        Writer::Attached
    } else {
        let route = Route::choose(client, target.address, (key.len(), 0), &request)?;
        Writer::hosted(client, route, target, KeyCommand::Delete)?
    };
    let miss = if matches!(writer, Writer::Attached) {
        AttachedCluster::deletion_hint(key)
    } else {
        no_match_hint(&escape_key(key))
    };
    let hint = |count: u64| if count == 0 { miss.as_str() } else { "" };
    // Only the request for an attached cluster has a revision, which is 0 if the key does not exist.
    let exists = request.mod_revision > Some(0);

    if client.is_dry_run() || (keys.prefix && confirm::is_interactive(client)) {
        let mut basis = Basis::default();
        let count = match &writer {
            Writer::Api => count_keys(client, keys, &mut basis)?,
            Writer::Attached => exists.into(),
            Writer::Direct(session) => session.count(keys)?,
        };
        if keys.prefix && count > 0 {
            sample::print(client, target.purpose(KeyCommand::List, true));
        }
        if client.is_dry_run() || count == 0 {
            inform!(ui, "Found {}. Nothing was deleted{}.", format_key_count(count), hint(count));
            return Changed { deleted: Some(0), found: Some(count), ..Changed::default() }.report(ui);
        }
        confirm_deletion(client, target, count)?;

        // The person has agreed to delete the keys of this history.
        request.based_on = basis.parameter(false);
        if let Writer::Direct(session) = &writer {
            session.check_history()?;
        }
    }

    let changed = match writer {
        Writer::Api => {
            let reply = route::send(client, &request)?;
            Changed { deleted: reply.deleted_count, revision: reply.revision, ..Changed::default() }
        }
        Writer::Attached => {
            let reply = exists.then(|| client.call(&request)).transpose()?;
            Changed {
                deleted: Some(exists.into()),
                revision: reply.and_then(|reply| reply.revision),
                ..Changed::default()
            }
        }
        Writer::Direct(mut session) => session.delete(keys)?,
    };
    let deleted = changed.deleted.unwrap_or(0);
    inform!(ui, "Deleted {}{}.", format_key_count(deleted), hint(deleted));
    crate::commands::undo::offer::suggest_after_deletion(client, &target.id, key, changed.revision, deleted);
    changed.report(ui)
}

/// Counts keys through the API if possible, because this machine may not reach the instance.
fn count_keys(client: &Client, keys: &Keys, basis: &mut Basis) -> Result<u64> {
    let Target { id, key, .. } = &keys.target;
    let mut request = DescribeEtcdKeysRequest { instance_id: id.clone(), limit: Some(1), ..Default::default() };
    if keys.prefix {
        request.prefix = key.to_str().map(str::to_owned);
    } else {
        request.key = Some(STANDARD.encode(key.as_bytes()));
    }

    let is_expressible = request.prefix.is_some() || request.key.is_some();
    if is_expressible && let Some(page) = unless_refused(client.call(&request))? {
        basis.observe(page.branch.as_deref(), page.revision);
        return Ok(page.count);
    }
    let purpose = keys.target.purpose(KeyCommand::Delete, true);
    DirectSession::open(client, purpose, DirectReason::new("The API did not count the keys."))?.count(keys)
}

fn confirm_deletion(client: &Client, target: &Target, count: u64) -> Result<()> {
    let instance = client.instance(&target.id)?;
    let prefix = escape_key(target.key.as_bytes());
    let subject = confirm::instance_label(&instance);
    let backup = BackupSummary::fetch(client, &instance.instance_id).describe_newest();

    let loss = format!("This deletes {} with the prefix '{prefix}' from {subject}.\n{backup}", format_key_count(count));
    confirm::explain_loss(client, &loss);
    confirm::require_typed_name(client.ui(), &instance.name)
}

impl DirectSession {
    /// If the write fails, its lease is left to expire: after a timeout, the key may be attached to it.
    fn put(&mut self, key: &[u8], value: Vec<u8>, ttl: Option<i64>) -> Result<Changed> {
        let granted = ttl.map(|ttl| self.runtime.block_on(self.etcd.lease_grant(ttl, None)));
        let lease = granted.transpose().map_err(simplify_error)?;
        let options = lease.as_ref().map(|lease| PutOptions::new().with_lease(lease.id()));
        let reply = self.runtime.block_on(self.etcd.put(key, value, options)).map_err(simplify_error)?;

        // etcd lengthens a TTL that is shorter than an election takes, so report the granted one.
        let (lease, ttl_seconds) = lease.map(|lease| (format!("{:x}", lease.id()), lease.ttl().unsigned_abs())).unzip();
        Ok(Changed { lease, ttl_seconds, ..Changed::from_header(reply.header()) })
    }

    fn count(&self, keys: &Keys) -> Result<u64> {
        let (from, end) = keys.range();
        let count = || self.read(&from, GetOptions::new().with_range(end).with_count_only());
        Ok(self.in_same_history(count, GetResponse::header)?.count().unsigned_abs())
    }

    fn delete(&mut self, keys: &Keys) -> Result<Changed> {
        let (from, end) = keys.range();
        let deletion = self.etcd.delete(from, Some(DeleteOptions::new().with_range(end)));
        let reply = self.runtime.block_on(deletion).map_err(simplify_error)?;
        Ok(Changed { deleted: Some(reply.deleted().unsigned_abs()), ..Changed::from_header(reply.header()) })
    }
}
