//! Sends suggested steps as data beside their text. See `docs/design/diagnosis.md#steps-as-data`.

use cetcd_api::{
    Error, Language, Text,
    structures::{EtcdNextStep, EtcdRestoreStep, EtcdTextSpan},
};
use cetcd_core::{
    Instance, InstanceId,
    report::suggestion::{Destination, RestoreData, RestoreStep, Suggestion},
};
use cetcd_rules::{
    backups::restorable::Restorable,
    diagnosis::restore_step::{self, Records},
};
use jiff::Timestamp;

use crate::Service;

impl Service {
    /// Calls `read` with the records that decide where the backups of an instance can be restored.
    pub(crate) fn with_instance_records<T>(&self, id: &InstanceId, read: impl FnOnce(Records<'_>) -> T) -> T {
        let (instance, status) = (self.view.instance(id), self.view.status(id).unwrap_or_default());
        read(instance.as_ref().map(|instance| (&*instance.value, &*status)))
    }

    /// The restore of the newest data in `found`.
    pub(crate) fn restore_step(&self, id: &InstanceId, found: &Restorable) -> Option<RestoreStep> {
        self.with_instance_records(id, |records| restore_step::for_newest_data(found, records))
    }

    /// The restore of the newest data that the records show.
    pub(crate) fn newest_restore(&self, id: &InstanceId) -> Option<RestoreStep> {
        self.restore_step(id, &self.restorable_from_records(id))
    }

    /// The restore that the status suggests, if it suggests one.
    pub(crate) fn needed_restore(&self, instance: &Instance, now: Timestamp) -> Option<RestoreStep> {
        self.next_step(instance, now)?.restore().cloned()
    }
}

/// A step for the API. `text` is the message or advice that it accompanies, and `phrase` names the step there.
pub(crate) fn to_api_next_step(step: &Suggestion, text: &str, phrase: &str, language: Language) -> EtcdNextStep {
    let remark = language.select(step.api_hint());
    let locate = |(kind, words): (&str, &str)| {
        // The step follows the evidence, which may repeat any value that the user gave.
        let at = text.rfind(words).filter(|_| !words.is_empty())?;
        Some(EtcdTextSpan::new(kind, text, at..at + words.len(), ""))
    };
    let spans = [(EtcdTextSpan::PHRASE, phrase), (EtcdTextSpan::REMARK, remark)].into_iter().filter_map(locate);
    EtcdNextStep {
        kind: step.kind().to_owned(),
        task_id: if let Suggestion::Cancel(task) = step { Some(task.clone()) } else { None },
        restore: if let Suggestion::Restore(restore) = step {
            Some(to_api_restore_step(restore.clone()))
        } else {
            None
        },
        phrase: phrase.to_owned(),
        remark: if text.contains(remark) { remark.to_owned() } else { String::new() },
        spans: Some(spans.collect()),
    }
}

/// A restore for the API.
pub(crate) fn to_api_restore_step(step: RestoreStep) -> EtcdRestoreStep {
    let mut shown = EtcdRestoreStep::default();
    match step.data {
        RestoreData::Latest { accept_loss } => shown.accept_loss = accept_loss,
        RestoreData::Snapshot(name) => shown.snapshot_name = Some(name),
        RestoreData::Moment { timeline, index } => (shown.timeline, shown.index) = (Some(timeline), Some(index)),
    }
    match step.into {
        Destination::InPlace { skip_backup } => (shown.in_place, shown.skip_backup) = (true, skip_backup),
        Destination::New(name) => shown.new_name = name,
    }
    shown
}

/// Adds steps to an error.
pub(crate) trait SuggestionExt: Sized {
    /// Adds a step that the English and the Chinese text name with these `phrases`.
    fn with_suggestion_phrase(self, step: Suggestion, phrases: Text<&str>) -> Self;

    /// Appends the advice to restore the newest data, if there is any.
    fn with_restore_advice(self, id: &InstanceId, restore: Option<RestoreStep>) -> Self;

    /// Adds a step whose command is in the text.
    fn with_suggestion(self, step: Suggestion) -> Self {
        self.with_suggestion_phrase(step, Text::new("", ""))
    }

    /// Adds a step that the text names by its `action`.
    fn with_suggested_action(self, step: Suggestion, action: &str) -> Self {
        self.with_suggestion_phrase(step, Text::new(action, action))
    }
}

impl SuggestionExt for Error {
    fn with_suggestion_phrase(self, step: Suggestion, phrases: Text<&str>) -> Self {
        let step = Text::from_fn(|language| {
            let (text, phrase) = (self.message(language), language.select(phrases));
            debug_assert!(text.contains(phrase), "{text:?} lacks {phrase:?}");
            to_api_next_step(&step, text, phrase, language)
        });
        self.with_step(step)
    }

    fn with_restore_advice(self, id: &InstanceId, restore: Option<RestoreStep>) -> Self {
        match restore {
            Some(restore) => self.with_appended_text(restore.advice(id)).with_suggestion(Suggestion::Restore(restore)),
            None => self,
        }
    }
}
