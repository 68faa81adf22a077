//! Throttles the consensus library's warnings, which repeat with every heartbeat to an unreachable peer, and drops
//! those that its own shutdown causes.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// Global, like the log that it affects.
static IS_CONSENSUS_STOPPING: AtomicBool = AtomicBool::new(false);

/// Drops openraft's warnings and errors for the rest of the process's life. Call this just before stopping the node.
///
/// openraft does not wait for its own tasks, and each logs an error if it finds Raft stopped. The node itself reports
/// a failure to write its log or state. A snapshot transfer that fails from here on is abandoned without a message.
pub(crate) fn expect_consensus_stop() {
    IS_CONSENSUS_STOPPING.store(true, Ordering::Relaxed);
}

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
        if IS_CONSENSUS_STOPPING.load(Ordering::Relaxed) {
            return false;
        }
        let mut logged_at = self.logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = logged_at.get(&metadata.callsite()).is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL);
        if is_due {
            logged_at.insert(metadata.callsite(), Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::{pipe, read_to_string};

    use super::*;

    #[test]
    fn drops_only_repeated_and_shutdown_warnings_of_openraft() {
        let (output, writer) = pipe().unwrap();
        let log = tracing_subscriber::fmt().without_time().with_writer(Mutex::new(writer));
        tracing::subscriber::with_default(log.map_event_format(ConsensusLogThrottle::new).finish(), || {
            for attempt in 1..=2 {
                tracing::warn!(target: "openraft::replication", attempt, "unreachable");
            }
            tracing::error!(target: "openraft::core", "running");
            expect_consensus_stop();
            tracing::error!(target: "openraft::core", "stopping");
            tracing::info!(target: "openraft::core", "stopped");
            tracing::error!(target: "hyperion_vault", "disk failure");
        });
        let expected = [
            " WARN openraft::replication: unreachable attempt=1",
            "ERROR openraft::core: running",
            " INFO openraft::core: stopped",
            "ERROR hyperion_vault: disk failure",
        ];
        assert_eq!(read_to_string(output).unwrap().lines().collect::<Vec<_>>(), expected);
    }
}
