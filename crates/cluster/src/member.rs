//! What the client remembers about a member, whichever connection it uses: the token, the logins and recent failures.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use cetcd_core::InstanceId;
use tonic::metadata::AsciiMetadataValue;

use crate::{Target, login::Logins, target::ConnectionKey};

/// How long a member that has failed is tried after the others.
const TRIED_LAST_FOR: Duration = Duration::from_secs(10);
/// The token is dropped after this many timeouts in a row. A simple token contains a Raft index, and a member whose log
/// is shorter waits for that index instead of rejecting the token.
const TIMEOUTS_TO_DROP_TOKEN: u32 = 2;
/// If a token this young lacks a permission, another login would not help.
const FRESH_TOKEN_AGE: Duration = Duration::from_secs(10);

/// The result of a login. It has no `Debug`, because it is a secret.
#[derive(Clone)]
pub(crate) struct Token {
    pub value: AsciiMetadataValue,
    /// The cluster that issued it, or 0 if that is unknown.
    pub cluster_id: u64,
}

/// Counts the tokens that a member has had. A request reads it before it is sent, so that its failure does not affect a
/// later token.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TokenSerial(u64);

/// The state that all connections to one member share.
#[derive(Default)]
pub(crate) struct Member {
    pub logins: Arc<Logins>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The token, and when it was obtained.
    token: Option<(Token, Instant)>,
    serial: TokenSerial,
    /// The number of timeouts in a row with this token, and the time of the last.
    timeouts: Option<(u32, Instant)>,
    failed_at: Option<Instant>,
    was_last_probe_clear: bool,
}

impl Member {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a state with a token of its own, whose logins still take turns with this member's.
    pub fn for_another_user(&self) -> Self {
        Self { logins: Arc::clone(&self.logins), state: Mutex::default() }
    }

    pub fn token(&self) -> Option<Token> {
        self.state().token.as_ref().map(|(token, _)| token.clone())
    }

    pub fn token_serial(&self) -> TokenSerial {
        self.state().serial
    }

    pub fn set_token(&self, token: Option<Token>) {
        let mut state = self.state();
        state.token = token.map(|token| (token, Instant::now()));
        state.serial.0 += 1;
        state.timeouts = None;
    }

    /// Whether a login has succeeded since a request was sent with the token `sent`.
    pub fn has_newer_token(&self, sent: TokenSerial) -> bool {
        let state = self.state();
        state.serial != sent && state.token.is_some()
    }

    /// Whether `sent` is the present token, and has just been obtained.
    pub fn is_token_fresh(&self, sent: TokenSerial) -> bool {
        let state = self.state();
        state.serial == sent && state.token.as_ref().is_some_and(|(_, at)| at.elapsed() < FRESH_TOKEN_AGE)
    }

    /// Drops the token that the member has rejected, unless it was replaced meanwhile.
    pub fn drop_rejected_token(&self, sent: TokenSerial) {
        let mut state = self.state();
        if state.serial == sent {
            state.token = None;
        }
    }

    /// Drops the token if it comes from another cluster than the one that the member reports.
    pub fn record_cluster(&self, cluster_id: u64) {
        self.state().token.take_if(|(token, _)| token.cluster_id != 0 && token.cluster_id != cluster_id);
    }

    /// Records the timeout of a request that `began` then. Concurrent requests count as one.
    pub fn record_timeout(&self, began: Instant) {
        let mut state = self.state();
        let Some((_, obtained_at)) = state.token else { return };
        let (earlier, last) = state.timeouts.unwrap_or((0, obtained_at));
        if began < last {
            return;
        }

        state.timeouts = Some((earlier + 1, Instant::now()));
        if earlier + 1 >= TIMEOUTS_TO_DROP_TOKEN {
            state.token = None;
        }
    }

    pub fn record_failure(&self) {
        let mut state = self.state();
        state.failed_at = Some(Instant::now());
        state.was_last_probe_clear = false;
    }

    /// Only a health check ends a series of timeouts, because etcd ignores the token of some other requests.
    pub fn record_passed_probe(&self, is_clear: bool) {
        let mut state = self.state();
        state.timeouts = None;
        state.was_last_probe_clear = is_clear;
    }

    pub fn was_last_probe_clear(&self) -> bool {
        self.state().was_last_probe_clear
    }

    fn recent_failure(&self) -> Option<Instant> {
        self.state().failed_at.filter(|at| at.elapsed() < TRIED_LAST_FOR)
    }
}

/// The state of every member that was contacted.
#[derive(Default)]
pub(crate) struct Members(Mutex<HashMap<ConnectionKey, (Target, Arc<Member>)>>);

impl Members {
    fn all(&self) -> MutexGuard<'_, HashMap<ConnectionKey, (Target, Arc<Member>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the member's state. It starts anew if the address now belongs to another instance or login.
    pub fn get(&self, target: &Target) -> Arc<Member> {
        let mut all = self.all();
        if let Some((known, member)) = all.get(&target.connection_key())
            && known.instance == target.instance
            && known.external == target.external
        {
            return Arc::clone(member);
        }

        let member = Arc::new(Member::default());
        all.insert(target.connection_key(), (target.clone(), Arc::clone(&member)));
        member
    }

    /// Moves the members that have just failed to the end, with the latest failure last. The others keep their order.
    pub fn failed_last<'a>(&self, targets: &'a [Target]) -> Vec<&'a Target> {
        let mut ordered: Vec<&Target> = targets.iter().collect();
        ordered.sort_by_cached_key(|target| self.get(target).recent_failure());
        ordered
    }

    pub fn drop_tokens(&self, instance: &InstanceId) {
        for (target, member) in self.all().values() {
            if target.instance == *instance {
                member.set_token(None);
            }
        }
    }

    pub fn forget(&self, instance: &InstanceId) {
        self.all().retain(|_, (target, _)| target.instance != *instance);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged_in() -> Member {
        let member = Member::default();
        member.set_token(Some(Token { value: AsciiMetadataValue::from_static("secret.7"), cluster_id: 1 }));
        member
    }

    #[test]
    fn only_consecutive_timeouts_drop_the_token() {
        let member = logged_in();
        let together = Instant::now();
        while Instant::now() == together {}
        member.record_timeout(together);
        member.record_timeout(together);
        assert!(member.token().is_some());

        member.record_passed_probe(true);
        member.record_timeout(Instant::now());
        assert!(member.token().is_some());

        member.record_timeout(Instant::now());
        assert!(member.token().is_none());
    }

    #[test]
    fn token_of_another_cluster_is_dropped() {
        let member = logged_in();
        member.record_cluster(1);
        assert!(member.token().is_some());
        member.record_cluster(2);
        assert!(member.token().is_none());
    }

    #[test]
    fn late_rejection_keeps_the_newer_token() {
        let member = logged_in();
        let sent = member.token_serial();
        member.set_token(member.token());
        member.drop_rejected_token(sent);
        assert!(member.has_newer_token(sent));
    }
}
