//! Manual edits of a key, a prefix or a lease. These change the cluster's own data, so they are sent straight to a
//! member.

use std::collections::HashSet;

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Error,
    actions::{
        DeleteEtcdKey, DeleteEtcdKeyRequest, DeleteEtcdKeyResponse, RevokeEtcdLease, RevokeEtcdLeaseRequest,
        RevokeEtcdLeaseResponse, SetEtcdKey, SetEtcdKeyRequest, SetEtcdKeyResponse,
    },
    refusal,
    structures::EtcdKeyBasis,
    text,
};
use cetcd_cluster::{
    browse::KeyRange,
    edit::{CompareAndSwap, Edit, EditOutcome},
};
use cetcd_core::Instance;
use cetcd_store::callers::Footprint;

use super::{
    callers,
    clusters::{unconfirmed_write_error, unresponsive_error},
    etcd_users::invalid_parameter,
    keys::decode_key_parameter,
};
use crate::{Context, Handler, KeyAccess, Service, dry_run};

/// The most `OtherKeys` of a request that is one transaction.
const MAX_OTHER_KEYS: usize = 63;

impl Handler<SetEtcdKey> for Service {
    async fn handle(&self, context: &Context, request: SetEtcdKeyRequest) -> Result<SetEtcdKeyResponse, Error> {
        let edit = edit_from_set_request(&request)?;
        let basis = request.based_on.as_ref();
        if let Some(number) = request.import_id {
            let Edit::Swap(changes) = &edit else { return Err(Error::mutually_exclusive("ImportId", "Unconditional")) };
            let imported = Box::pin(self.import_keys(context, &request.instance_id, number, changes, basis)).await?;
            let revision = imported.revisions.last().copied();
            return Ok(SetEtcdKeyResponse { revision, imported: Some(imported), ..Default::default() });
        }

        let edited = self.apply_edit(context, &request.instance_id, &edit, basis).await?;
        Ok(SetEtcdKeyResponse {
            revision: Some(edited.revision),
            lease: edited.lease.map(|(id, _)| format!("{id:x}")),
            ttl_seconds: edited.lease.map(|(_, ttl)| ttl.unsigned_abs()),
            imported: None,
        })
    }
}

impl Handler<DeleteEtcdKey> for Service {
    async fn handle(&self, context: &Context, request: DeleteEtcdKeyRequest) -> Result<DeleteEtcdKeyResponse, Error> {
        let edit = edit_from_delete_request(&request)?;
        let basis = request.based_on.as_ref();
        if let Some(number) = request.import_id {
            let changes = deletions_of_import(&request, edit)?;
            let imported = Box::pin(self.import_keys(context, &request.instance_id, number, &changes, basis)).await?;
            return Ok(DeleteEtcdKeyResponse {
                revision: imported.revisions.last().copied(),
                deleted_count: Some((changes.len() - imported.skipped_keys.len()) as u64),
                imported: Some(imported),
            });
        }
        if request.other_keys.as_ref().is_some_and(|others| !others.is_empty()) {
            return Err(invalid_parameter("OtherKeys", text!("needs `ImportId`", "须与 `ImportId` 同时使用")));
        }
        if request.all_keys == Some(true)
            && !self.visible_instance(context, &request.instance_id)?.spec.hosting.is_hosted()
        {
            return Err(invalid_parameter(
                "AllKeys",
                text!("is not accepted for an attached cluster", "不适用于接入集群"),
            ));
        }

        let edited = self.apply_edit(context, &request.instance_id, &edit, basis).await?;
        Ok(DeleteEtcdKeyResponse {
            revision: Some(edited.revision),
            deleted_count: Some(edited.deleted),
            imported: None,
        })
    }
}

impl Handler<RevokeEtcdLease> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: RevokeEtcdLeaseRequest,
    ) -> Result<RevokeEtcdLeaseResponse, Error> {
        let lease = u64::from_str_radix(&request.lease, 16);
        let lease = lease.map_err(|_| {
            invalid_parameter("Lease", text!("must be a hexadecimal lease ID", "应为十六进制的租约 ID"))
        })?;
        let edit = Edit::Revoke(lease.cast_signed());
        self.apply_edit(context, &request.instance_id, &edit, None).await.map(|_| RevokeEtcdLeaseResponse {})
    }
}

/// The revision to compare with. A forgotten `ModRevision` must not make a request unconditional.
fn expected_mod_revision(mod_revision: Option<u64>, unconditional: Option<bool>) -> Result<Option<u64>, Error> {
    match (mod_revision, unconditional == Some(true)) {
        (Some(_), true) => Err(Error::mutually_exclusive("ModRevision", "Unconditional")),
        (None, false) => Err(Error::missing_parameter("ModRevision")),
        _ => Ok(mod_revision),
    }
}

fn decode_base64_content(name: &str, text: &str) -> Result<Vec<u8>, Error> {
    BASE64_STANDARD
        .decode(text)
        .map_err(|_| invalid_parameter(name, text!("must be base64-encoded", "应为 base64 编码")))
}

fn edit_from_set_request(request: &SetEtcdKeyRequest) -> Result<Edit, Error> {
    let condition = expected_mod_revision(request.mod_revision, request.unconditional)?;
    let value = decode_base64_content("Content", &request.content)?;
    let key = decode_key_parameter("Key", &request.key)?;
    let others = request.other_keys.as_deref().unwrap_or_default();

    let Some(mod_revision) = condition else {
        if !others.is_empty() {
            return Err(Error::mutually_exclusive("OtherKeys", "Unconditional"));
        }
        return Ok(Edit::Put { key, value, ttl: request.ttl_seconds.map(u64::cast_signed) });
    };
    if let Some(ttl) = request.ttl_seconds {
        if mod_revision > 0 || !others.is_empty() {
            let needs = text!(
                "needs `Unconditional`, or a `ModRevision` of 0 without `OtherKeys`",
                "须与 `Unconditional` 同时使用，或在 `ModRevision` 为 0 且没有 `OtherKeys` 时使用"
            );
            return Err(invalid_parameter("TtlSeconds", needs));
        }
        return Ok(Edit::CreateLeased { key, value, ttl: ttl.cast_signed() });
    }

    if others.len() > MAX_OTHER_KEYS && request.import_id.is_none() {
        return Err(invalid_parameter(
            "OtherKeys",
            text!(
                "takes at most {MAX_OTHER_KEYS} keys without `ImportId`",
                "未指定 `ImportId` 时最多 {MAX_OTHER_KEYS} 个键"
            ),
        ));
    }

    let mut swaps = vec![CompareAndSwap { key, value: Some(value), mod_revision }];
    for (number, other) in others.iter().enumerate() {
        let key = decode_key_parameter(&format!("OtherKeys.{number}.Key"), &other.key)?;
        let value = decode_base64_content(&format!("OtherKeys.{number}.Content"), &other.content)?;
        swaps.push(CompareAndSwap { key, value: Some(value), mod_revision: other.mod_revision });
    }
    require_distinct_keys(&swaps)?;
    Ok(Edit::Swap(swaps))
}

fn require_distinct_keys(swaps: &[CompareAndSwap]) -> Result<(), Error> {
    let keys: HashSet<&[u8]> = swaps.iter().map(|swap| swap.key.as_slice()).collect();
    if keys.len() < swaps.len() {
        return Err(invalid_parameter("OtherKeys", text!("must not repeat a key", "不能包含重复的键")));
    }
    Ok(())
}

/// `first` is the edit of the request's own key.
fn deletions_of_import(request: &DeleteEtcdKeyRequest, first: Edit) -> Result<Vec<CompareAndSwap>, Error> {
    // Deleting a missing key returns the revision of somebody else's write, which must not become part of the import.
    let mut swaps = match first {
        Edit::Swap(swaps) if request.mod_revision > Some(0) => swaps,
        _ => {
            return Err(invalid_parameter(
                "ImportId",
                text!(
                    "needs a `ModRevision` above 0, and cannot be combined with `AsPrefix`",
                    "须与大于 0 的 `ModRevision` 同时使用，且不能与 `AsPrefix` 同时使用"
                ),
            ));
        }
    };

    for (number, other) in request.other_keys.iter().flatten().enumerate() {
        let key = decode_key_parameter(&format!("OtherKeys.{number}.Key"), &other.key)?;
        swaps.push(CompareAndSwap { key, value: None, mod_revision: other.mod_revision });
    }
    require_distinct_keys(&swaps)?;
    Ok(swaps)
}

fn edit_from_delete_request(request: &DeleteEtcdKeyRequest) -> Result<Edit, Error> {
    let condition = expected_mod_revision(request.mod_revision, request.unconditional)?;
    let is_prefix = request.as_prefix == Some(true);
    let key = match request.all_keys {
        Some(true) if is_prefix && request.key.is_empty() => Vec::new(),
        Some(true) => {
            return Err(invalid_parameter(
                "AllKeys",
                text!("needs `AsPrefix` and an empty `Key`", "须与 `AsPrefix` 及空的 `Key` 同时使用"),
            ));
        }
        _ => decode_key_parameter("Key", &request.key)?,
    };

    Ok(match condition {
        None => Edit::Delete { key, is_prefix },
        Some(revision) if is_prefix => Edit::DeletePrefix { prefix: key, revision },
        Some(mod_revision) => Edit::Swap(vec![CompareAndSwap { key, value: None, mod_revision }]),
    })
}

/// Returns `None` if the edit changed nothing. The revision in the response then belongs to somebody else's write.
fn footprint(edit: &Edit, edited: &EditOutcome) -> Option<Footprint> {
    let has_deleted = edited.deleted > 0;
    match edit {
        Edit::Swap(swaps) => match swaps.as_slice() {
            [CompareAndSwap { key, value, .. }] => {
                (value.is_some() || has_deleted).then(|| callers::key_footprint(key, value.as_deref()))
            }
            _ => Some(callers::prefix_footprint(&edit.keys(), true)),
        },
        Edit::Put { key, value, .. } | Edit::CreateLeased { key, value, .. } => {
            Some(callers::key_footprint(key, Some(value.as_slice())))
        }
        Edit::Delete { key, is_prefix: false } => has_deleted.then(|| callers::key_footprint(key, None)),
        Edit::Delete { .. } | Edit::DeletePrefix { .. } => {
            has_deleted.then(|| callers::prefix_footprint(&edit.keys(), false))
        }
        Edit::Revoke(lease) => Some(Footprint::Lease(*lease)),
    }
}

impl Service {
    async fn apply_edit(
        &self,
        context: &Context,
        id: &str,
        edit: &Edit,
        basis: Option<&EtcdKeyBasis>,
    ) -> Result<EditOutcome, Error> {
        let instance = self.visible_instance(context, id)?;
        self.require_key_access(context, id, KeyAccess::Write)?;
        self.require_basis(&instance, basis).await?;
        if dry_run::is_active() {
            let is_as_read = self.edit_precondition_holds(&instance, edit).await?;
            return is_as_read.then(EditOutcome::default).ok_or_else(|| write_conflict_error(edit));
        }

        let writing = self.caller_recorder(context, &instance);
        let result = self.writer.edit(&self.member_targets(&instance).await?, edit).await;
        let edited =
            result.map_err(|error| edit_failed_error(&instance, &error))?.ok_or_else(|| write_conflict_error(edit))?;

        if let Some(footprint) = footprint(edit, &edited).filter(|_| edited.revision > 0) {
            Box::pin(writing.record(vec![edited.revision], footprint)).await;
        }
        Ok(edited)
    }

    /// Checks the edit's condition for a dry run. In a real request, etcd does that.
    async fn edit_precondition_holds(&self, instance: &Instance, edit: &Edit) -> Result<bool, Error> {
        match edit {
            Edit::Swap(swaps) => {
                for swap in swaps {
                    let range = KeyRange { values: false, ..KeyRange::single_key(swap.key.clone()) };
                    if self.mod_revision(instance, &range).await? != swap.mod_revision {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Edit::DeletePrefix { prefix, revision } => {
                self.is_prefix_unwritten_since(instance, prefix, *revision).await
            }
            Edit::Put { .. } | Edit::Delete { .. } => {
                self.mod_revision(instance, &edit.probe_range()).await.map(|_| true)
            }
            Edit::CreateLeased { .. } => Ok(self.mod_revision(instance, &edit.probe_range()).await? == 0),
            Edit::Revoke(_) => Ok(true),
        }
    }

    async fn mod_revision(&self, instance: &Instance, key: &KeyRange) -> Result<u64, Error> {
        let page = self.clusters.reader.keys(&self.member_targets(instance).await?, key).await;
        let page = page.map_err(|reason| unresponsive_error(&instance.id, &reason))?;
        Ok(page.keys.first().map_or(0, |found| found.mod_revision))
    }

    async fn is_prefix_unwritten_since(
        &self,
        instance: &Instance,
        prefix: &[u8],
        revision: u64,
    ) -> Result<bool, Error> {
        const PAGE_SIZE: u32 = 5000;
        let (through, mut after) = (self.member_targets(instance).await?, None::<Vec<u8>>);
        loop {
            let range = KeyRange::page(prefix.to_vec(), after.as_deref(), PAGE_SIZE);
            let page = self.clusters.reader.keys(&through, &range).await;
            let mut page = page.map_err(|reason| unresponsive_error(&instance.id, &reason))?;
            if page.keys.iter().any(|found| found.mod_revision > revision) {
                return Ok(false);
            }
            match page.keys.pop() {
                Some(last) if page.more => after = Some(last.key),
                _ => return Ok(true),
            }
        }
    }
}

pub(super) fn edit_failed_error(instance: &Instance, cause: &cetcd_cluster::Error) -> Error {
    let error = unconfirmed_write_error(&instance.id, cause);
    if !matches!(cause, cetcd_cluster::Error::NotServing { .. }) {
        return error;
    }
    error.with_appended_text(text!(
        "The change may have been made. Read the keys before you repeat it.",
        "此变更可能已经生效，请先读取相关的键，再决定是否重试。"
    ))
}

fn write_conflict_error(edit: &Edit) -> Error {
    if matches!(edit, Edit::DeletePrefix { .. }) {
        return refusal!(
            ResourceInUse,
            "A key with this prefix was written after you listed the keys, so nothing was deleted. List them again. To delete keys that are in use, run `cetcd kv del` with `--prefix`.",
            "列出这些键之后，此前缀下又有键被写入，因此没有删除任何键。请重新列出后再试。如需删除正在使用的键，请执行带 `--prefix` 的 `cetcd kv del`。"
        );
    }
    refusal!(
        ResourceInUse,
        "The key already exists, or was modified after you read it. Read its current value, then try again.",
        "该键已存在，或在读取之后被修改过。请重新读取当前值后重试。"
    )
}
