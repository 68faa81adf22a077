//! Non-blocking line output for stderr and stdout. A background thread does the writing, so a stalled log collector
//! cannot block the server. Lines that overflow the buffer are dropped and counted.
//!
//! `tracing-appender` offers a similar writer, but if the reader is stalled at exit, it prints a warning to stdout and
//! blocks on that write.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Buffer capacity. The writer thread may hold the same amount again in flight.
const BUFFER_BYTES_MAX: usize = 1 << 20;
/// Delay before retrying a write that returned `WouldBlock`.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum time to wait for buffered lines at exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The background stderr writer, set by [`StderrThread::start`].
static STANDARD_ERROR: OnceLock<LineWriter> = OnceLock::new();

/// A non-blocking line writer. After it is dropped, its thread keeps draining the buffer unless the process exits.
pub struct LineWriter(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    filled: Condvar,
    written: Condvar,
    lines_dropped: AtomicU64,
}

#[derive(Default)]
struct State {
    buffer: Vec<u8>,
    is_writing: bool,
    is_closed: bool,
}

impl LineWriter {
    /// Spawns a thread named `thread_name` that writes to `stream`.
    pub fn start(thread_name: &str, stream: OwnedFd) -> io::Result<LineWriter> {
        let shared = Arc::new(Shared::default());
        let worker = Arc::clone(&shared);
        thread::Builder::new()
            .name(thread_name.to_owned())
            .spawn(move || worker.write_all(&File::from(stream)))?;
        Ok(LineWriter(shared))
    }

    /// Queues complete lines, or drops and counts them if the buffer is full.
    pub fn put(&self, lines: &[u8]) {
        let mut state = self.0.state();
        let is_full = !state.buffer.is_empty() && state.buffer.len() + lines.len() > BUFFER_BYTES_MAX;
        if !is_full {
            state.buffer.extend_from_slice(lines);
        }
        drop(state);
        if is_full {
            self.0.count_dropped(lines);
        } else {
            self.0.filled.notify_one();
        }
    }

    /// Waits for all queued lines to be written. Returns `false` on timeout.
    pub fn flush(&self, timeout: Duration) -> bool {
        let is_busy = |state: &mut State| !state.buffer.is_empty() || state.is_writing;
        let mut state = self.0.state();
        self.0.written.wait_while_for(&mut state, is_busy, timeout);
        !is_busy(&mut state)
    }

    /// Returns the number of lines lost to a full buffer or a write error.
    #[must_use]
    pub fn lines_dropped(&self) -> u64 {
        self.0.lines_dropped.load(Ordering::Relaxed)
    }
}

impl Drop for LineWriter {
    fn drop(&mut self) {
        self.0.state().is_closed = true;
        self.0.filled.notify_one();
    }
}

/// Each `write` call must contain complete lines.
impl Write for &LineWriter {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.put(lines);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Writes queued lines until the writer is dropped and the buffer is empty.
    fn write_all(&self, stream: &File) {
        while let Some(lines) = self.next() {
            if let Err(unwritten) = write_with_retry(stream, &lines) {
                self.count_dropped(unwritten);
            }
        }
    }

    fn next(&self) -> Option<Vec<u8>> {
        let mut state = self.state();
        state.is_writing = false;
        while state.buffer.is_empty() {
            self.written.notify_all();
            if state.is_closed {
                return None;
            }
            self.filled.wait(&mut state);
        }
        state.is_writing = true;
        Some(std::mem::take(&mut state.buffer))
    }

    fn count_dropped(&self, lines: &[u8]) {
        let count = lines.iter().filter(|byte| **byte == b'\n').count();
        self.lines_dropped.fetch_add(count as u64, Ordering::Relaxed);
    }
}

/// Writes all of `lines`, retrying on `WouldBlock` because another process may have made a shared stream non-blocking.
/// On failure, returns the unwritten bytes.
#[expect(clippy::disallowed_methods, reason = "runs on a dedicated thread")]
fn write_with_retry<'a>(mut stream: &File, mut lines: &'a [u8]) -> Result<(), &'a [u8]> {
    while !lines.is_empty() {
        match stream.write(lines) {
            Ok(0) => return Err(lines),
            Ok(count) => lines = lines.get(count..).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(RETRY_INTERVAL),
            Err(_) => return Err(lines),
        }
    }
    Ok(())
}

/// Guard for the background stderr writer. Flushes the log on drop.
#[derive(Debug)]
pub struct StderrThread(());

impl StderrThread {
    /// Starts the writer thread. Call this once per process.
    pub fn start() -> io::Result<StderrThread> {
        let stream = io::stderr().as_fd().try_clone_to_owned()?;
        // If a writer is already installed, the new one is dropped and its thread exits.
        let _ = STANDARD_ERROR.set(LineWriter::start("standard-error", stream)?);
        Ok(StderrThread(()))
    }
}

impl Drop for StderrThread {
    /// Also flushes while unwinding from a panic.
    fn drop(&mut self) {
        flush_log();
    }
}

/// Writes log output to stderr, through the background thread if it has been started.
#[derive(Debug, Clone, Copy)]
pub struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        match STANDARD_ERROR.get() {
            Some(mut output) => output.write(lines),
            None => io::stderr().write(lines),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a line to stderr, after any queued log output.
pub fn write_stderr(line: &str) {
    // If stderr is closed, there is nowhere to report the error.
    let _ = LogWriter.write_all(format!("{line}\n").as_bytes());
}

/// Waits briefly for queued log lines to be written before exit.
pub fn flush_log() {
    if let Some(output) = STANDARD_ERROR.get() {
        output.flush(FLUSH_TIMEOUT);
    }
}

/// Returns the number of dropped log lines.
#[must_use]
pub fn log_lines_dropped() -> u64 {
    STANDARD_ERROR.get().map_or(0, LineWriter::lines_dropped)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::Read;

    use super::*;

    const LINE: &[u8] = b"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcde\n";

    /// Regression test: logging was synchronous, so a full pipe blocked every request.
    #[test]
    fn stalled_reader_drops_lines_without_blocking() {
        let (mut reader, writer) = io::pipe().unwrap();
        let output = LineWriter::start("test", writer.into()).unwrap();
        let mut lines = 0;
        while output.lines_dropped() == 0 {
            output.put(LINE);
            lines += 1;
        }
        assert!(!output.flush(Duration::from_millis(1)));
        let dropped = output.lines_dropped();
        drop(output);
        let mut read = Vec::new();
        reader.read_to_end(&mut read).unwrap();
        assert!(read.chunks(LINE.len()).all(|line| line == LINE));
        assert_eq!(read.len() / LINE.len(), lines - usize::try_from(dropped).unwrap());
    }

    #[test]
    fn flush_writes_queued_lines() {
        let (mut reader, writer) = io::pipe().unwrap();
        let output = LineWriter::start("test", writer.into()).unwrap();
        output.put(b"one\n");
        writeln!(&output, "two").unwrap();
        assert!(output.flush(Duration::from_secs(60)));
        let mut read = [0; 8];
        reader.read_exact(&mut read).unwrap();
        assert_eq!(&read, b"one\ntwo\n");
        assert_eq!(output.lines_dropped(), 0);
    }

    #[test]
    fn counts_lines_lost_to_closed_stream() {
        let (reader, writer) = io::pipe().unwrap();
        let output = LineWriter::start("test", writer.into()).unwrap();
        drop(reader);
        output.put(b"one\ntwo\n");
        assert!(output.flush(Duration::from_secs(60)));
        assert_eq!(output.lines_dropped(), 2);
    }
}
