//! Reads text of a bounded size from a file or a stream.

use std::fs::File;
use std::io::{self, Read};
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
    /// The text contains a NUL character.
    #[error("line {line} contains a NUL byte, so the data is binary or in an unknown encoding; save the text as UTF-8")]
    Nul {
        /// Counted from 1.
        line: usize,
    },
    /// The input has more bytes than its limit.
    #[error("it is larger than the limit of {}", size(*.limit))]
    TooLarge {
        /// In bytes.
        limit: u64,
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

    fn named(self, name: &str) -> Self {
        Self::Named { name: name.to_owned(), cause: Box::new(self) }
    }
}

fn size(bytes: u64) -> String {
    match bytes.trailing_zeros() {
        20..64 => format!("{} MiB", bytes >> 20),
        10..20 => format!("{} KiB", bytes >> 10),
        _ => format!("{bytes} bytes"),
    }
}

/// Reads and [decodes](decode) a file of at most `limit` bytes. Errors name the file.
pub fn read(path: &Path, limit: u64) -> Result<String, TextError> {
    let name = path.display().to_string();
    let file = File::open(path).map_err(|error| TextError::Io(error).named(&name))?;
    read_from(file, &name, limit)
}

/// Reads and [decodes](decode) at most `limit` bytes from a stream. Errors call it `name`, such as "standard input".
pub fn read_from(reader: impl Read, name: &str, limit: u64) -> Result<String, TextError> {
    let mut bytes = Vec::new();
    match reader.take(limit.saturating_add(1)).read_to_end(&mut bytes) {
        Ok(count) if count as u64 > limit => Err(TextError::TooLarge { limit }),
        Ok(_) => decode(&bytes),
        Err(error) => Err(TextError::Io(error)),
    }
    .map_err(|error| error.named(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_inclusive_and_stops_an_endless_stream() {
        assert_eq!(read_from(&b"abc"[..], "x", 3).unwrap(), "abc");
        for (limit, shown) in [(3, "3 bytes"), (4 << 10, "4 KiB"), (1 << 20, "1 MiB")] {
            let error = read_from(io::repeat(b'a'), "standard input", limit).unwrap_err();
            assert_eq!(
                error.to_string(),
                format!("cannot read standard input: it is larger than the limit of {shown}")
            );
        }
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
