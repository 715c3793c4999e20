//! The part of a restore test that needs etcd: it runs where members run, and knows no storage and no key.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use cetcd_core::backup::{RestoreFindings, RestoreTest};
use cetcd_etcd::{Binaries, EtcdOperator, LiveAdmin, SnapshotCheck, SnapshotInfo, client};
use jiff::Timestamp;

use super::{Ended, member::TestMember, ms};
use crate::{
    Contents, Error, Result,
    jobs::Place,
    restore::{RestoreTool, RestoredMember},
};

/// The buckets that a restore takes over as they are. The others are about the cluster, which is a new one.
const TAKEN_OVER: [&str; 5] = ["key", "lease", "auth", "authUsers", "authRoles"];
/// How long a member of a small database may take until it serves.
const SERVE_AT_LEAST: Duration = Duration::from_mins(1);
/// What a member reads a second at its start at the very least, when it gets little of a busy machine.
const BYTES_A_SECOND: u64 = 5 << 20;

/// Makes restore tests on this machine.
#[derive(Debug, Clone)]
pub struct RestoreTester {
    /// Where throw-away members are; each has a folder of its own in it. Nothing else may be there.
    pub work_dir: PathBuf,
    /// The binaries of the version that is tested with.
    pub binaries: Binaries,
}

impl RestoreTester {
    /// Restores the file `plain` into a throw-away member on loopback, reachable with a certificate made for it alone and on
    /// one core at the lowest priority; waits until it serves; compares, and removes the member. The file is removed as soon
    /// as the member has its data.
    ///
    /// A snapshot that does not restore is a finding. An error means that no test was made. Call
    /// [`remove_leftovers`](crate::jobs::remove_leftovers) when the program starts.
    pub async fn test(&self, plain: &Path, test: &RestoreTest, now: Timestamp) -> Result<RestoreFindings> {
        let tool = RestoreTool::find(&test.version, &self.binaries).await?.gently();
        let place = Place::make(&self.work_dir, &test.instance)?;
        let member = TestMember::prepare(place.path(), test, &self.binaries.etcd, now)?;
        let mut findings = RestoreFindings::default();
        let ended = restore_and_ask(&tool, plain, member, test, &mut findings).await;
        place.remove().await;
        findings.failure = ended.err().map(Ended::into_failure).transpose()?;
        Ok(findings)
    }
}

async fn restore_and_ask(
    tool: &RestoreTool,
    plain: &Path,
    mut member: TestMember,
    test: &RestoreTest,
    result: &mut RestoreFindings,
) -> Result<(), Ended> {
    let watch = Instant::now();
    let restored = RestoredMember {
        raft_index: 0,
        name: member.name(),
        peer_url: member.peer_url(),
        initial_cluster: format!("{}={}", member.name(), member.peer_url()),
        token: "drill".to_owned(),
        data_dir: member.data_dir(),
    };
    tool.restore(plain, &restored, None).await?;
    result.restore_ms = ms(watch);
    fs::remove_file(plain).map_err(Error::io(format!("remove {}", plain.display())))?;
    let database = member.data_dir().join("member/snap/db");
    let found = tokio::task::spawn_blocking(move || cetcd_etcd::database_contents(&database))
        .await
        .map_err(std::io::Error::from)
        .flatten()
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => Ended::Failed(format!("the restored database cannot be read: {error}")),
            _ => Ended::NotMade(Error::io("read the restored database")(error)),
        })?;
    compare("the restored database", test, found, &TAKEN_OVER)?;

    let admin = LiveAdmin::new(client::Options { timeout: Duration::from_secs(10) });
    let limit = SERVE_AT_LEAST.max(Duration::from_secs(test.bytes / BYTES_A_SECOND));
    let watch = Instant::now();
    member.serve(&admin, limit).await?;
    result.serve_ms = ms(watch);
    let asked = ask(&admin, &member, test, result).await;
    let ended = member.ended();
    member.stop().await;
    match (asked, ended) {
        (Err(_), Some(ended)) => Err(ended),
        (asked, _) => asked,
    }
}

/// Asks the member that serves.
async fn ask(
    admin: &LiveAdmin,
    member: &TestMember,
    test: &RestoreTest,
    result: &mut RestoreFindings,
) -> Result<(), Ended> {
    // On a busy machine it may only be late.
    let unresponsive = |error: cetcd_etcd::Error| {
        if error.is_retryable() {
            Ended::NotMade(error.into())
        } else {
            Ended::Failed(format!("the restored member does not respond: {error}"))
        }
    };
    let expected = test.revision;
    result.revision = admin.status(member.target()).await.map_err(unresponsive)?.revision;
    // Leases that expire meanwhile take their keys with them, in new revisions.
    if result.revision < expected {
        return Err(Ended::Failed(format!("it serves revision {}, not {expected}", result.revision)));
    }
    match admin.hash_kv(member.target(), expected).await {
        Ok(hash) => result.hash_kv = Some(hash.hash),
        Err(error) => return Err(unresponsive(error)),
    }
    let mut check = SnapshotCheck::until(expected);
    let mut stream = admin.snapshot(member.target(), None).await.map_err(unresponsive)?;
    while let Some(part) = stream.next().await.map_err(unresponsive)? {
        check.update(&part);
        // A page at a time is little; others get their turn.
        tokio::task::yield_now().await;
    }
    let served = check
        .finish()
        .map_err(|reason| Ended::Failed(format!("the restored member serves an invalid database: {reason}")))?;
    result.keys = served.total_keys;
    if test.compaction_pending {
        // The start went on with it: the history that it drops is not what it was.
        return Ok(());
    }
    compare("the data served by the restored member", test, served, &TAKEN_OVER[..1])
}

/// Compares what a restored member has with what the snapshot had.
fn compare(what: &str, expected: &RestoreTest, found: SnapshotInfo, buckets: &[&str]) -> Result<(), Ended> {
    let found = Contents::from(found);
    let failed = |reason: String| Err(Ended::Failed(format!("{what} differs from the stored snapshot: {reason}")));
    if found.revision < expected.revision {
        return failed(format!("its revision is {}, not {}", found.revision, expected.revision));
    }
    for bucket in buckets {
        let of = |buckets: &BTreeMap<String, (u64, u32)>| buckets.get(*bucket).copied().unwrap_or((0, 0));
        let ((entries, crc), (expected_entries, expected_crc)) = (of(&found.buckets), of(&expected.buckets));
        if entries != expected_entries {
            return failed(format!("{bucket} has {entries} entries, expected {expected_entries}"));
        }
        if crc != expected_crc {
            return failed(format!("the checksum of {bucket} is {crc:08x}, not {expected_crc:08x}"));
        }
    }
    Ok(())
}
