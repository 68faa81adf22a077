//! Reads a Windows console with a timeout, which its read call lacks.
//!
//! An abandoned read would take input from the next program. Instead, a timer asks for the cursor position, and the
//! console's report ends the read. See "Query State" in Microsoft's "Console Virtual Terminal Sequences".

use std::io::{self, Read, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// The report is `ESC [ ROW ; COLUMN R`.
const QUERY_CURSOR: &[u8] = b"\x1b[6n";

/// Returns 0 after the timeout. If input arrives at the same moment, the report is left in it for the caller to skip.
pub(crate) fn read(
    mut input: impl Read,
    mut screen: impl Write + Send,
    buffer: &mut [u8],
    timeout: Option<Duration>,
) -> io::Result<usize> {
    let Some(timeout) = timeout else { return input.read(buffer) };
    thread::scope(|scope| {
        let (reading, finished) = mpsc::sync_channel::<()>(0);
        let query = move || {
            finished.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout)
                && screen.write_all(QUERY_CURSOR).is_ok()
        };
        let timer = thread::Builder::new().name("console-timer".to_owned()).spawn_scoped(scope, query)?;
        let count = input.read(buffer)?;
        drop(reading);
        let has_asked = timer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        if has_asked { skip_report(input, buffer, count) } else { Ok(count) }
    })
}

/// Returns 0 if the first `count` bytes are only the report, or its start. Otherwise returns the number of bytes read.
fn skip_report(mut input: impl Read, buffer: &mut [u8], mut count: usize) -> io::Result<usize> {
    let is_position = |text: &[u8]| text.iter().all(|byte| byte.is_ascii_digit() || *byte == b';');
    loop {
        let (filled, free) = buffer.split_at_mut(count);
        match &*filled {
            // On a console that never reports, another Enter ends the wait.
            [b'\r'] => return Ok(0),
            [0x1b, b'[', position @ .., b'R'] if is_position(position) => return Ok(0),
            [0x1b, b'[', position @ ..] if is_position(position) => {}
            [0x1b] => {}
            _ => return Ok(count),
        }
        match input.read(free)? {
            0 => return Ok(count),
            more => count += more,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_waiting_input_without_a_query() {
        let mut screen = Vec::new();
        let count = read(&b"\r"[..], &mut screen, &mut [0; 16], Some(Duration::from_secs(600))).unwrap();
        assert_eq!((count, screen.len()), (1, 0));
    }

    #[test]
    fn report_ends_a_blocked_read() {
        let (input, mut keys) = io::pipe().unwrap();
        let (mut shown, screen) = io::pipe().unwrap();
        thread::scope(|scope| {
            scope.spawn(move || {
                let mut query = [0; 4];
                shown.read_exact(&mut query).unwrap();
                assert_eq!(&query, b"\x1b[6n");
                keys.write_all(b"\x1b[12;40R").unwrap();
            });
            assert_eq!(read(input, screen, &mut [0; 16], Some(Duration::from_millis(1))).unwrap(), 0);
        });
    }

    #[test]
    fn joins_a_split_report_and_keeps_other_input() {
        for (rest, count) in [("[1;2R", 0), ("[1;2RKEYR", 10), ("[200~a", 7)] {
            assert_eq!(skip_report(rest.as_bytes(), &mut [0x1b; 16], 1).unwrap(), count, "{rest}");
        }
    }
}
