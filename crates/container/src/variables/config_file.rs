//! etcd's configuration file. It is not applied, but it may hide the same dangers as variables do.

use std::path::Path;

use anyhow::Result;
use cetcd_text::yaml::{self, Content, Node};

use super::{Meaning, Source, Target, Variable, VariableReview};

const BITNAMI_DIR: &str = "/opt/bitnami/etcd/conf";
/// Bitnami's image uses this file if it exists. Its older releases use the second name.
const BITNAMI_FILES: [&str; 2] = ["etcd.yaml", "etcd.conf.yml"];

/// The files that are mounted where Bitnami's image looks for them.
pub(super) fn bitnami_defaults() -> Vec<Variable> {
    files_in(Path::new(BITNAMI_DIR))
}

/// Returns each file as a variable that has the file's path as its name. A file that may exist counts.
fn files_in(dir: &Path) -> Vec<Variable> {
    let paths = BITNAMI_FILES.iter().map(|name| dir.join(name));
    let found = paths.filter(|path| path.try_exists().unwrap_or(true)).map(|path| path.display().to_string());
    let to_variable =
        |path: String| Variable { name: path.clone(), value: path, key: "CONF_FILE".to_owned(), source: Source::Plain };
    found.map(to_variable).collect()
}

impl VariableReview {
    pub(super) fn review_config_dir(&mut self, variable: &Variable, target: Target<'_>) {
        self.unneeded.push(variable.name.clone());
        let dir = Path::new(&variable.value);
        if dir != Path::new(BITNAMI_DIR) {
            for file in files_in(dir) {
                self.review_config_file(&file, target);
            }
        }
    }

    pub(super) fn review_config_file(&mut self, variable: &Variable, target: Target<'_>) {
        let is_named = variable.name != variable.value;
        let file = if is_named { format!("the file of {}", variable.name) } else { variable.name.clone() };
        self.warnings.push(format!("{file} has no effect. Set its limits and timers as ETCD_ variables"));

        let entries = match read_entries(Path::new(&variable.value), &file) {
            Ok(entries) => entries,
            Err(error) => {
                let removable = if is_named { variable.name.as_str() } else { "that mount" };
                let problem = format!(
                    "{file} may ask for TLS or several members, and cannot be checked: {error}. Make it readable, or \
                     remove {removable}"
                );
                return self.dangers.push((variable.name.clone(), problem));
            }
        };

        let review = Self::new(&entries, target);
        self.dangers.extend(review.dangers.into_iter().map(|(_, problem)| (variable.name.clone(), problem)));
        // etcd prefers the file to its variables.
        self.data_dir = review.data_dir.or(self.data_dir.take());
    }
}

/// Reads the file's settings as variables. `described` names the file in messages.
fn read_entries(path: &Path, described: &str) -> Result<Vec<Variable>> {
    let text = cetcd_text::read(path, cetcd_text::limits::SETTINGS)?;
    let mut entries = Vec::new();
    let parsed = yaml::parse(&text, |document| {
        collect_entries(&document, &mut entries);
        Ok(())
    });
    parsed.map_err(|error| anyhow::anyhow!("{error}"))?;

    let to_variable = |(key, value): (String, String)| {
        let entry = Variable::from_flag(&key, &value)?;
        let names_a_file = matches!(entry.meaning(), Some(Meaning::ConfigFile | Meaning::ConfigDir));
        (!names_a_file).then(|| Variable { name: format!("`{key}` in {described}"), ..entry })
    };
    Ok(entries.into_iter().filter_map(to_variable).collect())
}

/// Collects the keys and values of the file, whose keys are the names of etcd's flags.
fn collect_entries(node: &Node, all: &mut Vec<(String, String)>) {
    let Content::Mapping(entries) = &node.content else { return };
    for entry in entries.iter() {
        match &entry.value.content {
            Content::Text(value) => all.push((entry.key.to_string(), value.to_string())),
            Content::Mapping(_) if &*entry.key == "client-transport-security" => collect_entries(&entry.value, all),
            _ => {}
        }
    }
}
