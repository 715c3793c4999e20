//! Creates data directories from snapshots, with etcd's own restore tool.

use std::{
    fs, io,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use cetcd_core::EtcdVersion;
use cetcd_etcd::Binaries;
pub use cetcd_host::files::{RESERVED_BYTES, archive_reserve, free_bytes, require_free_space};
use futures::{FutureExt, StreamExt, TryStreamExt};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::{Error, Result, copying::CopyMonitor, jobs};

/// The revision bump of a restore, if the tool supports one. It exceeds what a cluster writes between a snapshot and
/// its restore, and is the value in etcd's documentation.
pub const DEFAULT_REVISION_BUMP: u64 = 1_000_000_000;
/// The space that a member needs besides its database: etcd preallocates the current WAL file and the next one.
pub const WAL_BYTES: u64 = 128_000_000;
/// How long the tool may take. It copies the database, and writes to each of its pages at most once.
const TOOL_TIMEOUT: Duration = Duration::from_mins(30);
/// The timeout for `--help`.
const HELP_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the hash that the tool cuts off the end of a snapshot.
const SNAPSHOT_HASH_BYTES: u64 = 32;
/// How many bytes of the tool's output an error shows.
const MAX_ERROR_OUTPUT_BYTES: usize = 600;

/// A member to be created from a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoredMember {
    /// Its name.
    pub name: String,
    /// Its peer URL, which must appear in `initial_cluster`.
    pub peer_url: String,
    /// The comma-separated `name=peer-url` pairs of the new cluster. The same for all members.
    pub initial_cluster: String,
    /// The new cluster's unique token. The same for all members.
    pub token: String,
    /// The Raft index at which its log begins; the same for all members. With 0 the tool's own index stays.
    pub raft_index: u64,
    /// Its data directory, which must be absent or empty.
    pub data_dir: PathBuf,
}

/// The restore tool of one etcd version: `etcdutl`, or `etcdctl` before 3.5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreTool {
    program: PathBuf,
    bumps: bool,
    /// Whether the tool is known to copy the snapshot once, sequentially, and then to use only the copy. That is true
    /// of all versions so far (`snapshot/v3_snapshot.go` in etcd's source).
    copies_once: bool,
    gently: bool,
}

impl RestoreTool {
    /// Finds the tool among the `binaries` of `version`. Returns [`Error::NoTool`] if there is none.
    pub async fn find(version: &EtcdVersion, binaries: &Binaries) -> Result<Self> {
        let tools = if version.at_least(3, 5) {
            // etcdctl 3.5 can still restore, with the same result.
            [binaries.etcdutl.as_ref(), binaries.etcdctl.as_ref().filter(|_| !version.at_least(3, 6))]
        } else {
            [binaries.etcdctl.as_ref(), None]
        };
        let program = tools.into_iter().flatten().next();
        let program = program.ok_or_else(|| Error::NoTool { version: version.clone() })?.clone();
        let copies_once = !version.at_least(3, 8);
        let mut tool = Self { program, bumps: false, copies_once, gently: false };
        // Ask the tool: all of 3.6 can bump, but only later releases of 3.4 and 3.5, and a vendor's build may differ.
        let help = tool.run(&["snapshot", "restore", "--help"], None, HELP_TIMEOUT).await?;
        tool.bumps = help.contains("--bump-revision") && help.contains("--mark-compacted");
        Ok(tool)
    }

    /// Whether the tool can bump the revision and mark earlier ones as compacted. Without that, the watchers and caches
    /// of clients may not notice the restore, and keep stale data.
    pub fn can_bump_revision(&self) -> bool {
        self.bumps
    }

    /// Makes the tool run at the lowest priority and on one core.
    #[must_use]
    pub fn with_low_priority(self) -> Self {
        Self { gently: true, ..self }
    }

    /// Creates a member's data directory from a plain snapshot, which must already be verified: its hash is not checked
    /// again. The directory appears only when it is complete.
    ///
    /// With `bump`, the revision is raised by that much and earlier ones are marked as compacted. The member runs the
    /// compaction at its first start. Returns [`Error::Tool`] if the tool cannot bump.
    pub async fn restore(&self, snapshot: &Path, member: &RestoredMember, bump: Option<u64>) -> Result<()> {
        let made = StagedDataDir::begin(&member.data_dir)?;
        self.build_data_dir(snapshot, member, &made, bump).await?;
        made.move_into_place()
    }

    /// Restores all members of a new cluster, in parallel if there are enough cores. No directory appears before all
    /// are complete.
    ///
    /// The snapshot file is consumed even if the restore fails: it is renamed at once, and deleted in the background.
    pub async fn restore_all(&self, snapshot: &Path, members: &[RestoredMember], bump: Option<u64>) -> Result<()> {
        let used = snapshot.with_extension("used");
        fs::rename(snapshot, &used).map_err(Error::io(format!("use {}", snapshot.display())))?;
        let used = RemoveOnDrop(used);
        let parts: Vec<_> =
            members.iter().map(|member| StagedDataDir::begin(&member.data_dir)).collect::<Result<_>>()?;
        let databases = parts.iter().map(StagedDataDir::database_path).collect();
        let copying = CopyMonitor::start(&used.0, databases, SNAPSHOT_HASH_BYTES, self.copies_once)?;
        let at_once = std::thread::available_parallelism().map_or(1, usize::from);
        let make = |(member, made)| self.build_data_dir(&used.0, member, made, bump).boxed();
        let making: Vec<_> = members.iter().zip(&parts).map(make).collect();
        futures::stream::iter(making).buffered(at_once).try_collect::<()>().await?;
        drop(copying);
        parts.into_iter().try_for_each(StagedDataDir::move_into_place)
    }

    /// Defragments the database in the data directory of a stopped member of a job.
    pub(crate) async fn defragment(&self, data: &Path) -> Result<()> {
        self.run(&["defrag", &format!("--data-dir={}", data.display())], Some(data), TOOL_TIMEOUT).await.map(drop)
    }

    async fn build_data_dir(
        &self,
        snapshot: &Path,
        member: &RestoredMember,
        made: &StagedDataDir,
        bump: Option<u64>,
    ) -> Result<()> {
        let mut arguments = vec![
            "snapshot".to_owned(),
            "restore".to_owned(),
            snapshot.to_string_lossy().into_owned(),
            "--skip-hash-check".to_owned(),
            format!("--data-dir={}", made.staging_path().display()),
            format!("--name={}", member.name),
            format!("--initial-cluster={}", member.initial_cluster),
            format!("--initial-cluster-token={}", member.token),
            format!("--initial-advertise-peer-urls={}", member.peer_url),
        ];
        if let Some(bump) = bump {
            arguments.push(format!("--bump-revision={bump}"));
            arguments.push("--mark-compacted".to_owned());
        }
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        self.run(&arguments, Some(made.work_dir.path()), TOOL_TIMEOUT).await?;
        let database = made.database_path();
        let cleared = tokio::task::spawn_blocking(move || cetcd_etcd::clear_alarms(&database)).await;
        match cleared.map_err(io::Error::from).flatten() {
            // A database that cannot be read is reported by the check that follows a restore.
            Err(error) if error.kind() != io::ErrorKind::InvalidData => {
                return Err(Error::io(format!("clear the alarms of {}", member.name))(error));
            }
            _ => {}
        }
        if member.raft_index == 0 {
            return Ok(());
        }
        let (data, index) = (made.staging_path(), member.raft_index);
        let raised = tokio::task::spawn_blocking(move || cetcd_etcd::raft_index::raise(&data, index)).await;
        raised.map_err(io::Error::from).flatten().map_err(Error::io(format!("set the Raft index of {}", member.name)))
    }

    /// Runs the tool and returns its output. The process is tagged with the folder `writes_to`, so that it can be found
    /// and killed if this process dies.
    async fn run(&self, arguments: &[&str], writes_to: Option<&Path>, limit: Duration) -> Result<String> {
        let name = self.program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let failed = |reason: String| Error::Tool { tool: name.clone(), reason };
        let mut command = isolated_command(&self.program, self.gently);
        command.args(arguments).env("ETCDCTL_API", "3").stdin(Stdio::null()).kill_on_drop(true);
        command.envs(writes_to.map(|folder| (jobs::JOB_MARKER_ENV_VAR, folder)));
        // A failed start or a timeout is an I/O error, because it is no evidence against the snapshot.
        let running = || format!("run {}", self.program.display());
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("it took longer than {} s", limit.as_secs()));
        let child = spawn_temporary(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        let child = child.map_err(Error::io(running()))?;
        let output = tokio::time::timeout(limit, child.wait_with_output()).await.map_err(late).flatten();
        let output = output.map_err(Error::io(running()))?;
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        if output.status.success() {
            return Ok(said.into_owned());
        }
        if let Some(killed) = error_if_killed(&self.program, output.status) {
            return Err(killed);
        }
        let shown = failure_line(&said);
        if said.contains("no space left on device") {
            return Err(Error::Full { doing: "restore a snapshot".to_owned(), reason: shown.to_owned() });
        }
        Err(failed(format!("{}: {shown}", output.status)))
    }
}

/// The line of the tool's output that names its failure, or else the end of the output. A stack trace follows that line.
fn failure_line(output: &str) -> &str {
    let is_cause = |line: &&str| {
        ["panic:", "fatal error:", "Error:"].iter().any(|start| line.starts_with(start))
            || ["\tfatal\t", "\tpanic\t", r#""level":"fatal""#].iter().any(|level| line.contains(level))
    };
    match output.lines().find(is_cause) {
        Some(line) => &line[..line.floor_char_boundary(MAX_ERROR_OUTPUT_BYTES)],
        None => output[output.floor_char_boundary(output.len().saturating_sub(MAX_ERROR_OUTPUT_BYTES))..].trim(),
    }
}

/// Returns an error if the program was killed by a signal, from a user or the kernel. That is no evidence against the
/// snapshot, because etcd and its tools exit with a code when they crash.
pub(crate) fn error_if_killed(program: &Path, status: ExitStatus) -> Option<Error> {
    const SIGKILL: i32 = 9;
    let (kind, reason) = match (status.signal()?, cetcd_host::exceeded_memory_limit()) {
        (SIGKILL, Some(limit)) => (
            io::ErrorKind::OutOfMemory,
            format!("it ran out of memory at the container's limit of {} MiB", limit >> 20),
        ),
        (SIGKILL, None) => {
            (io::ErrorKind::Interrupted, format!("it was killed ({status}), perhaps for lack of memory"))
        }
        _ => (io::ErrorKind::Interrupted, format!("it was killed ({status})")),
    };
    let reason = io::Error::new(kind, reason);
    Some(Error::io(format!("run {}", program.display()))(reason))
}

/// A data directory that is being built in a temporary folder.
struct StagedDataDir {
    /// Removed on drop, with the data unless that was moved into place.
    work_dir: TempDir,
    _lock: fs::File,
    data_dir: PathBuf,
}

impl StagedDataDir {
    fn begin(data_dir: &Path) -> Result<Self> {
        let begin = || {
            fs::create_dir_all(parent(data_dir))?;
            // Fail early if the directory is not empty. The tool writes elsewhere, so this would only show after its
            // work.
            match fs::remove_dir(data_dir) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let work_dir = tempfile::Builder::new().prefix(".restoring-").tempdir_in(parent(data_dir))?;
            Ok(Self { _lock: jobs::lock(work_dir.path())?, work_dir, data_dir: data_dir.to_owned() })
        };
        begin().map_err(Error::io(format!("restore to {}", data_dir.display())))
    }

    /// Where the tool copies the database to.
    fn database_path(&self) -> PathBuf {
        self.staging_path().join("member/snap/db")
    }

    fn staging_path(&self) -> PathBuf {
        self.work_dir.path().join("data")
    }

    fn move_into_place(self) -> Result<()> {
        let put = || {
            fs::rename(self.staging_path(), &self.data_dir)?;
            fs::File::open(parent(&self.data_dir))?.sync_all()
        };
        put().map_err(Error::io(format!("restore to {}", self.data_dir.display())))
    }
}

/// Deletes a file on drop, in the background because it is large.
struct RemoveOnDrop(PathBuf);

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        let path = std::mem::take(&mut self.0);
        let remove = move || {
            if let Err(error) = fs::remove_file(&path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove the decrypted snapshot after a restore");
            }
        };
        let _ = std::thread::Builder::new().name("backup-used".to_owned()).spawn(remove);
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

/// Starts a process that the kernel kills before a member if memory runs out.
pub(crate) fn spawn_temporary(command: &mut Command) -> io::Result<Child> {
    let child = command.spawn()?;
    // This fails if the process has already exited, or if `/proc` is read-only. A restore must run anyway.
    if let Some(Err(error)) = child.id().map(cetcd_host::prefer_for_oom_kill) {
        tracing::debug!(%error, "cannot raise the out-of-memory score of a temporary process");
    }
    Ok(child)
}

/// Builds a command with a minimal environment. With `gently`, it runs at the lowest priority and on one core.
pub(crate) fn isolated_command(program: &Path, gently: bool) -> Command {
    let niced = gently.then(|| ["/usr/bin/nice", "/bin/nice"].into_iter().find(|nice| Path::new(nice).exists()));
    let mut command = match niced.flatten() {
        Some(nice) => {
            let mut command = Command::new(nice);
            command.args(["-n", "19"]).arg(program);
            command
        }
        None => Command::new(program),
    };
    command.env_clear();
    for name in ["PATH", "TMPDIR", "TZ"] {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    if gently {
        command.env("GOMAXPROCS", "1");
    }
    command
}
