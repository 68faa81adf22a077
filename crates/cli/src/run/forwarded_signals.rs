//! Receives signals that must be forwarded to the child.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use anyhow::Context;
use rustix::process::Signal;
use rustix_libc_wrappers::process::SignalExt;
use tokio::signal::unix::{self, SignalKind, signal};

/// Each signal, its name, and whether it terminates by default. Excludes fault and resource limit signals, SIGTSTP and
/// SIGPIPE, which concern this process.
const NAMED: [(Signal, &str, bool); 17] = [
    (Signal::TERM, "TERM", true),
    (Signal::INT, "INT", true),
    (Signal::HUP, "HUP", true),
    (Signal::QUIT, "QUIT", true),
    (Signal::USR1, "USR1", true),
    (Signal::USR2, "USR2", true),
    (Signal::ALARM, "ALRM", true),
    (Signal::VTALARM, "VTALRM", true),
    (Signal::PROF, "PROF", true),
    (Signal::IO, "IO", true),
    (Signal::POWER, "PWR", true),
    (Signal::STKFLT, "STKFLT", true),
    (Signal::WINCH, "WINCH", false),
    (Signal::URG, "URG", false),
    (Signal::CONT, "CONT", false),
    (Signal::TTIN, "TTIN", false),
    (Signal::TTOU, "TTOU", false),
];

pub(super) fn named(name: &str) -> Option<Signal> {
    NAMED.iter().find(|(_, known, _)| *known == name).map(|(number, _, _)| *number)
}

/// Lists the signal names for error messages.
pub(super) fn names() -> String {
    NAMED.map(|(_, name, _)| name).join(", ")
}

/// A listener for each forwarded signal.
pub(super) struct ForwardedSignals(Vec<(unix::Signal, Signal)>);

impl ForwardedSignals {
    /// Skips signals that were ignored at startup, as under `nohup`, so that the child ignores them too.
    pub(super) fn listen() -> anyhow::Result<ForwardedSignals> {
        let ignored = ignored_signals();
        let known = NAMED.into_iter().map(|(number, _, _)| number).chain((0..).map_while(Signal::rt));
        let handled = known.filter(|number| ignored >> (number.as_raw() - 1) & 1 == 0);
        let listening = handled.map(|number| Ok((signal(SignalKind::from_raw(number.as_raw()))?, number)));
        listening
            .collect::<io::Result<_>>()
            .map(ForwardedSignals)
            .context("failed to install signal handlers")
    }

    pub(super) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut received =
                self.0.iter_mut().map(|(signal, number)| signal.poll_recv(context).map(|_| *number));
            received.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }

    /// Waits for a signal whose default action is termination.
    pub(super) async fn next_terminating(&mut self) -> Signal {
        loop {
            let number = self.next().await;
            if !NAMED.iter().any(|(known, _, ends)| *known == number && !ends) {
                return number;
            }
        }
    }
}

/// Reads the `SigIgn` mask (proc(5)), where bit 0 is signal 1. Returns 0 if it is unavailable.
fn ignored_signals() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok()).unwrap_or(0)
}
