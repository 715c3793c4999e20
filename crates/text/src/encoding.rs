//! Turns the bytes of a text file into a string.

use crate::TextError;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Decodes UTF-8 or UTF-16, removes byte-order marks and turns CRLF and CR into LF.
///
/// A mark is removed from the start of every line, because `cat a b` leaves one in the middle. Other encodings are
/// refused: a wrong guess would change the text silently.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(TextError::Utf32),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        _ if looks_like_utf16(bytes, u16::from_le_bytes) => utf16(bytes, u16::from_le_bytes)?,
        _ if looks_like_utf16(bytes, u16::from_be_bytes) => utf16(bytes, u16::from_be_bytes)?,
        _ => utf8(bytes)?.to_owned(),
    };
    let text = normalize_lines(&text);
    match text.find('\0') {
        Some(at) => Err(TextError::Nul { line: last_line(&text[..at]) }),
        None => Ok(text),
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, TextError> {
    str::from_utf8(bytes).map_err(|error| {
        let (valid, rest) = bytes.split_at(error.valid_up_to());
        TextError::NotUtf8 { line: last_line(&String::from_utf8_lossy(valid)), byte: rest[0] }
    })
}

fn units(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> impl Iterator<Item = u16> {
    bytes.as_chunks().0.iter().copied().map(unit)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextError> {
    let mut text = String::with_capacity(bytes.len() / 2);
    for character in char::decode_utf16(units(bytes, unit)) {
        let character = character.map_err(|_| TextError::BrokenUtf16 { line: last_line(&text) })?;
        text.push(character);
    }
    if bytes.len().is_multiple_of(2) { Ok(text) } else { Err(TextError::BrokenUtf16 { line: last_line(&text) }) }
}

/// Requires ASCII in the first character and in most others. Almost any bytes are valid UTF-16, so a weaker test would
/// read UTF-8 with a stray NUL as Chinese.
fn looks_like_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> bool {
    let is_ascii = |unit: &u16| (1..0x80).contains(unit);
    units(bytes, unit).next().as_ref().is_some_and(is_ascii)
        && units(bytes, unit).filter(is_ascii).count() > bytes.len() / 4
}

fn normalize_lines(text: &str) -> String {
    let mut normal = String::with_capacity(text.len());
    let mut previous = '\n';
    for character in text.chars() {
        match (previous, character) {
            ('\n' | '\r', BYTE_ORDER_MARK) => continue,
            ('\r', '\n') => {}
            (_, '\r') => normal.push('\n'),
            _ => normal.push(character),
        }
        previous = character;
    }
    normal
}

/// Returns the number of the line on which `text` stops, counted from 1.
fn last_line(text: &str) -> usize {
    normalize_lines(text).matches('\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `text` in every accepted encoding, with every line ending, with and without a byte-order mark.
    fn saved_forms(text: &str) -> Vec<Vec<u8>> {
        let mut forms = Vec::new();
        for ending in ["\n", "\r\n", "\r"] {
            for mark in ["", "\u{feff}", "\u{feff}\u{feff}"] {
                let text = format!("{mark}{}", text.replace('\n', ending));
                forms.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
                forms.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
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
