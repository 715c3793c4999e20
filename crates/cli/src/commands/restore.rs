//! `cetcd snapshot restore`: one instance from a snapshot or from its archive, or all lost instances.

mod all;
mod source;

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use cetcd_api::{
    Code,
    actions::{
        DeleteEtcdInstanceRequest, DescribeEtcdBackupsRequest, DescribeEtcdConfigurationRequest,
        DescribeEtcdHealthSummaryRequest, DescribeEtcdMigrationRequest, RestoreEtcdSnapshotRequest,
        RestoreEtcdSnapshotResponse,
    },
    structures::{EtcdBackup, EtcdCaInput, EtcdRestoreTarget},
};
use cetcd_client::Reply;
use cetcd_core::report::suggestion::{Destination, RestoreData, RestoreStep, Suggestion};
use cetcd_text::command;

use super::auth;
use secrecy::ExposeSecret;

use crate::{
    Global,
    backups::backup_overview,
    ca_files::CaFiles,
    change,
    client::{Client, is_refusal, single_filter},
    declaration::{Common, Examples, InstanceName, Parameters, Rare},
    ignored::{Ignores, With, Without, refuse, warn},
    moment, names,
    options::OptionFlags,
    output::{Format, Ui, inform, one_line, say},
    password, recovery, steps, version,
    waiting::{Poll, WaitLimit, poll_until},
};

/// Restore a backup (same as `snapshot restore`)
#[derive(Debug, Clone, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
#[expect(clippy::struct_field_names, reason = "a field has the name of its flag")]
#[command(add = Common(14))]
#[command(add = Examples(&[
    ("Choose from the data that can be restored", "restore shop"),
    ("Restore the newest data into a new instance", "restore shop --at latest --new shop-copy"),
    ("Replace the instance's data with a snapshot", "restore shop before-release --replace"),
]))]
#[command(add = Ignores(vec![
    refuse(
        &["into_region", "vpc", "subnets", "storage_class", "pod_settings", "options"],
        Without("new"),
        "a restore in place keeps the instance's settings. Use --new NAME, or change them afterwards",
    ),
    warn(&["skip_backup"], With("new"), "a restore into a new instance replaces no data"),
    warn(&["restore_users"], With("new"), "a new instance always has the users of the backup"),
]))]
pub struct Restore {
    /// Name or ID of the instance that the snapshot was taken from
    #[arg(required_unless_present = "all", add = InstanceName)]
    id: Option<String>,
    /// Name of the snapshot. Without it or --at, the choices are listed
    #[arg(conflicts_with = "moment", add = Parameters(&["SnapshotName"]))]
    name: Option<String>,
    /// With `--at latest` or --all: restore although newer data may exist that cannot be used
    #[arg(long, conflicts_with_all = ["name", "revision", "index", "before_delete_of"], add = Rare)]
    accept_loss: bool,
    #[command(flatten)]
    point: moment::Moment,
    /// Timeline of the archive, from `cetcd archive status` [default: the one that served at the time, or the newest]
    #[arg(long, requires = "moment", conflicts_with_all = ["name", "all"], add = Rare)]
    timeline: Option<String>,
    /// Restore every instance whose members have all lost their data, in all regions, with its newest data
    #[arg(long, conflicts_with_all = ["id", "name", "new", "moment"])]
    all: bool,
    /// Restore into a new instance with this name
    #[arg(long, value_name = "NAME", value_parser = crate::arguments::parse_trimmed)]
    #[arg(add = Parameters(&["NewInstance", "NewInstance.Name"]))]
    new: Option<String>,
    /// Region of the new instance
    #[arg(long, requires = "new", conflicts_with = "all", value_name = "REGION", add = Rare)]
    #[arg(add = Parameters(&["NewInstance.Region"]))]
    into_region: Option<String>,
    /// Number of members of the new instance [default: the same as the original instance, or 3]
    #[arg(long, requires = "new", conflicts_with = "all")]
    size: Option<u64>,
    /// Do not archive the new instance's writes
    #[arg(long, requires = "new", conflicts_with_all = ["all", "replace"], add = Rare)]
    no_archive: bool,
    /// etcd version of the new instance
    #[arg(long, requires = "new", conflicts_with = "all", add = Parameters(&["EtcdVersion"]))]
    version: Option<String>,
    /// VPC of the new instance [default: the same as the original instance, or the region's first VPC]
    #[arg(long, requires = "new", conflicts_with = "all", add = Rare, add = Parameters(&["VpcId"]))]
    vpc: Option<String>,
    /// On Kubernetes: storage class of the new instance [default: the same as the original instance]
    #[arg(long, value_name = "NAME", requires = "new", conflicts_with = "all", add = Rare)]
    storage_class: Option<String>,
    /// On Kubernetes: pod settings of the new instance, as a JSON object [default: the same as the original instance]
    #[arg(long, value_name = "JSON", requires = "new", conflicts_with = "all", add = Rare)]
    #[arg(add = Parameters(&["PodSettings"]))]
    pod_settings: Option<String>,
    /// Subnet for the members of the new instance (repeatable). The endpoint uses the first subnet
    #[arg(long = "subnet", requires = "new", conflicts_with = "all", add = Rare)]
    #[arg(add = Parameters(&["ServiceSubnetId", "SubnetIds"]))]
    subnets: Vec<String>,
    #[command(flatten)]
    client_ca: CaFiles,
    #[command(flatten)]
    options: OptionFlags,
    /// Read root's password at the time of the snapshot from standard input instead of CETCD_ROOT_PASSWORD. Needed only
    /// without client certificates, and only if the original instance is deleted or does not have it stored
    #[arg(long, requires = "new", conflicts_with_all = ["all", "replace"])]
    password_stdin: bool,
    /// Replace the instance's data. Required for an in-place restore of one instance
    #[arg(long, conflicts_with = "new")]
    replace: bool,
    /// Do not back up the current data first
    #[arg(long, requires = "replace", add = Rare)]
    skip_backup: bool,
    /// Take etcd's users, roles and passwords from the backup. Without it, a cluster that serves and has lost no data
    /// keeps its own
    #[arg(long, conflicts_with = "all", add = Rare)]
    restore_users: bool,
    #[command(flatten)]
    wait: change::Wait,
}

impl Restore {
    /// Whether the service chooses the newest data. With --timeline, `--at latest` is the end of that timeline.
    fn wants_latest(&self) -> bool {
        self.point.is_latest() && self.timeline.is_none()
    }

    fn destination(&self) -> Destination {
        match &self.new {
            Some(name) => Destination::New(Some(name.clone())),
            None => Destination::InPlace { skip_backup: self.skip_backup },
        }
    }
}

/// Restores, and waits for the result.
pub fn run(global: &Global, wanted: &Restore) -> Result<()> {
    let ui = &global.ui;
    let client_ca = wanted.client_ca.read()?;
    if client_ca.is_some() && wanted.new.is_none() {
        bail!("a CA can be chosen only with --new. To change the CA of an instance, use `cetcd credentials rotate`");
    }
    let Some(id) = &wanted.id else { return all::run(global, &wanted.wait, wanted.accept_loss) };
    let wanted = &source::prompt_for_missing_arguments(global, wanted, id)?;
    if wanted.new.is_none() && !wanted.replace {
        bail!(
            "an in-place restore replaces all data of {id}. Add --replace to confirm, or restore into a new instance \
             with --new NAME"
        );
    }
    let given_password = root_password(wanted)?;
    let here = Client::open(global)?;
    names::include_deleted(&here, id)?;
    let root_password = match given_password {
        None if wanted.new.is_some() => ask_for_needed_password(&here, id)?,
        given => given,
    };
    if wanted.new.is_none() {
        require_same_version_and_size(&here, id, wanted)?;
    }
    let there = wanted.into_region.as_deref().map(|region| here.in_region(region));
    let there = there.as_ref().unwrap_or(&here);
    let mut request = build_request(ui, wanted, id, client_ca, root_password);
    if let Some(new) = &mut request.new_instance {
        new.etcd_version = version::resolve_minor_flag(there, wanted.version.as_deref())?;
    }
    if let Some(name) = &wanted.new {
        crate::confirm::check_name_reuse(there, name, None, || here.check_with_dry_run(&request))?;
    }
    wanted.point.await_archive(&here, id)?;
    if wanted.wants_latest() && here.is_dry_run() {
        recovery::preview_latest(&here, id);
    }
    if wanted.new.is_none() && here.is_dry_run() {
        inform!(ui, "{}", crate::auth_warning::describe_users_after_restore(wanted.restore_users));
    }
    let refused_before = match wanted.new {
        // A cluster that is down cannot say, and then every user without a role is named afterwards.
        None if !here.is_dry_run() => crate::auth_warning::users_without_role(&here, id).unwrap_or_default(),
        _ => BTreeSet::new(),
    };
    let mut tried = Vec::new();
    loop {
        let before =
            if wanted.new.is_none() { change::PriorTasks::fetch(&here, id)? } else { change::PriorTasks::default() };
        let reply = send_request(&here, &request, wanted.wait.timeout).inspect_err(|error| {
            if let Some(cetcd_client::Error::DryRun { warnings }) = error.downcast_ref() {
                recovery::print_warnings(ui, warnings);
            }
        })?;
        let (restored, name) = (reply.instance_id.clone(), reply.snapshot_name.clone());
        if let Some(new) = &wanted.new {
            names::use_name_if_unique(there, &restored, new);
        }
        if let Some(time) = &reply.restored_time {
            let time = ui.format_precise_time(time);
            inform!(ui, "{id}: restoring the archive as of {time}. It will be kept as the snapshot {name}");
        } else if reply.takes_snapshot {
            inform!(ui, "{id}: taking the snapshot {name} of the current data. It will be kept");
        } else if wanted.wants_latest() {
            inform!(ui, "{id}: the latest data is in the snapshot {name}");
            recovery::warn_about_lost_history(&here, id);
        }
        recovery::print_warnings(ui, &reply.warnings);
        let outcome = change::await_transfer(there, &restored, &wanted.wait, &before, || {
            if wanted.new.is_some() {
                fail_if_awaiting_password(there, &restored)?;
            }
            Ok(backup_overview(there, &restored)?.restoring.clone())
        });
        if outcome.is_ok() && !wanted.wait.no_wait {
            print_restore_notes(there, &restored);
            super::data_loss::warn_about_lost_auth(there, &restored);
            crate::auth_warning::warn_about_lost_users(there, &restored, &refused_before);
        }
        let has_chosen_backup = wanted.wants_latest() && !reply.takes_snapshot;
        match outcome {
            Ok(()) if ui.format == Format::Table => return say!(ui, "{restored}"),
            Err(error) if has_chosen_backup && reply.restored_time.is_some() => {
                inform!(ui, "{}", failed_replay_advice(&here, id, wanted.destination()));
                return Err(error);
            }
            Err(error) if has_chosen_backup && !tried.contains(&name) && is_no_longer_restorable(&here, id, &name) => {
                inform!(ui, "{error:#}\n{id}: trying an older snapshot");
                if wanted.new.is_some() {
                    // This command has just created the instance, which never got any data, so no confirmation is
                    // needed.
                    there
                        .without_prompts()
                        .call(&DeleteEtcdInstanceRequest { instance_id: restored, ..Default::default() })?;
                }
                tried.push(name);
            }
            outcome => return outcome,
        }
    }
}

/// Sends the request. A restore in place is repeated while the service lets it wait for the finish of a migration.
fn send_request(
    client: &Client,
    request: &RestoreEtcdSnapshotRequest,
    timeout: u64,
) -> Result<Reply<RestoreEtcdSnapshotResponse>> {
    let is_finishing = || {
        let migration = DescribeEtcdMigrationRequest { instance_id: request.instance_id.clone(), ..Default::default() };
        client.call(&migration).is_ok_and(|migration| migration.state == "finishing")
    };
    let must_wait = |error: &anyhow::Error| {
        request.new_instance.is_none() && is_refusal(error, Code::ResourceUnavailable) && is_finishing()
    };

    match client.call(request) {
        Err(error) if must_wait(&error) => inform!(client.ui(), "Waiting for the migration to finish."),
        outcome => return outcome,
    }
    poll_until(client, WaitLimit::from_secs(timeout), |_| match client.call(request) {
        Err(error) if must_wait(&error) => Ok(Poll::Pending(error.to_string())),
        outcome => outcome.map(Poll::Done),
    })
}

/// Prints what the finished restore reports. A failed lookup does not fail the restore.
fn print_restore_notes(client: &Client, id: &str) {
    let Ok(overview) = backup_overview(client, id) else { return };
    for note in &overview.restore_notes {
        inform!(client.ui(), "warning: {id}: {}", one_line(note));
    }
}

/// A restore in place keeps the version and the size, so these flags may only repeat them.
fn require_same_version_and_size(client: &Client, id: &str, wanted: &Restore) -> Result<()> {
    let ui = client.ui();
    if let Some(version) = &wanted.version {
        let runs = client.instance(id)?.version.clone();
        if runs.trim_start_matches('v') != version.trim_start_matches('v') && !version::is_minor_of(version, &runs) {
            bail!(
                "--version cannot be used here: a restore in place keeps etcd {runs}. To restore with {version}, use \
                 --new NAME. To change the version and keep the data, use `cetcd downgrade` or `cetcd upgrade`. Nothing \
                 was changed"
            );
        }
        inform!(ui, "warning: --version is ignored: a restore in place keeps etcd {runs}");
    }
    if let Some(size) = wanted.size {
        let has = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?.size;
        if has != size {
            bail!(
                "--size cannot be used here: a restore in place keeps the size {has}. Use --new NAME, or run `cetcd \
                 resize` afterwards. Nothing was changed"
            );
        }
        inform!(ui, "warning: --size is ignored: a restore in place keeps the size {has}");
    }
    Ok(())
}

fn root_password(wanted: &Restore) -> Result<Option<String>> {
    match wanted.new {
        None => Ok(None),
        Some(_) if wanted.password_stdin => password::existing_from_stdin().map(Some),
        Some(_) => Ok(password::from_variable(auth::ROOT_PASSWORD_VARIABLE)?.filter(|password| !password.is_empty())),
    }
}

/// Asks a person for root's password, if a copy needs it and the service does not know it.
fn ask_for_needed_password(client: &Client, id: &str) -> Result<Option<String>> {
    let is_needed = || recovery::fetch_report(client, id, false).is_ok_and(|report| report.needs_root_password);
    if client.is_dry_run() || !crate::confirm::should_prompt(false) || !is_needed() {
        return Ok(None);
    }

    inform!(client.ui(), "The new instance needs the password that root had when the backup was taken.");
    Ok(password::current_root_password()?.map(|password| password.expose_secret().to_owned()))
}

/// Fails if the restore waits for root's password. A caller who may not read the instance's health keeps waiting.
fn fail_if_awaiting_password(client: &Client, id: &str) -> Result<()> {
    let request = DescribeEtcdHealthSummaryRequest { instance_ids: Some(vec![id.to_owned()]) };
    let Ok(summary) = client.call(&request) else { return Ok(()) };
    let step = summary.instances.iter().flatten().find_map(|instance| steps::read(instance.next_step.as_ref()?));
    if step == Some(Suggestion::SetPassword) {
        let command = Suggestion::SetPassword.command(&id);
        bail!(
            "the new instance {id} rejects cetcd's login as root. Run `{command}` with the password that root had when \
             the snapshot was taken. The restore then continues"
        );
    }
    Ok(())
}

fn build_request(
    ui: &Ui,
    wanted: &Restore,
    id: &str,
    client_ca: Option<EtcdCaInput>,
    root_password: Option<String>,
) -> RestoreEtcdSnapshotRequest {
    let new_instance = wanted.new.as_ref().map(|new| EtcdRestoreTarget {
        name: new.clone(),
        region: wanted.into_region.clone(),
        size: wanted.size,
        archive: wanted.no_archive.then_some(false),
        vpc_id: wanted.vpc.clone(),
        storage_class: wanted.storage_class.clone(),
        pod_settings: wanted.pod_settings.clone(),
        options: wanted.options.parameter_with_warnings(ui),
        service_subnet_id: wanted.subnets.first().cloned(),
        subnet_ids: (!wanted.subnets.is_empty()).then(|| wanted.subnets.clone()),
        client_ca,
        ..Default::default()
    });
    let skip_backup = new_instance.is_none().then_some(wanted.skip_backup);
    RestoreEtcdSnapshotRequest {
        instance_id: id.into(),
        snapshot_name: wanted.name.clone(),
        point_in_time: wanted.point.to_point_in_time(ui, wanted.timeline.clone()).filter(|_| !wanted.wants_latest()),
        latest: wanted.wants_latest().then_some(true),
        accept_loss: wanted.accept_loss.then_some(true),
        new_instance,
        skip_backup,
        restore_users: wanted.restore_users.then_some(true),
        root_password,
    }
}

/// The choices after a restore from the archive has failed. Each gives up writes, so only the user may choose.
fn failed_replay_advice(client: &Client, id: &str, into: Destination) -> String {
    // The failure may have shown where the archive is damaged. The part before that can be newer than every snapshot.
    let rest = recovery::suggested_restore(client, id)
        .filter(RestoreStep::accepts_loss)
        .map(|step| step.keeping_requested_destination(Some(&into)));
    let rest = rest.map_or_default(|step| format!("{} ", step.advice(&id).en));
    let command = RestoreStep { data: RestoreData::Snapshot("SNAPSHOT".to_owned()), into }.command(&id);
    format!(
        "{rest}If the archive is unusable, choose a name from `{}` and run `{command}`",
        command!("snapshot list", id)
    )
}

/// Whether the record shows no reason why the backup could not be restored.
fn is_restorable(backup: &EtcdBackup) -> bool {
    backup.state == "done" && backup.proof_state != "failed"
}

/// Whether the service now lists the snapshot as damaged, missing or deleted.
fn is_no_longer_restorable(client: &Client, id: &str, name: &str) -> bool {
    let named = DescribeEtcdBackupsRequest {
        instance_id: id.into(),
        filters: single_filter("name", &[name]),
        ..Default::default()
    };
    client.call(&named).is_ok_and(|answer| !answer.backups.iter().any(is_restorable))
}
