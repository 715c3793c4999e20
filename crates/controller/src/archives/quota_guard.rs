//! Ends the transfer of a base before it makes a member run out of space.
//!
//! etcd reuses no page while it sends a snapshot, so a compaction frees nothing and the database grows with every write.

use std::time::Duration;

use cetcd_backup_storage::Source;
use tokio::time::Instant;

use crate::World;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time that the reconciler gets to notice a full database and to compact it.
const TIME_TO_TRIM: Duration = Duration::from_secs(10);

/// Returns once the source's database grows so fast that it would soon reach `quota`. Never returns without one.
pub(super) async fn until_quota_is_near(world: &World, source: &Source, quota: Option<u64>) {
    let Some(quota) = quota else { return std::future::pending().await };
    let mut first = None;
    loop {
        if let Ok(status) = world.reader.status(&source.target).await {
            let (began, bytes) = *first.get_or_insert((Instant::now(), status.database_bytes));
            if reaches_quota_soon(
                status.database_bytes.saturating_sub(bytes),
                began.elapsed(),
                quota.saturating_sub(status.database_bytes),
            ) {
                return;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether a database that has `grown` in the time `elapsed` uses the bytes that are `left` before a trim could help.
fn reaches_quota_soon(grown: u64, elapsed: Duration, left: u64) -> bool {
    u128::from(grown) * TIME_TO_TRIM.as_millis() > u128::from(left) * elapsed.as_millis()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fast_growth_near_the_quota_ends_a_base() {
        let second = Duration::from_secs(1);
        assert!(reaches_quota_soon(30 << 20, second, 200 << 20));
        assert!(!reaches_quota_soon(30 << 20, second, 8 << 30));
        assert!(!reaches_quota_soon(0, Duration::ZERO, 0));
    }
}
