//! Reads text that is too large to keep in memory.

use std::io::Read;

use crate::{TextError, encoding::Decoder};

const CHUNK_BYTES: u64 = 64 << 10;

/// A stream that is [decoded](crate::decode) piece by piece.
pub struct Chunks<R> {
    reader: R,
    limit: u64,
    total: u64,
    decoder: Option<Decoder>,
    is_finished: bool,
}

impl<R: Read> Chunks<R> {
    /// Accepts at most `limit` bytes from `reader`.
    pub fn new(reader: R, limit: u64) -> Self {
        Self { reader, limit, total: 0, decoder: None, is_finished: false }
    }

    /// Returns the next piece, which may be empty, or `None` after the last.
    pub fn read(&mut self) -> Result<Option<String>, TextError> {
        if self.is_finished {
            return Ok(None);
        }

        let mut bytes = Vec::new();
        let count = (&mut self.reader).take(CHUNK_BYTES).read_to_end(&mut bytes).map_err(TextError::Io)? as u64;
        self.total += count;
        if self.total > self.limit {
            return Err(TextError::TooLarge { limit: self.limit });
        }
        self.is_finished = count < CHUNK_BYTES;

        let decoder = match &mut self.decoder {
            Some(decoder) => decoder,
            unknown => unknown.insert(Decoder::new(&bytes)?),
        };
        decoder.decode(&bytes, self.is_finished).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joined(bytes: &[u8], limit: u64) -> Result<String, TextError> {
        let mut chunks = Chunks::new(bytes, limit);
        std::iter::from_fn(|| chunks.read().transpose()).collect()
    }

    #[test]
    fn a_chunk_may_end_inside_a_character_or_a_line_ending() {
        for padding in (64 << 10) - 16..=64 << 10 {
            let start = "x".repeat(padding);
            let text = format!("{start}🚀\r\n\u{feff}订\u{feff}");
            let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), &utf16] {
                assert_eq!(joined(bytes, 1 << 20).unwrap().strip_prefix(&start), Some("🚀\n订\u{feff}"));
            }
        }
    }

    #[test]
    fn an_invalid_byte_at_the_end_of_a_chunk_is_named() {
        for rest in [&b""[..], b"x"] {
            let bytes = [&b"x".repeat((64 << 10) - 1)[..], b"\xe9", rest].concat();
            assert!(matches!(joined(&bytes, 1 << 20), Err(TextError::NotUtf8 { line: 1, byte: 0xe9 })));
        }
    }

    #[test]
    fn lines_and_the_limit_count_across_chunks() {
        let bytes = [&b"a\r\n".repeat(50_000)[..], b"\xe9"].concat();
        assert!(matches!(joined(&bytes, 150_001), Err(TextError::NotUtf8 { line: 50_001, byte: 0xe9 })));
        assert!(matches!(joined(&bytes, 150_000), Err(TextError::TooLarge { .. })));
    }
}
