//! The problems that only this node can see: those of its KMS access, audit log and disks.
//!
//! They come from memory, so that the node can report them without a quorum, its disk or the KMS. After a start, each
//! stays as it was until the node has made the test that found it.

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::problem::{Code, Findings, Problem, Scope, Source, Subject};
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::AuditLog;
use hyperion_vault_core::state::table::{compaction, health};
use hyperion_vault_core::time::{Seconds, Timestamp};
use tokio::time::Instant;

use super::before;
use super::list::is_ended_by;
use crate::keys::sample::KeySample;

pub(super) const IMPAIRED_FIX: &str = "Check the node's log, disk and network.";
pub(super) const DISK_FIX: &str = "Free space on the disk, or enlarge it.";
const DATA_FREE_BYTES_MIN: u64 = 512 << 20;
const AUDIT_FREE_BYTES_MIN: u64 = 256 << 20;
/// Nothing brings a lost audit log back, so it is listed only long enough to be noticed.
const AUDIT_LOST_NOTICE: Seconds = Seconds::new(3_600);

/// What the server's adapters know of this node.
pub trait Machine: Send + Sync + 'static {
    /// The free space on the data disk.
    fn free_bytes(&self) -> u64;
}

pub struct NodeProblems {
    pub node: u64,
    pub started_at: Instant,
    pub machine: Box<dyn Machine>,
    pub replica: Arc<Replica>,
    pub grants: Arc<GrantVerifier>,
    pub audit_log: Arc<AuditLog>,
    pub key_sample: Arc<KeySample>,
}

impl Source for NodeProblems {
    fn name(&self) -> &'static str {
        "node"
    }

    fn scope(&self) -> Scope {
        Scope::Node
    }

    fn check<'a>(
        &'a self,
        now: Timestamp,
        findings: &'a mut Findings,
    ) -> BoxFuture<'a, Result<(), AppError>> {
        Box::pin(async move {
            findings.extend(self.startup(now).into_iter().chain(self.disk_space(now)));
            findings.extend(
                self.audit_log.health().err().map(|error| audit_failing(self.node, &error.to_string(), now)),
            );
            let is_unmeasured = self.audit_log.stats().groups == 0 && self.audit_log.free_bytes() == u64::MAX;
            findings.unchecked(|open| {
                is_unmeasured && matches!(open.code, Code::DiskSpaceLow | Code::AuditFailing)
            });
            self.compaction(now, findings);
            self.keys(now, findings);
            self.broken_log(now, findings);
            self.lost_log(now, findings);
            self.altered_records(now, findings);
            Ok(())
        })
    }
}

impl NodeProblems {
    fn problem(&self, code: Code, since: Timestamp, cause: impl AsRef<str>, fix: &str) -> Problem {
        Problem::new(code, Subject::Node(self.node), since, cause, fix)
    }

    fn startup(&self, now: Timestamp) -> Option<Problem> {
        let reason = self.grants.fault().or_else(|| self.replica.check_prepared().err()).or_else(|| {
            Some(self.grants.ensure_ready().and_then(|()| self.grants.check_current()).err()?.to_string())
        })?;
        Some(self.problem(Code::NodeImpaired, now, format!("the node is not ready: {reason}"), IMPAIRED_FIX))
    }

    fn disk_space(&self, now: Timestamp) -> Option<Problem> {
        let disks = [
            ("data disk", self.machine.free_bytes(), DATA_FREE_BYTES_MIN),
            ("audit log's disk", self.audit_log.free_bytes(), AUDIT_FREE_BYTES_MIN),
        ];
        let (disk, free, _) = disks.into_iter().find(|(_, free, min)| free < min)?;
        Some(self.problem(
            Code::DiskSpaceLow,
            now,
            format!("the {disk} has {} MiB free", free >> 20),
            DISK_FIX,
        ))
    }

    fn compaction(&self, now: Timestamp, findings: &mut Findings) {
        let fix = "Check the node's log and its free disk space. It tries again by itself.";
        let status = self.replica.compaction();
        let is_done = || {
            compaction::get(&*self.replica.view()).is_ok_and(|stored| stored.requested <= status.completed)
        };
        findings.unchecked(|open| open.code == Code::CompactionFailing && !is_done());
        findings.extend(status.obstacle.map(|cause| self.problem(Code::CompactionFailing, now, cause, fix)));
    }

    fn keys(&self, now: Timestamp, findings: &mut Findings) {
        findings.unchecked(|open| open.code == Code::KmsUnusable && !self.key_sample.has_probed());
        findings.extend(self.key_sample.probe_failure().map(|cause| kms_unusable(self.node, &cause, now)));
        let earlier = findings.open().iter().filter(|open| open.code == Code::KeyUnreadable);
        let memo = self.key_sample.keys_in_doubt(earlier.flat_map(|open| &open.memo));
        findings.unchecked(|open| open.code == Code::KeyUnreadable && !memo.is_empty());
        if let Some(failure) = self.key_sample.failures().first() {
            let fix = "Don't restart the node. Restore the master key or the node's access to it, then verify the keys.";
            let problem = self.problem(Code::KeyUnreadable, now, format!("cannot unwrap {failure}"), fix);
            findings.add(Problem { memo, ..problem.with_command(&["kms", "verify"]) });
        }
    }

    /// The log goes on from a new anchor, so no later check finds the break again. Each break needs its own acceptance.
    fn broken_log(&self, now: Timestamp, findings: &mut Findings) {
        let breaks = self.audit_log.stats().breaks;
        let is_accepted = |open: &Problem| {
            health::silences(&*self.replica.view()).is_ok_and(|silences| is_ended_by(&silences, open))
        };
        findings.unchecked(|open| open.code == Code::AuditBroken && (breaks > 0 || !is_accepted(open)));
        let memo = vec![breaks.to_string()];
        let started_at = before(now, self.started_at.elapsed());
        let is_known =
            |open: &Problem| open.code == Code::AuditBroken && open.memo == memo && started_at <= open.since;
        if breaks > 0 && !findings.open().iter().any(is_known) {
            let cause = "the log does not match its anchors, which means tampering or disk corruption";
            let fix = "Preserve a copy of the node's disk and verify the log there. Accept this problem once you know the cause.";
            let problem = self.problem(Code::AuditBroken, now, cause, fix).with_command(&["audit", "verify"]);
            findings.add(Problem { memo, ..problem });
        }
    }

    fn lost_log(&self, now: Timestamp, findings: &mut Findings) {
        findings.unchecked(|open| open.code == Code::AuditLost && now < open.since.plus(AUDIT_LOST_NOTICE));
        if self.audit_log.stats().lost_logs > 0
            && self.started_at.elapsed().as_secs() < AUDIT_LOST_NOTICE.get()
        {
            let cause = "the node rejoined with an empty disk, so its earlier audit records are lost";
            let fix = "Find out who erased the disk. If you replaced it, silence this notice, which ends after an hour.";
            let subject = Subject::Node(self.node).name();
            let command =
                ["status", "--silence", Code::AuditLost.as_str(), "--subject", &subject, "--for", "1h"];
            findings.add(self.problem(Code::AuditLost, now, cause, fix).with_command(&command));
        }
    }

    fn altered_records(&self, now: Timestamp, findings: &mut Findings) {
        findings.unchecked(|open| open.code == Code::GrantsAltered && !self.grants.has_scanned());
        if let altered @ 1.. = self.grants.altered() {
            let cause = format!(
                "stored records, such as roles or tokens, were altered on its disk ({altered} found)"
            );
            let fix = "Preserve a copy of the disk. In a cluster, start the node with an empty one. On a single node, \
                delete the records that the log names and create them again.";
            findings.add(self.problem(Code::GrantsAltered, now, cause, fix));
        }
    }
}

pub(super) fn kms_unusable(node: u64, cause: &str, now: Timestamp) -> Problem {
    let fix = "Check the master key, the node's credentials and its route to the KMS. Test them with the node's settings.";
    let cause = format!("its writes and uncached reads may fail: {cause}");
    Problem::new(Code::KmsUnusable, Subject::Node(node), now, cause, fix).with_command(&["kms", "check"])
}

pub(super) fn audit_failing(node: u64, cause: &str, now: Timestamp) -> Problem {
    let cause = format!("it refuses requests: {cause}");
    Problem::new(
        Code::AuditFailing,
        Subject::Node(node),
        now,
        cause,
        "Free space on the audit log's disk, or repair it.",
    )
}
