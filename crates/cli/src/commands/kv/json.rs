//! Walks through a JSON file of any size. Only the value that is being parsed is in memory. Also writes JSON as ASCII.

use std::{fmt::Write, io::Read};

use anyhow::{Error, Result, anyhow, ensure};
use cetcd_text::Chunks;
use serde::de::DeserializeOwned;

use crate::output::format_bytes;

/// The limit for the JSON text of one value. A value of 10 MiB fits even if each byte is written as `\u0000`.
const MAX_TEXT_BYTES: usize = 64 << 20;
/// The longest string outside an entry. The parser copies a misplaced string into its error several times.
const MAX_STRING_BYTES: usize = 64 << 10;
const MAX_MESSAGE_CHARS: usize = 200;

/// A position in a stream of JSON.
pub struct Cursor<R> {
    chunks: Chunks<R>,
    buffer: String,
    at: usize,
    /// The line and the column of `at`, counted from 0.
    place: (usize, usize),
    /// The end of each syntax error, which names the accepted formats.
    forms: &'static str,
}

impl<R: Read> Cursor<R> {
    pub fn new(chunks: Chunks<R>, forms: &'static str) -> Self {
        Self { chunks, buffer: String::new(), at: 0, place: (0, 0), forms }
    }

    /// Skips white space. Returns the next character, or `None` at the end.
    pub fn peek(&mut self) -> Result<Option<char>> {
        loop {
            self.advance(self.rest().len() - self.rest().trim_ascii_start().len());
            if !self.rest().is_empty() || !self.read_more()? {
                return Ok(self.rest().chars().next());
            }
        }
    }

    /// Parses the next value inside a list or an object.
    pub fn value<T: DeserializeOwned>(&mut self) -> Result<T> {
        let most = if self.peek()? == Some('"') { MAX_STRING_BYTES } else { usize::MAX };
        self.parse_within(most)
    }

    /// Parses the next value if it is a string, of any length.
    pub fn string(&mut self) -> Result<Option<String>> {
        if self.peek()? == Some('"') { self.parse_within(usize::MAX).map(Some) } else { Ok(None) }
    }

    /// Returns the whole text, if only white space has been skipped. Returns `None` if it has more than `most` bytes.
    pub fn into_text(mut self, most: usize) -> Result<Option<String>> {
        let (lines, columns) = self.place;
        while lines + columns + self.rest().len() <= most {
            if !self.read_more()? {
                return Ok(Some(["\n".repeat(lines).as_str(), " ".repeat(columns).as_str(), self.rest()].concat()));
            }
        }
        Ok(None)
    }

    fn parse_within<T: DeserializeOwned>(&mut self, most: usize) -> Result<T> {
        loop {
            let text = &self.rest()[..self.rest().floor_char_boundary(most)];
            let mut values = serde_json::Deserializer::from_str(text).into_iter();
            let (parsed, length) = (values.next(), values.byte_offset());
            match parsed {
                // A number at the end of the buffer may have more digits.
                Some(Ok(value)) if length < self.rest().len() => {
                    self.advance(length);
                    return Ok(value);
                }
                Some(Err(error)) if !error.is_eof() => {
                    // The parser reports a number that is cut after `-`, `.` or `e` as invalid, not as incomplete.
                    if is_error_at_end(self.rest(), &error) && self.read_more()? {
                        continue;
                    }
                    let message = error.to_string();
                    let message = message.rsplit_once(" at line ").map_or(&*message, |(start, _)| start);
                    return Err(self.syntax_error(message, error.line(), error.column()));
                }
                _ if self.rest().len() > most => return Err(self.syntax_error("unexpected long string", 1, 1)),
                _ => ensure!(self.read_more()?, incomplete_error()),
            }
        }
    }

    /// Calls `item` at each item of a list.
    pub fn list(&mut self, item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.read_delimited('[', ']', item)
    }

    /// Calls `field` at each value of an object, with its name.
    pub fn object(&mut self, mut field: impl FnMut(&mut Self, &str) -> Result<()>) -> Result<()> {
        self.read_delimited('{', '}', |json| {
            let name: String = json.value()?;
            json.expect_char(':')?;
            field(json, &name)
        })
    }

    fn read_delimited(&mut self, open: char, close: char, mut item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.expect_char(open)?;
        let mut is_first = true;
        while self.peek()? != Some(close) {
            if !std::mem::take(&mut is_first) {
                self.expect_char(',')?;
                ensure!(self.peek()? != Some(close), self.syntax_error("trailing comma", 1, 1));
            }
            item(self)?;
        }
        self.expect_char(close)
    }

    fn expect_char(&mut self, mark: char) -> Result<()> {
        let found = self.peek()?.ok_or_else(incomplete_error)?;
        ensure!(found == mark, self.syntax_error(&format!("`{mark}` is missing"), 1, 1));
        self.advance(1);
        Ok(())
    }

    fn rest(&self) -> &str {
        &self.buffer[self.at..]
    }

    fn advance(&mut self, bytes: usize) {
        let (passed, (line, column)) = (&self.rest()[..bytes], self.place);
        self.place = match passed.rsplit_once('\n') {
            Some((_, last)) => (line + passed.matches('\n').count(), last.len()),
            None => (line, column + bytes),
        };
        self.at += bytes;
    }

    /// Doubles the unread text, so that parsing a long value again takes linear time. Returns false at the end.
    fn read_more(&mut self) -> Result<bool> {
        self.buffer.drain(..std::mem::take(&mut self.at));
        let before = self.buffer.len();
        ensure!(
            before <= MAX_TEXT_BYTES,
            "the entry on line {} is larger than the limit of {}",
            self.place.0 + 1,
            format_bytes(MAX_TEXT_BYTES as u64)
        );
        while self.buffer.len() <= (2 * before).clamp(1 << 20, MAX_TEXT_BYTES)
            && let Some(chunk) = self.chunks.read()?
        {
            self.buffer.push_str(&chunk);
        }
        Ok(self.buffer.len() > before)
    }

    /// `line` and `column` are counted from 1, from the current position.
    fn syntax_error(&self, problem: &str, line: usize, column: usize) -> Error {
        let problem: String = problem.chars().take(MAX_MESSAGE_CHARS).collect();
        let column = if line > 1 { column } else { self.place.1 + column };
        let message = format!("{problem} at line {} column {column}", self.place.0 + line);
        anyhow!("{}; {}", cetcd_text::explain_syntax(&message, self.rest(), line), self.forms)
    }
}

/// JSON on one line, with only printable ASCII. Windows PowerShell garbles other characters in a redirection.
pub fn to_ascii(value: &serde_json::Value) -> String {
    let is_printable = |c: char| (' '..='~').contains(&c);
    let json = value.to_string();
    if json.chars().all(is_printable) {
        return json;
    }

    let mut ascii = String::with_capacity(json.len());
    for c in json.chars() {
        if is_printable(c) {
            ascii.push(c);
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                // Writing to a string cannot fail.
                let _ = write!(ascii, "\\u{unit:04x}");
            }
        }
    }
    ascii
}

fn is_error_at_end(text: &str, error: &serde_json::Error) -> bool {
    let last_line = text.rsplit_once('\n').map_or(text, |(_, last)| last);
    error.line() > text.matches('\n').count() && error.column() >= last_line.len()
}

fn incomplete_error() -> Error {
    anyhow!("it ends in the middle of the JSON, so it is incomplete. Export the keys again")
}
