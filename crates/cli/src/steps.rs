//! Turns the next steps that the server sends as data into commands. See `docs/design/diagnosis.md#steps-as-data`.

use cetcd_api::structures::{EtcdCondition, EtcdNextStep, EtcdRestoreStep, EtcdTextSpan};
use cetcd_core::report::suggestion::{Destination, RestoreData, RestoreStep, Suggestion};

use super::{
    output::Ui,
    spans::{self, Replacement},
};

/// Returns `None` for a step that only a later release knows.
pub fn read(step: &EtcdNextStep) -> Option<Suggestion> {
    let restore = step.restore.as_ref().map(|restore| Suggestion::Restore(read_restore(restore)));
    let cancel = step.task_id.clone().map(Suggestion::Cancel);
    Suggestion::PLAIN.iter().cloned().chain(restore).chain(cancel).find(|known| known.kind() == step.kind)
}

/// Reads a suggested restore.
pub fn read_restore(step: &EtcdRestoreStep) -> RestoreStep {
    let data = match (step.snapshot_name.clone(), step.timeline.clone().zip(step.index)) {
        (Some(name), _) => RestoreData::Snapshot(name),
        (None, Some((timeline, index))) => RestoreData::Moment { timeline, index },
        (None, None) => RestoreData::Latest { accept_loss: step.accept_loss },
    };
    if step.in_place {
        RestoreStep::in_place(data, step.skip_backup)
    } else {
        RestoreStep { data, into: Destination::New(step.new_name.clone()) }
    }
}

/// The replacements that turn the steps in a text into commands for `instance`.
pub fn commands<'a>(steps: &'a [EtcdNextStep], instance: Option<&str>) -> Vec<Replacement<'a>> {
    let instance = instance.unwrap_or("ID");
    let mut replacements = Vec::new();
    for step in steps {
        let command = match read(step) {
            Some(Suggestion::SendPassword) => "Set CETCD_ROOT_PASSWORD, or use --password-stdin".to_owned(),
            Some(known) => format!("`{}`", known.command(&instance)),
            None => continue,
        };
        for span in step.spans.iter().flatten() {
            match span.kind.as_str() {
                EtcdTextSpan::PHRASE => replacements.push((span, command.clone())),
                EtcdTextSpan::REMARK => replacements.push((span, String::new())),
                _ => {}
            }
        }
    }
    replacements
}

/// The cause of a failing condition and its advice, on two indented lines.
pub fn cause_and_advice(ui: &Ui, condition: &EtcdCondition) -> String {
    let advice = spans::replace(&condition.advice, commands(condition.next_step.as_slice(), None));
    let cause = ui.localize_times(&condition.reason, condition.reason_spans.as_deref());
    format!("  Cause: {cause}\n  Next: {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_is_a_valid_command() {
        let mut steps = [Suggestion::PLAIN, &[Suggestion::Cancel("task".to_owned())]].concat();
        let moment = RestoreData::Moment { timeline: "1-a".to_owned(), index: 7 };
        for data in [
            RestoreData::LATEST,
            RestoreData::Latest { accept_loss: true },
            RestoreData::Snapshot("nightly".to_owned()),
            moment,
        ] {
            steps.extend([false, true].map(|skip| Suggestion::Restore(RestoreStep::in_place(data.clone(), skip))));
            steps.push(Suggestion::Restore(RestoreStep { data, into: Destination::New(None) }));
        }
        for step in steps {
            let line = step.command(&"orders").replace("GB", "40").replace("CIDR", "10.0.0.0/8");
            let line = line.replace("CORES", "2").replace("GIB", "4");
            let parsed = crate::help::command().try_get_matches_from(line.split(' '));
            parsed.unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }

    #[test]
    fn only_the_phrase_of_a_known_step_becomes_a_command() {
        let text = "Call that action (in the API) first. It lacks that action.";
        let shown = |kind: &str| {
            let phrase = spans::locate("phrase", text, "that action", "");
            let remark = spans::locate("remark", text, " (in the API)", "");
            let steps = [EtcdNextStep { kind: kind.into(), spans: Some(vec![phrase, remark]), ..Default::default() }];
            spans::replace(text, commands(&steps, Some("my db")))
        };
        assert_eq!(shown("set_role"), "Call `cetcd auth role set 'my db' NAME` first. It lacks that action.");
        assert_eq!(shown("of_a_later_release"), text);
    }
}
