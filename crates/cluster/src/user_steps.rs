//! Applies the changes that give a restored cluster the users of the replaced one.

use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_core::effects::user_step::{Plain, UserStep};
use etcd_client::UserAddOptions;

use crate::{
    Result,
    answers::FailureKind,
    messages::SetPasswordHash,
    session::{Session, WRITE_TIMEOUT},
    users::{Permission, Role},
};

impl Session {
    pub async fn apply_user_step(&self, step: &UserStep) -> Result<()> {
        match step {
            UserStep::DeleteUser(name) => self.delete_user(name).await,
            UserStep::DeleteRole(name) => self.delete_role(name).await,
            UserStep::SetRole { name, permissions } => {
                let permissions = permissions.iter().map(Permission::from).collect();
                self.set_role(&Role { name: name.clone(), permissions }).await
            }
            UserStep::AddUser { name, password } => self.add_user(name, password.as_ref()).await,
            UserStep::SetPassword { name, password } => self.change_password(name, &password.0).await,
            UserStep::SetHash { name, hash } => {
                let request = SetPasswordHash { name: name.clone(), base64: STANDARD.encode(&hash.0) };
                Ok(self.call_large(request).await.map(|_| ())?)
            }
            UserStep::SetRoles { name, roles } => {
                let present = self.roles_of(name).await?.unwrap_or_default();
                self.replace_roles(name, &present, roles).await
            }
            UserStep::EnableAuth => self.enable_auth().await,
        }
    }

    async fn add_user(&self, name: &str, password: Option<&Plain>) -> Result<()> {
        let add = || async {
            let options = password.is_none().then(|| UserAddOptions::new().with_no_pwd());
            self.client.auth_client().user_add(name, password.map_or("", |password| &password.0), options).await
        };
        match self.call(WRITE_TIMEOUT, add).await {
            // An earlier attempt may have succeeded although its response was lost.
            Err(failure) if failure.kind != FailureKind::UserTaken => Err(failure.into()),
            _ => Ok(()),
        }
    }
}
