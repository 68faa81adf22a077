//! Throttles the warnings of libraries, which repeat with every attempt to reach a peer or a service that is down, and
//! drops those that report no fault.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

const REPEAT_INTERVAL: Duration = Duration::from_secs(30);
/// After each failed attempt, the AWS SDK logs that it has no connection to close. The outbound client closes its own.
const SDK_CONNECTION_TARGET: &str = "aws_smithy_runtime::client::http::connection_poisoning";

/// Global, like the log that it affects.
static IS_CONSENSUS_STOPPING: AtomicBool = AtomicBool::new(false);

/// Drops openraft's warnings and errors for the rest of the process's life. Call this just before stopping the node.
///
/// openraft does not wait for its own tasks, and each logs an error if it finds Raft stopped. The node itself reports
/// a failure to write its log or state. A snapshot transfer that fails from here on is abandoned without a message.
pub(crate) fn expect_consensus_stop() {
    IS_CONSENSUS_STOPPING.store(true, Ordering::Relaxed);
}

/// Passes each warning or error statement of a library once per interval, and all other events.
///
/// This wraps the formatter, because rejecting events in a per-layer filter trips tracing-subscriber's debug assertions.
pub struct LibraryLogThrottle<E> {
    format: E,
    /// Bounded by the number of log statements in the libraries.
    logged_at: Mutex<HashMap<Identifier, Instant>>,
}

impl<S, N, E> FormatEvent<S, N> for LibraryLogThrottle<E>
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

impl<E> LibraryLogThrottle<E> {
    pub fn new(format: E) -> Self {
        LibraryLogThrottle { format, logged_at: Mutex::default() }
    }

    fn allows(&self, metadata: &Metadata<'_>) -> bool {
        if *metadata.level() > Level::WARN || metadata.target().starts_with("hyperion_vault") {
            return true;
        }
        let is_stopping =
            metadata.target().starts_with("openraft") && IS_CONSENSUS_STOPPING.load(Ordering::Relaxed);
        if is_stopping || metadata.target() == SDK_CONNECTION_TARGET {
            return false;
        }
        let mut logged_at = self.logged_at.lock();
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
    fn outage_logs_no_sdk_noise() {
        let (output, writer) = pipe().unwrap();
        let log = tracing_subscriber::fmt().without_time().with_writer(std::sync::Arc::new(writer));
        tracing::subscriber::with_default(log.map_event_format(LibraryLogThrottle::new).finish(), || {
            for _ in 0..2 {
                tracing::error!(target: "aws_smithy_runtime::client::http::connection_poisoning", "no connection");
                tracing::warn!(target: "rustls", "alert");
                tracing::warn!(target: "hyperion_vault_kms", "own");
            }
        });
        let expected =
            [" WARN rustls: alert", " WARN hyperion_vault_kms: own", " WARN hyperion_vault_kms: own"];
        assert_eq!(read_to_string(output).unwrap().lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn drops_only_repeated_and_shutdown_warnings_of_openraft() {
        let (output, writer) = pipe().unwrap();
        let log = tracing_subscriber::fmt().without_time().with_writer(std::sync::Arc::new(writer));
        tracing::subscriber::with_default(log.map_event_format(LibraryLogThrottle::new).finish(), || {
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
