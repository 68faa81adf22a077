//! The properties that a run must have. The checkers know nothing of the simulation.

pub(crate) mod credential;
pub(crate) mod linearizability;
pub(crate) mod replicas;
pub(crate) mod token_index;
pub(crate) mod watch;

/// When a request was sent and when its response arrived, on a counter that all clients share.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    pub(crate) start: u64,
    /// `None` if the outcome is unknown: the request may take effect at any later time, or never.
    pub(crate) end: Option<u64>,
}

impl Span {
    fn precedes(self, other: Span) -> bool {
        self.end.is_some_and(|end| end < other.start)
    }

    fn between(start: u64, end: u64) -> Span {
        Span { start, end: Some(end) }
    }

    fn since(start: u64) -> Span {
        Span { start, end: None }
    }
}
