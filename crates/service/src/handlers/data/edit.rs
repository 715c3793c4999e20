//! Changes by hand to a key, a folder or a lease. They are the cluster's data, so a member makes them at once.

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Code, Error,
    actions::{
        DeleteEtcdKey, DeleteEtcdKeyRequest, DeleteEtcdKeyResponse, RevokeEtcdLease, RevokeEtcdLeaseRequest,
        RevokeEtcdLeaseResponse, SetEtcdKey, SetEtcdKeyRequest, SetEtcdKeyResponse,
    },
};
use cetcd_cluster::{browse::KeyRange, edit::Edit};
use cetcd_core::Instance;

use super::{
    clusters::{unconfirmed, unresponsive},
    etcd_users::invalid,
    keys::decoded,
};
use crate::{Context, Handler, KeyAccess, Service, dry_run};

impl Handler<SetEtcdKey> for Service {
    async fn handle(&self, context: &Context, request: SetEtcdKeyRequest) -> Result<SetEtcdKeyResponse, Error> {
        let value = BASE64_STANDARD.decode(&request.content);
        let value = Some(value.map_err(|_| invalid("Content", "must be base64-encoded", "应为 base64 编码"))?);
        let edit = Edit::Key { key: decoded("Key", &request.key)?, value, mod_revision: request.mod_revision };
        self.edit(context, &request.instance_id, &edit).await.map(|()| SetEtcdKeyResponse {})
    }
}

impl Handler<DeleteEtcdKey> for Service {
    async fn handle(&self, context: &Context, request: DeleteEtcdKeyRequest) -> Result<DeleteEtcdKeyResponse, Error> {
        let (key, mod_revision) = (decoded("Key", &request.key)?, request.mod_revision);
        let edit = if request.as_prefix == Some(true) {
            Edit::DeletePrefix { prefix: key, revision: mod_revision }
        } else {
            Edit::Key { key, value: None, mod_revision }
        };
        self.edit(context, &request.instance_id, &edit).await.map(|()| DeleteEtcdKeyResponse {})
    }
}

impl Handler<RevokeEtcdLease> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: RevokeEtcdLeaseRequest,
    ) -> Result<RevokeEtcdLeaseResponse, Error> {
        let lease = u64::from_str_radix(&request.lease, 16);
        let lease = lease.map_err(|_| invalid("Lease", "must be a hexadecimal lease ID", "应为十六进制的租约 ID"))?;
        let edit = Edit::Revoke(lease.cast_signed());
        self.edit(context, &request.instance_id, &edit).await.map(|()| RevokeEtcdLeaseResponse {})
    }
}

impl Service {
    async fn edit(&self, context: &Context, id: &str, edit: &Edit) -> Result<(), Error> {
        let instance = self.visible(context, id)?;
        self.require_key_access(context, id, KeyAccess::Write)?;
        if !self.is_as_read(&instance, edit).await? {
            return Err(written_meanwhile(edit));
        }
        if dry_run::is_under_way() {
            return Ok(());
        }
        let done = self.writer.edit(&self.answering(&instance).await?, edit).await;
        done.map_err(|error| unconfirmed(&instance.id, &error))?.then_some(()).ok_or_else(|| written_meanwhile(edit))
    }

    /// What a dry run goes by. etcd compares once more when it makes the change.
    async fn is_as_read(&self, instance: &Instance, edit: &Edit) -> Result<bool, Error> {
        let (key, mod_revision) = match edit {
            Edit::Key { key, mod_revision, .. } => (key, mod_revision),
            Edit::DeletePrefix { prefix, revision } if dry_run::is_under_way() => {
                return self.is_unwritten_since(instance, prefix, *revision).await;
            }
            Edit::DeletePrefix { .. } | Edit::Revoke(_) => return Ok(true),
        };
        let range = KeyRange { values: false, ..KeyRange::one(key.clone()) };
        let page = self.clusters.reader.keys(&self.answering(instance).await?, &range).await;
        let page = page.map_err(|reason| unresponsive(&instance.id, &reason))?;
        Ok(page.keys.first().map_or(0, |found| found.mod_revision) == *mod_revision)
    }

    async fn is_unwritten_since(&self, instance: &Instance, prefix: &[u8], revision: u64) -> Result<bool, Error> {
        const PAGE: u32 = 5000;
        let (through, mut after) = (self.answering(instance).await?, None::<Vec<u8>>);
        loop {
            let range = KeyRange::page(prefix.to_vec(), after.as_deref(), PAGE);
            let page = self.clusters.reader.keys(&through, &range).await;
            let mut page = page.map_err(|reason| unresponsive(&instance.id, &reason))?;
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

fn written_meanwhile(edit: &Edit) -> Error {
    if matches!(edit, Edit::DeletePrefix { .. }) {
        return Error::new(
            Code::ResourceInUse,
            "A key with this prefix was written after you listed the keys, so nothing was deleted. List them again. To delete keys that are in use, run `cetcd kv del` with `--prefix`.",
            "列出这些键之后，此前缀下又有键被写入，因此没有删除任何键。请重新列出后再试。如需删除正在使用的键，请执行带 `--prefix` 的 `cetcd kv del`。",
        );
    }
    Error::new(
        Code::ResourceInUse,
        "The key already exists, or was modified after you read it. Read its current value, then try again.",
        "该键已存在，或在读取之后被修改过。请重新读取当前值后重试。",
    )
}
