//! Formatting that applies only at a terminal. A pipe, and `-o table`, get stable columns and values.

use cetcd_api::structures::EtcdTextSpan;
use console::{Term, measure_text_width};
use jiff::{Timestamp, tz::TimeZone};

use super::{Ui, durations, narrow, one_line, terminal_width};

/// Separates the facts on one line.
const FACT_SEPARATOR: &str = " · ";

/// The columns whose times are shown as ages. Times that other commands take as input must not be listed here.
const AGE_COLUMNS: [&str; 9] =
    ["created", "updated", "changed", "taken", "issued", "ends", "last", "next", "last good backup"];

/// The headings of piped tables that are the API's field names, and their replacements at a terminal.
const HEADING_REPLACEMENTS: [(&str, &str); 2] = [("VpcId", "vpc"), ("SubnetId", "subnet")];

const SECONDS_TIME_FORMAT: &str = "%Y-%m-%d %H:%M:%S";
const PRECISE_TIME_FORMAT: &str = "%Y-%m-%d %H:%M:%S%.f";

/// Shows times as ages, and leaves out the columns that are empty in every row.
pub(super) fn simplify_table<'a>(headings: &[&'a str], rows: &[Vec<String>]) -> (Vec<&'a str>, Vec<Vec<String>>) {
    let is_filled = |row: &[String], column: usize| row.get(column).is_some_and(|cell| !is_blank(cell));
    let kept: Vec<usize> = (0..headings.len()).filter(|at| rows.iter().any(|row| is_filled(row, *at))).collect();

    let heading = |at: &usize| {
        let replacement = HEADING_REPLACEMENTS.iter().find(|(piped, _)| *piped == headings[*at]);
        replacement.map_or(headings[*at], |(_, heading)| *heading)
    };
    let cell = |row: &[String], at: usize| {
        let text = row.get(at).cloned().unwrap_or_default();
        if AGE_COLUMNS.contains(&headings[at]) { durations::relative(&text) } else { text }
    };
    let rows = rows.iter().map(|row| kept.iter().map(|at| cell(row, *at)).collect());
    (kept.iter().map(heading).collect(), rows.collect())
}

fn is_blank(cell: &str) -> bool {
    matches!(cell, "" | "-")
}

impl Ui {
    /// A time from the API. A terminal gets it to the second, in this machine's zone: `2027-01-05 11:24:00 +08:00`.
    pub fn format_time(&self, time: &str) -> String {
        self.format_time_with(time, SECONDS_TIME_FORMAT)
    }

    /// Like [`Self::format_time`], with the fraction of the second, for a time that another command may take.
    pub fn format_precise_time(&self, time: &str) -> String {
        self.format_time_with(time, PRECISE_TIME_FORMAT)
    }

    fn format_time_with(&self, time: &str, pattern: &str) -> String {
        match time.parse() {
            Ok(parsed) if self.is_terminal() => format_in_zone(parsed, &TimeZone::system(), pattern),
            _ => time.to_owned(),
        }
    }

    /// A sentence of the server. A terminal gets the times in `spans` as [`Self::format_precise_time`] shows them.
    pub fn localize_times(&self, text: &str, spans: Option<&[EtcdTextSpan]>) -> String {
        let spans = spans.unwrap_or_default();
        if self.is_terminal() { replace_times(text, spans, &TimeZone::system()) } else { text.to_owned() }
    }
}

fn format_in_zone(time: Timestamp, zone: &TimeZone, pattern: &str) -> String {
    let then = time.to_zoned(zone.clone());
    let offset = if then.offset().is_zero() { "UTC" } else { "%:z" };
    format!("{} {}", then.strftime(pattern), then.strftime(offset))
}

fn replace_times(text: &str, spans: &[EtcdTextSpan], zone: &TimeZone) -> String {
    let times = spans.iter().filter(|span| span.kind == EtcdTextSpan::TIME);
    let local =
        times.filter_map(|span| Some((span, format_in_zone(span.value.parse().ok()?, zone, PRECISE_TIME_FORMAT))));
    crate::spans::replace(text, local)
}

/// A count with its noun: `1 key`, `1,204 keys`.
pub fn count_with_noun(count: u64, noun: &str) -> String {
    let mut digits = count.to_string();
    for at in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(at, ',');
    }
    format!("{digits} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Lays out a label and its facts at the width of stdout. Further lines are indented by `indent`, like the first.
pub fn labelled_line(label: &str, indent: usize, facts: &[String]) -> String {
    let room = terminal_width(&Term::stdout()).map_or(usize::MAX, |columns| columns.saturating_sub(indent));
    format!("{label:indent$}{}", pack_into_lines(facts, room).join(&format!("\n{:indent$}", "")))
}

/// Breaks lines between facts, and inside a fact only if it does not fit on a line of its own.
fn pack_into_lines(facts: &[String], room: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for fact in facts.iter().map(|fact| one_line(fact)) {
        let needed = measure_text_width(FACT_SEPARATOR) + measure_text_width(&fact);
        match lines.last_mut() {
            Some(line) if measure_text_width(line) + needed <= room => line.extend([FACT_SEPARATOR, &fact]),
            _ => lines.extend(narrow::wrap(&fact, room)),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_columns_go_and_only_time_columns_become_ages() {
        let time = "2001-01-01T00:00:00Z";
        let rows = [[time, "-", time, "a"], [time, "", "", "-"]].map(|row| row.map(str::to_owned).to_vec());
        let (headings, rows) = simplify_table(&["name", "zone", "created", "VpcId"], &rows);
        assert_eq!(headings, ["name", "created", "vpc"]);
        assert!(rows[0][1].ends_with(" days ago"), "{rows:?}");
        assert_eq!(rows[1], [time, "", "-"]);
    }

    #[test]
    fn shown_moment_selects_the_same_instant() {
        let time: Timestamp = "2026-12-30T16:30:00.25Z".parse().unwrap();
        for (hours, expected) in [
            (8, "2026-12-31 00:30:00.25 +08:00"),
            (0, "2026-12-30 16:30:00.25 UTC"),
            (-3, "2026-12-30 13:30:00.25 -03:00"),
        ] {
            let shown = format_in_zone(time, &TimeZone::fixed(jiff::tz::offset(hours)), PRECISE_TIME_FORMAT);
            assert_eq!(shown, expected);
            assert_eq!(crate::moment::timestamp(&shown), Ok(time));
        }
    }

    #[test]
    fn only_the_times_that_the_server_located_become_local() {
        let text = "自 three o'clock 起，until 2026-01-01T03:00:00Z";
        let spans = [crate::spans::locate("time", text, "three o'clock", "2026-01-01T03:00:00Z")];
        let shown = replace_times(text, &spans, &TimeZone::fixed(jiff::tz::offset(8)));
        assert_eq!(shown, "自 2026-01-01 11:00:00 +08:00 起，until 2026-01-01T03:00:00Z");
    }

    #[test]
    fn counts_group_their_digits() {
        let shown = [0, 1, 999, 1204, 123_456, 1_234_567].map(|count| count_with_noun(count, "key"));
        assert_eq!(shown, ["0 keys", "1 key", "999 keys", "1,204 keys", "123,456 keys", "1,234,567 keys"]);
    }

    #[test]
    fn lines_break_between_facts() {
        let facts = ["one two", "three", "four five", "a\nb"].map(str::to_owned);
        assert_eq!(pack_into_lines(&facts, 16), ["one two · three", r"four five · a\nb"]);
    }
}
