//! Tells clients where the facts and times of a text are. See `docs/design/diagnosis.md#spans`.

use std::ops::Range;

use cetcd_api::{Language, Text, structures::EtcdTextSpan};
use cetcd_core::report::reason::Reason;
use jiff::Timestamp;

/// The facts of a reason, and their times.
pub(crate) fn of_reason(reason: &Reason, language: Language) -> Vec<EtcdTextSpan> {
    let mut spans = Vec::new();
    let mut so_far = Reason::default();
    for fact in reason.facts() {
        so_far = so_far.and(fact.clone());
        let text = language.select(so_far.text());
        let length = language.select(Text::new(fact.english(), fact.chinese())).len();
        let sentence = text.len() - length..text.len();

        spans.push(EtcdTextSpan::new(EtcdTextSpan::SENTENCE, &text, sentence.clone(), ""));
        for time in fact.times() {
            spans.extend(locate_time(&text, sentence.clone(), &format!("{time:.0}")));
        }
    }
    spans
}

/// The places of `time` in a text that gives it with this many `digits` of a second's fraction.
pub(crate) fn of_time(text: &str, time: Option<Timestamp>, digits: usize) -> Option<Vec<EtcdTextSpan>> {
    time.map(|time| locate_time(text, 0..text.len(), &format!("{time:.digits$}")))
}

/// Leaves out a time in inline code, which is the argument of a command.
fn locate_time(text: &str, within: Range<usize>, time: &str) -> Vec<EtcdTextSpan> {
    let is_in_command = |at: usize| text[within.start..at].matches('`').count() % 2 == 1;
    let places = text.match_indices(time).map(|(at, _)| at).filter(|at| within.contains(at) && !is_in_command(*at));
    places.map(|at| EtcdTextSpan::new(EtcdTextSpan::TIME, text, at..at + time.len(), time)).collect()
}

#[cfg(test)]
mod tests {
    use cetcd_core::report::reason::Fact;

    use super::*;

    /// The words that the spans of this kind select.
    fn selected(reason: &Reason, language: Language, kind: &str) -> Vec<String> {
        let text = language.select(reason.text());
        let words = |span: EtcdTextSpan| -> String {
            let range = span.start..span.end;
            (0_u64..).zip(text.chars()).filter(|(at, _)| range.contains(at)).map(|(_, letter)| letter).collect()
        };
        of_reason(reason, language).into_iter().filter(|span| span.kind == kind).map(words).collect()
    }

    #[test]
    fn each_fact_is_a_sentence() {
        let reason = Reason::quoting("it failed.").and(Fact::NoProcess { ordinal: 1 });
        assert_eq!(selected(&reason, Language::En, "sentence"), ["it failed.", "Member 1 is not running"]);
        assert_eq!(selected(&reason, Language::Zh, "sentence"), ["it failed.", "成员 1 未运行"]);
    }

    #[test]
    fn times_in_commands_and_notes_have_no_span() {
        let since = Timestamp::UNIX_EPOCH;
        let fell = Fact::KeysFell { from: 9, to: 1, id: "a".to_owned(), since };
        let reason = Reason::from(Fact::Paused { since }).and("until 1970-01-01T00:00:00Z").and(fell);
        for language in [Language::En, Language::Zh] {
            assert_eq!(selected(&reason, language, "time"), ["1970-01-01T00:00:00Z"]);
        }
    }
}
