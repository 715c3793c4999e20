//! The handlers for the key pairs of an account's users.

use cetcd_api::{
    Error,
    actions::{
        CreateAccessKey, CreateAccessKeyRequest, CreateAccessKeyResponse, DeleteAccessKey, DeleteAccessKeyRequest,
        DeleteAccessKeyResponse, GetSecurityLastUsed, GetSecurityLastUsedRequest, GetSecurityLastUsedResponse,
        ListAccessKeys, ListAccessKeysRequest, ListAccessKeysResponse, UpdateAccessKey, UpdateAccessKeyRequest,
        UpdateAccessKeyResponse,
    },
    refusal,
    structures::{AccessKey, AccessKeyDetail, SecretIdLastUsed},
};
use secrecy::ExposeSecret;

use super::{format_cam_time, target_user, to_api_error};
use crate::accounts::{KeyInfo, keys, last_used::last_used, people::Credential};
use crate::{Context, Handler, Service};

const ACTIVE: &str = "Active";

impl Handler<CreateAccessKey> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: CreateAccessKeyRequest,
    ) -> Result<CreateAccessKeyResponse, Error> {
        let user = target_user(context, request.target_uin);
        protect_root_keys(context, &user)?;
        let made = keys::create_key(
            self.account_store(),
            self.entropy.as_ref(),
            &self.sealer,
            &context.account,
            &user,
            context.now,
        )
        .await;
        let key = self.refresh_accounts_after(made).await?;
        self.note_credential(context, Credential::KeyPair { secret_id: key.secret_id.clone() }).await;
        Ok(CreateAccessKeyResponse {
            access_key: AccessKeyDetail {
                access_key_id: key.secret_id,
                secret_access_key: key.secret_key.expose_secret().to_owned(),
                status: ACTIVE.to_owned(),
                create_time: format_cam_time(context.now),
            },
        })
    }
}

impl Handler<DeleteAccessKey> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteAccessKeyRequest,
    ) -> Result<DeleteAccessKeyResponse, Error> {
        let key = self.find_key_to_change(context, request.target_uin, &request.access_key_id).await?;
        self.refresh_accounts_after(keys::delete_key(self.account_store(), &key.secret_id).await).await?;
        Ok(DeleteAccessKeyResponse {})
    }
}

impl Handler<UpdateAccessKey> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: UpdateAccessKeyRequest,
    ) -> Result<UpdateAccessKeyResponse, Error> {
        let key = self.find_key_to_change(context, request.target_uin, &request.access_key_id).await?;
        self.refresh_accounts_after(
            keys::set_enabled(self.account_store(), &key.secret_id, request.status == ACTIVE).await,
        )
        .await?;
        Ok(UpdateAccessKeyResponse {})
    }
}

impl Handler<ListAccessKeys> for Service {
    async fn handle(&self, context: &Context, request: ListAccessKeysRequest) -> Result<ListAccessKeysResponse, Error> {
        let user = target_user(context, request.target_uin);
        let all = keys::list_user_keys(self.account_store(), &context.account, &user).await.map_err(to_api_error)?;
        let shown = |key: KeyInfo| AccessKey {
            access_key_id: key.secret_id,
            status: if key.enabled { ACTIVE } else { "Inactive" }.to_owned(),
            create_time: format_cam_time(key.created_at),
        };
        Ok(ListAccessKeysResponse { access_keys: Some(all.into_iter().map(shown).collect()) })
    }
}

impl Handler<GetSecurityLastUsed> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: GetSecurityLastUsedRequest,
    ) -> Result<GetSecurityLastUsedResponse, Error> {
        let known = keys::list_keys(self.account_store()).await.map_err(to_api_error)?;
        let mut rows = Vec::new();
        for secret_id in request.secret_id_list {
            if !known.iter().any(|key| key.secret_id == secret_id && *key.account == *context.account) {
                return Err(to_api_error(crate::Error::NoSuchKey { secret_id }));
            }
            let at = last_used(self.account_store(), &secret_id).await.map_err(to_api_error)?;
            rows.push(SecretIdLastUsed {
                secret_id,
                last_used_date: at.map_or_default(|at| at.strftime("%Y-%m-%d").to_string()),
                last_secret_used_date: at.and_then(|at| u64::try_from(at.as_second()).ok()).unwrap_or_default(),
            });
        }
        Ok(GetSecurityLastUsedResponse { secret_id_last_used_rows: Some(rows) })
    }
}

impl Service {
    /// Finds the key pair to change among those of the user that the request names.
    async fn find_key_to_change(&self, context: &Context, uin: Option<u64>, secret_id: &str) -> Result<KeyInfo, Error> {
        let user = target_user(context, uin);
        protect_root_keys(context, &user)?;
        let all = keys::list_user_keys(self.account_store(), &context.account, &user).await.map_err(to_api_error)?;
        let found = all.into_iter().find(|key| key.secret_id == secret_id);
        found.ok_or_else(|| to_api_error(crate::Error::NoSuchKey { secret_id: secret_id.to_owned() }))
    }
}

/// Only the root user may change its own key pairs, and not with a temporary one. Anyone who could create such a key
/// could do everything, whatever their policies say.
fn protect_root_keys(context: &Context, user: &str) -> Result<(), Error> {
    if *user != *context.account || context.access.is_root() {
        return Ok(());
    }
    Err(refusal!(
        OperationDenied,
        "Only the root user can change the root user's key pairs. Sign in with one of them, not with temporary credentials or a sign-in link.",
        "主账号的密钥只能由主账号自行管理。请使用主账号的长期密钥登录，而非临时密钥或登录链接。"
    ))
}
