//! `cetcd store rehearse`: proves that the backup storage and the master key are enough to bring every instance back.

mod location;
mod saved;

use std::{
    path::{Path, PathBuf},
    time::Instant,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_backup::jobs::{self, JobFolder};
use cetcd_backup_storage::BackupExamination;
use cetcd_core::{Instance, Status, base::visible::one_line, recorded::backup::clone_prefix};
use cetcd_recovery::{files, recover::Refusal};
use cetcd_rules::backups::restorable::RestorePoint;
use cetcd_server::{
    command::{Installation, Output, signals::stop_signal},
    inform,
    rehearsal::Rehearsal,
    settings::Settings,
    storage,
};
use cetcd_store::{seal::MasterKey, state::recover};
use jiff::Timestamp;
use serde::Serialize;

use self::{location::LocationSearch, saved::SaveDir};
use super::{names, source::StoreSelector, wording::stored_copy_name};

const FOLDER_PREFIX: &str = "cetcd-rehearsal-";
const NO_INSTANCES_MESSAGE: &str = "nothing was tested, because the recovered store has no instances. If there should be some, the \
    service may have started with an empty data directory. Check that its disk is mounted. If the directory is lost, stop \
    the service and run `cetcd store recover --key KEYFILE` with the earlier master key";

/// What a person has asked of a rehearsal.
pub struct Options {
    /// The names or IDs of the instances to test. If there is none, all are tested.
    pub ids: Vec<String>,
    /// The settings file that names the backup storage.
    pub config: Option<PathBuf>,
    /// The file with the master key.
    pub key: Option<PathBuf>,
    /// The store ID or location to test.
    pub from: Option<String>,
    /// The greatest age of an instance's newest data, in seconds. The default is the age at which its backup is
    /// overdue.
    pub max_age: Option<u64>,
    /// The directory for temporary files.
    pub work_dir: Option<PathBuf>,
    /// The directory that keeps each instance's newest data.
    pub save: Option<PathBuf>,
    /// Formats a number of seconds for a message.
    pub format_duration: fn(u64) -> String,
}

/// The result for one instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The newest data was restored, and nothing is missing.
    Passed,
    /// Data was restored, but it is too old or the backups are not complete.
    Incomplete,
    /// No data was restored, or it could not be saved.
    #[default]
    Failed,
}

/// One line of the report.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Line {
    /// The instance's ID.
    pub instance_id: String,
    /// Its name.
    pub name: String,
    /// Whether it passed.
    pub result: Outcome,
    /// `archive`, or `snapshot` with its name.
    pub source: Option<String>,
    /// The number of keys that were restored.
    pub keys: Option<u64>,
    /// The revision that was restored.
    pub revision: Option<i64>,
    /// The time of the newest data.
    pub time: Option<String>,
    /// The age of that data.
    pub age_seconds: Option<u64>,
    /// How long the test took.
    pub duration_seconds: f64,
    /// The snapshot that `--save` wrote.
    pub file: Option<String>,
    /// The reasons why it did not pass.
    pub problems: Vec<String>,
    /// Remarks that do not affect the result.
    pub notes: Vec<String>,
}

/// Rehearses a recovery, and fails unless every instance passes. `report` gets the results once all are tested.
pub async fn run(
    installation: &Installation<'_>,
    options: Options,
    report: &dyn Fn(&[Line]) -> Result<()>,
) -> Result<()> {
    let settings = installation.settings(options.config.as_deref())?;
    let dir = installation.dir.clone();
    // A rehearsal with --key must test that file, and no other key that the host happens to have.
    let keys = match &options.key {
        Some(key) => MasterKey::load_operator_provided(key).map(|_| vec![key.clone()])?,
        None => recover::key_paths_in(&dir).into_iter().chain(settings.store.master_key.clone()).collect(),
    };
    ensure!(
        !files::load_sealers(&keys).is_empty(),
        "cannot read a master key in {}. Name it with --key KEYFILE",
        dir.display()
    );
    let parent = options.work_dir.clone().unwrap_or_else(std::env::temp_dir);
    if let Err(error) = jobs::remove_abandoned(&parent, FOLDER_PREFIX) {
        inform!(installation.ui, "warning: cannot remove the files of an earlier rehearsal that was killed: {error}");
    }
    let stop = stop_signal()?;
    let folder =
        JobFolder::create_with_prefix(&parent, FOLDER_PREFIX).context("choose another directory with --work-dir")?;
    let path = folder.path().to_owned();
    let saved = match options.save.as_deref().map(|target| SaveDir::open(target, &dir)).transpose() {
        Ok(saved) => saved,
        Err(error) => {
            folder.remove().await;
            return Err(error);
        }
    };

    let result = tokio::select! {
        result = Box::pin(rehearse(installation, &options, &settings, &keys, &path, saved.as_ref(), report)) => result,
        () = stop => Err(anyhow::anyhow!("interrupted")),
    };
    if let Some(saved) = saved {
        saved.close().await;
    }
    folder.remove().await;
    ensure!(!path.exists(), "cannot remove {}, which has decrypted data. Delete it", path.display());
    result
}

async fn rehearse(
    installation: &Installation<'_>,
    options: &Options,
    settings: &Settings,
    keys: &[PathBuf],
    folder: &Path,
    saved: Option<&SaveDir>,
    report: &dyn Fn(&[Line]) -> Result<()>,
) -> Result<()> {
    let ui = installation.ui;
    let (began, dir) = (Instant::now(), installation.dir.clone());
    let named = StoreSelector::from_flag(options.from.as_deref(), settings, &dir)?;
    let locating = LocationSearch { settings, dir: &dir, keys, work: folder };
    let prefix = locating.choose_prefix(ui, &named, saved.is_some()).await?;

    let mut settings = settings.clone();
    if let Some(id) = clone_prefix::parse_clone_id(&prefix) {
        settings.backup.url =
            Some(storage::location(&settings, &std::path::absolute(&dir)?)?.for_clone(id).to_string());
    }
    let settings = &settings;
    let rehearsal = Rehearsal::begin(settings, &dir, keys, folder, named.id.as_deref()).await?;
    if saved.is_some() && !rehearsal.undecided.is_empty() {
        return Err(locating.refusal_error(Refusal::SeveralStores(rehearsal.undecided)));
    }

    let location = storage::location(settings, &dir)?;
    let stored_at = rehearsal.copy.modified_at.strftime("%Y-%m-%d %H:%M:%S UTC");
    inform!(ui, "Testing the copy of the store in {location}, as stored at {stored_at}. Nothing is changed.");
    if let Some(other) = &rehearsal.other_store {
        inform!(
            ui,
            "warning: the storage also has {}, a copy of another store, which is not tested. Choose one with --from STORE_ID",
            stored_copy_name(other)
        );
    }
    let mut instances = rehearsal.instances().await?;
    let mut problems: Vec<String> = Vec::new();
    problems.extend(
        rehearsal
            .skipped
            .first()
            .map(|copy| format!("the newer copy {} of the store is damaged or needs another master key", copy.name)),
    );
    if options.ids.is_empty() {
        problems.extend(rehearsal.unrecorded_instances().await?.iter().map(|id| {
            format!(
                "{id} has recent backups, but the newest copy of the store does not know it. Finish copying the storage"
            )
        }));
    } else {
        let mut wanted = Vec::new();
        for name in &options.ids {
            let id = names::resolve_in_store(rehearsal.store.as_ref(), name).await?;
            ensure!(instances.iter().any(|(one, _)| one.id == id), "the recovered store has no instance {name}");
            wanted.push(id);
        }
        instances.retain(|(instance, _)| wanted.contains(&instance.id));
    }
    let mut examined = Vec::new();
    for (instance, status) in &instances {
        let began = Instant::now();
        examined.push((rehearsal.examine_backups(instance, status).await, began.elapsed()));
    }
    let needed = examined.iter().filter_map(|(found, _)| Some(found.as_ref().ok()?.needed_bytes)).max();
    if let Err(error) = rehearsal.require_room(needed.unwrap_or(0)) {
        bail!("{error}. Nothing was tested. Free some space, or choose another directory with --work-dir");
    }
    let mut lines = Vec::new();
    for ((instance, status), (found, listing)) in instances.iter().zip(examined) {
        inform!(ui, "Testing {}", one_line(&instance.spec.meta.name));
        let began = Instant::now();
        let line = test_instance(ui, &rehearsal, instance, status, found, options, saved).await;
        let duration_seconds = ((began.elapsed() + listing).as_secs_f64() * 10.0).round() / 10.0;
        lines.push(Line { duration_seconds, ..line });
    }
    report(&lines)?;
    let short = lines.iter().filter(|line| line.result != Outcome::Passed).count();
    problems.extend((short > 0).then(|| format!("{short} of {} instances did not pass in {location}", lines.len())));
    problems.extend(lines.is_empty().then(|| NO_INSTANCES_MESSAGE.to_owned()));
    ensure!(problems.is_empty(), problems.join("\n"));
    let seconds = began.elapsed().as_secs_f64();
    inform!(
        ui,
        "All instances passed, in {seconds:.1} s, from the backups in {location}. The storage was not changed."
    );
    Ok(())
}

async fn test_instance(
    ui: &dyn Output,
    rehearsal: &Rehearsal,
    instance: &Instance,
    status: &Status,
    examined: Result<BackupExamination>,
    options: &Options,
    saved: Option<&SaveDir>,
) -> Line {
    let mut line =
        Line { instance_id: instance.id.to_string(), name: instance.spec.meta.name.clone(), ..Line::default() };
    let cannot_restore = |error: anyhow::Error| format!("Cannot restore it: {error:#}.");
    let examined = match examined {
        Ok(examined) => examined,
        Err(error) => return Line { problems: vec![cannot_restore(error)], ..line },
    };
    (line.problems, line.notes) = (examined.shortfalls.clone(), examined.notes.clone());
    if let Some(choice) = &examined.newest {
        let age = u64::try_from(Timestamp::now().duration_since(choice.time()).as_secs()).unwrap_or(0);
        (line.time, line.age_seconds) = (Some(format!("{:.0}", choice.time())), Some(age));
        line.source = Some(match choice {
            RestorePoint::Snapshot { name, .. } => format!("snapshot {name}"),
            RestorePoint::Archive { .. } => "archive".to_owned(),
        });
        if !status.is_asleep() {
            line.problems.extend(age_problem(&examined, age, options));
        }
    }

    let draft = saved.map(|saved| saved.begin_draft(ui, instance));
    match rehearsal.test_restore(instance, &examined, draft.as_deref()).await {
        Ok(served) => {
            (line.keys, line.revision) = (Some(served.keys), Some(served.revision));
            line.result = if line.problems.is_empty() { Outcome::Passed } else { Outcome::Incomplete };
        }
        Err(error) => line.problems.insert(0, cannot_restore(error)),
    }

    if let Some((saved, choice)) = saved.zip(examined.newest.as_ref()) {
        match saved.finalize_draft(instance, line.revision.unwrap_or(choice.revision())) {
            Ok(file) => line.file = file.map(|file| file.to_string_lossy().into_owned()),
            Err(error) => {
                line.result = Outcome::Failed;
                line.problems.push(format!("Cannot save it: {error}."));
            }
        }
    }
    line
}

/// Explains why data of this age is too old, if it is.
fn age_problem(examined: &BackupExamination, age: u64, options: &Options) -> Option<String> {
    let shown = (options.format_duration)(age);
    if let Some(most) = options.max_age {
        return (age > most).then(|| format!("The newest data is {shown} old, which exceeds --max-age."));
    }

    let policy = examined.overdue_policy(Timestamp::now())?;
    let interval = (options.format_duration)(policy.settings.interval_seconds);
    Some(format!(
        "The newest data is {shown} old, but the policy {} takes a backup every {interval}. Check that backups still \
         reach this storage, or allow that age with --max-age.",
        policy.name
    ))
}
