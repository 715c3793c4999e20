//! The store: the memory backend behind the gate, with an auditor at every commit.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use cetcd_core::InstanceId;
use cetcd_store::{
    Entry, Error, LeaseId, Op, Range, Result, Store, Txn, TxnOutcome, Watch, memory::MemoryStore,
    records::INSTANCES_PREFIX,
};
use futures::FutureExt;

use crate::{EffectOutcome, PlantedFlaw, Sim, sim::State};

pub(crate) struct SimStore(pub Sim);

pub(super) const MEMORY_STORE_NEVER_WAITS: &str = "a store in memory answers at once";

/// The error for an injected failure. The caller cannot tell from it whether the call had an effect.
fn injected_error(_: &mut State) -> Error {
    Error::Backend { doing: "do anything", source: "simulated".into() }
}

impl SimStore {
    fn memory(&self) -> &MemoryStore {
        self.0.store()
    }

    fn require_available(state: &mut State) -> Result<()> {
        if state.now < state.gate.store_away_until { Err(injected_error(state)) } else { Ok(()) }
    }

    fn expect_ready<T>(future: impl Future<Output = T>) -> T {
        future.now_or_never().expect(MEMORY_STORE_NEVER_WAITS)
    }

    fn commit(&self, state: &mut State, txn: &Txn) -> Result<TxnOutcome> {
        let mut txn = txn.clone();
        if state.flaw == PlantedFlaw::BlindTransactions {
            txn.compare.clear();
        }
        if state.flaw == PlantedFlaw::KeepsSecrets {
            txn.then.retain(|op| !matches!(op, Op::DeletePrefix { prefix } if prefix.starts_with("/secrets/")));
        }
        if state.flaw == PlantedFlaw::ForgetsThatClusterServed {
            txn.then.iter_mut().for_each(clear_has_served);
        }
        let mut keys = BTreeSet::new();
        for op in &txn.then {
            match op {
                Op::Put { key, .. } | Op::Delete { key } => drop(keys.insert(key.clone())),
                Op::DeletePrefix { prefix } => {
                    keys.extend(
                        Self::expect_ready(self.memory().range(prefix))?.entries.into_iter().map(|entry| entry.key),
                    );
                }
            }
        }
        let outcome = Self::expect_ready(self.memory().txn(txn))?;
        if outcome.succeeded {
            if state.gate.is_deposed {
                state.host.violations.push(format!("a leader whose epoch has passed writes {keys:?}"));
            }
            let mut changes = Vec::with_capacity(keys.len());
            for key in keys {
                let entry = Self::expect_ready(self.memory().get(&key))?;
                changes.push((key, entry));
            }
            let State { audit, host, trace, now, .. } = state;
            // An action in progress was decided from the previous desired state, so it is not blamed for this change.
            for id in
                changes.iter().filter_map(|(key, _)| key.strip_prefix(INSTANCES_PREFIX).and_then(InstanceId::parse))
            {
                host.invalidate_observation(&id);
            }
            audit.commit(changes, host, trace, *now);
            let keeping = audit.instances.values().filter(|instance| instance.spec.requests.deletion.is_some());
            host.being_deleted = keeping.map(|instance| instance.id.clone()).collect();
            let recovering = audit.status.iter().filter(|(_, status)| status.quorum.recovery().is_some());
            host.recovering = recovering.map(|(id, _)| id.clone()).collect();
        }
        Ok(outcome)
    }
}

#[async_trait]
impl Store for SimStore {
    async fn get(&self, key: &str) -> Result<Option<Entry>> {
        let get = |state: &mut State| {
            Self::require_available(state).and_then(|()| Self::expect_ready(self.memory().get(key)))
        };
        self.0.run_effect(format!("get {key}"), get, injected_error).await
    }

    async fn range(&self, prefix: &str) -> Result<Range> {
        let range = |state: &mut State| {
            Self::require_available(state).and_then(|()| Self::expect_ready(self.memory().range(prefix)))
        };
        self.0.run_effect(format!("range {prefix}"), range, injected_error).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnOutcome> {
        let keys: Vec<&str> = txn.then.iter().map(key_of).collect();
        let what = keys.join(" ");
        let apply = |state: &mut State| {
            Self::require_available(state)?;
            if state.now < state.gate.store_locked_until {
                return Err(Error::Busy);
            }
            if state.gate.fate == EffectOutcome::Conflict {
                // Behave as if a concurrent write had changed the same records.
                return Ok(TxnOutcome { succeeded: false, revision: 0 });
            }
            self.commit(state, &txn)
        };
        self.0.run_effect(format!("txn {what}"), apply, injected_error).await
    }

    async fn watch(&self, prefix: &str, from_revision: u64) -> Result<Watch> {
        self.memory().watch(prefix, from_revision).await
    }

    async fn grant(&self, ttl: Duration) -> Result<LeaseId> {
        self.memory().grant(ttl).await
    }

    async fn keep_alive(&self, id: LeaseId) -> Result<()> {
        self.memory().keep_alive(id).await
    }

    async fn revoke(&self, id: LeaseId) -> Result<()> {
        self.memory().revoke(id).await
    }
}

fn clear_has_served(op: &mut Op) {
    if let Op::Put { value, .. } = op
        && let Ok(json) = std::str::from_utf8(value)
    {
        *value = json.replace(r#""has_served":true"#, r#""has_served":false"#).into();
    }
}

fn key_of(op: &Op) -> &str {
    match op {
        Op::Put { key, .. } | Op::Delete { key } => key,
        Op::DeletePrefix { prefix } => prefix,
    }
}
