//! Throttles the consensus library's warnings, which repeat with every heartbeat to an unreachable peer.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// Passes each warning or error statement of openraft once per interval, and all other events.
///
/// This wraps the formatter, because rejecting events in a per-layer filter trips tracing-subscriber's debug assertions.
pub struct ConsensusLogThrottle<E> {
    format: E,
    /// Bounded by the number of log statements in the library.
    logged_at: Mutex<HashMap<Identifier, Instant>>,
}

impl<S, N, E> FormatEvent<S, N> for ConsensusLogThrottle<E>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    N: for<'writer> FormatFields<'writer> + 'static,
    E: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        if self.allows(event.metadata()) { self.format.format_event(context, writer, event) } else { Ok(()) }
    }
}

impl<E> ConsensusLogThrottle<E> {
    pub fn new(format: E) -> Self {
        ConsensusLogThrottle { format, logged_at: Mutex::default() }
    }

    fn allows(&self, metadata: &Metadata<'_>) -> bool {
        if *metadata.level() > Level::WARN || !metadata.target().starts_with("openraft") {
            return true;
        }
        let mut logged_at = self.logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = logged_at.get(&metadata.callsite()).is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL);
        if is_due {
            logged_at.insert(metadata.callsite(), Instant::now());
        }
        is_due
    }
}
