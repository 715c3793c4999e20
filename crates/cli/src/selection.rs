//! Finds the global options that printed commands must repeat.

use std::{collections::BTreeMap, path::PathBuf};

use cetcd_text::non_empty_env_var;
use clap::{Command, parser::ValueSource};

use super::{
    Global,
    context::{self, Context},
    declaration::{OnHost, Works},
    output::target::{Reach, Selection, Target},
};

/// What the command line addresses. `root` declares all commands.
pub fn of_command_line(global: &Global, root: &Command) -> Target {
    let is_typed = |id: &str| global.matches.value_source(id) == Some(ValueSource::CommandLine);
    let selection = Selection {
        // A variable may have been set for this command alone.
        context: global.context_name().map(str::to_owned),
        data_dir: path_text(global.data_dir.as_ref()).filter(|_| is_typed("data_dir")),
        endpoint: global.endpoint.clone().filter(|_| is_typed("endpoint")),
        ca_file: path_text(global.ca_file.as_ref()).filter(|_| is_typed("ca_file")),
        region: global.region.clone().filter(|_| is_typed("region")),
    };

    let is_sudo = non_empty_env_var("SUDO_USER").is_some() && rustix::process::geteuid().is_root();
    Target { selection, is_sudo, exceptions: exceptions_below(root), names: Some(BTreeMap::new()) }
}

/// Also repeats the variables without which a command would reach another service or region than `used`.
pub fn add_variables(global: &Global, used: &Context) {
    let is_other_service = global.context_name().is_none()
        && global.selects_service()
        && context::default_endpoint().is_some_and(|endpoint| endpoint != used.endpoint);
    let is_other_region = global.region.is_some() && context::default_region(global) != used.region;

    global.ui.select(|selection| {
        let has_typed_service = selection.endpoint.is_some() || selection.data_dir.is_some();
        if is_other_service && !has_typed_service {
            selection.endpoint.clone_from(&global.endpoint);
            selection.data_dir = path_text(global.data_dir.as_ref());
        }
        if is_other_region {
            selection.region = Some(used.region.clone());
        }
    });
}

fn path_text(path: Option<&PathBuf>) -> Option<String> {
    path.map(|path| path.to_string_lossy().into_owned())
}

fn exceptions_below(parent: &Command) -> Vec<(String, Reach)> {
    let mut found = Vec::new();
    for command in parent.get_subcommands() {
        let name = command.get_name();
        let declared = command.get::<Works>().map(|Works(reach)| *reach);
        match declared.or_else(|| command.get::<OnHost>().map(|_| Reach::Host)) {
            Some(reach) => found.push((name.to_owned(), reach)),
            None => found
                .extend(exceptions_below(command).into_iter().map(|(path, reach)| (format!("{name} {path}"), reach))),
        }
    }
    found
}
