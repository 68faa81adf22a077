//! This node's access to the KMS, and how it compares with that of its peers (ADR 0051).
//!
//! Nodes notice the start and the end of an outage at different moments, so their current states prove nothing. A node
//! is worse off than a peer only if there was a period in which its own tests failed and the peer's tests passed.

use std::time::Duration;

use hyperion_vault_cluster::KmsFinding;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::message::{KmsReport, PassedTests};

/// The length of that period. It exceeds the heartbeat timeout, which bounds the error in a peer's reported times.
const OVERLAP_MIN: Duration = Duration::from_secs(2);
/// How long after a failure a node withholds its passed tests, so that a KMS that comes and goes moves nothing.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// A period in which all tests had the same result. It begins when the first test ended and ends when the last one
/// began, so a single test gives an empty period.
#[derive(Clone, Copy)]
struct Period {
    from: Instant,
    to: Instant,
}

impl Period {
    /// Adds a test that has just ended, and whose result held `age` ago.
    fn extended(period: Option<Period>, age: Duration) -> Period {
        let now = Instant::now();
        let Period { from, to } = period.unwrap_or(Period { from: now, to: now });
        Period { from, to: now.checked_sub(age).map_or(to, |at| at.max(to)) }
    }

    fn overlap(self, other: Period) -> Duration {
        self.to.min(other.to).saturating_duration_since(self.from.max(other.from))
    }
}

#[derive(Default)]
pub(crate) struct KmsAccess(Mutex<Record>);

#[derive(Default)]
struct Record {
    is_probed: bool,
    failed: Option<Period>,
    passed: Option<Period>,
    last_failure_at: Option<Instant>,
    is_keyless: bool,
    is_leaving: bool,
}

impl Record {
    fn fail(&mut self, period: Period) {
        self.failed = Some(period);
        self.passed = None;
        self.last_failure_at = Some(Instant::now());
    }
}

impl KmsAccess {
    pub(crate) fn record(&self, finding: KmsFinding) {
        let mut record = self.0.lock();
        record.is_probed = true;
        record.is_keyless = finding == KmsFinding::Keyless;
        let failed = record.failed.take();
        match finding {
            KmsFinding::Unconfirmed => record.passed = None,
            KmsFinding::Confirmed { took } => record.passed = Some(Period::extended(record.passed, took)),
            KmsFinding::Throttled => {}
            KmsFinding::Failed { age } => record.fail(Period::extended(failed, age)),
            KmsFinding::Keyless => record.fail(Period::extended(failed, Duration::ZERO)),
        }
    }

    /// Stops peers from relying on this node, because it is about to shut down.
    pub(crate) fn withdraw(&self) {
        self.0.lock().is_leaving = true;
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.0.lock().failed.is_some()
    }

    /// Returns `None` before the first probe.
    pub(crate) fn report(&self) -> Option<KmsReport> {
        let record = self.0.lock();
        let is_settled = record.last_failure_at.is_none_or(|at| at.elapsed() >= SETTLE_TIME);
        let ms_ago = |at: Instant| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
        let passed = record.passed.filter(|_| is_settled && !record.is_leaving);
        record.is_probed.then(|| KmsReport {
            is_usable: record.failed.is_none(),
            is_keyless: record.is_keyless,
            passed: passed
                .map(|period| PassedTests { from_ms_ago: ms_ago(period.from), to_ms_ago: ms_ago(period.to) }),
        })
    }

    /// Whether the peer that sent `report` passed its tests while this node, which still fails, did not, or has the
    /// integrity key while this node has not.
    pub(super) fn is_worse_than(&self, report: Option<KmsReport>, received_at: Instant) -> bool {
        if self.0.lock().is_keyless {
            return report.is_some_and(|report| !report.is_keyless);
        }
        let Some((failed, passed)) = self.0.lock().failed.zip(report.and_then(|report| report.passed)) else {
            return false;
        };
        // A peer's time can precede the start of this machine's clock.
        let at = |ms_ago| received_at.checked_sub(Duration::from_millis(ms_ago)).unwrap_or(failed.from);
        failed.overlap(Period { from: at(passed.from_ms_ago), to: at(passed.to_ms_ago) }) >= OVERLAP_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Each character is one second's finding: failed, failed on evidence that is 7 s old, keyless, confirmed, throttled or
    /// unconfirmed. Returns the seconds in which the first node is worse off.
    async fn worse_off(own: &str, peer: &str) -> Vec<usize> {
        let finding = |letter| match letter {
            'F' => KmsFinding::Failed { age: Duration::ZERO },
            'f' => KmsFinding::Failed { age: 7 * SECOND },
            'C' => KmsFinding::Confirmed { took: Duration::ZERO },
            'K' => KmsFinding::Keyless,
            'T' => KmsFinding::Throttled,
            _ => KmsFinding::Unconfirmed,
        };
        let local = KmsAccess::default();
        let remote = KmsAccess::default();
        let mut seconds = Vec::new();
        for (second, (own, peer)) in own.chars().zip(peer.chars()).enumerate() {
            local.record(finding(own));
            remote.record(finding(peer));
            seconds.extend(local.is_worse_than(remote.report(), Instant::now()).then_some(second));
            tokio::time::advance(SECOND).await;
        }
        seconds
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_worse_off_while_it_fails_and_a_peer_passes() {
        assert_eq!(worse_off(".FFFFFFC", "..CCCTCC").await, [4, 5, 6]);
        assert_eq!(worse_off("FFFFFF", "CCCCFF").await, [2, 3], "the outage spreads");
        assert_eq!(worse_off("Fffffffffff", "CCCCCCCCCCC").await, [9, 10], "the circuit is open");
    }

    #[tokio::test(start_paused = true)]
    async fn noticing_an_outage_at_another_moment_makes_no_difference() {
        for (case, own, peer) in [
            ("the peer has a cached result", "FFFFFFFF", ".......F"),
            ("the peer is throttled", "FFFFFFFF", "TTTTTTTT"),
            ("this node is throttled", "TTTTTTTT", "CCCCCCCC"),
            ("the outage reaches the peer later", "FFFFFFFF", "CCFFFFFF"),
            ("the peer notices the end first", "FFFFffffffC", "FFFCCCCCCCC"),
            ("the peer missed a short outage", "FFffffffC", "..CCCCCCC"),
            ("the KMS comes and goes", "FFFFFFFFFFFFFFFFFF", "FCCCCCFCCCCCFCCCCC"),
        ] {
            assert_eq!(worse_off(own, peer).await, [0; 0], "{case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn keyless_node_is_worse_off_than_one_with_cached_keys() {
        assert_eq!(worse_off("KKKKF", "KFK.K").await, [1, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn recovered_peer_counts_once_it_has_settled() {
        assert_eq!(worse_off("FFFFFFFFFFFF", "FCCCCCCCCCCC").await, [10, 11]);
    }

    #[tokio::test(start_paused = true)]
    async fn leaving_node_offers_no_passed_tests() {
        let access = KmsAccess::default();
        assert_eq!(access.report(), None);
        access.record(KmsFinding::Confirmed { took: Duration::ZERO });
        access.withdraw();
        assert_eq!(access.report(), Some(KmsReport { is_usable: true, passed: None, is_keyless: false }));
    }
}
