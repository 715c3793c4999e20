//! ModifyEtcdAttribute: the name, description, subnets, etcd's authentication, and whether backups are deleted with the
//! instance.

use cetcd_api::{
    Effect, Error, Text,
    actions::{
        DisableEtcdAuth, DisableEtcdAuthRequest, DisableEtcdAuthResponse, ModifyEtcdAttribute,
        ModifyEtcdAttributeRequest, ModifyEtcdAttributeResponse,
    },
    refusal,
};
use cetcd_cluster::Login;
use cetcd_core::{
    Instance, InstanceId, desired::task::TaskKind, recorded::internet::requires_credentials,
    report::suggestion::Suggestion,
};
use cetcd_rules::diagnosis::causes::awaits_password;
use cetcd_store::{Compare, records};

use super::{client_auth::check_password, internet::auth_required_error, parameters};
use crate::{
    Context, Handler, Service,
    changes::{
        admission::Intent,
        commit::store_error,
        converge::{ChangeOptions, SecretWrite},
    },
    dry_run,
    steps::SuggestionExt,
};

impl Handler<ModifyEtcdAttribute> for Service {
    /// A request is applied completely or not at all. Repeating a current value is no change.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdAttributeRequest,
    ) -> Result<ModifyEtcdAttributeResponse, Error> {
        if request.password.is_some() {
            // Require the permission even if this is the current password. Otherwise the response would confirm a
            // guess.
            context.require_effect(Effect::SETS_ROOT_PASSWORD, &context.instance_resource(&request.instance_id))?;
        }
        let instance = self.visible_instance(context, &request.instance_id)?;
        request.password.as_deref().map_or(Ok(()), |password| check_password(password, "Password"))?;
        if request.enable_auth == Some(false) && self.auth_is_on(&instance).await == Some(true) {
            return Err(auth_stays_on_error(&instance.id));
        }
        if let Some(password) = &request.password {
            self.require_present_password(&instance, password).await?;
        }
        let intent = if request.password.is_some() {
            let matters = request.enable_auth == Some(true) && self.open_change_task(&instance.id).is_some();
            Intent::Password { auth_is_on: matters && self.auth_is_on(&instance).await == Some(true) }
        } else {
            Intent::Change
        };
        self.retry_on_conflict(&request.instance_id, || async {
            let given = match &request.password {
                Some(password) => Some(self.prepare_root_password(&instance.id, password).await?),
                None => None,
            };
            let (generation, secret) = given.map_or((None, None), |given| (Some(given.generation), given.secret));
            let change = |instance: &mut Instance| self.apply_attributes(instance, &request, generation);
            let kind = TaskKind::ModifyAttribute;
            let with = ChangeOptions { secret, intent: intent.clone(), ..ChangeOptions::default() };
            let is_written = self.try_change_desired_state(context, &request.instance_id, kind, &change, with).await?;
            Ok(is_written.then_some(()))
        })
        .await?;

        if request.password.is_some() {
            let password = crate::accounts::people::Password { instance: instance.id.clone(), user: "root".to_owned() };
            self.note_password(context, &password).await;
            self.forget_password(context, &password).await;
        }
        Ok(ModifyEtcdAttributeResponse {})
    }
}

impl Handler<DisableEtcdAuth> for Service {
    /// Turns authentication off once. If somebody turns it on manually later, it stays on.
    async fn handle(
        &self,
        context: &Context,
        request: DisableEtcdAuthRequest,
    ) -> Result<DisableEtcdAuthResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let is_reported = self.view.status(&instance.id).is_some_and(|status| status.has_lost_auth());
        if is_reported || self.auth_is_on(&instance).await != Some(false) {
            let change = |instance: &mut Instance| {
                let spec = &mut instance.spec;
                spec.requests.expects_auth = false;
                (spec.cluster.auth.enabled, spec.cluster.auth.off_asked) = (None, instance.generation + 1);
                let is_protected = requires_credentials(spec.cluster.security, spec.cluster.auth);
                if spec.cluster.internet.is_some() && !is_protected && !spec.cluster.auth.is_anonymous {
                    return Err(auth_required_error(&instance.id));
                }
                Ok(())
            };
            self.change_desired_state(context, &request.instance_id, TaskKind::ModifyAttribute, change).await?;
        }
        Ok(DisableEtcdAuthResponse {})
    }
}

/// A root password from a request.
struct PreparedPassword {
    /// Its generation among the instance's passwords.
    generation: u64,
    /// The secret to write, unless this is already the latest password.
    secret: Option<SecretWrite>,
}

impl Service {
    fn apply_attributes(
        &self,
        instance: &mut Instance,
        request: &ModifyEtcdAttributeRequest,
        password_generation: Option<u64>,
    ) -> Result<(), Error> {
        let spec = &mut instance.spec;
        if let Some(name) = &request.name {
            spec.meta.name = parameters::parse_name(name, "Name")?;
        }
        if let Some(description) = &request.description {
            spec.meta.description.clone_from(description);
        }
        if let Some(subnets) = request.subnet_ids.as_ref().filter(|subnets| !subnets.is_empty()) {
            parameters::check_subnets(&spec.cluster.vpc_id, subnets, &instance.region, &self.networks)?;
            spec.cluster.subnet_ids.clone_from(subnets);
        }
        if let Some(delete_backups) = request.enable_delete_cos {
            spec.meta.delete_backups = delete_backups;
        }
        if let Some(generation) = password_generation {
            spec.cluster.auth.password_generation = generation;
        }
        if request.enable_auth == Some(true) {
            if spec.cluster.auth.password_generation == 0 {
                return Err(no_root_password_error(&instance.id));
            }
            spec.cluster.auth.enabled = Some(true);
            spec.cluster.auth.is_anonymous = false;
        }
        Ok(())
    }

    /// Whether etcd's authentication is on. True if the owner requested that, and otherwise as a member reports. `None`
    /// if no member responds.
    pub(crate) async fn auth_is_on(&self, instance: &Instance) -> Option<bool> {
        if instance.spec.cluster.auth.enabled == Some(true) {
            return Some(true);
        }
        let members = self.view.status(&instance.id).map_or_default(|status| status.members.clone());
        let asked = async {
            self.clusters.reader.auth_enabled(&self.clusters.targets.resolve(instance, &members).await?).await
        };
        asked
            .await
            .inspect_err(
                |error| tracing::debug!(instance = %instance.id, %error, "cannot determine whether etcd authentication is on"),
            )
            .ok()
    }

    /// While cetcd cannot log in, only root's present password is of use. Refuses one that etcd rejects. If no member
    /// can check it, the controller tries it later. A dry run may carry a placeholder, and is not checked.
    async fn require_present_password(&self, instance: &Instance, password: &str) -> Result<(), Error> {
        let id = &instance.id;
        let is_awaited = self.view.status(id).is_some_and(|status| awaits_password(&status));
        if !is_awaited || dry_run::is_active() {
            return Ok(());
        }

        let Ok(through) = self.member_targets(instance).await else { return Ok(()) };
        let login = Login { user: "root".to_owned(), password: password.to_owned().into() };
        let verdict = self.clusters.reader.check_password(&through, &login).await;
        if !matches!(verdict, Ok(Some(false))) {
            return Ok(());
        }

        Err(refusal!(
            OperationDenied,
            "etcd rejected this password for root, so nothing was changed. cetcd cannot log in to the instance `{id}`, and needs the password that root has now.",
            "etcd 拒绝了这个 root 密码，因此未做任何修改。cetcd 目前无法登录实例 `{id}`，需要提供 root 当前的密码。"
        ))
    }

    /// Prepares the write that adds `password` to the instance's root passwords.
    async fn prepare_root_password(&self, id: &InstanceId, password: &str) -> Result<PreparedPassword, Error> {
        let known = records::root_passwords(self.store.as_ref(), &self.sealer, id).await;
        let known = known.map_err(|error| store_error("read the passwords of an instance", &error))?;
        let mut passwords = known.value;
        if let Some(generation) = passwords.generation_of_newest(password) {
            return Ok(PreparedPassword { generation, secret: None });
        }
        let applied = self.view.status(id).and_then(|status| status.root_password).map(|applied| applied.generation);
        let generation = passwords.add(password, applied);
        let replaces = Compare::mod_revision(records::root_passwords_key(id), known.revision);
        let write = records::put_root_passwords(&self.sealer, id, &passwords);
        Ok(PreparedPassword { generation, secret: Some(SecretWrite { replaces, write }) })
    }
}

fn auth_stays_on_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "Authentication is on for the instance `{id}`, and `EnableAuth: false` cannot turn it off. This protects the data from clients that send default values for every field. To turn it off, call DisableEtcdAuth or run `cetcd auth disable {id}`.",
        "实例 `{id}` 已启用认证，`EnableAuth: false` 不会将其关闭，以免自动填充全部字段的客户端误开放数据。如需关闭，请使用 DisableEtcdAuth 或 `cetcd auth disable {id}`。"
    )
    .with_suggestion(Suggestion::DisableAuth)
}

fn no_root_password_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "Authentication (`EnableAuth`) requires a password for the etcd user root, and the instance `{id}` has none stored. Set `Password` in the same request.",
        "启用认证（`EnableAuth`）需要 root 账号密码，而实例 `{id}` 尚未设置，请同时传入 `Password`。"
    )
    .with_suggestion_phrase(Suggestion::SendPassword, Text::new("Set `Password` in the same request", ""))
}
