//! Reads slow requests from etcd's JSON log. Of a request's body, only the first key is kept.
//!
//! etcd writes `apply request took too long` after 100 ms, on every member that applies the request. The member that
//! received it writes `request stats` after 300 ms. Only that line has the sender's address.

use std::{net::SocketAddr, time::Duration};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

/// Longer than any name that is shown.
const MAX_KEY_BYTES: usize = 2048;
/// How many earlier requests are searched for the `apply` line that matches a `request stats` line.
const MAX_LOOK_BACK_REQUESTS: usize = 1000;
/// etcd 3.4 logs times in milliseconds.
const TIMESTAMP_TOLERANCE: Duration = Duration::from_millis(2);
/// The fields of a Raft request, and the methods that cause them.
const RAFT_FIELD_METHODS: [(&str, &str); 7] = [
    ("put", "Put"),
    ("delete_range", "DeleteRange"),
    ("txn", "Txn"),
    ("compaction", "Compact"),
    ("lease_grant", "LeaseGrant"),
    ("lease_revoke", "LeaseRevoke"),
    ("authenticate", "Authenticate"),
];

/// A slow request.
#[derive(Debug)]
pub(super) struct SlowRequest {
    pub finished: Timestamp,
    pub took: Duration,
    pub operation: String,
    pub key: Vec<u8>,
    pub response_bytes: u64,
    pub remote: Option<SocketAddr>,
    /// The ID of a write, which is the same on all members.
    pub id: Option<u64>,
}

impl SlowRequest {
    pub fn started(&self) -> Timestamp {
        self.finished.checked_sub(self.took).unwrap_or(self.finished)
    }
}

/// The slow requests of one member.
#[derive(Default)]
pub(super) struct SlowRequestLog {
    /// The time of the first line. `None` if no line was JSON.
    pub start: Option<Timestamp>,
    pub requests: Vec<SlowRequest>,
}

impl SlowRequestLog {
    pub fn add_line(&mut self, line: &str, since: Timestamp) {
        if self.start.is_some() && !line.contains("request stats") && !line.contains("took too long") {
            return;
        }
        let line: Value = serde_json::from_str(line).unwrap_or_default();
        let Some(time) = line["ts"].as_str().and_then(|time| time.parse::<Timestamp>().ok()) else { return };
        self.start.get_or_insert(time);
        // At the level `debug`, etcd writes `request stats` for fast requests too.
        let counts = time >= since && line["level"] != "debug";
        let Some(mut request) = parse(&line, time).filter(|_| counts) else { return };
        if request.remote.is_some()
            && let Some(position) = self.find_matching_apply_line(&request)
        {
            let applied = self.requests.remove(position);
            (request.id, request.key) = (applied.id, applied.key);
        }
        self.requests.push(request);
    }

    /// Finds the line that was written when `request` was applied. Identical requests can overlap. Choosing the line
    /// that started first leaves the later lines for the requests that can match only those.
    fn find_matching_apply_line(&self, request: &SlowRequest) -> Option<usize> {
        let not_before = request.started().checked_sub(TIMESTAMP_TOLERANCE).ok()?;
        let fits = |(_, applied): &(usize, &SlowRequest)| {
            applied.remote.is_none()
                && applied.operation == request.operation
                // The statistics of a failed transaction lack its content.
                && (applied.key == request.key || request.key.is_empty())
                && applied.started() >= not_before
        };
        let recent = self.requests.iter().enumerate().rev().take(MAX_LOOK_BACK_REQUESTS);
        recent.filter(fits).min_by_key(|(_, applied)| applied.started()).map(|(position, _)| position)
    }
}

fn parse(line: &Value, logged: Timestamp) -> Option<SlowRequest> {
    let text = |name: &str| line[name].as_str().unwrap_or_default();
    let (operation, took, body, response_bytes) = match text("msg") {
        "request stats" => {
            let method = text("response type").rsplit('/').next()?;
            (
                method,
                text("time spent"),
                parse_text_proto_fields(text("request content")),
                line["response size"].as_u64(),
            )
        }
        "apply request took too long" => {
            let body = parse_text_proto_fields(text("request"));
            let method = match body.first()?.0 {
                "compare" => "Txn",
                "header" => {
                    body.iter().find_map(|(name, _)| RAFT_FIELD_METHODS.iter().find(|(field, _)| field == name))?.1
                }
                _ if text("prefix").starts_with("read-only range") => "Range",
                _ => return None,
            };
            (method, text("took"), body, numeric_field(&parse_text_proto_fields(text("response")), "size"))
        }
        _ => return None,
    };
    let has_key = matches!(operation, "Range" | "Put" | "DeleteRange" | "Txn");
    let took = took.parse::<SignedDuration>().ok()?.unsigned_abs();
    // The statistics are logged after the response has been measured, which takes long for a large one.
    let started = text("start time").parse::<Timestamp>().ok();
    Some(SlowRequest {
        finished: started.and_then(|started| started.checked_add(took).ok()).unwrap_or(logged),
        took,
        operation: operation.to_owned(),
        key: body.iter().find(|(name, _)| has_key && *name == "key").map_or_default(|(_, key)| unquote(key)),
        response_bytes: response_bytes.unwrap_or(0),
        remote: text("remote").parse().ok(),
        id: numeric_field(&body, "ID"),
    })
}

fn numeric_field(fields: &[(&str, &str)], name: &str) -> Option<u64> {
    fields.iter().find(|field| field.0 == name)?.1.parse().ok()
}

/// Splits protobuf's text format into names and values, without their nesting. Stops at an authentication request.
fn parse_text_proto_fields(mut text: &str) -> Vec<(&str, &str)> {
    let is_delimiter = |c: char| " <>{}".contains(c);
    let mut fields = Vec::new();
    while let Some((name, rest)) = text.trim_start_matches(is_delimiter).split_once(':') {
        let (value, rest) = if let Some(quoted) = rest.strip_prefix('"') {
            let mut is_escaped = false;
            let is_end = |c: char| {
                let ends = c == '"' && !is_escaped;
                is_escaped = c == '\\' && !is_escaped;
                ends
            };
            quoted.split_once(is_end).unwrap_or((quoted, ""))
        } else {
            rest.split_once(is_delimiter).unwrap_or((rest, ""))
        };
        fields.push((name, value));
        if name.starts_with("auth") && name != "auth_revision" {
            break;
        }
        text = rest;
    }
    fields
}

fn unquote(text: &str) -> Vec<u8> {
    let digits = |digits: &[u8], radix| u32::from_str_radix(std::str::from_utf8(digits).ok()?, radix).ok();
    let byte = |text: &[u8], radix| u8::try_from(digits(text, radix)?).ok();
    let (mut key, mut rest) = (Vec::new(), text.as_bytes());
    while key.len() < MAX_KEY_BYTES {
        let (decoded, length) = match rest {
            [] => break,
            [b'\\', b'0'..=b'3', _, _, ..] => (byte(&rest[1..4], 8), 4),
            [b'\\', b'x', _, _, ..] => (byte(&rest[2..4], 16), 4),
            [b'\\', b'u', _, _, _, _, ..] => {
                key.extend(digits(&rest[2..6], 16).and_then(char::from_u32).unwrap_or_default().to_string().bytes());
                (None, 6)
            }
            [b'\\', b'n', ..] => (Some(b'\n'), 2),
            [b'\\', b'r', ..] => (Some(b'\r'), 2),
            [b'\\', b't', ..] => (Some(b'\t'), 2),
            [b'\\', escaped, ..] => (Some(*escaped), 2),
            [plain, ..] => (Some(*plain), 1),
        };
        key.extend(decoded);
        rest = &rest[length..];
    }
    key
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn applied(prefix: &str, request: &str) -> SlowRequestLog {
        let line = json!({
            "ts": "2026-01-01T08:00:01.000+0800", "msg": "apply request took too long", "took": "400.5ms",
            "prefix": prefix, "request": request, "response": "range_response_count:1 size:27",
        });
        let mut log = SlowRequestLog::default();
        log.add_line(&line.to_string(), Timestamp::MIN);
        log
    }

    #[test]
    fn finds_the_operation_and_key_in_every_versions_format() {
        for (prefix, request, operation, key) in [
            ("", r#"header:<ID:7 > put:<key:"/a/\345\200\274\"b" value_size:1 >"#, "Put", "/a/值\"b"),
            (
                "",
                r#"header:{ID:7 username:"x put:" auth_revision:3} delete_range:{key:"\x01\\"}"#,
                "DeleteRange",
                "\x01\\",
            ),
            ("", r#"header:<ID:7> txn:<compare:<target:MOD key:"/c" mod_revision:0> success:<>>"#, "Txn", "/c"),
            ("read-only range ", r#"key:"/a/" range_end:"/a0" "#, "Range", "/a/"),
            ("", r#"header:<ID:7 > authenticate:<name:key:"a" simple_token:secret>"#, "Authenticate", ""),
        ] {
            let found = &applied(prefix, request).requests[0];
            assert_eq!((&*found.operation, &*found.key, found.response_bytes), (operation, key.as_bytes(), 27));
        }
        assert!(applied("", r#"header:<ID:7 > auth_user_add:<name:a put:<key:"b">>"#).requests.is_empty());
    }

    #[test]
    fn the_two_lines_of_a_request_count_once() {
        let mut log = applied("", r#"header:<ID:7 > put:<key:"/a" value_size:1 >"#);
        let line = json!({
            "ts": "2026-01-01T00:00:01.001Z", "msg": "request stats", "time spent": "1m0.5s", "remote": "127.0.0.1:5",
            "response type": "/etcdserverpb.KV/Put", "response size": -1, "request content": r#"key:"/a" value_size:1 "#,
        });
        log.add_line(&line.to_string(), Timestamp::MIN);
        let found: Vec<_> =
            log.requests.iter().map(|one| (one.id, one.remote.is_some(), one.took.as_millis())).collect();
        assert_eq!(found, [(Some(7), true, 60_500)]);
    }

    #[test]
    fn overlapping_and_late_lines_count_once() {
        let at = |millis: u32| format!("2026-01-01T00:00:0{}.{:03}Z", millis / 1000, millis % 1000);
        let applied = |start: u32, end: u32| {
            json!({
                "ts": at(end), "msg": "apply request took too long", "took": format!("{}ms", end - start),
                "prefix": "read-only range ", "request": r#"key:"/a""#,
            })
        };
        let stats = |start: u32, end: u32, logged: u32| {
            json!({
                "ts": at(logged), "msg": "request stats", "start time": at(start), "time spent": format!("{}ms", end - start),
                "remote": "127.0.0.1:5", "response type": "/etcdserverpb.KV/Range", "request content": r#"key:"/a""#,
            })
        };
        for (lines, count) in [
            (vec![applied(0, 900), stats(0, 901, 1200)], 1),
            (vec![applied(0, 900), applied(500, 901), stats(0, 902, 902), stats(500, 903, 903)], 2),
            (vec![applied(0, 150), applied(200, 900), stats(200, 901, 901)], 2),
        ] {
            let mut log = SlowRequestLog::default();
            for line in &lines {
                log.add_line(&line.to_string(), Timestamp::MIN);
            }
            assert_eq!(log.requests.len(), count, "{lines:?}");
        }
    }
}
