//! What instances cost, and what becomes of those that are not paid for any more.

use anyhow::{Result, bail};
use cetcd_service::{Charging as Charges, Prices};
use jiff::SignedDuration;
use serde::Deserialize;

/// What instances cost, and what becomes of those that are not paid for any more.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Charging {
    /// What is done with a prepaid instance whose lease has ended.
    pub on_expiry: OnExpiry,
    /// Days that the data of an isolated instance is kept. Then a last backup is left of it.
    pub keep_days: u32,
    /// Months that records of usage are kept, beside the current one.
    pub usage_months: u32,
    /// What DescribeEtcdUsage calculates costs by.
    pub prices: Prices,
}

/// What is done with a prepaid instance whose lease has ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OnExpiry {
    /// It continues; conditions, events and alerts say that it is to be renewed.
    #[default]
    Notify,
    /// It lets no client in until it is renewed, and is deleted after `keep_days`.
    Isolate,
}

impl Default for Charging {
    fn default() -> Self {
        Self { on_expiry: OnExpiry::default(), keep_days: 30, usage_months: 13, prices: Prices::default() }
    }
}

impl Charging {
    /// How the API charges.
    pub fn charges(&self) -> Result<Charges> {
        let prices = self.prices.clone();
        let Prices { member, cpu, memory_gib, disk_gb, backup_gb, .. } = prices;
        if [member, cpu, memory_gib, disk_gb, backup_gb].iter().any(|price| !price.is_finite() || *price < 0.0) {
            bail!("`charging.prices`: each price must be a number, 0 or greater");
        }
        if prices.currency.is_empty() && prices.are_any() {
            bail!("`charging.prices` needs a `currency`, such as CNY");
        }
        let keep = SignedDuration::from_hours(i64::from(self.keep_days) * 24);
        Ok(Charges { prices, keep, deletes_expired: self.on_expiry == OnExpiry::Isolate })
    }
}
