//! ImportEtcdSnapshot: a signed request gets a ticket, and the upload with that ticket creates the instance.
//!
//! The ticket is the sealed request, so any replica can receive the upload. See `docs/design/backups.md#import`.

mod messages;
pub(crate) mod uploads;

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use cetcd_api::{
    Action, Code, Effect, Error, Input, Language,
    actions::{ImportEtcdSnapshot, ImportEtcdSnapshotRequest, ImportEtcdSnapshotResponse},
    refusal,
    structures::{EtcdImport, EtcdRestoreTarget, EtcdSecuritySettings},
    values::ClientAuth,
};
use cetcd_core::{
    Clock, EtcdVersion, Instance, InstanceId,
    desired::{
        instance::{Restore, Spec},
        network::Vpc,
        task::TaskKind,
    },
    recorded::backup::{Origin, Outline, Snapshot},
    report::suggestion::Suggestion,
};
use cetcd_etcd::snapshot_file::{self, Limits, Summary};
use cetcd_store::{Txn, imports::Import, records};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use self::uploads::{FileUpload, ImportFailure, Imports, IncomingSnapshot};
use super::restore::SpecInputs;
use crate::{
    Access, Context, Credentials, Handler, Outcome, Service, authorize, dry_run,
    handlers::{
        instances::{
            client_auth::ClientAuthSettings,
            create::{CreateParams, PreparedCreation},
        },
        monitoring::selection::PrometheusChoice,
    },
    steps::SuggestionExt,
};

/// The path of uploads.
pub const IMPORT_PATH: &str = "/import";

/// The name of the imported snapshot among those of its instance.
const SNAPSHOT_NAME: &str = "imported";
/// The limit for a file, and for its unpacked content. Twice the largest database leaves room for a data directory's WAL.
const MAX_FILE_BYTES: u64 = 16 << 30;
/// A ticket is valid for this long because a proxy may buffer the whole file before the service sees the ticket.
const TICKET_LIFETIME: SignedDuration = SignedDuration::from_hours(1);
/// Keeps a ticket from being opened as another sealed value.
const TICKET_CONTEXT: &str = "import-ticket";

/// The content of a ticket.
#[derive(Serialize, Deserialize)]
struct Ticket {
    /// The new instance's ID. It is chosen when the ticket is issued, so that the ticket can create only one instance.
    instance: InstanceId,
    secret_id: String,
    region: String,
    request: Value,
    expires: Timestamp,
}

/// An upload whose ticket is valid.
#[derive(Debug)]
pub struct ImportPermit {
    /// The caller who asked for the ticket, with the rights that it has now.
    pub context: Context,
    instance: InstanceId,
    request: ImportEtcdSnapshotRequest,
}

/// The request that presents a ticket.
#[derive(Debug)]
pub struct TicketRequest<'a> {
    /// The ticket.
    pub ticket: &'a str,
    /// The token of the temporary key pair that asked for the ticket.
    pub token: Option<&'a str>,
    /// The ID of this request.
    pub request_id: Uuid,
    /// The language of its messages.
    pub language: Language,
    /// Its source address.
    pub source_ip: std::net::IpAddr,
}

impl Handler<ImportEtcdSnapshot> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ImportEtcdSnapshotRequest,
    ) -> Result<ImportEtcdSnapshotResponse, Error> {
        let spec = self.check_import(context, &request).await?;
        let start = STANDARD.decode(request.file_start.as_deref().unwrap_or_default());
        let start = start.map_err(|_| messages::not_base64())?;
        snapshot_file::check_start(&start, request.file_size, size_limits(&spec))
            .map_err(|error| messages::file_error(&error))?;
        let ticket = Ticket {
            instance: InstanceId::generate(self.entropy.as_ref()),
            secret_id: context.secret_id.to_string(),
            region: context.region.to_string(),
            request: serde_json::to_value(ImportEtcdSnapshotRequest { file_start: None, ..request })
                .map_err(|_| Error::internal())?,
            expires: context.now.saturating_add(TICKET_LIFETIME).unwrap_or(context.now),
        };
        let sealed = self.sealer.seal(TICKET_CONTEXT, &records::encode(&ticket));
        Ok(ImportEtcdSnapshotResponse {
            upload_path: Some(IMPORT_PATH.to_owned()),
            upload_ticket: Some(URL_SAFE_NO_PAD.encode(sealed)),
            ..Default::default()
        })
    }
}

/// Adds the request's choice of credentials to `spec`.
fn with_client_credentials(mut spec: Spec, request: &ImportEtcdSnapshotRequest) -> Result<CreateParams, Error> {
    let choice = request.client_auth.unwrap_or(ClientAuth::Certificate);
    let settings = EtcdSecuritySettings { https: request.https, client_cert_auth: None };
    let clients = ClientAuthSettings::from_parameters(Some(choice), request.root_password.as_deref(), Some(settings))?;

    spec.cluster.security = clients.security;
    spec.cluster.auth = clients.auth;
    Ok(CreateParams {
        spec,
        backup_password: None,
        watch: PrometheusChoice::Unwatched,
        client_ca: None,
        root_passwords: clients.root_passwords,
        archive: request.new_instance.archive,
    })
}

fn size_limits(spec: &Spec) -> Limits {
    Limits { database_bytes: spec.quota_bytes(), file_bytes: MAX_FILE_BYTES.max(2 * spec.quota_bytes()) }
}

impl Service {
    /// Opens a ticket. Fails if it has expired, or if the key pair that asked for it is no longer valid.
    pub fn verify_import_ticket(&self, holder: &TicketRequest<'_>, now: Timestamp) -> Result<ImportPermit, Error> {
        let open = || {
            let plain = self.sealer.open(TICKET_CONTEXT, &URL_SAFE_NO_PAD.decode(holder.ticket).ok()?).ok()?;
            serde_json::from_slice::<Ticket>(&plain).ok().filter(|ticket| ticket.expires > now)
        };
        let ticket = open().ok_or_else(messages::invalid_ticket)?;
        let pair = match holder.token {
            Some(token) => self.accounts.find_temporary(&ticket.secret_id, token),
            None => self.accounts.find(&ticket.secret_id),
        };
        let pair = pair.ok_or_else(messages::key_pair_no_longer_valid)?;
        let rights = self.accounts.rights(&pair, holder.source_ip);
        let context = Context {
            action: None,
            request_id: holder.request_id,
            account: pair.account.clone(),
            user: pair.user.clone(),
            secret_id: pair.secret_id.clone(),
            access: Access::from_rights(ImportEtcdSnapshot::INFO, rights, pair.session.as_ref())?,
            region: ticket.region.into(),
            language: holder.language,
            source_ip: holder.source_ip,
            now,
        };
        Ok(ImportPermit {
            context: context
                .with_current_rights(self.accounts.as_ref(), now)
                .ok_or_else(messages::key_pair_no_longer_valid)?,
            instance: ticket.instance,
            request: cetcd_api::decode::<ImportEtcdSnapshot>(Input::Json(ticket.request.to_string().as_bytes()))?,
        })
    }

    /// Receives the file and creates the instance. If that fails, everything that was stored is removed.
    pub async fn import(
        &self,
        imports: &Imports,
        permit: &ImportPermit,
        file: FileUpload,
        clock: &dyn Clock,
    ) -> Outcome {
        let info = ImportEtcdSnapshot::INFO;
        let mut parameters = cetcd_api::redacted(info.request, &permit.request);
        // Distinguishes the upload's audit record from that of the request for the ticket.
        parameters["Upload"] = true.into();
        let imported = async {
            authorize::authorize_request(&permit.context, &permit.request)?;
            let spec = self.check_import(&permit.context, &permit.request).await?;
            let _slot = imports.take_slot(&permit.context.account)?;
            let import = imports.begin(self, &permit.instance).await?;
            let receiving = self.receive_import(imports, permit, &import, (file, &spec), clock);
            let result = tokio::select! {
                result = receiving => result,
                never = Imports::keep_alive(self, &import) => match never {},
            };
            if result.is_err() {
                imports.abandon(self, &import, import.unchanged_condition()).await;
            }
            result
        };
        let result = imported.await.map_err(|error| error.with_published_internal_code(info));
        let result = result.map(|response| cetcd_api::success(&response, &permit.context.request_id.to_string()));
        Outcome { result, parameters: Some(parameters), is_dry_run: false }
    }

    /// Runs all checks of the instance's creation that do not need the file. Returns the desired state with a
    /// provisional version.
    async fn check_import(&self, context: &Context, request: &ImportEtcdSnapshotRequest) -> Result<Spec, Error> {
        if request.root_password.is_some() {
            context.require_effect(Effect::SETS_ROOT_PASSWORD, &context.instance_resource("*"))?;
        }
        let target = &request.new_instance;
        let there = self.destination_context(context, target)?;
        // The ticket carries the request to the client and back, so it must not contain a private key.
        if target.client_ca.is_some() {
            return Err(refusal!(
                InvalidParameterValue,
                "An import does not accept NewInstance.ClientCa. Import first, then supply the CA with RotateEtcdCredentials.",
                "导入不接受 NewInstance.ClientCa。请先完成导入，再通过 RotateEtcdCredentials 提供 CA。"
            )
            .with_suggested_action(Suggestion::RotateCredentials, "RotateEtcdCredentials"));
        }
        if let Some(failure) = self.view.backup_storage_health().failure(None).filter(|failure| !failure.writable) {
            return Err(messages::import_error(ImportFailure::Storage(failure.reason.clone())));
        }
        let newest = self.import_versions(&there, target)?.into_iter().next();
        let version = newest.ok_or_else(|| messages::no_compatible_version(None))?;
        let spec = self.spec_for_new_instance(&there, target, SpecInputs { version, bytes: 0, like: None }, None)?;
        let wanted = with_client_credentials(spec, request)?;
        let outcome =
            dry_run::run_handler(self.create_instance(&there, &wanted, TaskKind::RestoreRemoteSnapshot)).await;
        if outcome.code() == Code::DryRunOperation { Ok(wanted.spec) } else { Err(outcome) }
    }

    async fn receive_import(
        &self,
        imports: &Imports,
        permit: &ImportPermit,
        import: &Import,
        (file, provisional): (FileUpload, &Spec),
        clock: &dyn Clock,
    ) -> Result<ImportEtcdSnapshotResponse, Error> {
        let target = &permit.request.new_instance;
        let region = self.destination_context(&permit.context, target)?.region;
        let members =
            if self.is_on_kubernetes(&region, &provisional.cluster.vpc_id) { 0 } else { provisional.cluster.size };
        let file = FileUpload { size: file.size.or(permit.request.file_size), ..file };
        let incoming = IncomingSnapshot { file, limits: size_limits(provisional), process_members: members };
        let received = imports.storage.receive(import, incoming).await.map_err(messages::import_error)?;
        let summary = received.summary().clone();
        if summary.auth_enabled && permit.request.client_auth == Some(ClientAuth::None) {
            return Err(messages::needs_password());
        }
        if let Some(entries) = summary.wal_entries_ahead().filter(|_| permit.request.accept_loss != Some(true)) {
            return Err(messages::wal_ahead(entries));
        }

        // The upload may have taken hours, and the caller's access may have ended meanwhile.
        let context = permit
            .context
            .with_current_rights(self.accounts.as_ref(), clock.now())
            .ok_or_else(messages::key_pair_no_longer_valid)?;
        authorize::authorize_request(&context, &permit.request)?;
        let there = self.destination_context(&context, target)?;
        let version = choose_version(&summary, target, &self.import_versions(&there, target)?)?;
        let restore = Restore {
            id: self.entropy.uuid(),
            source: import.instance.clone(),
            snapshot: SNAPSHOT_NAME.to_owned(),
            object: Some(import.object.clone()),
            moment: None,
            recovery: None,
            restores_users: false,
            skip_backup: false,
        };
        let origins = SpecInputs { version: version.clone(), bytes: summary.info.bytes, like: None };
        let wanted = with_client_credentials(
            self.spec_for_new_instance(&there, target, origins, Some(restore))?,
            &permit.request,
        )?;
        let instance = Instance {
            id: import.instance.clone(),
            account: there.account.to_string(),
            region: there.region.to_string(),
            created_at: there.now,
            generation: 1,
            spec: wanted.spec.clone(),
        };
        let (name, began) = (SNAPSHOT_NAME.to_owned(), permit.context.now);
        let mut snapshot = Snapshot::new_pending(&instance, name, Origin::Import, began, import.object.clone());
        snapshot.begin_attempt(began);
        let published = received.publish(&snapshot, &version, &Outline::from_spec(&instance.spec)).await;
        let published = published.map_err(messages::import_error)?;
        snapshot.succeed(published.contents, there.now);
        snapshot.location = Some(published.location);

        let txn = Txn::new()
            .when(import.unchanged_condition())
            .delete(import.key())
            .then(records::put_snapshot(&snapshot))
            .then(published.put_key);
        let prepared = PreparedCreation { id: instance.id, txn };
        let id = self.create_instance_with(&there, &wanted, TaskKind::RestoreRemoteSnapshot, Some(&prepared)).await?;
        let imported = EtcdImport {
            snapshot_name: snapshot.name,
            source_version: summary.version.map(|(major, minor)| format!("{major}.{minor}")),
            etcd_version: version.to_string(),
            revision: summary.info.revision,
            keys: summary.census.map(|census| census.keys),
            files_left_out: Some(summary.left_out.clone()),
            files_left_out_count: Some(summary.left_out_count as u64),
            size: summary.info.bytes,
            warnings: messages::warnings(&summary, &wanted.spec, there.language),
        };
        Ok(ImportEtcdSnapshotResponse { instance_id: Some(id.into()), imported: Some(imported), ..Default::default() })
    }

    fn is_on_kubernetes(&self, region: &str, vpc_id: &str) -> bool {
        self.networks.vpc(region, vpc_id).and_then(Vpc::on_kubernetes).is_some()
    }

    /// The versions that the new instance may run, in order of preference: installed ones first, then the newest first.
    fn import_versions(&self, there: &Context, target: &EtcdRestoreTarget) -> Result<Vec<EtcdVersion>, Error> {
        if let Some(version) = self.requested_version(target)? {
            return Ok(vec![version]);
        }
        let (vpc_id, ..) = self.resolve_target_network(&there.region, target, None)?;
        if self.is_on_kubernetes(&there.region, &vpc_id) {
            return Ok(self.images.clone());
        }
        Ok([self.versions.installed(), self.versions.available()].concat())
    }
}

/// The first of `candidates` in the minor version that wrote the file, or else in the next one.
fn choose_version(
    summary: &Summary,
    target: &EtcdRestoreTarget,
    candidates: &[EtcdVersion],
) -> Result<EtcdVersion, Error> {
    let requested = candidates.first().filter(|_| target.etcd_version.as_ref().is_some_and(|text| !text.is_empty()));
    let Some((major, minor)) = summary.version else { return requested.cloned().ok_or_else(messages::unknown_version) };
    // Use the highest patch number, because the catalogue refuses the first releases of 3.5 for a bug.
    let source = EtcdVersion::new(major, minor, u16::MAX);
    if cetcd_etcd::catalogue::unsupported_reason(&source).is_some() {
        return Err(messages::unsupported_version(major, minor));
    }
    let readers = candidates.iter().filter(|version| version.reads_data_of(&source));
    readers.min_by_key(|version| version.minor).cloned().ok_or_else(|| match requested {
        Some(requested) => messages::wrong_version(major, minor, requested),
        None => messages::no_compatible_version(Some((major, minor))),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn chosen(source: Option<(u16, u16)>, requested: bool, candidates: &[&str]) -> Option<String> {
        let summary = Summary { version: source, ..Summary::default() };
        let target =
            EtcdRestoreTarget { etcd_version: requested.then(|| candidates[0].to_owned()), ..Default::default() };
        let candidates: Vec<EtcdVersion> = candidates.iter().map(|text| text.parse().unwrap()).collect();
        choose_version(&summary, &target, &candidates).ok().map(|version| version.to_string())
    }

    #[test]
    fn version_is_the_same_minor_or_the_next_and_never_lower() {
        let offered = ["v3.6.5", "v3.5.30", "v3.5.16", "v3.3.25"];
        assert_eq!(chosen(Some((3, 5)), false, &offered).unwrap(), "v3.5.30");
        assert_eq!(chosen(Some((3, 4)), false, &offered).unwrap(), "v3.5.30");
        assert_eq!(chosen(Some((3, 5)), true, &["v3.6.5"]).unwrap(), "v3.6.5");
        assert_eq!(chosen(None, true, &["v3.5.16"]).unwrap(), "v3.5.16");
        for source in [Some((3, 7)), Some((3, 2)), None] {
            assert_eq!(chosen(source, false, &offered), None, "{source:?}");
        }
        assert_eq!(chosen(Some((3, 6)), true, &["v3.5.30"]), None);
    }
}
