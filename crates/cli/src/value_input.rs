//! Secrets on their way in: from a prompt without an echo, a pipe or a file. Never from an argument, which every user of
//! the machine can read and the shell keeps.

use std::fs::File;
use std::io::{self, BufRead, IsTerminal, Read};
use std::os::fd::AsFd;
use std::path::Path;

use anyhow::{Context, bail};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::{limits, text_file};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use zeroize::Zeroizing;

use crate::signals;

/// Longest value, in bytes: what the vault takes, and a line's end.
const VALUE_BYTES_MAX: usize = limits::VALUE_BYTES_MAX + 2;
/// Longest input that may be one: UTF-16 takes up to twice the bytes, and a byte-order mark.
const INPUT_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX + 2;
const TOO_LARGE: &str = "is larger than a value may be";
/// How long a pipe that nobody may ever write to is looked at, in milliseconds.
const WRITER_WITHIN_MS: u16 = 1_000;

/// What of a file or a pipe is the value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// The text that somebody saved or typed: neither the byte-order mark before it nor one line's end behind it.
    Text,
    /// Every byte.
    Whole,
}

/// Reads a value: from the file (`-` is standard input), else from a pipe, else from the terminal, `twice` to be sure.
/// `if_empty` says what to do where the pipe holds nothing.
pub(crate) fn read(
    what: &str,
    file: Option<&Path>,
    extent: Extent,
    twice: bool,
    if_empty: &str,
) -> anyhow::Result<SecretText> {
    let text = match file {
        Some(path) if path != Path::new("-") => {
            let file = File::open(path).with_context(|| path.display().to_string())?;
            read_value(file, extent).with_context(|| path.display().to_string())?
        }
        None if io::stdin().is_terminal() => prompt(what, twice)?,
        None => {
            let text = read_value(io::stdin().lock(), extent).context("standard input")?;
            // As when the program before the pipe failed, or there is no terminal.
            if text.is_empty() {
                bail!("standard input holds nothing, and nothing was changed; {if_empty}");
            }
            text
        }
        Some(_) => read_value(io::stdin().lock(), extent).context("standard input")?,
    };
    Ok(SecretText::new(text))
}

/// Refuses what comes by a pipe or a file to a command that has no use for it: nobody would hear that it was dropped.
pub(crate) fn expect_none() -> anyhow::Result<()> {
    let input = io::stdin();
    if input.is_terminal() {
        return Ok(());
    }
    let mut polled = [PollFd::new(input.as_fd(), PollFlags::POLLIN)];
    let is_ready = poll(&mut polled, PollTimeout::from(WRITER_WITHIN_MS)).context("standard input")? > 0;
    if is_ready && !input.lock().fill_buf().context("standard input")?.is_empty() {
        bail!(
            "standard input holds something that would be dropped, and nothing was changed; to take it as the value give \
             --value-file -, and to leave it </dev/null"
        );
    }
    Ok(())
}

fn prompt(what: &str, twice: bool) -> anyhow::Result<Zeroizing<String>> {
    let first = typed(&format!("{what}: "))?;
    if twice {
        let again = typed(&format!("{what}, once more: "))?;
        if *first != *again {
            bail!("the two are not the same; nothing was changed");
        }
    }
    Ok(first)
}

/// Ctrl-C ends this process once the terminal is as it was: some shells don't bring the echo back.
fn typed(prompt: &str) -> anyhow::Result<Zeroizing<String>> {
    let typed = signals::without(Signal::SIGINT, || rpassword::prompt_password(prompt));
    let typed = typed.map(Zeroizing::new).context("the terminal")?;
    // What is pasted may begin with a byte-order mark, too.
    text_file::decode(typed.as_bytes()).context("what was typed")
}

/// Room is made at once, so that no growing buffer leaves a copy behind.
fn read_value(from: impl Read, extent: Extent) -> anyhow::Result<Zeroizing<String>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(INPUT_BYTES_MAX + 1));
    from.take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > INPUT_BYTES_MAX {
        bail!(TOO_LARGE);
    }
    let text = match extent {
        Extent::Text => text_file::decode(&bytes)?,
        Extent::Whole => Zeroizing::new(std::str::from_utf8(&bytes).context("is not UTF-8")?.to_owned()),
    };
    if text.len() > VALUE_BYTES_MAX {
        bail!(TOO_LARGE);
    }
    match extent {
        Extent::Whole => Ok(text),
        Extent::Text => Ok(Zeroizing::new(without_line_end(&text).to_owned())),
    }
}

fn without_line_end(text: &str) -> &str {
    text.strip_suffix('\n').map_or(text, |text| text.strip_suffix('\r').unwrap_or(text))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn value(bytes: &[u8], extent: Extent) -> String {
        read_value(bytes, extent).unwrap().to_string()
    }

    /// A password that Notepad had saved was stored with U+FEFF before it.
    #[test]
    fn a_value_is_the_text_that_was_typed_or_every_byte() {
        let utf_16: Vec<u8> = "\u{feff}hunter2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in
            [b"hunter2".as_slice(), b"hunter2\n", b"hunter2\r\n", b"\xef\xbb\xbfhunter2\r\n", &utf_16]
        {
            assert_eq!(value(saved, Extent::Text), "hunter2");
        }
        assert_eq!(value(b"two\r\nlines\n\n", Extent::Text), "two\r\nlines\n");
        assert_eq!(value(b"\xef\xbb\xbfhunter2\r\n", Extent::Whole), "\u{feff}hunter2\r\n");
    }

    #[test]
    fn what_is_no_value_is_refused_by_its_cause() {
        let refusal =
            |bytes: &[u8], extent| format!("{:#}", read_value(bytes, extent).map(drop).unwrap_err());
        assert!(refusal(b"h\0u\0", Extent::Text).contains("byte-order mark"));
        assert!(refusal(b"Gr\xfc\xdfe", Extent::Text).contains("is not UTF-8"));
        assert!(refusal(b"Gr\xfc\xdfe", Extent::Whole).contains("is not UTF-8"));
        for length in [VALUE_BYTES_MAX + 1, INPUT_BYTES_MAX + 9] {
            for extent in [Extent::Text, Extent::Whole] {
                assert!(refusal(&vec![b'a'; length], extent).contains("larger"), "{length}");
            }
        }
    }
}
