//! Reads secret values from a hidden prompt, a pipe or a file. Arguments are never used, because they appear in process
//! listings and shell history.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::Path;

use anyhow::{Context, bail};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::{limits, text_file};
use hyperion_vault_formats::paste::likely_mistake;
use hyperion_vault_platform::terminal;
use zeroize::Zeroizing;

use crate::prompt::hidden;

/// The server's limit plus a trailing CRLF.
const VALUE_BYTES_MAX: usize = limits::VALUE_BYTES_MAX + 2;
/// UTF-16 input can be twice as large, plus a byte-order mark.
const INPUT_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX + 2;
const TOO_LARGE: &str = "the value is larger than the maximum size";
/// How long to wait for data on a pipe that may never be written to.
const STDIN_TIMEOUT_MS: u16 = 1_000;

/// How input is converted to a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InputMode {
    /// Strips a byte-order mark, and the newline after a single line.
    Text,
    /// Preserves every byte.
    Exact,
}

/// Reads a value from `file` (`-` is standard input), a pipe or a prompt. `twice` repeats the prompt for confirmation.
/// `empty_hint` is the hint for an empty pipe.
pub(crate) fn read(
    label: &str,
    file: Option<&Path>,
    input_mode: InputMode,
    twice: bool,
    empty_hint: &str,
) -> anyhow::Result<SecretText> {
    let text = match file {
        Some(path) if path != Path::new("-") => {
            let file = File::open(path).with_context(|| path.display().to_string())?;
            read_value(file, input_mode).with_context(|| path.display().to_string())?
        }
        None if io::stdin().is_terminal() => prompt(label, twice)?,
        None => {
            let text = read_value(io::stdin().lock(), input_mode).context("standard input")?;
            // An empty pipe usually means that the producing command failed.
            if text.is_empty() {
                bail!("standard input is empty, so nothing was changed; {empty_hint}");
            }
            text
        }
        Some(_) => read_value(io::stdin().lock(), input_mode).context("standard input")?,
    };
    if let Some(mistake) = likely_mistake(&text).filter(|_| twice && input_mode == InputMode::Text) {
        crate::output::report_error(&format!("warning: the value {mistake}; it is used as it is"));
    }
    Ok(SecretText::new(text))
}

/// Rejects piped input that the command would silently ignore.
pub(crate) fn expect_none() -> anyhow::Result<()> {
    if has_piped_input()? {
        bail!(
            "standard input would be ignored, so nothing was changed; pass --value-file - to use it as the \
             value, or redirect from /dev/null"
        );
    }
    Ok(())
}

/// Whether standard input is a pipe or file with data.
pub(crate) fn has_piped_input() -> anyhow::Result<bool> {
    Ok(!io::stdin().is_terminal() && terminal::stdin_has_data(STDIN_TIMEOUT_MS).context("standard input")?)
}

fn prompt(label: &str, twice: bool) -> anyhow::Result<Zeroizing<String>> {
    let first = hidden(&format!("{label}: "), VALUE_BYTES_MAX)?;
    if twice {
        let again = hidden(&format!("{label} (again): "), VALUE_BYTES_MAX)?;
        if *first != *again {
            bail!("the values do not match; nothing was changed");
        }
    }
    Ok(first)
}

/// Preallocates the buffer, because reallocation would leave unwiped copies.
fn read_value(from: impl Read, input_mode: InputMode) -> anyhow::Result<Zeroizing<String>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(INPUT_BYTES_MAX + 1));
    from.take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > INPUT_BYTES_MAX {
        bail!(TOO_LARGE);
    }
    let text = match input_mode {
        InputMode::Text => text_file::decode(&bytes)?,
        InputMode::Exact => Zeroizing::new(std::str::from_utf8(&bytes).context("is not UTF-8")?.to_owned()),
    };
    if text.len() > VALUE_BYTES_MAX {
        bail!(TOO_LARGE);
    }
    match input_mode {
        InputMode::Exact => Ok(text),
        InputMode::Text => Ok(Zeroizing::new(strip_single_line_ending(&text).to_owned())),
    }
}

/// Multi-line text keeps its final newline, without which OpenSSH rejects a private key.
fn strip_single_line_ending(text: &str) -> &str {
    if is_multiline(text) { text } else { strip_line_ending(text) }
}

pub(crate) fn strip_line_ending(text: &str) -> &str {
    text.strip_suffix('\n').map_or(text, |text| text.strip_suffix('\r').unwrap_or(text))
}

/// Ignores trailing blank lines.
pub(crate) fn is_multiline(text: &str) -> bool {
    text.trim_end_matches(['\r', '\n']).contains('\n')
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn value(bytes: &[u8], input_mode: InputMode) -> String {
        read_value(bytes, input_mode).unwrap().to_string()
    }

    /// Regression test: a password saved by Notepad was stored with a leading U+FEFF.
    #[test]
    fn strips_bom_and_newline_unless_exact() {
        let utf_16: Vec<u8> = "\u{feff}hunter2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in
            [b"hunter2".as_slice(), b"hunter2\n", b"hunter2\r\n", b"\xef\xbb\xbfhunter2\r\n", &utf_16]
        {
            assert_eq!(value(saved, InputMode::Text), "hunter2");
        }
        for text in ["two\nlines", "two\nlines\n", "two\r\nlines\r\n", "two\nlines\n\n"] {
            assert_eq!(value(format!("\u{feff}{text}").as_bytes(), InputMode::Text), text);
        }
        assert_eq!(value(b"\xef\xbb\xbfhunter2\r\n", InputMode::Exact), "\u{feff}hunter2\r\n");
    }

    #[test]
    fn rejects_invalid_or_oversized_input() {
        let refusal =
            |bytes: &[u8], input_mode| format!("{:#}", read_value(bytes, input_mode).map(drop).unwrap_err());
        assert!(refusal(b"h\0u\0", InputMode::Text).contains("byte-order mark"));
        assert!(refusal(b"Gr\xfc\xdfe", InputMode::Text).contains("is not UTF-8"));
        assert!(refusal(b"Gr\xfc\xdfe", InputMode::Exact).contains("is not UTF-8"));
        for length in [VALUE_BYTES_MAX + 1, INPUT_BYTES_MAX + 9] {
            for input_mode in [InputMode::Text, InputMode::Exact] {
                assert!(refusal(&vec![b'a'; length], input_mode).contains("larger"), "{length}");
            }
        }
    }
}
