//! Decides who may read and change keys, from the setting `console.keys`, the owner's choice for an attached cluster,
//! and the policies that name an action on keys.

use cetcd_api::{
    Action, ActionInfo, Code, Effect, Error, Text,
    actions::{
        DescribeEtcdCredentials, DescribeEtcdInstances, DescribeEtcdKeys, DescribeEtcdUndo, ModifyEtcdKeyAccess,
        ModifyEtcdKeyAccessRequest, ModifyEtcdKeyAccessResponse, UndoEtcdKeys,
    },
    text,
    values::{AllowKeys, ClientAuth},
};
use cetcd_core::{Instance, InstanceId};
use cetcd_identity::reads_keys;
use cetcd_store::Txn;
use serde_json::json;

use crate::{
    Context, Handler, KeyAccess, Service, handlers::instances::client_auth, states::refusal::only_for_external,
};

const READ_SETTING_TEXT: &str = "`console.keys = \"read\"`";
const WRITE_SETTING_TEXT: &str = "`console.keys = \"write\"`";

impl Handler<ModifyEtcdKeyAccess> for Service {
    /// No task or pause delays this action, because revoking access must take effect at once.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdKeyAccessRequest,
    ) -> Result<ModifyEtcdKeyAccessResponse, Error> {
        let (id, chosen) = (&request.instance_id, from_wire(request.allow_keys));
        if chosen > KeyAccess::Off {
            context.require_effect(Effect::GIVES_DATA_ACCESS, &context.instance_resource(id))?;
        }
        self.retry_on_conflict(id, || async {
            let _alone = self.queues.lock_instance(id).await;
            let stored = self.load_instance_for_change(context, id).await?;
            let mut instance = stored.value;
            if instance.spec.attachment().is_none() {
                return Err(only_for_external(&instance.id, ModifyEtcdKeyAccess::INFO.name));
            }
            if instance.spec.meta.allowed_keys.replace(chosen) == Some(chosen) {
                return self.require_view_revision(stored.revision).await.map(Some);
            }
            let txn = Txn::new().replace_instance(&instance, stored.revision);
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await?;
        let in_effect = KeyAccess::combined(self.key_access, Some(chosen)).unwrap_or(chosen);
        Ok(ModifyEtcdKeyAccessResponse { key_access: to_wire(in_effect) })
    }
}

impl Service {
    /// The caller's access to the keys of the instance `id`. If neither the setting nor the owner decides, the caller gets
    /// the access that it could get anyway by downloading the instance's credentials. Any other caller needs a
    /// policy that names `DescribeEtcdKeys`.
    pub(crate) fn key_access_to(&self, context: &Context, id: &str) -> KeyAccess {
        let instance = self.find_instance(context, id);
        let chosen = instance.as_ref().and_then(|instance| instance.spec.allowed_keys());
        KeyAccess::combined(self.key_access, chosen).unwrap_or_else(|| {
            let may_download = context.may_call(DescribeEtcdCredentials::INFO, &context.instance_resource(id));
            // The account's root user needs no password, because it could set the password of etcd's `root` anyway.
            let needs_no_password = context.user == context.account;
            let is_open = |instance: &Instance| {
                credentials_suffice(instance) || (needs_no_password && instance.spec.hosting.is_hosted())
            };
            if may_download && instance.as_deref().is_some_and(is_open) {
                KeyAccess::Write
            } else if instance.as_deref().is_some_and(|instance| {
                self.is_opened_by_name(context, instance, DescribeEtcdKeys::INFO, KeyAccess::Read)
            }) {
                KeyAccess::Read
            } else {
                KeyAccess::Off
            }
        })
    }

    /// Whether a policy opens `action` on the instance's keys. It must name the action, because the author of a wildcard
    /// such as `Describe*` may not mean the data. A session policy can only pass on the access of its user or role.
    fn is_opened_by_name(
        &self,
        context: &Context,
        instance: &Instance,
        action: &'static ActionInfo,
        needed: KeyAccess,
    ) -> bool {
        let id = instance.id.as_str();
        let resource = context.instance_resource(id);
        let is_hosted = instance.spec.hosting.is_hosted() && instance.spec.attachment().is_none();
        let has_access = |delegator: Context| self.has_key_access(&delegator, id, Some(action), needed);
        let is_delegated =
            || context.may_call(action, &resource) && context.delegator_of(action, &resource).is_some_and(has_access);
        is_hosted && (context.may_call_by_name(action, &resource) || is_delegated())
    }

    /// Whether the caller has this access for `action`. Naming an action that writes opens only that action.
    pub(crate) fn has_key_access(
        &self,
        context: &Context,
        id: &str,
        action: Option<&'static ActionInfo>,
        needed: KeyAccess,
    ) -> bool {
        let is_named_writer = || {
            let found = self.find_instance(context, id).zip(action);
            found.is_some_and(|(instance, action)| self.is_opened_by_name(context, &instance, action, needed))
        };
        self.key_access_to(context, id) >= needed
            || (needed == KeyAccess::Write && self.key_access.is_none() && is_named_writer())
    }

    /// Requires this access to the keys of the instance `id`. A refusal names the step that allows it.
    pub(crate) fn require_key_access(&self, context: &Context, id: &str, needed: KeyAccess) -> Result<(), Error> {
        if self.has_key_access(context, id, context.action, needed) {
            return Ok(());
        }
        let text = self.key_refusal(context, id, needed);
        Err(Error::new(Code::UnauthorizedOperation, text))
    }

    fn key_refusal(&self, context: &Context, id: &str, needed: KeyAccess) -> Text {
        let doing =
            if needed == KeyAccess::Write { Text::new("Changing", "修改") } else { Text::new("Reading", "读取") };
        let instance = self.find_instance(context, id);

        // An undo starts with a read-only preview, but the suggested step should allow the whole undo.
        let undo = [DescribeEtcdUndo::INFO.name, UndoEtcdKeys::INFO.name];
        let is_undo = context.action.is_some_and(|action| undo.contains(&action.name));

        if self.key_access.is_some_and(|ceiling| ceiling < needed) {
            let setting = if is_undo || needed == KeyAccess::Write {
                Text::from_fn(|_| WRITE_SETTING_TEXT.to_owned())
            } else {
                text!(
                    "{READ_SETTING_TEXT}, or {WRITE_SETTING_TEXT} to allow edits and undo too,",
                    "{READ_SETTING_TEXT}（如需编辑和撤销，则设置 {WRITE_SETTING_TEXT}）"
                )
            };
            return text!(
                [doing, setting],
                "{doing} keys is turned off on this server. To turn it on, set {setting} in the server settings.",
                "此服务器未开启键的{doing}。如需开启，请在服务配置中设置 {setting}。"
            );
        }

        if instance.as_ref().is_some_and(|instance| instance.spec.attachment().is_some()) {
            let wanted = if is_undo { self.key_access.unwrap_or(KeyAccess::Write) } else { needed };
            let command = format!("`cetcd settings {id} --allow-keys {}`", to_wire(wanted));
            return text!(
                [doing],
                "{doing} the keys of this attached cluster is not allowed. To allow it, run {command}, or change the instance's configuration in the console.",
                "尚未允许{doing}此接入集群的键。如需允许，请执行 {command}，或在控制台中修改该实例的配置。"
            );
        }

        if needed == KeyAccess::Read
            && !is_undo
            && instance.is_some()
            && context.user != context.account
            && let Some(advice) = how_to_allow_reading(id)
        {
            return text!(
                [advice],
                "Reading the keys of this instance needs a policy that names `cetcd:DescribeEtcdKeys` without a wildcard.{advice}",
                "读取此实例的键，需要在策略中明确写出 `cetcd:DescribeEtcdKeys`，通配符不能代替。{advice}"
            );
        }

        let needs_no_password = instance.is_some_and(|instance| credentials_suffice(&instance));
        let limit = if needs_no_password {
            Text::new(
                "callers whose policies also allow `cetcd:DescribeEtcdCredentials`",
                "同时拥有 `cetcd:DescribeEtcdCredentials` 权限的调用者",
            )
        } else {
            Text::new("existing instances that need no password", "现存且无需密码的实例")
        };
        let is_nameable =
            needed == KeyAccess::Write && self.find_instance(context, id).is_some() && context.user != context.account;
        let by_name = context.action.filter(|_| is_nameable).map_or_default(|ActionInfo { name, .. }| {
            text!(
                " To allow only this action, name `cetcd:{name}` in a policy, without a wildcard.",
                "如需仅允许此操作，请在策略中明确写出 `cetcd:{name}`，通配符不能代替。"
            )
        });
        // Do not suggest `read`: it would take edits and undo away from callers who have them now.
        text!(
            [doing, limit, by_name],
            "{doing} keys is limited to {limit}.{by_name} To let policies alone decide for all instances, set {WRITE_SETTING_TEXT} in the server settings.",
            "键的{doing}仅限{limit}。{by_name}如需对所有实例仅按策略授权，请在服务配置中设置 {WRITE_SETTING_TEXT}。"
        )
    }
}

/// Whether the credentials that cetcd hands out give access to the instance's keys. No action returns a password.
fn credentials_suffice(instance: &Instance) -> bool {
    instance.spec.hosting.is_hosted() && client_auth::required_credentials(&instance.spec) != ClientAuth::Password
}

/// A further sentence for a refusal, with the commands that open the keys of the instance `id` and of no other. `None`
/// if `id` is no instance's ID, because other text is not safe in a shell command.
pub(crate) fn how_to_allow_reading(id: &str) -> Option<Text> {
    InstanceId::parse(id)?;
    // The CLI and the console find an instance by listing it.
    let needed =
        cetcd_api::actions().iter().filter(|info| reads_keys(info) || info.name == DescribeEtcdInstances::INFO.name);
    let actions: Vec<String> = needed.map(|info| format!("cetcd:{}", info.name)).collect();
    let statement = json!({ "effect": "allow", "action": actions, "resource": format!("qcs::cetcd:::instance/{id}") });
    let document = json!({ "version": "2.0", "statement": [statement] });

    let write = format!("`echo '{document}' | cetcd access policy write read-{id} -`");
    let attach = format!("`cetcd access policy attach read-{id} USER`");
    Some(text!(
        " To allow reading only this instance's keys, an administrator can run {write} and then {attach}.",
        "如需仅允许读取此实例的键，管理员可先执行 {write}，再执行 {attach}。"
    ))
}

pub(crate) fn from_wire(access: AllowKeys) -> KeyAccess {
    match access {
        AllowKeys::Off => KeyAccess::Off,
        AllowKeys::Read => KeyAccess::Read,
        AllowKeys::Write => KeyAccess::Write,
    }
}

pub(crate) fn to_wire(access: KeyAccess) -> AllowKeys {
    match access {
        KeyAccess::Off => AllowKeys::Off,
        KeyAccess::Read => AllowKeys::Read,
        KeyAccess::Write => AllowKeys::Write,
    }
}
