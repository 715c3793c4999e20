//! Reads the logs of `serve` and of the endpoint for a support bundle.

use std::{
    fs::File,
    io::{self, BufRead, BufReader},
    path::Path,
};

use jiff::Timestamp;

/// The limit for each log in a bundle.
const MAX_BYTES: usize = 16 << 20;

/// Returns the lines from `since` on, including those in rotated files. After [`MAX_BYTES`], a note replaces the rest.
pub fn read(log: &Path, since: Timestamp) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut is_wanted = false;
    for path in cetcd_runtime_process::with_rotated_files(log) {
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && path != log => continue,
            opened => opened?,
        };

        for line in BufReader::new(file).split(b'\n') {
            let line = line?;
            // A line without a time continues the one before.
            is_wanted = time_of(&line).map_or(is_wanted, |time| time >= since);
            if !is_wanted {
                continue;
            }
            if text.len() + line.len() > MAX_BYTES {
                text.extend_from_slice(b"[The rest is left out. Use a later --since to get it.]\n");
                return Ok(text);
            }
            text.extend(line.into_iter().chain(*b"\n"));
        }
    }
    Ok(text)
}

/// The time at the start of a line in either format of the log.
fn time_of(line: &[u8]) -> Option<Timestamp> {
    let line = line.strip_prefix(b"{\"timestamp\":\"").unwrap_or(line);
    let word = line.split(|byte| matches!(byte, b' ' | b'"')).next()?;
    str::from_utf8(word).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_selected_by_time_across_rotated_files() -> anyhow::Result<()> {
        let dir = tempfile::tempdir()?;
        let wanted = "2026-01-01T03:00:00.5Z  WARN slow\n  continued\n";
        let json = "{\"timestamp\":\"2026-01-01T04:00:00Z\",\"level\":\"INFO\"}\n";
        std::fs::write(dir.path().join("log.1"), format!("2026-01-01T01:00:00Z  INFO old\n  continued\n{wanted}"))?;
        std::fs::write(dir.path().join("log"), json)?;

        let text = read(&dir.path().join("log"), "2026-01-01T02:00:00Z".parse()?)?;
        assert_eq!(String::from_utf8(text)?, format!("{wanted}{json}"));
        Ok(())
    }
}
