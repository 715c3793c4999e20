//! Prints the checks at a terminal: the worst first, each problem once, and only the names of those that passed.

use anyhow::Result;
use console::Term;
use serde_json::Value;

use super::{BACKUPS_IN_DATA_DIR_WARNING, NO_STORE_SUFFIX, production::REMOTE_BACKUPS_CHECK, versions};
use crate::output::{Ui, say, terminal::count_with_noun, text, wrap_for_terminal};

const STATES_WORST_FIRST: [&str; 3] = ["failed", "warning", "notice"];

/// The name, state and finding of a check.
type Row = [String; 3];

#[derive(Default)]
struct GroupedChecks {
    problems: Vec<Row>,
    /// The names of the checks that were skipped for lack of the store. The `store` check reports the reason.
    skipped: Vec<String>,
    passed: Vec<String>,
    /// The finding about etcd's version, if that check has passed. It names the rare bugs.
    version: Option<String>,
}

pub(super) fn print_checks(ui: &Ui, all: &[Value]) -> Result<()> {
    let rows = all.iter().map(|check| ["Name", "State", "Finding"].map(|field| text(&check[field])));
    let GroupedChecks { problems, skipped, passed, version } = group_checks(rows.collect());

    if !problems.is_empty() {
        ui.print(&Value::Null, &["check", "state", "finding"], problems.into_iter().map(Vec::from).collect())?;
        say!(ui, "")?;
    }
    if !skipped.is_empty() {
        say!(ui, "Not checked without a readable store: {}", skipped.join(", "))?;
    }
    if let Some(finding) = version {
        say!(ui, "{}\n", wrap_for_terminal(&format!("etcd: {finding}."), &Term::stdout()))?;
    }
    let summary = format!("{} passed: {}", count_with_noun(passed.len() as u64, "check"), passed.join(", "));
    say!(ui, "{}", wrap_for_terminal(summary.trim_end_matches([':', ' ']), &Term::stdout()))
}

fn group_checks(rows: Vec<Row>) -> GroupedChecks {
    let is_local = rows.iter().any(|[_, _, finding]| finding.contains(BACKUPS_IN_DATA_DIR_WARNING));
    let mut sorted = GroupedChecks::default();
    for [name, state, finding] in rows {
        if state == "ok" {
            if name == versions::CHECK_NAME {
                sorted.version = Some(finding);
            }
            sorted.passed.push(name);
        } else if finding.ends_with(NO_STORE_SUFFIX) {
            sorted.skipped.push(name);
        } else if !(is_local && name == REMOTE_BACKUPS_CHECK) {
            sorted.problems.push([name, state, finding]);
        }
    }
    sorted.problems.sort_by_key(|[_, state, _]| STATES_WORST_FIRST.iter().position(|known| known == state));
    sorted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(backups: &str) -> Vec<String> {
        let rows = [
            ["host", "ok", ""],
            [REMOTE_BACKUPS_CHECK, "notice", ""],
            ["member limits", "warning", NO_STORE_SUFFIX],
            ["backups", "warning", backups],
            ["store", "failed", ""],
        ];
        group_checks(rows.map(|row| row.map(str::to_owned)).into())
            .problems
            .into_iter()
            .map(|[name, ..]| name)
            .collect()
    }

    #[test]
    fn notice_is_dropped_only_if_a_warning_says_the_same() {
        assert_eq!(problems(BACKUPS_IN_DATA_DIR_WARNING), ["store", "backups"]);
        assert_eq!(problems("another problem"), ["store", "backups", REMOTE_BACKUPS_CHECK]);
    }
}
