//! Console events, presented as signals.

use std::io;

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signal(i32);

impl Signal {
    pub const INT: Signal = Signal(2);
    pub const KILL: Signal = Signal(9);
    pub const TERM: Signal = Signal(15);

    #[must_use]
    pub const fn as_raw(self) -> i32 {
        self.0
    }
}

pub fn signal_named(_: &str) -> Option<Signal> {
    None
}

pub fn signal_names() -> String {
    "the Unix signals, which Windows does not have".to_owned()
}

/// Keeps this process alive during events that the child also receives, so that it can clean up afterwards.
pub struct ForwardedSignals(CtrlC, CtrlBreak, CtrlClose);

impl ForwardedSignals {
    pub fn listen() -> io::Result<ForwardedSignals> {
        Ok(ForwardedSignals(ctrl_c()?, ctrl_break()?, ctrl_close()?))
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.0.recv() => Signal::INT,
            _ = self.1.recv() => Signal::INT,
            _ = self.2.recv() => Signal::INT,
        }
    }

    pub async fn next_terminating(&mut self) -> Signal {
        self.next().await
    }
}
