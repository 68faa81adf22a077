//! Turns the bytes from a terminal into the text that was typed or pasted.

use zeroize::Zeroizing;

const CTRL_C: u8 = 0x03;
const CTRL_D: u8 = 0x04;
const BACKSPACE: u8 = 0x08;
const CTRL_U: u8 = 0x15;
const CTRL_W: u8 = 0x17;
const ESCAPE: u8 = 0x1b;
const DELETE: u8 = 0x7f;
/// The parameters of the sequences `ESC [ 200 ~` and `ESC [ 201 ~` around a bracketed paste.
const PASTE_BEGIN: u16 = 200;
const PASTE_END: u16 = 201;
/// A terminal that doesn't mark pastes shows their end only by a pause.
const PAUSE_TENTHS: u8 = 1;
const PASTE_PAUSE_TENTHS: u8 = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    Interrupted,
    Closed,
    TooLarge,
}

pub(crate) struct Entry {
    /// Never grows beyond its capacity, because reallocation would leave unwiped copies.
    text: Zeroizing<Vec<u8>>,
    previous: u8,
    /// The numeric parameter of an unfinished escape sequence.
    sequence: Option<u16>,
    is_pasting: bool,
    /// Whether the last newline was part of a marked paste, and so does not count as Enter.
    is_newline_pasted: bool,
    pub(crate) failure: Option<Failure>,
}

impl Entry {
    pub(crate) fn new(bytes_max: usize) -> Entry {
        let text = Zeroizing::new(Vec::with_capacity(bytes_max));
        Entry {
            text,
            previous: 0,
            sequence: None,
            is_pasting: false,
            is_newline_pasted: false,
            failure: None,
        }
    }

    /// Every line ends with a line feed, whatever the terminal sent.
    pub(crate) fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns the pause in the input that would complete the entry, or `None` if more must follow.
    pub(crate) fn final_pause_tenths(&self) -> Option<u8> {
        match self.failure {
            Some(Failure::Interrupted | Failure::Closed) if self.text.is_empty() => Some(PAUSE_TENTHS),
            Some(Failure::TooLarge) | None if self.is_pasting => None,
            Some(_) => Some(PASTE_PAUSE_TENTHS),
            None if self.is_newline_pasted => None,
            None => {
                let lines = self.text.strip_suffix(b"\n")?;
                let is_paste = lines.contains(&b'\n') || lines.starts_with(b"-----BEGIN") || lines == b"{";
                Some(if is_paste { PASTE_PAUSE_TENTHS } else { PAUSE_TENTHS })
            }
        }
    }

    pub(crate) fn push(&mut self, byte: u8) {
        let previous = std::mem::replace(&mut self.previous, byte);
        if let Some(parameter) = self.sequence.take().filter(|_| byte.is_ascii_graphic()) {
            return self.continue_sequence(parameter, byte);
        }
        match byte {
            CTRL_C => self.failure = Some(Failure::Interrupted),
            ESCAPE => {}
            b'[' | b'O' if previous == ESCAPE => self.sequence = Some(0),
            b'\n' if previous == b'\r' => {}
            b'\r' | b'\n' => self.end_line(),
            _ if self.is_pasting || byte == b'\t' || !byte.is_ascii_control() => self.append(byte),
            // Linux delivers a Ctrl-D that was typed before the prompt as a zero.
            CTRL_D | 0 if self.text.is_empty() => self.failure = Some(Failure::Closed),
            BACKSPACE | DELETE => while self.text.pop().is_some_and(is_continuation) {},
            CTRL_U => self.text.clear(),
            CTRL_W => {
                let space = self.text.trim_ascii_end().iter().rposition(u8::is_ascii_whitespace);
                self.text.truncate(space.map_or(0, |index| index + 1));
            }
            _ => {}
        }
    }

    /// Other sequences, such as those of arrow keys, are dropped.
    fn continue_sequence(&mut self, parameter: u16, byte: u8) {
        match (parameter, byte) {
            (_, b'0'..=b'9') => {
                self.sequence = Some(parameter.saturating_mul(10).saturating_add(u16::from(byte - b'0')))
            }
            (PASTE_BEGIN | PASTE_END, b'~') => self.is_pasting = parameter == PASTE_BEGIN,
            (_, b';') => self.sequence = Some(u16::MAX),
            _ => {}
        }
    }

    fn end_line(&mut self) {
        let confirms_paste = self.is_newline_pasted && !self.is_pasting && self.text.ends_with(b"\n");
        self.is_newline_pasted = self.is_pasting;
        if !confirms_paste {
            self.append(b'\n');
        }
    }

    fn append(&mut self, byte: u8) {
        if self.text.len() < self.text.capacity() {
            self.text.push(byte);
        } else {
            self.failure.get_or_insert(Failure::TooLarge);
        }
    }
}

/// Whether the byte continues a UTF-8 character.
fn is_continuation(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}
