//! Fatal errors and their reporting.

use std::io;
use std::sync::Arc;

use hyperion_vault_core::state::StorageFault;

/// A fatal error that leaves the node's state uncertain. The operation is never retried: after a failed sync, the
/// kernel may drop the dirty pages and report a second sync as successful.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Fault {
    /// The Raft log couldn't be written or read.
    #[error("raft log: {0}")]
    Log(String),
    /// The replicated state couldn't be written or read.
    #[error("replicated state: {0}")]
    State(String),
    /// A committed entry has an unknown command or reads corrupt state. Skipping it would make this node diverge.
    #[error("entry {index} can't be applied: {reason}")]
    Apply {
        /// Index of the entry in the log.
        index: u64,
        /// The cause of the failure.
        reason: String,
    },
    /// A snapshot couldn't be written, read or installed.
    #[error("snapshot: {0}")]
    Snapshot(String),
    /// Raft stopped unexpectedly.
    #[error("consensus: {0}")]
    Consensus(String),
}

impl Fault {
    pub(crate) fn log(error: impl Into<redb::Error>) -> Fault {
        Fault::Log(error.into().to_string())
    }

    pub(crate) fn state(error: impl Into<redb::Error>) -> Fault {
        Fault::State(error.into().to_string())
    }

    pub(crate) fn into_io(self) -> io::Error {
        io::Error::other(self)
    }
}

/// Converts a redb error to the state machine's error type.
pub(crate) fn storage_fault(error: impl Into<redb::Error>) -> StorageFault {
    StorageFault(error.into().to_string())
}

/// Called once with the first [`Fault`], on the thread that raised it. In production it logs the fault and exits.
pub type OnFault = Arc<dyn Fn(&Fault) + Send + Sync>;

/// Remembers the first fault of a node and reports it once.
pub(crate) struct FaultLatch {
    first: std::sync::OnceLock<Fault>,
    on_fault: OnFault,
}

impl FaultLatch {
    pub(crate) fn new(on_fault: OnFault) -> Arc<FaultLatch> {
        Arc::new(FaultLatch { first: std::sync::OnceLock::new(), on_fault })
    }

    /// Records and reports `fault` if it is the first, then returns it.
    pub(crate) fn raise(&self, fault: Fault) -> Fault {
        if self.first.set(fault.clone()).is_ok() {
            // Run the callback first: tracing panics if stderr is unwritable, and the process must still exit.
            (self.on_fault)(&fault);
            tracing::error!(%fault, "halting this node");
        }
        fault
    }

    pub(crate) fn first(&self) -> Option<&Fault> {
        self.first.get()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// Panics on every event, like logging to a full disk or a closed pipe.
    struct PanickingSubscriber;

    impl tracing::Subscriber for PanickingSubscriber {
        fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
            tracing::span::Id::from_u64(1)
        }
        fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}
        fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}
        fn event(&self, _: &tracing::Event<'_>) {
            std::panic::panic_any("failed printing to stderr");
        }
        fn enter(&self, _: &tracing::span::Id) {}
        fn exit(&self, _: &tracing::span::Id) {}
    }

    #[test]
    fn reports_fault_once_when_logging_panics() {
        let reports = Arc::new(AtomicU64::new(0));
        let seen = Arc::clone(&reports);
        let latch = FaultLatch::new(Arc::new(move |_| {
            seen.fetch_add(1, Ordering::SeqCst);
        }));
        // While only one subscriber exists, tracing disables a statement that another test's thread reaches first.
        let _second = tracing::Dispatch::new(PanickingSubscriber);
        let raise = || latch.raise(Fault::Log("injected disk failure".to_owned()));
        let first =
            catch_unwind(AssertUnwindSafe(|| tracing::subscriber::with_default(PanickingSubscriber, raise)));
        assert!(first.is_err(), "logging should have panicked");
        raise();
        assert_eq!(reports.load(Ordering::SeqCst), 1);
    }
}
