//! String handling that leaves no copies of secrets in freed memory.

use zeroize::Zeroizing;

pub(crate) type SecretBuffer = hyperion_vault_core::secret_buffer::SecretBuffer<String>;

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
