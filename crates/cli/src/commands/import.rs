//! `cetcd import`: creates an instance from a snapshot of another etcd cluster.

use std::{
    fs::{File, Metadata},
    io::{self, Read},
    os::fd::AsFd,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{actions::ImportEtcdSnapshotRequest, structures::EtcdRestoreTarget, values::ClientAuth};
use cetcd_etcd::snapshot_file::{DirectoryTarReader, find_database_in};
use indicatif::{ProgressBar, ProgressStyle};

use super::{auth, stored};
use crate::{
    Global,
    backups::backup_overview,
    change,
    client::Client,
    declaration::{Examples, Parameters, Rare},
    options::OptionFlags,
    output::{Format, format_bytes, inform, say},
    password,
};

/// How much of the file the first request carries, so that the service can refuse it before the upload.
const FILE_START_BYTES: u64 = 12_288;
const CHUNK_BYTES: u64 = 512 << 10;

/// Create an instance from a snapshot or data directory of another etcd cluster
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[("Create an instance from a snapshot of etcdctl", "import snapshot.db --new shop")]))]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Import {
    /// A snapshot, a copy of member/snap/db, a data directory, or a gzip, zlib, zstd, xz, zip or tar file of one. Use - for standard input
    file: PathBuf,
    /// Name of the new instance
    #[arg(long, value_name = "NAME", value_parser = crate::arguments::parse_trimmed)]
    #[arg(add = Parameters(&["NewInstance", "NewInstance.Name"]))]
    new: String,
    /// Number of members [default: 3]
    #[arg(long)]
    size: Option<u64>,
    /// etcd version, in the source's minor version or the next one [default: the newest patch of the source's]
    #[arg(long, add = Parameters(&["EtcdVersion"]))]
    version: Option<String>,
    /// Disk size of each member in GB. The database may use half of it, up to 8 GiB or the option
    /// quota-backend-bytes [default: 20]
    #[arg(long, value_name = "GB")]
    disk_size: Option<u64>,
    /// Do not archive the new instance's writes
    #[arg(long)]
    no_archive: bool,
    /// VPC of the new instance [default: the region's first VPC]
    #[arg(long, add = Rare, add = Parameters(&["VpcId"]))]
    vpc: Option<String>,
    /// Subnet for the members (repeatable). The endpoint uses the first subnet
    #[arg(long = "subnet", add = Rare, add = Parameters(&["ServiceSubnetId", "SubnetIds"]))]
    subnets: Vec<String>,
    /// What clients need to connect. With `password`, set CETCD_ROOT_PASSWORD to root's password. Whether they need a
    /// certificate cannot be changed later [default: certificate]
    #[arg(long, value_name = "KIND", value_parser = ["certificate", "password", "none"])]
    client_auth: Option<String>,
    /// With --client-auth password: read root's password from the first line of standard input instead of
    /// CETCD_ROOT_PASSWORD. If the file is -, it follows that line
    #[arg(long, requires = "client_auth")]
    password_stdin: bool,
    /// Serve plain HTTP. Data and passwords then cross the network unencrypted. This cannot be changed later
    #[arg(long, requires = "client_auth")]
    no_tls: bool,
    /// Import a data directory without the writes that only its WAL has, as after a killed member
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    options: OptionFlags,
    #[command(flatten)]
    wait: change::Wait,
}

/// The file that is uploaded.
struct UploadSource {
    file: File,
    /// For a directory, the archive that is sent. `file` is then its database.
    packed: Option<DirectoryTarReader>,
    /// The state of a regular file when it was opened. A pipe has none.
    opened: Option<Metadata>,
    read_bytes: u64,
}

impl UploadSource {
    fn open(path: &Path) -> Result<Self> {
        let path = member_dir_of(path).unwrap_or(path);
        let mut packed = None;
        let file = if path == Path::new("-") {
            File::from(io::stdin().as_fd().try_clone_to_owned()?)
        } else if path.is_dir() {
            let database =
                find_database_in(path).context("it has no member/snap/db, so pass the data directory of one member")?;
            packed = Some(DirectoryTarReader::new(path, &database)?);
            File::open(database)?
        } else {
            File::open(path)?
        };
        Ok(Self { opened: Some(file.metadata()?).filter(Metadata::is_file), file, packed, read_bytes: 0 })
    }

    fn size(&self) -> Option<u64> {
        self.packed.as_ref().map(|packed| packed.bytes).or(self.opened.as_ref().map(Metadata::len))
    }

    /// Reads up to `bytes`. Fails if the file has changed, so that the service never gets the end of a torn copy.
    fn read(&mut self, bytes: u64) -> io::Result<Vec<u8>> {
        let mut chunk = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
        let input: &mut dyn Read = match &mut self.packed {
            Some(packed) => packed,
            None => &mut self.file,
        };
        self.read_bytes += input.take(bytes).read_to_end(&mut chunk)? as u64;
        if let Some(opened) = self.opened.as_ref().filter(|_| !chunk.is_empty()) {
            let now = self.file.metadata()?;
            if now.len() != opened.len() || now.modified()? != opened.modified()? {
                return Err(io::Error::other(
                    "it changed while it was being read. Stop the etcd that uses it, or run `etcdctl snapshot save`",
                ));
            }
        }
        Ok(chunk)
    }
}

/// The member's directory, if `database` is still in it. The WAL there shows whether the database has every write.
fn member_dir_of(database: &Path) -> Option<&Path> {
    let member = database.ancestors().nth(2).filter(|_| database.ends_with("snap/db"))?;
    let member = if member.as_os_str().is_empty() { Path::new(".") } else { member };
    member.join("wal").is_dir().then_some(member)
}

/// Uploads the file, and waits until the instance runs.
pub fn run(global: &Global, import: &Import) -> Result<()> {
    let ui = &global.ui;
    let client_auth: Option<ClientAuth> = serde_json::from_value(import.client_auth.clone().into())?;
    let needs_password = client_auth == Some(ClientAuth::Password);
    ensure!(needs_password || !import.password_stdin, "--password-stdin needs --client-auth password");
    let given_password = import.password_stdin.then(password::existing_from_first_line).transpose()?;

    let unreadable = || format!("cannot import {}", import.file.display());
    let mut source = UploadSource::open(&import.file).with_context(unreadable)?;
    if import.password_stdin && import.file == Path::new("-") {
        // The length of a redirected file includes the password.
        source.opened = None;
    }
    let start = source.read(FILE_START_BYTES).with_context(unreadable)?;
    // A pipe that has already ended has a known size too.
    let file_size = source.size().or((source.read_bytes < FILE_START_BYTES).then_some(source.read_bytes));
    let client = Client::open(global)?;
    let new_instance = EtcdRestoreTarget {
        name: import.new.clone(),
        size: import.size,
        etcd_version: crate::version::resolve_minor_flag(&client, import.version.as_deref())?,
        disk_size: import.disk_size,
        archive: import.no_archive.then_some(false),
        options: import.options.parameter_with_warnings(ui),
        vpc_id: import.vpc.clone(),
        service_subnet_id: import.subnets.first().cloned(),
        subnet_ids: (!import.subnets.is_empty()).then(|| import.subnets.clone()),
        ..Default::default()
    };
    // Warn here only in a dry run. In a real run, the response to the upload includes this warning.
    if client.is_dry_run() {
        import.options.warn_without_effect(ui, !import.no_tls);
    }
    let request = ImportEtcdSnapshotRequest {
        new_instance,
        file_size,
        file_start: Some(STANDARD.encode(&start)),
        client_auth,
        root_password: needs_password.then(|| given_password.map_or_else(root_password, Ok)).transpose()?,
        https: import.no_tls.then_some(false),
        accept_loss: import.accept_loss.then_some(true),
    };
    crate::confirm::check_name_reuse(&client, &import.new, None, || client.check_with_dry_run(&request))?;
    let ticket = client.api().call(&request)?;

    let bar = file_size.map_or_else(byte_count_progress_bar, stored::transfer_progress_bar);
    inform!(
        ui,
        "Uploading {}{}",
        import.file.display(),
        file_size.map_or_default(|all| format!(" ({})", format_bytes(all)))
    );
    let mut failure = None;
    let rest = std::iter::from_fn(|| {
        source.read(CHUNK_BYTES).map_err(|error| failure = Some(error)).ok().filter(|chunk| !chunk.is_empty())
    });
    let chunks = std::iter::once(start).chain(rest).inspect(|chunk| bar.inc(chunk.len() as u64));
    let uploaded = client.api().upload(&ticket, file_size, chunks);
    bar.finish_and_clear();
    if let Some(failure) = failure.filter(|_| uploaded.is_err()) {
        return Err(failure).with_context(unreadable);
    }
    let uploaded = uploaded?;
    let (id, imported) =
        uploaded.instance_id.as_ref().zip(uploaded.imported.as_ref()).context("the service created no instance")?;
    let (bytes, revision, version) = (format_bytes(imported.size), imported.revision, &imported.etcd_version);
    let keys = imported.keys.map_or_default(|keys| format!("{keys} {}, ", if keys == 1 { "key" } else { "keys" }));
    inform!(ui, "{}: received {keys}{bytes} at revision {revision}. Starting etcd {version}", ui.name_of(id));
    let left_out = imported.files_left_out.as_deref().unwrap_or_default();
    for name in left_out {
        inform!(ui, "Not imported: {}", crate::output::one_line(name));
    }
    if let more @ 1.. = imported.files_left_out_count.unwrap_or(0).saturating_sub(left_out.len() as u64) {
        inform!(ui, "Not imported: {more} more files");
    }
    for warning in &imported.warnings {
        inform!(ui, "warning: {}", warning.message);
    }

    change::await_transfer(&client, id, &import.wait, &change::PriorTasks::default(), || {
        // The service deletes the instance if the restore fails. The task then has the cause.
        Ok(backup_overview(&client, id).ok().and_then(|overview| overview.restoring.clone()))
    })?;
    ui.set_outcome(uploaded.json().clone());
    if ui.format == Format::Table { say!(ui, "{id}") } else { Ok(()) }
}

/// Reads root's password from its variable. It may be the source's password, so it may contain any character.
fn root_password() -> Result<String> {
    let password = password::from_variable(auth::ROOT_PASSWORD_VARIABLE)?.filter(|password| !password.is_empty());
    let variable = auth::ROOT_PASSWORD_VARIABLE;
    password.with_context(|| {
        format!("--client-auth password needs root's password. Set {variable}, or pass --password-stdin")
    })
}

/// Shows the progress of an upload of unknown size.
fn byte_count_progress_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("  {bytes}, {binary_bytes_per_sec}");
    ProgressBar::no_length().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
}
