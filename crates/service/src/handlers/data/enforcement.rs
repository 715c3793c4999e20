//! Refuses to hand out limited access whose limits etcd would not enforce, unless the caller has chosen that.

use cetcd_api::{
    Code, Effect, Error, Text,
    actions::{ModifyEtcdAttribute, ModifyEtcdAttributeRequest},
    refusal,
    structures::EtcdPermissionBypass,
    text,
};
use cetcd_core::{Instance, base::shell::quote, security::users::ROOT};

use crate::{Context, Service, dry_run, handlers::instances::client_auth::check_password};

const RANDOM_PASSWORD_CHARS: usize = 32;
/// Limits for a list of names in a message.
pub(crate) const MAX_LISTED_NAMES: usize = 20;
const MAX_NAME_CHARS: usize = 64;

/// The parameters that IssueEtcdCertificate and GrantEtcdAccess share.
pub(crate) struct Choices {
    pub enables_auth: bool,
    pub leaves_auth_off: bool,
    pub accepts_bypass: bool,
    pub root_password: Option<String>,
}

impl Choices {
    /// Refuses choices that contradict each other, or that the caller may not make.
    pub fn check(&self, context: &Context, id: &str) -> Result<(), Error> {
        let resource = context.instance_resource(id);
        if let Some(password) = &self.root_password {
            context.require_effect(Effect::SETS_ROOT_PASSWORD, &resource)?;
            check_password(password, "RootPassword")?;
        }
        match (self.enables_auth, self.leaves_auth_off) {
            (true, true) => Err(Error::mutually_exclusive("EnableAuth", "EnableAuthLater")),
            (true, false) => context.require_effect(Effect::ENABLES_AUTH, &resource),
            (false, _) if self.root_password.is_some() => Err(Error::missing_parameter("EnableAuth")),
            (false, _) => Ok(()),
        }
    }
}

impl Service {
    /// Names every choice that is missing before the limited user `name` gets access. `is_auth_on` is `None` if that is
    /// unknown.
    pub(crate) fn require_enforcement(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
        is_auth_on: Option<bool>,
        choices: &Choices,
    ) -> Result<(), Error> {
        let id = &instance.id;
        let name = name_list(&[name]);
        let mut risks = Vec::new();
        if is_auth_on != Some(true) && !choices.enables_auth && !choices.leaves_auth_off {
            let state = if is_auth_on.is_some() {
                text!("Authentication is off for `{id}`", "实例 `{id}` 未开启认证")
            } else {
                text!(
                    "No member of `{id}` responds, and its authentication may be off",
                    "实例 `{id}` 没有成员响应，其认证可能未开启"
                )
            };
            risks.push(text!(
                [state],
                "{state}, so {name} could read, write and delete every key. Set `EnableAuth` to turn it on, or `EnableAuthLater` if you will run `cetcd auth enable {id}` once every client has its user.",
                "{state}，因此 {name} 可以读取、写入和删除所有键。请设置 `EnableAuth` 以开启认证；如果打算在所有客户端都有各自的用户之后再执行 `cetcd auth enable {id}`，请设置 `EnableAuthLater`。"
            ));
        }
        if let Some(bypass) = self.permission_bypass(context, instance).filter(|_| !choices.accepts_bypass) {
            let EtcdPermissionBypass { version, fixed_version, advice } = bypass;
            risks.push(text!(
                "etcd {version} has a known bug that lets {name} bypass its permissions. It is fixed in {fixed_version}. {advice} To accept the risk instead, set `AcceptBypass`.",
                "etcd {version} 存在已知缺陷，{name} 可以借此绕过权限。该缺陷已在 {fixed_version} 中修复。{advice}如需接受此风险，请设置 `AcceptBypass`。"
            ));
        }

        let join = |all: Text, next: Text| Text::new(format!("{} {}", all.en, next.en), all.zh + &next.zh);
        let Some(risks) = risks.into_iter().reduce(join) else { return Ok(()) };
        Err(Error::new(Code::OperationDenied, join(risks, text!("Nothing was changed.", "未做任何修改。"))))
    }

    /// The checked request that turns on authentication, if that was chosen and is needed.
    pub(crate) async fn prepare_enabling_auth(
        &self,
        context: &Context,
        instance: &Instance,
        choices: &Choices,
    ) -> Result<Option<ModifyEtcdAttributeRequest>, Error> {
        if !choices.enables_auth || self.auth_is_on(instance).await == Some(true) {
            return Ok(None);
        }
        let mut password = choices.root_password.clone();
        if password.is_none() && instance.spec.cluster.auth.password_generation == 0 {
            // Somebody else created root, and may rely on its password.
            if self.roles_of_user(instance, ROOT).await?.is_some() {
                return Err(refusal!(
                    OperationDenied,
                    "cetcd does not know the password of root, which it needs to turn on authentication. Pass it with `RootPassword`. Nothing was changed.",
                    "cetcd 不知道 root 的密码，而开启认证需要该密码。请通过 `RootPassword` 提供。未做任何修改。"
                ));
            }
            password = Some(self.entropy.alphanumeric(RANDOM_PASSWORD_CHARS));
        }

        let instance_id = instance.id.to_string();
        let request =
            ModifyEtcdAttributeRequest { instance_id, enable_auth: Some(true), password, ..Default::default() };
        dry_run::require_accepted(self.enable_auth(context, Some(request.clone()))).await?;
        Ok(Some(request))
    }

    /// Sends the result of [`Self::prepare_enabling_auth`].
    pub(crate) async fn enable_auth(
        &self,
        context: &Context,
        request: Option<ModifyEtcdAttributeRequest>,
    ) -> Result<(), Error> {
        let Some(request) = request else { return Ok(()) };
        self.run_internal_action::<ModifyEtcdAttribute>(context, request).await.map(drop)
    }
}

/// Lists names of users or roles in a message. They may have been chosen with etcdctl, so they are cut and quoted.
pub(crate) fn name_list(names: &[impl AsRef<str>]) -> String {
    let printable = |name: &str| {
        let plain = name.chars().filter(|one| !one.is_control() && *one != '`');
        quote(&plain.take(MAX_NAME_CHARS).collect::<String>())
    };
    let mut listed: Vec<String> = names.iter().take(MAX_LISTED_NAMES).map(|name| printable(name.as_ref())).collect();
    if names.len() > listed.len() {
        listed.push(format!("… (+{})", names.len() - listed.len()));
    }
    listed.join(", ")
}
