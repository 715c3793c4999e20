//! Checks the etcd version that new instances get.

use anyhow::{Context, Result};
use cetcd_core::{EtcdVersion, report::advisory};
use cetcd_etcd::{Installer, import_command, lines};
use cetcd_server::{advisories, serve, settings::Settings};
use cetcd_text::command;

use super::CheckOutcome;
use crate::commands::offers::describe_bug;

pub(super) const CHECK_NAME: &str = "versions";

pub(super) fn check(settings: &Settings) -> Result<CheckOutcome> {
    let known = advisories::load(&settings.etcd.dir()?);
    if runs_only_pods(settings) {
        let images: Vec<EtcdVersion> = settings.kubernetes.images.keys().cloned().collect();
        let default = lines::default_version(&images, &images, &known);
        let version = default.context("no etcd image is configured. Add one to `kubernetes.images`")?.version;
        let seen = format!("the {} version with an image is {version}", rank(&version, &images));
        return assess_version(settings, &version, &seen);
    }

    let installer = serve::versions(settings)?;
    let present = installer.installed();
    let default = lines::default_version(&present, &installer.available(), &known).with_context(|| {
        let cause = if settings.etcd.download { "none can be downloaded" } else { "`etcd.download` is off" };
        format!("no etcd version is installed, and {cause}. Install one with `{}`", import_command())
    })?;
    let version = default.version;
    if let Some(fix) = default.fixes.iter().find(|fix| installer.probe(fix)) {
        let seen =
            format!("the installed {version} has a permission bypass; {fix} is downloaded for the next instance");
        return Ok(CheckOutcome::Warning(format!("{seen}{}", patch_advice(settings, fix))));
    }
    if present.is_empty() {
        let seen = format!("no etcd version is installed; {version} is downloaded when you create the first instance");
        return Ok(CheckOutcome::Warning(format!("{seen}{}", patch_advice(settings, &version))));
    }
    assess_version(settings, &version, &format!("the {} installed version is {version}", rank(&version, &present)))
}

/// Describes the default version among `all`. A newer one is passed over if it has a permission bypass.
fn rank(version: &EtcdVersion, all: &[EtcdVersion]) -> &'static str {
    if all.iter().max() == Some(version) { "newest" } else { "preferred" }
}

/// Whether every network is on Kubernetes, so that no member runs on this machine.
fn runs_only_pods(settings: &Settings) -> bool {
    !settings.networks.0.is_empty() && settings.networks.0.iter().all(|vpc| vpc.on_kubernetes().is_some())
}

fn assess_version(settings: &Settings, version: &EtcdVersion, seen: &str) -> Result<CheckOutcome> {
    let (rare, known): (Vec<_>, Vec<_>) =
        advisories::load(&settings.etcd.dir()?).into_iter().partition(|advisory| advisory.rare);
    let (problems, _) = advisory::known_problems(&known, version, true);
    let advice = patch_advice(settings, version);
    let bugs = rare.iter().filter(|bug| bug.affects(version)).map(|bug| format!(". Rare bug: {}", describe_bug(bug)));
    let bugs: String = bugs.collect();

    Ok(if !problems.is_empty() {
        CheckOutcome::Warning(format!("{seen}; {}{advice}", problems.english()))
    } else if !advice.is_empty() {
        CheckOutcome::Notice(format!("{seen}{advice}{bugs}"))
    } else if !bugs.is_empty() {
        CheckOutcome::Well(format!("{seen}{bugs}. No action is needed"))
    } else {
        CheckOutcome::Well(seen.to_owned())
    })
}

/// A further sentence on how to get the recommended patch. Empty if `version` is at least that patch.
fn patch_advice(settings: &Settings, version: &EtcdVersion) -> String {
    // No patch of 3.4 fixes every permission bypass.
    let known = advisories::parse(advisories::BUILT_IN_TOML).unwrap_or_default();
    let patch = lines::at_least_recommended(advisory::bypass_fix(&known, version).unwrap_or(version));
    if patch == *version {
        return String::new();
    }

    let step = if runs_only_pods(settings) {
        "add it to the chart's `etcd.versions`, or to `kubernetes.images`".to_owned()
    } else if settings.etcd.download {
        format!("run `{}`", command!("versions add", patch))
    } else {
        format!(
            "run `{}` on a connected machine, export it, and run `{}` here",
            command!("versions add", patch),
            import_command()
        )
    };
    format!(". The recommended patch is {patch}, which fixes known bugs: {step}")
}
