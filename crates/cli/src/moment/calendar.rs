//! Reads the dates that `date`, systemd, Git and Go print.

use jiff::{Timestamp, civil::DateTime, tz::Offset};

/// The forms of a date without its zone, for `strptime`.
const FORMS: [&str; 10] = [
    // cetcd, Go and systemd
    "%F %T%.f",
    "%Ft%T%.f",
    "%F %R",
    "%a %F %T%.f",
    // `date` in English locales, and Git
    "%a %b %d %T%.f %Y",
    "%a %d %b %T %Y",
    "%a %d %b %Y %T",
    "%a %b %d %I:%M:%S %p %Y",
    "%a %d %b %Y %I:%M:%S %p",
    // `date -R`
    "%a, %d %b %Y %T",
];
/// Time zone abbreviations that have one meaning, with their UTC offsets in hours. Many others, such as CST and PST,
/// have several.
const ZONES: [(&str, i32); 12] = [
    ("utc", 0),
    ("gmt", 0),
    ("z", 0),
    ("wet", 0),
    ("west", 1),
    ("cet", 1),
    ("cest", 2),
    ("eet", 2),
    ("eest", 3),
    ("hkt", 8),
    ("jst", 9),
    ("kst", 9),
];

/// Reads `text`, which is in lower case. Returns `None` if a part is missing, unknown or in conflict with another.
pub fn parse(text: &str) -> Option<Timestamp> {
    // systemd appends the age, and Go its monotonic clock.
    let text = text.split(';').next()?.split(" m=").next()?;
    let mut words: Vec<&str> = text.split_whitespace().collect();

    // `strptime` reads no abbreviations, so the zone is taken out first.
    let at = words.iter().position(|word| zone_offset(word).is_some())?;
    let zone = words.remove(at);
    let offset = zone_offset(zone)?;
    // Go prints the zone's name after its offset.
    if zone.starts_with(['+', '-']) && matches!(words[at..], [last] if may_be_zone_name(last, offset)) {
        words.truncate(at);
    }

    let rest = words.join(" ");
    let local = FORMS.iter().find_map(|form| DateTime::strptime(form, &rest).ok())?;
    // `%Y` would read 26 as a year of the first century.
    offset.to_timestamp(local).ok().filter(|_| local.year() >= 1000)
}

/// Reads one of [`ZONES`], `+08`, `+0800` or `+08:00`.
fn zone_offset(word: &str) -> Option<Offset> {
    if word.starts_with(['+', '-']) {
        let midnight: Timestamp = format!("1970-01-01T00:00:00{word}").parse().ok()?;
        return Offset::from_seconds(i32::try_from(-midnight.as_second()).ok()?).ok();
    }

    let (_, hours) = ZONES.iter().find(|(name, _)| *name == word)?;
    Offset::from_seconds(hours * 3600).ok()
}

fn may_be_zone_name(word: &str, offset: Offset) -> bool {
    match zone_offset(word) {
        Some(known) => known == offset,
        // The length rules out AM and PM.
        None => word.len() > 2 && word.bytes().all(|byte| byte.is_ascii_alphabetic()),
    }
}
