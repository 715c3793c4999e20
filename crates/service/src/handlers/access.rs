//! The handlers of CAM and STS: users, keys, policies and the caller's identity. Every change applies to the next
//! request.

mod device;
mod groups;
mod keys;
mod permissions;
mod policies;
mod remaining;
mod review;
mod roles;
mod sign_in;
mod sign_out;
mod sts;
mod test;
mod users;
mod web_identity;

use cetcd_api::{Code, Error, Text};
use cetcd_store::Store;
use jiff::Timestamp;

use crate::{Context, Service, changes::commit::store_error};

/// The default page size.
const DEFAULT_PAGE_SIZE: u64 = 20;

impl Service {
    fn account_store(&self) -> &dyn Store {
        self.store.as_ref()
    }

    /// Returns the outcome of a change after reloading the accounts, so that it applies to the next request.
    async fn refresh_accounts_after<T>(&self, outcome: Result<T, crate::Error>) -> Result<T, Error> {
        let outcome = outcome.map_err(to_api_error)?;
        // The change is stored, and the watch will deliver it. A failed reload only delays it briefly.
        if let Err(error) = self.accounts.refresh().await {
            tracing::warn!(%error, "saved an account change but could not reload the accounts; the change may take effect late");
        }
        Ok(outcome)
    }
}

/// Converts an error of the accounts into an API error.
fn to_api_error(error: crate::Error) -> Error {
    use crate::Error as Failed;
    let (code, zh) = match &error {
        Failed::Store(error) => return store_error("read or write the accounts", error),
        Failed::Policy(error) => return Error::new(Code::InvalidParameterValue, error.text()),
        Failed::NoSuchAccount { account } => (Code::ResourceNotFound, format!("账号 `{account}` 不存在")),
        Failed::NoSuchUser { user, .. } => (Code::ResourceNotFound, format!("子用户 `{user}` 不存在")),
        Failed::NoSuchRole { role } => (Code::ResourceNotFound, format!("角色 `{role}` 不存在")),
        Failed::NoSuchGroup { id } => (Code::ResourceNotFound, format!("用户组 `{id}` 不存在")),
        Failed::NoSuchPolicy { id, .. } => (Code::ResourceNotFound, format!("策略 `{id}` 不存在")),
        Failed::NoSuchKey { secret_id } => (Code::ResourceNotFound, format!("密钥 `{secret_id}` 不存在")),
        Failed::PresetPolicy { name } => {
            (Code::OperationDenied, format!("`{name}` 是预设策略，不能修改，请创建自定义策略"))
        }
        Failed::NameTaken { name, .. } => (Code::ResourceInUse, format!("名称 `{name}` 已被使用，请更换名称")),
        Failed::TooMany { most, .. } => (Code::LimitExceeded, format!("数量已达上限 {most}，请先移除一个")),
        Failed::TooManyKeys { user, .. } => {
            (Code::LimitExceeded, format!("子用户 `{user}` 的密钥已达两个的上限，请先删除一个"))
        }
        Failed::LastRootKey { account } => (
            Code::OperationDenied,
            format!(
                "这是主账号唯一启用的密钥，禁用或删除后主账号将无法登录。如需更换已泄露的密钥，请先执行 `cetcd api call CreateAccessKey`，或在服务器上执行 `cetcd account key create --user {account}` 创建新密钥，改用新密钥（包括更新 credentials.env）后再重试。如果主账号还有一对已禁用的密钥，请先将其删除"
            ),
        ),
        Failed::Conflict => (Code::ResourceInUse, "该变更与其他并发变更冲突，请重试".to_owned()),
        _ => {
            tracing::error!(%error, "an account operation failed");
            return Error::internal();
        }
    };
    let english = error.to_string();
    let mut letters = english.chars();
    let first = letters.next().map_or_default(|first| first.to_uppercase().to_string());
    Error::new(code, Text::new(format!("{first}{}.", letters.as_str()), format!("{zh}。")))
}

/// A time as CAM writes it, in UTC.
fn format_cam_time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Parses the number of an account or a user. Every such number fits in 64 bits.
fn parse_uin(number: &str) -> u64 {
    number.parse().unwrap_or_default()
}

/// The user that a request names, or else the caller.
fn target_user(context: &Context, uin: Option<u64>) -> String {
    uin.map_or_else(|| context.user.to_string(), |uin| uin.to_string())
}

/// Returns the total length of a list, and the requested page of it.
fn paginate<T>(all: Vec<T>, page: Option<u64>, length: Option<u64>) -> (u64, Vec<T>) {
    let (page, length) = (page.unwrap_or(1), length.unwrap_or(DEFAULT_PAGE_SIZE));
    let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let total = all.len() as u64;
    let skipped = page.saturating_sub(1).saturating_mul(length);
    (total, all.into_iter().skip(number(skipped)).take(number(length)).collect())
}
