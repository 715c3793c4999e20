//! Keys as text. Every command prints a key in the same escaped form, and can read that form back.

use crate::declaration::Rare;
use anyhow::{Context, Result, ensure};
use cetcd_core::base::shell::is_terminal_control;
use cetcd_etcd::keyspace::unescape;

/// Reports cut a key after this many bytes, and append [`ELLIPSIS`].
const TRUNCATED_KEY_BYTES: usize = 512;
const ELLIPSIS: char = '…';

/// The flag of the commands that take keys literally by default.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct Escaped {
    /// Read keys as cetcd prints them: \xNN is a byte, and \\ is a backslash
    #[arg(long, add = Rare)]
    escaped: bool,
}

impl Escaped {
    /// The key that an argument stands for.
    pub fn decode_key(self, argument: &[u8]) -> Result<Vec<u8>> {
        if !self.escaped {
            return Ok(argument.to_vec());
        }
        let text = str::from_utf8(argument).ok();
        let key = text.and_then(unescape).context(r"with --escaped, write a byte as \xNN, and a backslash as \\")?;
        ensure!(
            !(text.is_some_and(|text| text.ends_with(ELLIPSIS))
                && key.len() == TRUNCATED_KEY_BYTES + ELLIPSIS.len_utf8()),
            "this key was cut after {TRUNCATED_KEY_BYTES} bytes. To see all of it, pass it to `cetcd kv ls --escaped` without \
             the final {ELLIPSIS}"
        );
        Ok(key)
    }
}

/// A whole key in the escaped form. Spaces between other characters stay as they are.
pub fn escape_key(key: &[u8]) -> String {
    if key.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'\\') {
        return String::from_utf8_lossy(key).into_owned();
    }

    let hex = |bytes: &[u8]| bytes.iter().flat_map(|byte| [r"\x".to_owned(), hex::encode([*byte])]).collect::<String>();
    let (mut text, mut at) = (String::new(), 0);
    for chunk in key.utf8_chunks() {
        for c in chunk.valid().chars() {
            let bytes = &key[at..at + c.len_utf8()];
            let is_last = at + bytes.len() == key.len();
            let is_unclear = (c == ' ' && (at == 0 || is_last)) || (c == ELLIPSIS && is_last);
            match c {
                '\\' => text.push_str(r"\\"),
                _ if is_unclear || is_terminal_control(c) || cetcd_text::is_invisible(c) => text.push_str(&hex(bytes)),
                _ => text.push(c),
            }
            at += bytes.len();
        }
        text.push_str(&hex(chunk.invalid()));
        at += chunk.invalid().len();
    }
    text
}

/// Like [`escape_key`], for a key that other words follow on its line.
pub fn escape_key_as_word(key: &[u8]) -> String {
    escape_key(key).replace(' ', r"\x20")
}

#[cfg(test)]
mod tests {
    use cetcd_etcd::keyspace::escape;

    use super::*;

    const ESCAPED: Escaped = Escaped { escaped: true };

    #[test]
    fn printed_keys_are_read_back_exactly() {
        for (key, text) in [
            ("/订单/a b".as_bytes(), "/订单/a b"),
            (b" a\n\xff\0 ", r"\x20a\x0a\xff\x00\x20"),
            (br"\x41", r"\\x41"),
            ("\u{200b}…".as_bytes(), r"\xe2\x80\x8b\xe2\x80\xa6"),
        ] {
            assert_eq!(escape_key(key), text);
            for form in [escape_key(key), escape_key_as_word(key), escape(key)] {
                assert_eq!(ESCAPED.decode_key(form.as_bytes()).unwrap(), key);
            }
        }
    }

    #[test]
    fn key_that_a_report_cut_is_refused() {
        let key = [b'a'; 600];
        assert!(ESCAPED.decode_key(escape(&key).as_bytes()).is_err());
        assert_eq!(ESCAPED.decode_key(escape_key(&key).as_bytes()).unwrap(), key);
    }
}
