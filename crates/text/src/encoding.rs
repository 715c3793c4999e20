//! Turns the bytes of a text file into a string.

use encoding_rs::{DecoderResult, Encoding, UTF_8};

use crate::TextError;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Decodes UTF-8, or UTF-16 with a byte-order mark. Removes such marks, and turns CRLF and CR into LF.
///
/// A mark is removed from the start of every line, because `cat a b` leaves one in the middle. Other encodings are
/// refused: a wrong guess would change the text silently.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    Decoder::new(bytes)?.decode(bytes, true)
}

/// Decodes the consecutive pieces of one text.
pub(crate) struct Decoder {
    inner: encoding_rs::Decoder,
    previous: char,
    /// The line on which the next piece starts, counted from 1.
    line: usize,
    /// The first byte of a character of UTF-8 that the previous piece may have cut off.
    lead_byte: u8,
}

impl Decoder {
    /// Takes the encoding from the byte-order mark that `start` begins with, if any.
    pub(crate) fn new(start: &[u8]) -> Result<Self, TextError> {
        if matches!(start, [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..]) {
            return Err(TextError::Utf32);
        }

        let encoding = Encoding::for_bom(start).map_or(UTF_8, |(encoding, _)| encoding);
        Ok(Self { inner: encoding.new_decoder_without_bom_handling(), previous: '\n', line: 1, lead_byte: 0 })
    }

    pub(crate) fn decode(&mut self, bytes: &[u8], is_last: bool) -> Result<String, TextError> {
        let capacity = self.inner.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut valid = String::with_capacity(capacity.expect("a piece in memory is far smaller than `usize::MAX`"));
        let (result, read) = self.inner.decode_to_string_without_replacement(bytes, &mut valid, is_last);

        let nul = valid.find('\0');
        let text = self.normalize_lines(&valid[..nul.unwrap_or(valid.len())]);
        let line = self.line;
        if nul.is_some() {
            return Err(TextError::Nul { line });
        }

        if let DecoderResult::Malformed(length, consumed_after) = result {
            if self.inner.encoding() != UTF_8 {
                return Err(TextError::BrokenUtf16 { line });
            }
            let start = read.checked_sub(usize::from(length + consumed_after));
            return Err(TextError::NotUtf8 { line, byte: start.map_or(self.lead_byte, |start| bytes[start]) });
        }

        self.lead_byte = bytes.iter().rev().take(3).copied().find(|byte| *byte >= 0xc0).unwrap_or(0);
        Ok(text)
    }

    fn normalize_lines(&mut self, text: &str) -> String {
        let mut normal = String::with_capacity(text.len());
        if self.previous == '\r' || text.contains('\r') || text.contains(BYTE_ORDER_MARK) {
            for character in text.chars() {
                match (self.previous, character) {
                    ('\n' | '\r', BYTE_ORDER_MARK) => continue,
                    ('\r', '\n') => {}
                    (_, '\r') => normal.push('\n'),
                    _ => normal.push(character),
                }
                self.previous = character;
            }
        } else {
            normal.push_str(text);
            self.previous = text.chars().next_back().unwrap_or(self.previous);
        }
        self.line += normal.matches('\n').count();
        normal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `text` in every accepted encoding, with every line ending and byte-order mark.
    fn saved_forms(text: &str) -> Vec<Vec<u8>> {
        let mut forms = Vec::new();
        for ending in ["\n", "\r\n", "\r"] {
            for mark in ["", "\u{feff}", "\u{feff}\u{feff}"] {
                let text = format!("{mark}{}", text.replace('\n', ending));
                if !mark.is_empty() {
                    forms.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
                    forms.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
                }
                forms.push(text.into_bytes());
            }
        }
        forms
    }

    #[test]
    fn every_saved_form_decodes_to_the_clean_text() {
        for text in ["", "x", "pass word\n", "Name: 订单一\n\nDescription: café 🚀\n", " a\u{a0}b\u{feff} \n\tc"]
        {
            for form in saved_forms(text) {
                assert_eq!(decode(&form).unwrap(), text, "{form:02x?}");
            }
        }
    }

    #[test]
    fn marks_of_concatenated_files_are_removed() {
        assert_eq!(decode("\u{feff}a\r\n\u{feff}b\r\n".as_bytes()).unwrap(), "a\nb\n");
    }

    #[test]
    fn legacy_encoding_is_refused_with_its_line() {
        let error = decode(b"a\r\nb\rcaf\xe9\n").unwrap_err();
        assert!(matches!(error, TextError::NotUtf8 { line: 3, byte: 0xe9 }), "{error}");
    }

    #[test]
    fn utf32_is_refused() {
        for order in [u32::to_le_bytes, u32::to_be_bytes] {
            let encode = |text: &str| text.chars().map(u32::from).flat_map(order).collect::<Vec<_>>();
            assert!(matches!(decode(&encode("\u{feff}abc")), Err(TextError::Utf32)));
            assert!(matches!(decode(&encode("abc")), Err(TextError::Nul { line: 1 })));
        }
    }

    #[test]
    fn utf16_without_a_mark_is_refused_with_that_cause() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = "pass word-密".encode_utf16().flat_map(order).collect();
            let error = decode(&bytes).unwrap_err().to_string();
            assert!(error.contains("UTF-16 without a byte-order mark"), "{error}");
        }
    }

    #[test]
    fn damaged_utf16_is_refused() {
        assert!(matches!(decode(b"\xff\xfea\0\n\0b"), Err(TextError::BrokenUtf16 { line: 2 })));
        assert!(matches!(decode(b"\xff\xfe\x00\xd8a\0"), Err(TextError::BrokenUtf16 { line: 1 })));
    }

    #[test]
    fn utf8_with_nul_is_not_mistaken_for_utf16() {
        assert!(matches!(decode(b"abc\0"), Err(TextError::Nul { line: 1 })));
        // PowerShell's `>>` appends UTF-16 to a file of any encoding.
        assert!(matches!(decode(b"a=1\nb\0=\x002\x002\x002\0\n\0"), Err(TextError::Nul { line: 2 })));
    }
}
