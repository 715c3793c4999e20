//! Who may read and change keys: the setting `console.keys`, and the owner's choice for an attached cluster.

use cetcd_api::{
    Action, Code, Effect, Error,
    actions::{
        DescribeEtcdCredentials, DescribeEtcdUndo, ModifyEtcdKeyAccess, ModifyEtcdKeyAccessRequest,
        ModifyEtcdKeyAccessResponse, UndoEtcdKeys,
    },
    values::AllowKeys,
};
use cetcd_store::{Compare, Txn, records};

use crate::{Context, Handler, KeyAccess, Service, states::refusal::only_for_external};

impl Handler<ModifyEtcdKeyAccess> for Service {
    /// No task or pause delays this, because taking access back must work at once.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdKeyAccessRequest,
    ) -> Result<ModifyEtcdKeyAccessResponse, Error> {
        let (id, chosen) = (&request.instance_id, from_wire(request.allow_keys));
        if chosen > KeyAccess::Off {
            context.require_effect(Effect::GIVES_DATA_ACCESS, &context.instance(id))?;
        }
        self.retry(id, || async {
            let _alone = self.queues.enter(id).await;
            let stored = self.stored(context, id).await?;
            let mut instance = stored.value;
            if instance.spec.attachment().is_none() {
                return Err(only_for_external(&instance.id, ModifyEtcdKeyAccess::INFO.name));
            }
            if instance.spec.meta.allowed_keys.replace(chosen) == Some(chosen) {
                return self.require_view(stored.revision).await.map(Some);
            }
            let txn = Txn::new()
                .when(Compare::mod_revision(records::instance_key(&instance.id), stored.revision))
                .then(records::put_instance(&instance));
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await?;
        let in_effect = KeyAccess::combined(self.key_access, Some(chosen)).unwrap_or(chosen);
        Ok(ModifyEtcdKeyAccessResponse { key_access: to_wire(in_effect) })
    }
}

impl Service {
    /// The caller's access to the keys of the instance `id`. If neither the setting nor the owner decides, a root user
    /// gets the access that it could get anyway by downloading the instance's credentials.
    pub(crate) fn key_access_to(&self, context: &Context, id: &str) -> KeyAccess {
        let instance = self.find(context, id);
        let chosen = instance.as_ref().and_then(|instance| instance.spec.allowed_keys());
        KeyAccess::combined(self.key_access, chosen).unwrap_or_else(|| {
            let has_credentials = instance.is_some_and(|instance| {
                let cluster = &instance.spec.cluster;
                // No action returns the password.
                let needs_password = cluster.auth.enabled == Some(true) && !cluster.security.client_cert_auth;
                instance.spec.hosting.is_hosted() && !needs_password
            });
            let may_download = context.may_call(DescribeEtcdCredentials::INFO, &context.instance(id));
            if context.user == context.account && has_credentials && may_download {
                KeyAccess::Write
            } else {
                KeyAccess::Off
            }
        })
    }

    /// Requires this access to the keys of the instance `id`. A refusal names the step that allows it.
    pub(crate) fn require_key_access(&self, context: &Context, id: &str, needed: KeyAccess) -> Result<(), Error> {
        if self.key_access_to(context, id) >= needed {
            return Ok(());
        }
        let (english, chinese) =
            if needed == KeyAccess::Write { ("Changing", "修改") } else { ("Reading", "读取") };
        let setting = format!("`console.keys = \"{}\"`", to_wire(needed));
        let [english, chinese] = if self.key_access.is_some_and(|ceiling| ceiling < needed) {
            [
                format!(
                    "{english} keys is turned off on this server. To turn it on, set {setting} in the server settings."
                ),
                format!("此服务器未开启键的{chinese}。如需开启，请在服务配置中设置 {setting}。"),
            ]
        } else if self.find(context, id).is_some_and(|instance| instance.spec.attachment().is_some()) {
            // An undo starts with a preview, which only reads. One command should allow all of it.
            let undo = [DescribeEtcdUndo::INFO.name, UndoEtcdKeys::INFO.name];
            let is_undo = context.action.is_some_and(|action| undo.contains(&action.name));
            let wanted = if is_undo { self.key_access.unwrap_or(KeyAccess::Write) } else { needed };
            let command = format!("`cetcd settings {id} --allow-keys {}`", to_wire(wanted));
            [
                format!(
                    "{english} the keys of this attached cluster is not allowed. To allow it, run {command}, or change the instance's configuration in the console."
                ),
                format!("尚未允许{chinese}此接入集群的键。如需允许，请执行 {command}，或在控制台中修改该实例的配置。"),
            ]
        } else {
            [
                format!(
                    "{english} keys is limited to the root user, and to hosted instances that need no password. To allow more, set {setting} in the server settings."
                ),
                format!("仅主账号可以{chinese}键，且仅限无需密码的托管实例。如需放开，请在服务配置中设置 {setting}。"),
            ]
        };
        Err(Error::new(Code::UnauthorizedOperation, english, chinese))
    }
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
