//! Finds the cause of a member's exit in the end of its log.

use cetcd_core::recorded::host_fault::HostCause;

/// The kind of cause that a crashed member's log points to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashCause {
    /// An error from the operating system, the network or a certificate.
    Host,
    /// etcd accepted its configuration, bound its ports, and then crashed with an error of its own.
    Internal,
    /// It was killed, ran out of memory, or exited before it opened its data. Damaged files can exhaust the memory too.
    Unknown,
}

/// Go's messages for errors of the network and of TLS.
const CONNECTION_ERRORS: [&str; 3] = ["dial tcp", "x509: ", "tls: "];

const OUT_OF_MEMORY_ERRORS: [&str; 2] = ["out of memory", "cannot allocate memory"];

/// etcd logs one of these after it has parsed its flags and bound its ports, just before it opens its data.
const OPENING_DATA_MESSAGES: [&str; 2] = ["starting an etcd server", "listening for client requests on"];

/// Classifies the crash at the end of a member's log.
pub fn classify_crash(words: &str) -> CrashCause {
    let lines = lines_of_last_run(words);
    // Ordinary errors, such as a failed connection to a peer, do not cause a crash.
    let errors: Vec<_> = lines
        .iter()
        .filter_map(|line| parse_error_line(line))
        .filter(|(weight, _)| *weight > LineSeverity::Error)
        .collect();
    let mention = |texts: &[&str]| errors.iter().any(|(_, error)| texts.iter().any(|text| error.contains(text)));
    let opened_data = lines.iter().any(|line| OPENING_DATA_MESSAGES.iter().any(|text| line.contains(text)));
    if host_error(words).is_some() || mention(&CONNECTION_ERRORS) {
        CrashCause::Host
    } else if opened_data && !errors.is_empty() && !mention(&OUT_OF_MEMORY_ERRORS) {
        CrashCause::Internal
    } else {
        CrashCause::Unknown
    }
}

/// Returns the fatal error at the end of a member's log, if it names a cause on the host.
pub fn host_error(words: &str) -> Option<String> {
    let (error, (_, named)) =
        fatal_errors(words).find_map(|error| HostCause::find_in(&error).map(|found| (error, found)))?;
    // The cause stands last in a long message.
    let quoted = shorten(error);
    Some(if HostCause::find_in(&quoted).is_some() { quoted } else { format!("{quoted} {named}") })
}

/// Returns the system's error, if a file system caused the crash at the end of a member's log.
pub fn file_system_error(words: &str) -> Option<&'static str> {
    let mut causes = fatal_errors(words).filter_map(|error| HostCause::find_in(&error));
    causes.find(|(cause, _)| matches!(cause, HostCause::DiskFull | HostCause::FileSystem)).map(|(_, named)| named)
}

fn fatal_errors(words: &str) -> impl Iterator<Item = String> {
    let weighed = lines_of_last_run(words).into_iter().filter_map(parse_error_line);
    weighed.filter(|(weight, _)| *weight > LineSeverity::Error).map(|(_, error)| error)
}

fn lines_of_last_run(words: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = words.lines().collect();
    let start =
        lines.iter().rposition(|line| START_MESSAGES.iter().any(|text| line.contains(text))).unwrap_or_default();
    lines.split_off(start)
}

/// etcd logs one of these at each start. Earlier lines belong to a previous run.
const START_MESSAGES: [&str; 2] = ["etcd Version: ", "configuring peer listeners"];

/// etcd logs one of these when it receives SIGTERM or SIGINT.
const SHUTDOWN_MESSAGES: [&str; 2] = ["received signal; shutting down", " signal, shutting down"];

/// The longest line that is quoted, in characters.
const MAX_QUOTED_CHARS: usize = 300;

/// Returns the log message that explains why a member exited.
///
/// This is the last fatal error or panic of its last run or, failing that, the last error. `None` means that the log
/// has none, so the member was stopped from outside. Understands the JSON of etcd 3.4 and later, the text of 3.3, and
/// the Go runtime's output.
pub fn exit_message(words: &str) -> Option<String> {
    let lines = lines_of_last_run(words);
    // At a normal stop, etcd logs the closing of each listener as an error.
    let is_asked = lines.iter().any(|line| SHUTDOWN_MESSAGES.iter().any(|text| line.contains(text)));
    let weighed = lines.into_iter().filter_map(parse_error_line);
    let said: Vec<(LineSeverity, String)> =
        weighed.filter(|(weight, _)| !is_asked || *weight > LineSeverity::Error).collect();

    let heaviest = said.iter().map(|(weight, _)| *weight).max()?;
    let (_, line) = said.into_iter().rfind(|(weight, _)| *weight == heaviest)?;
    Some(shorten(line))
}

fn shorten(line: String) -> String {
    if line.chars().count() > MAX_QUOTED_CHARS {
        line.chars().take(MAX_QUOTED_CHARS).chain(['…']).collect()
    } else {
        line
    }
}

/// How strongly a log line indicates the cause of an exit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LineSeverity {
    Error,
    /// Output of the Go runtime. A Go panic repeats etcd's message without the error.
    Go,
    Fatal,
}

fn parse_error_line(line: &str) -> Option<(LineSeverity, String)> {
    if let Ok(entry) = serde_json::from_str::<serde_json::Value>(line) {
        let field = |name: &str| entry.get(name)?.as_str().filter(|text| !text.is_empty());
        let weight = match field("level")? {
            "fatal" | "panic" | "dpanic" => LineSeverity::Fatal,
            "error" => LineSeverity::Error,
            // A member that was removed from its cluster exits with only this warning.
            "warn" if field("msg") == Some("server error") => LineSeverity::Error,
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
            " C" => LineSeverity::Fatal,
            " E" => LineSeverity::Error,
            _ => return None,
        };
        return Some((weight, text.trim().to_owned()));
    }
    let of_go = ["panic: ", "fatal error: ", "runtime: ", "flag provided but not defined"];
    of_go.iter().any(|text| line.starts_with(text)).then(|| (LineSeverity::Go, line.trim().to_owned()))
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
    fn only_a_fatal_error_blames_the_file_system() {
        assert_eq!(file_system_error(WAL), Some("no space left on device"));
        assert_eq!(file_system_error(WAL.lines().next().unwrap_or_default()), None);
        assert_eq!(file_system_error("panic: listen tcp: bind: permission denied"), None);
    }

    #[test]
    fn the_line_that_ended_a_member_is_found_in_json_in_text_and_in_what_go_says() {
        assert_eq!(exit_message(WAL).as_deref(), Some("failed to create WAL: no space left on device"));
        let text = "2026-12-18 21:17:01.82 I | etcdmain: etcd Version: 3.3.25\n\
            2026-12-18 21:17:01.83 C | etcdserver: create wal error: no space left on device\n\
            panic: create wal error: no space left on device\ngoroutine 1 [running]:\n";
        assert_eq!(exit_message(text).as_deref(), Some("etcdserver: create wal error: no space left on device"));
        let memory = "fatal error: runtime: out of memory\n\nruntime stack:\nmain.main()\n";
        assert_eq!(exit_message(memory).as_deref(), Some("fatal error: runtime: out of memory"));
    }

    #[test]
    fn errors_of_a_normal_stop_are_not_its_cause() {
        let stop = r#"{"level":"info","msg":"received signal; shutting down","signal":"terminated"}
{"level":"error","msg":"setting up serving from embedded etcd failed.","error":"http: Server closed"}
"#;
        assert_eq!(exit_message(stop), None);
        assert_eq!(exit_message(&format!("{stop}{WAL}")), exit_message(WAL));
    }

    #[test]
    fn a_member_that_was_killed_is_not_blamed_for_an_earlier_end() {
        let killed = format!("{WAL}{}", r#"{"level":"info","msg":"configuring peer listeners"}"#);
        assert_eq!(exit_message(&killed), None);
        assert_eq!(exit_message(""), None);
    }

    #[test]
    fn an_error_counts_where_nothing_was_fatal_and_the_last_of_them_first() {
        let words = "{\"level\":\"error\",\"msg\":\"a\"}\n{\"level\":\"error\",\"msg\":\"b\",\"error\":\"c\"}\n";
        assert_eq!(exit_message(words).as_deref(), Some("b: c"));
    }

    #[test]
    fn any_crash_after_opening_the_data_is_internal() {
        for crash in [
            r#"{"level":"fatal","msg":"discovery failed","error":"found data inconsistency with peers"}"#,
            "panic: cannot use none as id",
            "unexpected fault address 0x7f32efc14000\nfatal error: fault",
        ] {
            assert_eq!(classify_crash(&format!("starting an etcd server\n{crash}")), CrashCause::Internal, "{crash}");
            assert_eq!(classify_crash(crash), CrashCause::Unknown, "{crash}");
        }
    }

    #[test]
    fn host_errors_kills_and_bad_flags_are_not_internal() {
        let port = r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp 127.0.0.1:2380: bind: address already in use"}"#;
        for (end, expected) in [
            (WAL, CrashCause::Host),
            (port, CrashCause::Host),
            ("fatal error: runtime: out of memory", CrashCause::Unknown),
            (r#"{"level":"error","msg":"logged before it was killed"}"#, CrashCause::Unknown),
            ("panic: earlier run\nconfiguring peer listeners", CrashCause::Unknown),
        ] {
            assert_eq!(classify_crash(&format!("starting an etcd server\n{end}")), expected, "{end}");
        }
        assert_eq!(classify_crash("flag provided but not defined: -x"), CrashCause::Unknown);
    }

    #[test]
    fn removal_from_the_cluster_explains_an_exit() {
        let log = r#"{"level":"warn","msg":"server error","error":"the member has been permanently removed"}"#;
        assert_eq!(exit_message(log).as_deref(), Some("server error: the member has been permanently removed"));
    }
}
