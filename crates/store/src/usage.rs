//! The metered usage of instances: one record for each month and instance, at `/usage/{month}/{account}/{id}`.

use cetcd_core::{
    InstanceId,
    recorded::usage::{Amounts, UsageRecord, month_key},
};
use jiff::{Timestamp, civil::Date};

use crate::{
    Op, Result, Store,
    records::{self, Record},
};

/// Prefix of every record of usage.
pub const USAGE_PREFIX: &str = "/usage/";

/// The account, region and name of the instance that is metered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MeteredInstance {
    /// The account that pays.
    pub account: String,
    /// The region of the instance.
    pub region: String,
    /// The name of the instance.
    pub name: String,
}

fn account_prefix(month: &str, account: &str) -> String {
    format!("{USAGE_PREFIX}{month}/{account}/")
}

/// Reads the usage of an account's instances in the month of `day`, including deleted instances.
pub async fn read_account_month(store: &dyn Store, account: &str, day: Date) -> Result<Vec<UsageRecord>> {
    let range = store.range(&account_prefix(&month_key(day), account)).await?;
    range.entries.iter().map(|entry| records::decode(entry).map(|record| record.value)).collect()
}

/// Reads the usage of all instances in the month of `day`.
pub async fn read_month(store: &dyn Store, day: Date) -> Result<Vec<UsageRecord>> {
    let range = store.range(&format!("{USAGE_PREFIX}{}/", month_key(day))).await?;
    range.entries.iter().map(|entry| records::decode(entry).map(|record| record.value)).collect()
}

/// Returns the writes that add `days` to an instance's usage, and mark it as counted until `until`. Only one meter may
/// write.
pub async fn ops_to_add_usage(
    store: &dyn Store,
    id: &InstanceId,
    holder: &MeteredInstance,
    days: &[(Date, Amounts)],
    until: Timestamp,
) -> Result<Vec<Op>> {
    let mut writes = Vec::new();
    for of_month in days.chunk_by(|(one, _), (other, _)| month_key(*one) == month_key(*other)) {
        let key = format!("{}{id}", account_prefix(&month_key(of_month[0].0), &holder.account));
        let stored: Option<Record<UsageRecord>> = records::get(store, &key).await?;
        let mut days = stored.map_or_default(|record| record.value.days);
        for (day, used) in of_month {
            let sum = days.entry(day.day()).or_default();
            *sum = sum.plus(*used);
        }
        let (name, region) = (holder.name.clone(), holder.region.clone());
        let record = UsageRecord { instance: id.to_string(), name, region, until, days };
        writes.push(Op::put(key, records::encode(&record)));
    }
    Ok(writes)
}

/// The writes that remove every record of a month before that of `first`.
pub async fn ops_to_delete_months_before(store: &dyn Store, first: Date) -> Result<Vec<Op>> {
    let first = format!("{USAGE_PREFIX}{}/", month_key(first));
    let all = store.range(USAGE_PREFIX).await?.entries;
    Ok(all.into_iter().filter(|entry| entry.key < first).map(|entry| Op::delete(entry.key)).collect())
}
