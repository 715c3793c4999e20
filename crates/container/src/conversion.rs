//! Explains how to change a Compose service that was written for etcd and now runs this image.

use std::{ffi::OsString, net::IpAddr};

use anyhow::Result;
use cetcd_core::base::url;
use cetcd_server::{
    command::Output,
    inform,
    settings::{Flags, Settings, load},
};
use cetcd_text::non_empty_env_var;

use super::{
    change::SettingChange,
    obstacles::StartupProblems,
    review_variables,
    variables::{self, Variable},
    volume::is_image_with_etcd,
};

const NAME_VARIABLE: &str = "CETCD_CONTAINER_NAME";
const SHELLS: [&str; 3] = ["sh", "bash", "ash"];

/// Explains a command line that cetcd cannot parse, if it is the `command:` of an etcd container.
pub fn explain_command(arguments: &[OsString]) -> Option<String> {
    if !is_image_with_etcd() && non_empty_env_var(NAME_VARIABLE).is_none() && !rustix::process::getpid().is_init() {
        return None;
    }
    let words: Vec<&str> = arguments.iter().filter_map(|word| word.to_str()).collect();
    let flags = etcd_flags(&words)?;

    let problem = "`command:` is meant for etcd, but cetcd starts etcd itself. Remove `command:` from the service";
    Some(format!("cetcd: the container cannot start.\n{}", startup_advice(problem, &flags)))
}

/// Warns if the image or the variables are meant for container mode, which is off.
pub fn warn_if_off(ui: &dyn Output, settings: &Settings) {
    if settings.container.is_enabled() {
        return;
    }

    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| name.starts_with("CETCD_CONTAINER_") && name != NAME_VARIABLE) {
        inform!(ui, "warning: {name} has no effect without {NAME_VARIABLE}.");
    }
    if is_image_with_etcd() {
        let problem = "container mode is off, so no etcd is started, and ETCD_ variables have no effect";
        inform!(
            ui,
            "warning: this container does not replace an etcd container yet.\n{}",
            startup_advice(problem, &[])
        );
    }
}

/// Lists `problem` and every other problem that would block the next start. `flags` are etcd's flags from the
/// `command:` that must be removed.
fn startup_advice(problem: &str, flags: &[Variable]) -> String {
    try_startup_advice(problem, flags).unwrap_or_else(|error| format!("- {problem}.\n- {error:#}."))
}

fn try_startup_advice(problem: &str, flags: &[Variable]) -> Result<String> {
    let mut all = variables::from_environment();
    all.retain(|one| flags.iter().all(|flag| flag.name != one.name));
    all.extend_from_slice(flags);

    let name = non_empty_env_var(NAME_VARIABLE).unwrap_or_else(|| guess_name(&all));
    let environment = std::env::vars_os().chain([(NAME_VARIABLE.into(), name.clone().into())]);
    let settings = load(None, environment, Flags::default())?;
    let review = review_variables(&settings, &all)?;

    let mut obstacles = StartupProblems::check_mounts(&settings)?.with_first_start_checks(&settings, &review)?;
    if non_empty_env_var(NAME_VARIABLE).is_none() {
        obstacles
            .prepend_problem(format!("set {NAME_VARIABLE} to the name of the service, which its clients connect to"));
        obstacles.suggest_variable(NAME_VARIABLE, &name);
    }
    obstacles.prepend_problem(problem.to_owned());

    // A dangerous flag is suggested as a variable, so that the start is still refused after `command:` is removed.
    let has_history = review.changes.iter().any(|(_, change)| matches!(change, SettingChange::History(_)));
    let applied = review.changes.iter().map(|(name, _)| name.as_str());
    let dangerous = review.dangers.iter().map(|(name, _)| name.as_str());
    let kept: Vec<&str> = applied.chain(dangerous).chain(has_history.then_some("ETCD_AUTO_COMPACTION_MODE")).collect();
    for flag in flags.iter().filter(|flag| kept.contains(&flag.name.as_str())) {
        obstacles.suggest_variable(&flag.name, &flag.value);
    }

    let warnings = review.warnings.iter().map(|warning| format!("- warning: {warning}.\n"));
    Ok(warnings.chain([obstacles.to_string()]).collect())
}

/// Compose does not tell a container the name of its service, but etcd often advertises it.
fn guess_name(all: &[Variable]) -> String {
    let advertised =
        all.iter().filter(|one| one.name.contains("ADVERTISE")).flat_map(|one| one.value.split(',')).map(url::host);
    let mut names = advertised.filter(|host| *host != "localhost" && host.parse::<IpAddr>().is_err());
    names.find(|host| cetcd_pki::check_host_name(host).is_ok()).unwrap_or("etcd").to_owned()
}

/// Returns the flags as variables, or `None` if the words are not a command line of etcd.
fn etcd_flags(words: &[&str]) -> Option<Vec<Variable>> {
    let program = |word: &str| word.rsplit('/').next().unwrap_or_default().to_owned();
    let first = *words.first()?;

    let is_script = SHELLS.contains(&program(first).as_str());
    let mut words: Vec<&str> =
        if is_script { words.iter().flat_map(|word| word.split_whitespace()).collect() } else { words.to_vec() };
    words.retain(|word| *word != "\\");

    // Bitnami's image runs /opt/bitnami/scripts/etcd/run.sh.
    let is_etcd = |word: &&str| program(word) == "etcd" || word.contains("/etcd/run.sh");
    let start = words.iter().position(is_etcd).filter(|start| is_script || *start == 0);
    let flags = read_flags(&words[start.unwrap_or(0)..]);

    // An image whose entry point is etcd takes only the flags. cetcd has a --data-dir too.
    let has_only_flags = first.starts_with('-') || first == "serve";
    let has_etcd_flag = flags.iter().any(|flag| flag.is_known() && flag.name != "ETCD_DATA_DIR");
    let is_only_data_dir = first.contains("-data-dir") && words.len() <= 2;
    (start.is_some() || is_only_data_dir || (has_only_flags && has_etcd_flag)).then_some(flags)
}

/// etcd takes one dash or two, and a value after `=` or as the next word.
fn read_flags(words: &[&str]) -> Vec<Variable> {
    let flag = |(index, word): (usize, &&str)| {
        let word = word.strip_prefix('-')?.trim_start_matches('-');
        let next = words.get(index + 1).copied().filter(|next| !next.starts_with('-'));
        let (name, value) = word.split_once('=').unwrap_or((word, next.unwrap_or("true")));
        Variable::from_flag(name, value.trim_matches(['"', '\'']))
    };
    words.iter().enumerate().filter_map(flag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_an_etcd_command_is_recognised() {
        for (words, expected) in [
            (&["etcd"][..], Some("")),
            (
                &["/usr/local/bin/etcd", "-max-txn-ops=9", "--data-dir", "/d"],
                Some("ETCD_MAX_TXN_OPS=9 ETCD_DATA_DIR=/d"),
            ),
            (&["--auto-tls", "--name", "a"], Some("ETCD_AUTO_TLS=true ETCD_NAME=a")),
            (&["--data-dir=/d"], Some("ETCD_DATA_DIR=/d")),
            (&["serve", "--max-txn-ops", "9"], Some("ETCD_MAX_TXN_OPS=9")),
            (&["/bin/sh", "-c", "exec etcd \\\n --name 'a'"], Some("ETCD_NAME=a")),
            (&["/opt/bitnami/scripts/etcd/run.sh"], Some("")),
            (&["statsu", "etcd"], None),
            (&["settings", "etcd", "--max-txn-ops", "x"], None),
            (&["serve", "--data-dir", "/d", "--lisen"], None),
        ] {
            let shown = |flags: Vec<Variable>| {
                flags.iter().map(|flag| format!("{}={}", flag.name, flag.value)).collect::<Vec<_>>().join(" ")
            };
            assert_eq!(etcd_flags(words).map(shown).as_deref(), expected, "{words:?}");
        }
    }
}
