//! Receives signals that must be forwarded to the child.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

pub use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

use super::system::{OWN_SIGNALS, ignored_signals, real_time_signals};

/// Each signal, its name, and whether it terminates by default. Excludes fault and resource limit signals, SIGTSTP and
/// SIGPIPE, which concern this process.
const NAMED: [(Signal, &str, bool); 15] = [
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
    (Signal::WINCH, "WINCH", false),
    (Signal::URG, "URG", false),
    (Signal::CONT, "CONT", false),
    (Signal::TTIN, "TTIN", false),
    (Signal::TTOU, "TTOU", false),
];

fn named() -> impl Iterator<Item = (Signal, &'static str, bool)> {
    NAMED.into_iter().chain(OWN_SIGNALS)
}

pub fn signal_named(name: &str) -> Option<Signal> {
    named().find(|(_, known, _)| *known == name).map(|(number, _, _)| number)
}

/// Lists the signal names for error messages.
pub fn signal_names() -> String {
    named().map(|(_, name, _)| name).collect::<Vec<_>>().join(", ")
}

/// A listener for each forwarded signal.
pub struct ForwardedSignals(Vec<(unix::Signal, Signal)>);

impl ForwardedSignals {
    /// Skips signals that were ignored at startup, as under `nohup`, so that the child ignores them too.
    pub fn listen() -> io::Result<ForwardedSignals> {
        let ignored = ignored_signals();
        let known = named().map(|(number, _, _)| number).chain(real_time_signals());
        let handled = known.filter(|number| ignored >> (number.as_raw() - 1) & 1 == 0);
        let listening = handled.map(|number| Ok((signal(SignalKind::from_raw(number.as_raw()))?, number)));
        listening.collect::<io::Result<_>>().map(ForwardedSignals)
    }

    pub async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut received =
                self.0.iter_mut().map(|(signal, number)| signal.poll_recv(context).map(|_| *number));
            received.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }

    /// Waits for a signal whose default action is termination.
    pub async fn next_terminating(&mut self) -> Signal {
        loop {
            let number = self.next().await;
            if !NAMED.iter().any(|(known, _, ends)| *known == number && !ends) {
                return number;
            }
        }
    }
}
