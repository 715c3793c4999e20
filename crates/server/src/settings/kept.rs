//! Keeps the settings, sealed, in the store. Its copies then bring them to a new host, whose own settings may lack some.

use std::collections::BTreeSet;

use anyhow::Result;
use cetcd_store::{Store, Txn, migrate, records, seal::Sealer};
use jiff::Timestamp;
use secrecy::zeroize::Zeroizing;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::Settings;

const KEY: &str = "/settings";

/// The settings of the last start. While a receiver is lost, they are those that had it.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct KeptSettings {
    /// The store's incarnation, which rises with a recovery.
    incarnation: u64,
    /// The settings file and the variables, merged. They may contain secrets.
    pub toml: String,
    has_receiver: bool,
    /// When the service first started without the alert receivers that it had before a recovery.
    pub receiver_lost_at: Option<Timestamp>,
}

impl KeptSettings {
    /// Reads the record. A store that no service has started on since it began to keep them has none.
    pub async fn read(store: &dyn Store, sealer: &Sealer) -> Result<Option<Self>> {
        let Some(entry) = store.get(KEY).await? else { return Ok(None) };
        Ok(Some(serde_json::from_slice(&sealer.open(KEY, &entry.value)?)?))
    }

    /// Records the settings of this start, and returns the record.
    pub async fn update(store: &dyn Store, sealer: &Sealer, settings: &Settings, now: Timestamp) -> Result<Self> {
        let earlier = Self::read(store, sealer).await?;
        let next = Self::following(earlier.as_ref(), settings, migrate::incarnation(store).await?, now)?;
        if earlier.as_ref() != Some(&next) {
            let plain = Zeroizing::new(serde_json::to_vec(&next)?);
            store.txn(Txn::new().then(records::put_secret(sealer, KEY, &plain))).await?;
        }
        Ok(next)
    }

    fn following(earlier: Option<&Self>, settings: &Settings, incarnation: u64, now: Timestamp) -> Result<Self> {
        let has_receiver = !settings.alerts.receivers().is_empty();
        let is_decided = has_receiver || flatten(&settings.source.0).iter().any(|(key, _)| key == "alerts.webhooks");
        let precedes_recovery = |earlier: &&Self| earlier.has_receiver && earlier.incarnation != incarnation;

        Ok(match earlier.filter(precedes_recovery).filter(|_| !is_decided) {
            Some(earlier) => Self { receiver_lost_at: earlier.receiver_lost_at.or(Some(now)), ..earlier.clone() },
            None => {
                Self { incarnation, toml: toml::to_string(&settings.source.0)?, has_receiver, receiver_lost_at: None }
            }
        })
    }

    /// The names of the keys that `settings` lacks, adds or sets to another value.
    pub fn keys_that_differ(&self, settings: &Settings) -> Result<BTreeSet<String>> {
        // The parser's full message quotes the line, which may contain a secret.
        let kept: Table = self.toml.parse().map_err(|error: toml::de::Error| anyhow::anyhow!("{}", error.message()))?;
        let (kept, present) = (flatten(&kept), flatten(&settings.source.0));
        let differing = kept.iter().chain(&present).filter(|one| !(kept.contains(one) && present.contains(one)));
        Ok(differing.map(|(key, _)| key.clone()).collect())
    }
}

/// Lists the values by their names, such as `alerts.webhooks`. Deeper keys may be the user's text, so they count as values.
fn flatten(table: &Table) -> Vec<(String, &Value)> {
    let mut all = Vec::new();
    for (name, value) in table {
        match value.as_table() {
            Some(section) => all.extend(section.iter().map(|(key, value)| (format!("{name}.{key}"), value))),
            None => all.push((name.clone(), value)),
        }
    }
    all
}
