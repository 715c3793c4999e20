//! Reads text of a bounded size from a file or a stream.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use crate::decode;

/// The reason why input could not be read as text. The message is complete: no variant has a `source`.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// The bytes are in a legacy encoding such as GBK or Windows-1252, or are not text.
    #[error("line {line} is not UTF-8 (byte 0x{byte:02X}); save the text as UTF-8")]
    NotUtf8 {
        /// Counted from 1.
        line: usize,
        /// The first invalid byte.
        byte: u8,
    },
    /// The bytes start with the byte-order mark of UTF-32.
    #[error("the encoding is UTF-32; save the text as UTF-8")]
    Utf32,
    /// The bytes start as UTF-16, but are truncated or continue in another encoding.
    #[error("line {line} is not valid UTF-16; save the text as UTF-8")]
    BrokenUtf16 {
        /// Counted from 1.
        line: usize,
    },
    /// The text contains a NUL character, as UTF-16 does if it is read as UTF-8.
    #[error(
        "line {line} contains a NUL byte, so the data is binary or UTF-16 without a byte-order mark; save the text as UTF-8"
    )]
    Nul {
        /// Counted from 1.
        line: usize,
    },
    /// A certificate or key is in a binary format instead of PEM.
    #[error("it is binary (DER or PKCS #12), not PEM. Convert it, for example with `openssl x509 -inform der`")]
    Der,
    /// The input has more bytes than its limit.
    #[error("it is larger than the limit of {}", crate::format_bytes(*.limit))]
    TooLarge {
        /// In bytes.
        limit: u64,
    },
    /// A TOML file is nested too deeply.
    #[error("line {line}: nesting exceeds the limit of {} levels", crate::limits::TOML_DEPTH)]
    TooDeep {
        /// Counted from 1.
        line: usize,
    },
    /// Opening or reading failed.
    #[error("{0}")]
    Io(io::Error),
    /// One of the other errors, with the name of the input.
    #[error("cannot read {name}: {cause}")]
    Named {
        /// A path, or words such as "standard input".
        name: String,
        /// The other error.
        cause: Box<TextError>,
    },
}

impl TextError {
    /// Returns true if the file does not exist. After any other error its content is unknown, not absent.
    pub fn is_not_found(&self) -> bool {
        match self {
            Self::Io(error) => error.kind() == io::ErrorKind::NotFound,
            Self::Named { cause, .. } => cause.is_not_found(),
            _ => false,
        }
    }

    pub(crate) fn with_input_name(self, name: &str) -> Self {
        Self::Named { name: name.to_owned(), cause: Box::new(self) }
    }
}

/// Reads and [decodes](decode) a file of at most `limit` bytes. Errors name the file.
pub fn read(path: &Path, limit: u64) -> Result<String, TextError> {
    decode(&read_bytes(path, limit)?).map_err(|error| error.with_input_name(&path.display().to_string()))
}

/// Reads and [decodes](decode) at most `limit` bytes from a stream. Errors call it `name`, such as "standard input".
pub fn read_from(reader: impl Read, name: &str, limit: u64) -> Result<String, TextError> {
    read_bounded(reader, limit).and_then(|bytes| decode(&bytes)).map_err(|error| error.with_input_name(name))
}

/// Like [`read_from`], but stops waiting after the first line, because a terminal or a pipe may stay open. Further lines
/// that arrived with the first are returned too.
pub fn read_line_from(reader: impl Read, name: &str, limit: u64) -> Result<String, TextError> {
    let (mut reader, mut bytes) = (BufReader::new(reader.take(limit.saturating_add(1))), Vec::new());
    reader.read_until(b'\n', &mut bytes).map_err(|error| TextError::Io(error).with_input_name(name))?;
    // In UTF-16, the byte of a line feed is only half of a character.
    read_from(bytes.as_slice().chain(reader.buffer()), name, limit)
}

pub(crate) fn read_bytes(path: &Path, limit: u64) -> Result<Vec<u8>, TextError> {
    let bytes = File::open(path).map_err(TextError::Io).and_then(|file| read_bounded(file, limit));
    bytes.map_err(|error| error.with_input_name(&path.display().to_string()))
}

fn read_bounded(reader: impl Read, limit: u64) -> Result<Vec<u8>, TextError> {
    let mut bytes = Vec::new();
    let count = reader.take(limit.saturating_add(1)).read_to_end(&mut bytes).map_err(TextError::Io)?;
    if count as u64 > limit { Err(TextError::TooLarge { limit }) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_inclusive_and_stops_an_endless_stream() {
        assert_eq!(read_from(&b"abc"[..], "x", 3).unwrap(), "abc");
        for (limit, shown) in [(3, "3 B"), (4 << 10, "4 KiB"), (1 << 20, "1 MiB")] {
            let error = read_from(io::repeat(b'a'), "standard input", limit).unwrap_err();
            assert_eq!(
                error.to_string(),
                format!("cannot read standard input: it is larger than the limit of {shown}")
            );
        }
    }

    #[test]
    fn reading_a_line_does_not_wait_for_the_end() {
        // The first byte of 上 in UTF-16LE is that of a line feed.
        for line in ["a上\r\n".as_bytes(), b"\xff\xfea\0\x0a\x4e\r\0\n\0"] {
            assert_eq!(read_line_from(line.chain(io::repeat(b'x')), "x", 100).unwrap(), "a上\n");
        }
        assert!(read_line_from(io::repeat(b'x'), "x", 100).unwrap_err().to_string().ends_with("100 B"));
    }

    #[test]
    fn errors_name_the_file_and_only_absence_is_not_found() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("policy.json");
        assert!(read(&path, 10).unwrap_err().is_not_found());
        assert!(!read(dir.path(), 10).unwrap_err().is_not_found());

        std::fs::write(&path, b"\xb6\xa9").unwrap();
        let error = read(&path, 10).unwrap_err();
        assert!(!error.is_not_found());
        assert!(error.to_string().contains("policy.json: line 1 is not UTF-8 (byte 0xB6)"), "{error}");
    }
}
