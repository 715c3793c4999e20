//! `cetcd versions`, `subnets` and `quota`: the etcd versions, the subnets and the quota for new instances.

use std::{collections::HashSet, path::PathBuf};

use anyhow::{Context, Result};
use cetcd_api::{
    actions::{
        DescribeEtcdAvailableVersionsRequest, DescribeEtcdInstancesRequest, DescribeEtcdQuotaRequest,
        DescribeEtcdSubnetsRequest,
    },
    structures::VersionInstance,
};
use cetcd_client::Reply;
use cetcd_core::{
    EtcdVersion,
    report::advisory::{Advisory, AdvisoryKind},
};
use cetcd_etcd::{Installer, versions::AddOutcome};
use cetcd_text::command;
use serde_json::json;

use crate::{
    Global,
    client::Client,
    declaration::{Examples, OnHost},
    output::{Ui, cells, inform, say, wrap_for_terminal},
    version::VersionSpec,
};
use cetcd_server::{advisories, bundle, serve, settings::Settings};

/// List or add etcd versions, or transfer them to an offline host
#[derive(Debug, clap::Args)]
pub struct Versions {
    #[command(subcommand)]
    on_host: Option<Action>,
    /// The server's configuration file, which may set the directory of etcd versions
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Download and install an official etcd release (run on the server)
    #[command(after_help = "The download is checked against the SHA256SUMS file of that release, and the checksum is \
        pinned for later downloads. This trusts the download site. To check against a checksum that you got elsewhere, \
        put it in the setting `etcd.sums` first.\n\n`cetcd create` uses the newest installed version by default. \
        Instances with automatic patching upgrade to the newest installed patch of their minor version.")]
    #[command(add = Examples(&[("Install a version of etcd", "versions add v3.6.18")]))]
    #[command(add = OnHost)]
    Add {
        /// Version to install, such as v3.6.18, or 3.6 for the newest patch that this release of cetcd knows
        version: VersionSpec,
    },
    /// Pack etcd versions into a bundle for an offline host
    #[command(add = OnHost)]
    Export {
        /// The .tar.gz file to write
        file: PathBuf,
        /// Versions to include. Missing ones are downloaded [default: all installed versions]
        versions: Vec<VersionSpec>,
        /// Extra file to add to the offline bundle, such as the cetcd package or Prometheus (repeatable)
        #[arg(long, value_name = "FILE")]
        with: Vec<PathBuf>,
    },
    /// Verify a bundle and install its etcd versions (run on the server)
    #[command(add = OnHost)]
    Import {
        /// The bundle file
        file: PathBuf,
    },
}

/// Show the number of instances and the quota
#[derive(Debug, clap::Args)]
pub struct Quota {}

/// List the subnets available for members
#[derive(Debug, clap::Args)]
pub struct Subnets {}

/// Prints the versions of etcd that are on offer, were packed or were installed.
pub fn versions(global: &Global, command: &Versions) -> Result<()> {
    let ui = &global.ui;
    let Some(on_host) = &command.on_host else {
        let answer = Client::open(global)?.call(&DescribeEtcdAvailableVersionsRequest {})?;
        let row = |one: &Reply<VersionInstance>| cells!(one; version, remark);
        if ui.is_terminal() {
            return print_newest(ui, &answer.items(|f| f.versions), row);
        }
        return ui.print_items(&answer, |f| f.versions, ["Version", "Remark"], row);
    };
    global.reject_api_only_options()?;
    let settings = global.settings(command.config.as_deref())?;
    let versions = match on_host {
        Action::Add { version } => {
            let version = version.resolve_among(&serve::versions(&settings)?.available())?;
            add(ui, &settings, &version).map(|()| vec![version])?
        }
        Action::Import { file } => {
            let dir = settings.etcd.dir()?;
            crate::permissions::create_for_service(ui, &dir, &settings.data_dir)?;
            let new = bundle::import(file, &dir)?;
            inform!(
                ui,
                "New versions installed in {}: {}. The service loads the new advisories when it next starts.",
                dir.display(),
                new.len()
            );
            new
        }
        Action::Export { file, versions, with } => {
            let installer = serve::versions(&settings)?;
            let present = installer.installed();
            let chosen = versions
                .iter()
                .map(|one| one.resolve_among(&present).or_else(|_| one.resolve_among(&installer.available())));
            let chosen = chosen.collect::<Result<Vec<_>>>()?;
            let mut versions = if chosen.is_empty() { present } else { chosen };
            versions.sort();
            versions.dedup();
            versions
                .first()
                .context("no etcd version is installed on this machine. Name one from the list in `cetcd versions`")?;
            let runtime = tokio::runtime::Builder::new_current_thread().build()?;
            let found =
                versions.iter().map(|version| Ok((version.clone(), runtime.block_on(installer.install(version))?)));
            inform!(ui, "packing {}", file.display());
            bundle::export(file, &found.collect::<Result<Vec<_>>>()?, with)?;
            versions
        }
    };
    ui.print(&json!(versions), &["version"], versions.iter().map(|version| vec![version.to_string()]).collect())
}

fn add(ui: &Ui, settings: &Settings, version: &EtcdVersion) -> Result<()> {
    let (dir, installer) = (settings.etcd.dir()?, serve::versions(settings)?);
    crate::permissions::create_for_service(ui, &dir, &settings.data_dir)?;
    let AddOutcome::Verified { sum, trusted } = installer.add(version)? else {
        inform!(ui, "etcd {version} is already installed in {}.", dir.display());
        return Ok(());
    };
    inform!(ui, "Installed etcd {version} in {}. Its archive has the SHA-256 {}.", dir.display(), hex::encode(sum));
    match trusted {
        Some(url) => inform!(ui, "That checksum comes from {url}, so it trusts the download site. It is now pinned."),
        None => inform!(ui, "That checksum was already pinned."),
    }
    let present = installer.installed();
    if let Some(newest) = present.first() {
        inform!(ui, "`cetcd create` uses {newest} by default.");
    }
    let line = (version.major, version.minor);
    if present.iter().find(|one| (one.major, one.minor) == line) == Some(version) {
        inform!(
            ui,
            "Instances of etcd {}.{} with automatic patching will upgrade to {version} in their maintenance \
             window. To upgrade another instance, run `{}`.",
            line.0,
            line.1,
            command!("upgrade", "NAME", version)
        );
    }
    Ok(())
}

/// Prints the installed versions, and the newest of each minor version. `all` has the newest first.
fn print_newest(
    ui: &Ui,
    all: &[Reply<VersionInstance>],
    row: impl Fn(&Reply<VersionInstance>) -> [String; 2],
) -> Result<()> {
    let mut minors = HashSet::new();
    let mut rows: Vec<Vec<String>> = all.iter().map(|one| row(one).into()).collect();
    rows.retain(|row| {
        let is_newest = minors.insert(row[0].rsplit_once('.').map(|(minor, _)| minor.to_owned()));
        is_newest || row[1] != "downloadable"
    });

    let hidden = all.len() - rows.len();
    ui.print(&serde_json::Value::Null, &["version", "remark"], rows)?;
    print_bugs(ui, all)?;
    if hidden > 0 {
        inform!(ui, "Earlier patch releases that can be downloaded: {hidden}. To list them, add `-o table`.");
    }
    Ok(())
}

/// Names the bugs that this release of cetcd knows in the newest installed patch of each minor version.
fn print_bugs(ui: &Ui, all: &[Reply<VersionInstance>]) -> Result<()> {
    let installed = all.iter().filter(|one| one.remark.as_deref() == Some("installed"));
    let mut newest: Vec<EtcdVersion> = installed.filter_map(|one| one.version.as_ref()?.parse().ok()).collect();
    newest.dedup_by_key(|version| version.minor);

    let known = advisories::parse(advisories::BUILT_IN_TOML)?;
    for version in newest {
        let mut bugs = known.iter().filter(|bug| bug.affects(&version)).peekable();
        if bugs.peek().is_some() {
            say!(ui, "\nKnown issues of {version}:")?;
        }
        for bug in bugs {
            let line = format!("  - {}{}", if bug.rare { "Rare: " } else { "" }, describe_bug(bug));
            say!(ui, "{}", wrap_for_terminal(&line, &console::Term::stdout()))?;
        }
    }
    Ok(())
}

/// Names a known issue, with its fix and its source. The text has no final full stop.
pub fn describe_bug(bug: &Advisory) -> String {
    let Advisory { summary, fixed, source, .. } = bug;
    let fix = if bug.kind == AdvisoryKind::EndOfLife {
        format!("See {source}")
    } else {
        format!("Fixed in {fixed} ({source})")
    };
    summary.as_ref().map_or_else(|| fix.clone(), |summary| format!("{summary} {fix}"))
}

/// Prints how many instances the account has in the region, and its limit.
pub fn quota(global: &Global, _: &Quota) -> Result<()> {
    let client = &Client::open(global)?;
    let limit = client.call(&DescribeEtcdQuotaRequest {})?.quota_limit;
    let used = client.call(&DescribeEtcdInstancesRequest { limit: Some(1), ..Default::default() })?.total_count;
    global.ui.print(
        &json!({ "Instances": used, "QuotaLimit": limit }),
        &["instances", "limit"],
        vec![vec![used.to_string(), limit.to_string()]],
    )
}

/// Prints the subnets that members can be in.
pub fn subnets(global: &Global, _: &Subnets) -> Result<()> {
    let client = &Client::open(global)?;
    let (answer, headings) = (client.call(&DescribeEtcdSubnetsRequest {})?, ["VpcId", "SubnetId", "Zone"]);
    global.ui.print_items(&answer, |f| f.subnets, headings, |one| cells!(one; vpc_id, subnet_id, zone))
}
