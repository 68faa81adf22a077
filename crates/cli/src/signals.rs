//! Temporary signal blocking.

use nix::sys::signal::{SigSet, Signal};

/// Runs `work` with `signal` blocked. A pending signal is delivered afterwards.
pub(crate) fn with_blocked<T>(signal: Signal, work: impl FnOnce() -> T) -> T {
    let signals = SigSet::from(signal);
    let is_blocked = signals.thread_block().is_ok();
    let done = work();
    if is_blocked {
        let _ = signals.thread_unblock();
    }
    done
}
