//! What a member said before it ended.

/// What etcd and its libraries say where a member's own files keep it from running. None of it is said for lack of
/// memory, space or an address.
const BAD_DATA: [&str; 12] = [
    "found data inconsistency with peers",
    "checkInitialHashKV failed",
    "crc mismatch",
    "walpb: ",
    "failed to read WAL",
    "failed to recover v3 backend from snapshot",
    "failed to find database snapshot file",
    "Was the raft log corrupted, truncated, or lost?",
    "invalid database",
    "checksum error",
    "invalid freelist page",
    "Page expected to be",
];

/// The line that says that its files are bad, where one does; at most 200 characters of it.
pub fn of_bad_data(words: &str) -> Option<String> {
    let line = words.lines().rev().find(|line| BAD_DATA.iter().any(|text| line.contains(text)))?;
    Some(line.chars().take(200).collect())
}

/// What a member's log says at each start: what was said before is of an earlier run.
const STARTS: [&str; 2] = ["etcd Version: ", "configuring peer listeners"];

/// The longest line that is quoted, in characters.
const LONGEST: usize = 300;

/// What ended a member, by the end of its log, in etcd's words: the last that it said at its end as fatal or in a panic,
/// else its last error, of its last run. `None` where it names none: it was ended from outside. Reads the JSON of etcd 3.4
/// and later, the text of 3.3 and what Go itself writes.
pub fn fatal(words: &str) -> Option<String> {
    let lines: Vec<&str> = words.lines().collect();
    let start = lines.iter().rposition(|line| STARTS.iter().any(|text| line.contains(text))).unwrap_or_default();
    let said: Vec<(Weight, String)> = lines[start..].iter().filter_map(|line| weigh(line)).collect();
    let heaviest = said.iter().map(|(weight, _)| *weight).max()?;
    let (_, line) = said.into_iter().rfind(|(weight, _)| *weight == heaviest)?;
    Some(if line.chars().count() > LONGEST { line.chars().take(LONGEST).chain(['…']).collect() } else { line })
}

/// How much a line says about an end.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    Error,
    /// Go's own words, which repeat etcd's without the error.
    Go,
    Fatal,
}

fn weigh(line: &str) -> Option<(Weight, String)> {
    if let Ok(entry) = serde_json::from_str::<serde_json::Value>(line) {
        let field = |name: &str| entry.get(name)?.as_str().filter(|text| !text.is_empty());
        let weight = match field("level")? {
            "fatal" | "panic" | "dpanic" => Weight::Fatal,
            "error" => Weight::Error,
            _ => return None,
        };
        let parts: Vec<&str> = [field("msg"), field("path"), field("error")].into_iter().flatten().collect();
        return Some((weight, parts.join(": ")));
    }
    // 2026-12-18 21:17:01.826220 C | etcdserver: create wal error: no space left on device
    if let Some((date, text)) = line.split_once(" | ")
        && let Some(level) = date.get(date.len().saturating_sub(2)..)
    {
        let weight = match level {
            " C" => Weight::Fatal,
            " E" => Weight::Error,
            _ => return None,
        };
        return Some((weight, text.trim().to_owned()));
    }
    let of_go = ["panic: ", "fatal error: ", "runtime: ", "flag provided but not defined"];
    of_go.iter().any(|text| line.starts_with(text)).then(|| (Weight::Go, line.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAL: &str = r#"{"level":"warn","msg":"failed to preallocate an initial WAL file","error":"no space left on device"}
{"level":"panic","ts":"2026-12-18T21:17:02.175Z","caller":"etcdserver/raft.go:492","msg":"failed to create WAL","error":"no space left on device","stacktrace":"go.etcd.io/etcd/server\n\tgo"}
panic: failed to create WAL

goroutine 1 [running]:
main.main()
"#;

    #[test]
    fn the_line_that_ended_a_member_is_found_in_json_in_text_and_in_what_go_says() {
        assert_eq!(fatal(WAL).as_deref(), Some("failed to create WAL: no space left on device"));
        let text = "2026-12-18 21:17:01.82 I | etcdmain: etcd Version: 3.3.25\n\
            2026-12-18 21:17:01.83 C | etcdserver: create wal error: no space left on device\n\
            panic: create wal error: no space left on device\ngoroutine 1 [running]:\n";
        assert_eq!(fatal(text).as_deref(), Some("etcdserver: create wal error: no space left on device"));
        let memory = "fatal error: runtime: out of memory\n\nruntime stack:\nmain.main()\n";
        assert_eq!(fatal(memory).as_deref(), Some("fatal error: runtime: out of memory"));
    }

    #[test]
    fn a_member_that_was_killed_is_not_blamed_for_an_earlier_end() {
        let killed = format!("{WAL}{}", r#"{"level":"info","msg":"configuring peer listeners"}"#);
        assert_eq!(fatal(&killed), None);
        assert_eq!(fatal(""), None);
    }

    #[test]
    fn an_error_counts_where_nothing_was_fatal_and_the_last_of_them_first() {
        let words = "{\"level\":\"error\",\"msg\":\"a\"}\n{\"level\":\"error\",\"msg\":\"b\",\"error\":\"c\"}\n";
        assert_eq!(fatal(words).as_deref(), Some("b: c"));
    }

    #[test]
    fn a_mismatch_with_its_peers_is_distinguished_from_an_address_in_use() {
        let bad = "starting\n{\"level\":\"fatal\",\"msg\":\"discovery failed\",\"error\":\"found data inconsistency with peers\"}\n";
        assert!(of_bad_data(bad).is_some_and(|line| line.contains("inconsistency")));
        assert_eq!(of_bad_data("listen tcp 127.0.0.1:2380: bind: address already in use\n"), None);
        assert_eq!(of_bad_data(""), None);
    }
}
