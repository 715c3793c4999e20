//! Replaces the parts of a message that the server has located. See `docs/design/diagnosis.md#spans`.

use cetcd_api::structures::EtcdTextSpan;

/// A part of a message, and the words to show instead.
pub type Replacement<'a> = (&'a EtcdTextSpan, String);

/// Applies the replacements. Skips one that is outside the text, or overlaps one that starts earlier.
pub fn replace<'a>(text: &str, replacements: impl IntoIterator<Item = Replacement<'a>>) -> String {
    let mut replacements: Vec<_> = replacements.into_iter().collect();
    replacements.sort_by_key(|(span, _)| span.start);
    let boundaries: Vec<usize> = text.char_indices().map(|(at, _)| at).chain([text.len()]).collect();
    let byte = |position: u64| boundaries.get(usize::try_from(position).ok()?).copied();

    let mut result = String::new();
    let mut copied = 0;
    for (span, words) in replacements {
        if let (Some(start), Some(end)) = (byte(span.start), byte(span.end))
            && (copied..=end).contains(&start)
        {
            result.push_str(&text[copied..start]);
            result.push_str(&words);
            copied = end;
        }
    }
    result + &text[copied..]
}

/// The span of the first occurrence of `words`.
#[cfg(test)]
pub fn locate(kind: &str, text: &str, words: &str, value: &str) -> EtcdTextSpan {
    let at = text.find(words).expect(words);
    EtcdTextSpan::new(kind, text, at..at + words.len(), value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_count_characters_and_invalid_ones_are_skipped() {
        let spans = [(3, 4), (0, 2), (1, 3), (4, 9), (3, 2)].map(|(start, end)| EtcdTextSpan {
            start,
            end,
            ..EtcdTextSpan::default()
        });
        assert_eq!(replace("甲乙丙😀丁", spans.iter().map(|span| (span, "-".to_owned()))), "-丙-丁");
    }
}
