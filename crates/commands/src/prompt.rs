//! Prompts on the terminal. Each reads all of a paste, because the shell would run the rest and keep it in its history.

mod entry;

use std::io::{self, Write};

use anyhow::{Context, bail, ensure};
use entry::{Entry, Failure};
use hyperion_vault_core::text_file;
use hyperion_vault_platform::terminal::Keyboard;
use zeroize::Zeroizing;

use crate::input::variable;
use crate::value_input::is_multiline;

const LINE_BYTES_MAX: usize = 16 * 1024;
const UNREADABLE: &str = "failed to read from the terminal";
const CANCELLED: &str = "nothing was changed";

/// Asks for one visible line, and trims it.
pub fn line(prompt: &str) -> anyhow::Result<String> {
    let text = read(prompt, LINE_BYTES_MAX, true)?;
    ensure!(
        !is_multiline(text.trim()),
        "the answer must be one line, so the paste was discarded; {CANCELLED}"
    );
    Ok(text.trim().to_owned())
}

/// Asks for text without showing it. Only text of several lines keeps its final newline.
pub fn hidden(prompt: &str, bytes_max: usize) -> anyhow::Result<Zeroizing<String>> {
    let text = read(prompt, bytes_max, false)?;
    let trimmed = text.trim_matches('\n');
    Ok(if is_multiline(trimmed) { text } else { Zeroizing::new(trimmed.to_owned()) })
}

fn read(prompt: &str, bytes_max: usize, is_visible: bool) -> anyhow::Result<Zeroizing<String>> {
    let has_escapes = variable("TERM").is_some_and(|name| name != "dumb");
    let Some(mut keyboard) = Keyboard::open(has_escapes).context(UNREADABLE)? else {
        return read_console_line(prompt, is_visible);
    };
    let mut entry = Entry::new(bytes_max);
    keyboard.show(prompt.as_bytes()).context(UNREADABLE)?;
    fill(&mut keyboard, &mut entry, is_visible).context(UNREADABLE)?;
    match entry.failure {
        // Pasted text may also start with a byte-order mark.
        None => return text_file::decode(entry.text()).context("terminal input"),
        Some(Failure::TooLarge) => bail!("the input is larger than the maximum size; {CANCELLED}"),
        Some(Failure::Interrupted) => keyboard.interrupt()?,
        Some(Failure::Closed) => {}
    }
    bail!(CANCELLED)
}

fn fill(keyboard: &mut Keyboard, entry: &mut Entry, is_visible: bool) -> io::Result<()> {
    // On Windows, a smaller read would go through the standard library's buffer, which is never wiped.
    let mut buffer = Zeroizing::new([0; 16 * 1024]);
    let mut shown = String::new();
    loop {
        let pause = entry.final_pause_tenths();
        let count = keyboard.read(buffer.as_mut_slice(), pause)?;
        if count == 0 {
            return pause.map(drop).ok_or_else(|| io::ErrorKind::UnexpectedEof.into());
        }
        buffer.iter().take(count).for_each(|byte| entry.push(*byte));
        let next = echo(entry.text(), is_visible);
        let kept = shown.chars().zip(next.chars()).take_while(|(old, new)| old == new).count();
        let mut update = "\x08 \x08".repeat(shown.chars().count() - kept);
        update.extend(next.chars().skip(kept));
        keyboard.show(update.as_bytes())?;
        shown = next;
    }
}

/// Several lines may be a key that was pasted at the wrong prompt, so only their number is shown.
fn echo(text: &[u8], is_visible: bool) -> String {
    match text.trim_ascii().split(|byte| *byte == b'\n').count() {
        1 if is_visible => String::from_utf8_lossy(text).replace(char::is_control, ""),
        1 => String::new(),
        lines => format!("({lines} lines)"),
    }
}

fn read_console_line(prompt: &str, is_visible: bool) -> anyhow::Result<Zeroizing<String>> {
    let mut text = Zeroizing::new(String::new());
    if is_visible {
        io::stderr().write_all(prompt.as_bytes()).context("standard error")?;
        ensure!(io::stdin().read_line(&mut text).context(UNREADABLE)? > 0, CANCELLED);
    } else {
        *text = rpassword::prompt_password(prompt).context(UNREADABLE)?;
    }
    text_file::decode(text.as_bytes()).context("terminal input")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn enter(keys: &str) -> Entry {
        let mut entry = Entry::new(16);
        keys.bytes().for_each(|byte| entry.push(byte));
        entry
    }

    #[test]
    fn applies_editing_keys_outside_pastes() {
        for (keys, text) in [
            ("größ\x7f\x7fab\r", "grab\n"),
            ("a\r\x1b[12;40Rb\r", "a\nb\n"),
            ("no\x15one two \x17x\r", "one x\n"),
            ("a\x1b[D\x1bOA\x1b[1;5Cb\x1b\r", "ab\n"),
            ("\x1b[200~a\x15\r\n\tb\r\rc\x1b[201~\r", "a\x15\n\tb\n\nc\n"),
        ] {
            assert_eq!(enter(keys).text(), text.as_bytes(), "{keys:?}");
        }
    }

    #[test]
    fn pasted_newline_is_not_enter() {
        let mut entry = enter("\x1b[200~a\rb\r\x1b[201~");
        assert_eq!(entry.final_pause_tenths(), None);
        entry.push(b'\r');
        assert!(entry.final_pause_tenths().is_some());
        assert_eq!(entry.text(), b"a\nb\n");
    }

    #[test]
    fn waits_for_the_end_of_a_paste() {
        let oversized = "\x1b[200~more than sixteen bytes\r";
        for keys in ["a", "a\rb", "\x1b[200~a\r", "\x1b[200~a\x1b[201~", oversized] {
            assert_eq!(enter(keys).final_pause_tenths(), None, "{keys:?}");
        }
        for (keys, failure) in [
            ("\x1b[200~a\r\x1b[201~\r", None),
            ("\x1b[200~a\x03", Some(Failure::Interrupted)),
            ("\x04", Some(Failure::Closed)),
            (&format!("{oversized}\x1b[201~"), Some(Failure::TooLarge)),
        ] {
            let entry = enter(keys);
            assert!(entry.final_pause_tenths().is_some() && entry.failure == failure, "{keys:?}");
        }
    }
}
