//! Signs out a person from an identity provider, and keeps the records that this needs.

use std::{collections::BTreeSet, time::Duration};

use cetcd_api::{
    Error, Text,
    actions::{SignOutWebIdentity, SignOutWebIdentityRequest, SignOutWebIdentityResponse},
    refusal, text,
};
use cetcd_core::security::grantor::Grantor;

use super::to_api_error;
use crate::accounts::people::{self, Credential, Password, Person};
use crate::{Context, Handler, Service, dry_run};

/// How long a response waits for a person's record to be written.
const PERSON_RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// The most identities that an error names.
const MAX_LISTED_NAMES: usize = 10;

impl Handler<SignOutWebIdentity> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: SignOutWebIdentityRequest,
    ) -> Result<SignOutWebIdentityResponse, Error> {
        let all = people::list(self.account_store(), &context.account).await.map_err(to_api_error)?;
        let person = find_person(&all, request.name.trim())?;

        let id = self.entropy.number_in_range(1..1 << 52);
        self.refresh_accounts_after(
            people::sign_out(self.account_store(), &context.account, &person, id, context.now).await,
        )
        .await?;

        // An earlier release recorded only the role, so any of its sessions from a provider may have been this person.
        let is_grantor = |grantor: &Grantor| match &grantor.login {
            Some(login) => *login == person.login,
            None => grantor.user.is_none(),
        };
        let remaining = self.remaining_access(context, &person, is_grantor).await;
        Ok(SignOutWebIdentityResponse {
            known: all.contains(&person),
            login_name: person.names.first().cloned(),
            login: person.login,
            remaining_access_count: remaining.as_ref().map(|remaining| remaining.count),
            remaining_access: remaining.map(|remaining| remaining.listed),
        })
    }
}

impl Service {
    /// The scope and the login of each record that lists the caller's credentials: the person from an identity provider,
    /// the role and the sub-user. The account's root user has none.
    fn caller_records(&self, context: &Context) -> Vec<(String, String)> {
        let Grantor { user, role, login, .. } = self.grantor(context);
        let user = user.filter(|user| *user != *context.account).map(|user| people::user_login(&user));
        let local = user.into_iter().chain(role.map(people::role_login));

        let local = local.map(|login| (people::local_scope(&context.account), login));
        login.map(|login| (context.account.to_string(), login)).into_iter().chain(local).collect()
    }

    /// Records that the caller received `credential`.
    pub(crate) async fn note_credential(&self, context: &Context, credential: Credential) {
        for (scope, login) in self.caller_records(context) {
            self.update_person(&scope, &login, |person| person.note_credential(&credential)).await;
        }
    }

    /// Records that the caller has chosen a password.
    pub(crate) async fn note_password(&self, context: &Context, password: &Password) {
        for (scope, login) in self.caller_records(context) {
            self.update_person(&scope, &login, |person| person.note_password(password)).await;
        }
    }

    /// Removes a replaced or deleted password from the records of others, because they no longer know it. If that
    /// fails, a later sign-out still lists the password.
    pub(crate) async fn forget_password(&self, context: &Context, password: &Password) {
        let own = self.caller_records(context);
        for scope in [context.account.to_string(), people::local_scope(&context.account)] {
            let all = self.with_timeout(PERSON_RECORD_TIMEOUT, people::list(self.account_store(), &scope)).await;
            let all = all.and_then(Result::ok).unwrap_or_default();

            let is_caller = |person: &Person| own.iter().any(|one| (&one.0, &one.1) == (&scope, &person.login));
            for person in all.iter().filter(|person| person.passwords.contains(password) && !is_caller(person)) {
                let forget = |person: &mut Person| person.passwords.retain(|known| known != password);
                self.update_person(&scope, &person.login, forget).await;
            }
        }
    }

    /// A failure is only logged, because people must be able to sign in and work while the store is full.
    pub(super) async fn update_person(&self, account: &str, login: &str, edit: impl Fn(&mut Person) + Send + Sync) {
        if dry_run::is_active() {
            return;
        }

        let error = match self
            .with_timeout(PERSON_RECORD_TIMEOUT, people::update(self.account_store(), account, login, edit))
            .await
        {
            Some(Ok(())) => return,
            Some(Err(error)) => error.to_string(),
            None => "the metadata store did not respond in time".to_owned(),
        };
        tracing::warn!(?login, error, "cannot record a person's name or credential; only the audit log will show it");
    }
}

/// Finds the person with this name. The full form `oidc/PROVIDER/SUBJECT` works without a record, because a session may
/// be older than the records.
fn find_person(all: &[Person], name: &str) -> Result<Person, Error> {
    if let Some(login) = name.strip_prefix("oidc/").filter(|login| login.contains('/')) {
        let known = all.iter().find(|person| person.login == login);
        return Ok(known.cloned().unwrap_or_else(|| Person::new(login)));
    }

    let matching: Vec<&Person> = all.iter().filter(|person| person.matches_name(name)).collect();
    match matching.as_slice() {
        [] => Err(unknown_person_error(all, name)),
        [only] => Ok(Person::clone(only)),
        several => {
            let logins = quoted_name_list(several.iter().map(|person| format!("oidc/{}", person.login)));
            Err(refusal!(
                InvalidParameterValue,
                "Several identities have used the name `{name}`, so nobody was signed out. Name one of them: {logins}.",
                "有多个身份使用过名称 `{name}`，因此未强制任何人退出。请指定其中之一：{logins}。"
            ))
        }
    }
}

fn unknown_person_error(all: &[Person], name: &str) -> Error {
    let part = name.split('@').next().unwrap_or(name).to_lowercase();
    let names = all.iter().filter_map(|person| person.names.first());
    let similar = quoted_name_list(names.filter(|known| known.to_lowercase().contains(&part)).cloned());
    let hint = if similar.is_empty() {
        Text::default()
    } else {
        text!(" Similar names: {similar}.", "相近的名称：{similar}。")
    };

    refusal!(
        ResourceNotFound,
        [hint],
        "This account has no record of `{name}` signing in through an identity provider.{hint} Use the name or `oidc/PROVIDER/SUBJECT` from the audit log. For a sub-user, disable its key pairs or delete it.",
        "本账号没有 `{name}` 通过身份提供商登录的记录。{hint}请使用审计日志中的名称或 `oidc/PROVIDER/SUBJECT`。如果是子用户，请禁用其密钥对或将其删除。"
    )
}

fn quoted_name_list(names: impl Iterator<Item = String>) -> String {
    let distinct: BTreeSet<String> = names.collect();
    distinct.iter().take(MAX_LISTED_NAMES).map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}
