//! Logins. See `docs/design/reconciler.md#logins`.
//!
//! A login costs the member a password hash, which can take seconds, and the member finishes that hash even if the
//! client has left. So the logins at one member take turns, and each runs in a task of its own. A caller that stops
//! waiting neither cancels the login nor loses its token.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use etcd_client::{AuthenticateResponse, Client};
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};
use tonic::metadata::AsciiMetadataValue;
use zeroize::Zeroizing;

use crate::{
    Address, Result,
    answers::{Failure, FailureKind},
    client::timeout_message,
    member::{Member, Token, TokenSerial},
    session::{Passwords, Session},
};

/// Enough for a bcrypt cost of about 18. etcd's default is 10.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
const INITIAL_BACKOFF: Duration = Duration::from_secs(2);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
/// A login that fails sooner than this has cost the member little, and causes no backoff.
const SLOW_LOGIN: Duration = Duration::from_millis(1500);

/// The logins at one member.
#[derive(Default)]
pub(crate) struct Logins {
    turn: Arc<tokio::sync::Mutex<()>>,
    backoff: Mutex<Backoff>,
}

impl Logins {
    fn backoff(&self) -> MutexGuard<'_, Backoff> {
        self.backoff.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The pause after a slow login that failed.
#[derive(Default)]
struct Backoff {
    until: Option<Instant>,
    /// The number of logins in a row that reached [`LOGIN_TIMEOUT`].
    timeouts: u32,
}

impl Backoff {
    fn is_running(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() < until)
    }

    /// Only a timeout lengthens the pause. A login also fails slowly without a quorum, and must follow soon after the
    /// quorum is back.
    fn record_failure(&mut self, took: Duration) {
        self.timeouts = if took >= LOGIN_TIMEOUT { self.timeouts.saturating_add(1) } else { 0 };
        let pause = INITIAL_BACKOFF.saturating_mul(2_u32.saturating_pow(self.timeouts)).min(MAX_BACKOFF);
        self.until = (took >= SLOW_LOGIN).then(|| Instant::now() + pause);
    }
}

/// The parts of a session that a login's task needs.
struct Authenticator {
    client: Client,
    address: Address,
    member: Arc<Member>,
}

impl Authenticator {
    /// Sends one `Authenticate`. The caller must have the member's turn.
    async fn authenticate(&self, user: &str, password: &str) -> Result<AuthenticateResponse, Failure> {
        let logins = &self.member.logins;
        if logins.backoff().is_running() {
            return Err(login_timed_out(&self.address));
        }

        let began = Instant::now();
        let mut auth = self.client.auth_client();
        let result = match timeout(LOGIN_TIMEOUT, auth.authenticate(user.to_owned(), password.to_owned())).await {
            Ok(reply) => reply.map_err(|error| Failure::new(&self.address, &error)),
            Err(_) => Err(login_timed_out(&self.address)),
        };

        match &result {
            Err(failure) if failure.kind == FailureKind::Unresponsive => {
                logins.backoff().record_failure(began.elapsed());
            }
            _ => *logins.backoff() = Backoff::default(),
        }
        result
    }

    /// Tries the passwords in order, and stores the token.
    async fn replace_token(&self, user: &str, passwords: &Passwords) -> Result<(), Failure> {
        let began = Instant::now();
        let mut last = Ok(());
        for password in passwords.candidates() {
            match self.authenticate(user, &password).await {
                Ok(reply) => {
                    self.member.set_token(Some(self.token_from_reply(&reply)?));
                    return Ok(());
                }
                // Authentication was turned off meanwhile. etcd before 3.5 still rejects an old token.
                Err(refused) if refused.kind == FailureKind::AuthOff => {
                    self.member.set_token(None);
                    return Ok(());
                }
                Err(refused) if refused.kind == FailureKind::WrongPassword => {
                    passwords.mark_wrong(&password);
                    last = Err(refused);
                }
                Err(other) => return Err(other),
            }
        }
        passwords.record_all_refused(began.elapsed());
        last
    }

    fn token_from_reply(&self, reply: &AuthenticateResponse) -> Result<Token, Failure> {
        let invalid = |_| Failure::unresponsive(&self.address, "it returned an invalid token".to_owned());
        let value = reply.token().parse::<AsciiMetadataValue>().map_err(invalid)?;
        Ok(Token { value, cluster_id: reply.header().map_or(0, etcd_client::ResponseHeader::cluster_id) })
    }
}

fn login_timed_out(address: &Address) -> Failure {
    Failure::unresponsive(address, "cetcd's own login timed out, and is retried with backoff".to_owned())
}

/// A member's `--auth-token`.
pub enum TokenKind {
    /// Authentication is off, so the kind cannot be read.
    Unused,
    /// etcd's default.
    Simple,
    /// JWT, with a new token if cetcd has a password.
    Jwt(Option<Zeroizing<String>>),
}

impl Session {
    /// Replaces the token `sent`, with which a request was refused. Does nothing if another caller has replaced it, or
    /// has just had all passwords refused.
    pub(crate) async fn log_in(&self, sent: TokenSerial) -> Result<(), Failure> {
        let authenticator = self.authenticator();
        let user = self.user.clone();
        let passwords = self.passwords.clone();
        self.run_in_turn(Box::pin(async move {
            if authenticator.member.has_newer_token(sent) || !passwords.has_candidate() {
                return Ok(());
            }
            authenticator.replace_token(&user, &passwords).await
        }))
        .await
    }

    /// Logs in as any user, and leaves the session's token unchanged.
    pub(crate) async fn try_login(&self, user: &str, password: &str) -> Result<AuthenticateResponse, Failure> {
        let authenticator = self.authenticator();
        let user = user.to_owned();
        let password = Zeroizing::new(password.to_owned());
        self.run_in_turn(Box::pin(async move { authenticator.authenticate(&user, &password).await })).await
    }

    fn authenticator(&self) -> Authenticator {
        Authenticator {
            client: self.client.clone(),
            address: self.target.address().clone(),
            member: Arc::clone(&self.member),
        }
    }

    /// Runs `login` after the member's earlier logins, and waits for it as long as the member serves reads.
    async fn run_in_turn<T: Send + 'static>(
        &self,
        login: BoxFuture<'static, Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let address = self.target.address();
        let logins = &self.member.logins;
        // Logins that keep timing out must not hold up every observation.
        let has_timed_out = logins.backoff().timeouts > 0;
        let patience = if has_timed_out { self.read_timeout } else { LOGIN_TIMEOUT };

        let finished = async {
            let turn = Arc::clone(&logins.turn).lock_owned().await;
            let task = tokio::spawn(async move {
                let result = login.await;
                drop(turn);
                result
            });
            task.await.unwrap_or_else(|_| Err(Failure::unresponsive(address, "the login was aborted".to_owned())))
        };
        let stopped_serving = Box::pin(self.wait_until_a_read_times_out());
        tokio::select! {
            biased;
            result = timeout(patience, finished) => result.unwrap_or_else(|_| Err(login_timed_out(address))),
            failure = stopped_serving => Err(failure),
        }
    }

    /// Tells a slow login from a member that hangs. A refusal counts as a response, so this needs no token.
    async fn wait_until_a_read_times_out(&self) -> Failure {
        let limit = self.small_read_timeout();
        sleep(self.read_timeout / 3).await;
        while timeout(limit, self.send_quorum_read()).await.is_ok() {
            sleep(self.read_timeout).await;
        }
        Failure::unresponsive(self.target.address(), timeout_message(limit))
    }

    /// Detects which kind of token the member issues.
    pub(crate) async fn detect_token_kind(&self) -> Result<TokenKind> {
        let Some(login) = self.target.external.as_ref().and_then(|access| access.login.as_ref()) else {
            return self.detect_token_kind_without_login().await;
        };
        match self.try_login(&login.user, &login.password).await {
            Ok(reply) if reply.token().split('.').count() == 3 => {
                Ok(TokenKind::Jwt(Some(Zeroizing::new(reply.token().to_owned()))))
            }
            Ok(_) => Ok(TokenKind::Simple),
            Err(failure) if failure.kind == FailureKind::AuthOff => Ok(TokenKind::Unused),
            Err(failure) => Err(failure.into()),
        }
    }

    /// Detects the kind of token by sending invalid ones.
    ///
    /// A simple token ends in a Raft index, and a member waits for that index before it checks the token. A JWT member
    /// rejects the same text at once. The second request shows that the member is not just slow.
    async fn detect_token_kind_without_login(&self) -> Result<TokenKind> {
        if !self.auth_enabled().await? {
            return Ok(TokenKind::Unused);
        }
        let with_index = self.rejects_token("cetcd-checks-the-kind-of-token.2147483647000", self.read_timeout * 2);
        let without = self.rejects_token("cetcd-checks-the-kind-of-token", self.read_timeout);
        match futures::try_join!(with_index, without)? {
            (true, _) => Ok(TokenKind::Jwt(None)),
            (false, true) => Ok(TokenKind::Simple),
            (false, false) => {
                Err(Failure::unresponsive(self.target.address(), timeout_message(self.read_timeout)).into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pause_after(backoff: &mut Backoff, took: Duration) -> u64 {
        let now = Instant::now();
        backoff.record_failure(took);
        backoff.until.map_or(0, |until| until.duration_since(now).as_secs())
    }

    #[test]
    fn only_timeouts_lengthen_the_pause() {
        let mut backoff = Backoff::default();
        let pauses = [0, 7, 7, 30, 30, 30, 30, 30, 7].map(|took| pause_after(&mut backoff, Duration::from_secs(took)));
        assert_eq!(pauses, [0, 2, 2, 4, 8, 16, 32, 60, 2]);
    }
}
