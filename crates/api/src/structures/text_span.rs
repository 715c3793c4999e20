//! The parts of a message that a client may present in its own way.

use std::ops::Range;

structure! {
    /// A part of a message that a client may present in its own way. Errors have these in `Error.Spans`. This structure
    /// is a cetcd extension.
    out EtcdTextSpan {
        /// `parameter`, `flag` (a parameter's flag, after that parameter), `number`, `time`, `sentence`, a dry run's
        /// `outcome`, or a step's `phrase` or `remark`. Later releases may add values.
        "Kind" kind: String => example("time");
        /// Number of Unicode code points before the part.
        "Start" start: u64 => example("27");
        /// Number of Unicode code points up to the end of the part.
        "End" end: u64 => example("47");
        /// The parameter's path, the flag, the number, the time in RFC 3339, or the outcome's name. Empty for other
        /// kinds.
        "Value" value: String => example("2026-11-23T10:00:00Z");
    }
}

impl EtcdTextSpan {
    /// The name of a request's parameter.
    pub const PARAMETER: &str = "parameter";
    /// The parentheses that give the flag of the preceding parameter.
    pub const FLAG: &str = "flag";
    /// A quoted number, with its backticks.
    pub const NUMBER: &str = "number";
    /// A time that is not part of a command.
    pub const TIME: &str = "time";
    /// One fact of a reason.
    pub const SENTENCE: &str = "sentence";
    /// The sentences in which a dry run says what the request would do.
    pub const OUTCOME: &str = "outcome";
    /// The words that name a step.
    pub const PHRASE: &str = "phrase";
    /// Words about a step that only callers of the API need.
    pub const REMARK: &str = "remark";

    /// The span of these `bytes` of `text`.
    pub fn new(kind: &str, text: &str, bytes: Range<usize>, value: &str) -> Self {
        let position = |byte: usize| text.char_indices().take_while(|(at, _)| *at < byte).count() as u64;
        Self { kind: kind.to_owned(), start: position(bytes.start), end: position(bytes.end), value: value.to_owned() }
    }
}
