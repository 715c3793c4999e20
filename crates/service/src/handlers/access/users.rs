//! The handlers for sub-users.

use cetcd_api::{
    Effect, Error, Product,
    actions::{
        AddUser, AddUserRequest, AddUserResponse, DeleteUser, DeleteUserRequest, DeleteUserResponse, GetUser,
        GetUserRequest, GetUserResponse, ListUsers, ListUsersRequest, ListUsersResponse, UpdateUser, UpdateUserRequest,
        UpdateUserResponse,
    },
    refusal,
    structures::SubAccountInfo,
};
use cetcd_core::security::grantor::Grantor;
use cetcd_identity::Resource;
use secrecy::ExposeSecret;

use super::{format_cam_time, parse_uin, to_api_error};
use crate::accounts::{
    keys,
    people::{self, Credential},
    users::{self, UserInfo},
};
use crate::{Context, Handler, Service};

impl Handler<AddUser> for Service {
    async fn handle(&self, context: &Context, request: AddUserRequest) -> Result<AddUserResponse, Error> {
        if request.use_api == Some(1) {
            let everything = Resource::everything(Product::Cam.name(), &context.region, &context.account);
            context.require_effect(Effect::CREATES_KEY_PAIR, &everything)?;
        }
        let (account, remark) = (&context.account, request.remark.unwrap_or_default());
        let made = users::create_user(
            self.account_store(),
            self.entropy.as_ref(),
            account,
            &request.name,
            &remark,
            context.now,
        )
        .await;
        let user = self.refresh_accounts_after(made).await?;
        let key = if request.use_api == Some(1) {
            let made = keys::create_key(
                self.account_store(),
                self.entropy.as_ref(),
                &self.sealer,
                account,
                &user.user,
                context.now,
            )
            .await;
            let key = self.refresh_accounts_after(made).await?;
            self.note_credential(context, Credential::KeyPair { secret_id: key.secret_id.clone() }).await;
            Some(key)
        } else {
            None
        };
        Ok(AddUserResponse {
            uin: parse_uin(&user.user),
            name: user.name,
            secret_id: key.as_ref().map(|key| key.secret_id.clone()),
            secret_key: key.map(|key| key.secret_key.expose_secret().to_owned()),
            uid: parse_uin(&user.user),
        })
    }
}

impl Handler<DeleteUser> for Service {
    async fn handle(&self, context: &Context, request: DeleteUserRequest) -> Result<DeleteUserResponse, Error> {
        let user = self.find_user_by_name(context, &request.name).await?;
        if request.force != Some(1) {
            let keys =
                keys::list_user_keys(self.account_store(), &context.account, &user.user).await.map_err(to_api_error)?;
            if !keys.is_empty() {
                return Err(refusal!(
                    ResourceInUse,
                    "The user `{}` still has key pairs. Delete them first, or set `Force` to 1.",
                    "子用户 `{}` 仍有密钥，请先删除密钥，或将 `Force` 设为 1。",
                    user.name
                ));
            }
        }
        self.refresh_accounts_after(users::delete_user(self.account_store(), &context.account, &user.user).await)
            .await?;
        let is_grantor = |grantor: &Grantor| grantor.user.as_ref() == Some(&user.user);
        let login = people::user_login(&user.user);
        let remaining = self.remaining_access_of_deleted(context, &login, &user.name, is_grantor).await;
        let (remaining_access, remaining_access_count) = remaining.map(|found| (found.listed, found.count)).unzip();
        Ok(DeleteUserResponse { remaining_access, remaining_access_count })
    }
}

impl Handler<GetUser> for Service {
    async fn handle(&self, context: &Context, request: GetUserRequest) -> Result<GetUserResponse, Error> {
        let UserInfo { user, name, remark, .. } = self.find_user_by_name(context, &request.name).await?;
        Ok(GetUserResponse { uin: parse_uin(&user), name, uid: parse_uin(&user), remark, console_login: 0 })
    }
}

impl Handler<UpdateUser> for Service {
    async fn handle(&self, context: &Context, request: UpdateUserRequest) -> Result<UpdateUserResponse, Error> {
        let user = self.find_user_by_name(context, &request.name).await?;
        if let Some(remark) = request.remark {
            let set = users::set_remark(self.account_store(), &context.account, &user.user, &remark).await;
            self.refresh_accounts_after(set).await?;
        }
        Ok(UpdateUserResponse {})
    }
}

impl Handler<ListUsers> for Service {
    async fn handle(&self, context: &Context, _request: ListUsersRequest) -> Result<ListUsersResponse, Error> {
        let all = users::list_users(self.account_store(), &context.account).await.map_err(to_api_error)?;
        let shown = |user: UserInfo| SubAccountInfo {
            uin: parse_uin(&user.user),
            name: user.name,
            uid: parse_uin(&user.user),
            remark: user.remark,
            console_login: 0,
            create_time: format_cam_time(user.created_at),
        };
        Ok(ListUsersResponse { data: Some(all.into_iter().map(shown).collect()) })
    }
}

impl Service {
    async fn find_user_by_name(&self, context: &Context, name: &str) -> Result<UserInfo, Error> {
        let all = users::list_users(self.account_store(), &context.account).await.map_err(to_api_error)?;
        let found = all.into_iter().find(|user| user.name == name);
        found.ok_or_else(|| {
            to_api_error(crate::Error::NoSuchUser { account: context.account.to_string(), user: name.to_owned() })
        })
    }
}
