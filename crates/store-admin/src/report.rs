//! Compares a recovered store with the members on this host and with backup storage.

use std::path::Path;

use anyhow::Result;
use cetcd_backup::ObjectStore;
use cetcd_core::{Instance, Status, desired::key_access::KeyAccess};
use cetcd_host::files::write_private;
use cetcd_recovery::fetch;
use cetcd_server::{
    command::Output,
    inform, serve,
    state::{
        self,
        members::{instances_in, is_released, ordinals_in},
    },
};
use cetcd_service::accounts::keys;
use cetcd_store::{
    Store,
    records::{self, INSTANCES_PREFIX},
    state::CREDENTIALS_FILE,
};

/// Makes sure that the service will have credentials, and prints which instances the store knows and which it does not.
/// `storage` is `None` if it is known to be unreadable.
pub(super) async fn report(
    ui: &dyn Output,
    dir: &Path,
    storage: Option<&dyn ObjectStore>,
    advises: bool,
) -> Result<()> {
    let state = state::open_existing(dir).await?;
    let store: &dyn Store = &state.store;
    let credentials =
        cetcd_text::read(&dir.join(CREDENTIALS_FILE), cetcd_text::limits::ENVIRONMENT).unwrap_or_default();
    if !keys::list_keys(store).await?.iter().any(|key| credentials.contains(&key.secret_id)) {
        // This file makes the next start write new credentials.
        write_private(&dir.join(serve::CREDENTIALS_PENDING_FILE), b"")?;
    }
    let (mut known, mut without_members) = (Vec::new(), 0);
    for entry in store.range(INSTANCES_PREFIX).await?.entries {
        let instance: Instance = records::decode(&entry)?.value;
        let status: Option<records::Record<Status>> = records::get(store, &records::status_key(&instance.id)).await?;
        let status = status.map_or_default(|status| status.value);
        let recorded: Vec<u32> = status.members.iter().map(|member| member.ordinal).collect();
        let found = ordinals_in(dir, &instance.id);
        ui.write(format_args!("{}  {}\n", instance.id, instance.spec.meta.name))?;
        if status.may_have_formed && !instance.spec.requests.deleting {
            inform!(
                ui,
                "  This instance was being created when the store was copied. Its creation will continue, unless \
                 clients have already used the cluster."
            );
        }
        if let Some(access) = instance.spec.allowed_keys().filter(|access| *access > KeyAccess::Off) {
            inform!(
                ui,
                "  The copy allows {} its keys. If you took that back later, run: cetcd settings {} --allow-keys off",
                if access == KeyAccess::Write { "reading and changing" } else { "reading" },
                instance.id
            );
        }
        if instance.spec.meta.auto_defrag {
            inform!(
                ui,
                "  The copy allows its automatic defragmentation. If you took that back later, run: cetcd settings {} \
                 --auto-defrag off",
                instance.id
            );
        }
        let differs = instance.spec.hosting.is_process() && found != recorded;
        if is_released(dir, &instance.id) {
            inform!(
                ui,
                "  It was released after the copy was made. cetcd will drop its records and leave its members alone."
            );
        } else if !instance.spec.hosting.is_hosted() && !found.is_empty() {
            inform!(
                ui,
                "  Its migration started after the copy was made. The store lists it as external, so cetcd does not \
                 restart its members in {}/runtime/members/{}. Restore a newer copy if you have one.",
                dir.display(),
                instance.id
            );
        } else if differs && found.is_empty() {
            without_members += 1;
            inform!(ui, "  Its members have no data on this host.");
        } else if differs {
            inform!(
                ui,
                "  Its members changed after the copy was made: the store has {recorded:?}, and \
                 {}/runtime/members/{} has {found:?}. No member is removed because of this difference. See: cetcd \
                 get {1}",
                dir.display(),
                instance.id
            );
        }
        known.push(instance.id);
    }
    for id in instances_in(dir).iter().filter(|id| !known.contains(id)) {
        inform!(
            ui,
            "{id} is not in the store: it was created after the copy. Its members are left alone, with their data in \
             {}/runtime/members/{id}.",
            dir.display()
        );
    }
    if let Some(storage) = storage {
        match fetch::instances_with_backups(storage, std::slice::from_ref(&state.sealer)).await {
            Ok(with_backups) => {
                for id in with_backups.iter().filter(|id| !known.contains(id)) {
                    if store.range(&records::snapshots_prefix(id)).await?.entries.is_empty() {
                        inform!(
                            ui,
                            "{id} has backups, but the store has no record of them. To register them: \
                             cetcd snapshot adopt {id}"
                        );
                    }
                }
            }
            Err(error) => inform!(ui, "warning: cannot check backup storage for unregistered backups: {error:#}"),
        }
    }
    state.close().await?;
    if !advises {
        return Ok(());
    }
    inform!(
        ui,
        "The store has {} instances. Next: cetcd serve, which takes over the members that are running.",
        known.len()
    );
    if without_members > 0 {
        inform!(
            ui,
            "If the members of {without_members} instances are lost too, then run: cetcd snapshot restore --all"
        );
    }
    Ok(())
}
