//! String handling that leaves no copies of secrets in freed memory.

use std::fmt;

use zeroize::Zeroizing;

/// A string builder that zeroizes its old buffer when it grows, and its contents on drop.
#[derive(Default)]
pub(crate) struct SecretBuffer(Zeroizing<String>);

impl SecretBuffer {
    pub(crate) fn push_str(&mut self, more: &str) {
        let needed = self.0.len() + more.len();
        if needed > self.0.capacity() {
            let mut larger = Zeroizing::new(String::with_capacity(needed.max(2 * self.0.capacity())));
            larger.push_str(&self.0);
            self.0 = larger;
        }
        self.0.push_str(more);
    }

    pub(crate) fn push(&mut self, character: char) {
        self.push_str(character.encode_utf8(&mut [0; 4]));
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn finish(self) -> Zeroizing<String> {
        self.0
    }
}

impl fmt::Write for SecretBuffer {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        self.push_str(more);
        Ok(())
    }
}

/// Converts CRLF and CR line endings to LF.
pub(crate) fn normalize_newlines(text: Zeroizing<String>) -> Zeroizing<String> {
    if !text.contains('\r') {
        return text;
    }
    let mut clean = Zeroizing::new(String::with_capacity(text.len()));
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        if character == '\r' {
            characters.next_if_eq(&'\n');
            clean.push('\n');
        } else {
            clean.push(character);
        }
    }
    clean
}

pub(crate) fn decode_latin_1(bytes: &[u8]) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(2 * bytes.len()));
    text.extend(bytes.iter().copied().map(char::from));
    text
}
