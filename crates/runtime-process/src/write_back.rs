//! Spreads the disk work of a restarted member over time, so that the other members on the same disk do not stall.
//!
//! If the leader sends it a database, etcd syncs that file only once, at its end. Syncing a gigabyte at once delays their
//! WAL fsync by seconds. Freeing [the former database](old_database) delays it too.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Weak,
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::{member::blocking, old_database, supervised::Supervised};

const INTERVAL: Duration = Duration::from_millis(100);
/// The time for a member to load its database, receive another if it is behind, and be defragmented.
const CATCH_UP: Duration = Duration::from_mins(5);

/// Returns when the process `pid` has exited or has had the time to catch up.
pub async fn while_catching_up(process: Weak<Supervised>, pid: i32, snap: PathBuf) {
    let deadline = Instant::now() + CATCH_UP;
    let mut held = None;
    while Instant::now() < deadline && process.upgrade().is_some_and(|process| process.pid() == Some(pid)) {
        let snap = snap.clone();
        let step = move || {
            // Linux reports a failed write to each open file, so etcd's own fsync still sees it.
            let _ = sync_incoming(&snap);
            old_database::step(&snap, held)
        };
        held = blocking(step).await.ok().flatten();
        sleep(INTERVAL).await;
    }
    // Closing the file blocks if that frees it.
    let _ = cetcd_driver::blocking(move || drop(held)).await;
}

fn sync_incoming(snap: &Path) -> io::Result<()> {
    for entry in fs::read_dir(snap)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b"tmp") {
            File::open(entry.path())?.sync_data()?;
        }
    }
    Ok(())
}
