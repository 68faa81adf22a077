//! The problems that only this node can see: those of its KMS access, audit log, disks, certificates and jobs.
//!
//! They come from memory, so that the node can report them without a quorum, its disk or the KMS.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::jobs::{JobFailure, JobOutcomes};
use hyperion_vault_app::problem::{Code, Problem, Scope, Source, Subject, date};
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::AuditLog;
use hyperion_vault_core::time::{Seconds, Timestamp};
use tokio::time::Instant;

use super::before;
use crate::keys::sample::KeySample;

pub(super) const IMPAIRED_FIX: &str = "Check the node's log, disk and network.";
pub(super) const DISK_FIX: &str = "Free space on the disk, or enlarge it.";
const DATA_FREE_BYTES_MIN: u64 = 512 << 20;
const AUDIT_FREE_BYTES_MIN: u64 = 256 << 20;
const CERTIFICATE_NOTICE: Seconds = Seconds::new(14 * 86_400);
/// Nothing brings a lost audit log back, so it is listed only long enough to be noticed.
const AUDIT_LOST_NOTICE: Duration = Duration::from_secs(3_600);

/// What the server's adapters know of this node.
pub trait Machine: Send + Sync + 'static {
    /// The free space on the data disk.
    fn free_bytes(&self) -> u64;

    /// When each TLS certificate expires, with the setting that names its file.
    fn certificates(&self) -> Vec<(Timestamp, &'static str)>;
}

pub struct NodeProblems {
    pub node: u64,
    pub started_at: Instant,
    pub machine: Box<dyn Machine>,
    pub replica: Arc<Replica>,
    pub grants: Arc<GrantVerifier>,
    pub audit_log: Arc<AuditLog>,
    pub key_sample: Arc<KeySample>,
    pub jobs: Arc<JobOutcomes>,
}

#[async_trait]
impl Source for NodeProblems {
    fn name(&self) -> &'static str {
        "node"
    }

    fn scope(&self) -> Scope {
        Scope::Node
    }

    async fn check(&self, now: Timestamp) -> Result<Vec<Problem>, AppError> {
        let own = [self.startup(now), self.disk_space(now), self.compaction(now), self.certificate(now)];
        Ok(own
            .into_iter()
            .flatten()
            .chain(self.keys(now))
            .chain(self.integrity(now))
            .chain(self.jobs(now))
            .collect())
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

    fn compaction(&self, now: Timestamp) -> Option<Problem> {
        let fix = "Check the node's log and its free disk space. It tries again by itself.";
        Some(self.problem(Code::CompactionFailing, now, self.replica.compaction().obstacle?, fix))
    }

    fn certificate(&self, now: Timestamp) -> Option<Problem> {
        let (end, setting) = self.machine.certificates().into_iter().min()?;
        let present = self.replica.present_time();
        let cause = format!("the certificate in {setting} is valid until {}", date(end));
        let fix = "Replace the certificate and key files. The node reloads them by itself.";
        if end <= present {
            return Some(self.problem(Code::CertificateExpired, end, cause, fix));
        }
        (end < present.plus(CERTIFICATE_NOTICE))
            .then(|| self.problem(Code::CertificateExpiring, now, cause, fix))
    }

    fn keys(&self, now: Timestamp) -> Vec<Problem> {
        let mut found =
            Vec::from_iter(self.key_sample.probe_failure().map(|cause| kms_unusable(self.node, &cause, now)));
        if let Some(failure) = self.key_sample.failures().first() {
            let fix = "Don't restart the node. Restore the master key or the node's access to it, then verify the keys.";
            let problem = self.problem(Code::KeyUnreadable, now, format!("cannot unwrap {failure}"), fix);
            found.push(problem.with_command(&["kms", "verify"]));
        }
        found
    }

    fn integrity(&self, now: Timestamp) -> Vec<Problem> {
        let unwritable = self.audit_log.health().err();
        let mut found =
            Vec::from_iter(unwritable.map(|error| audit_failing(self.node, &error.to_string(), now)));
        let stats = self.audit_log.stats();
        if stats.breaks > 0 {
            let cause = "the log does not match its anchors, which means tampering or disk corruption";
            let fix = "Preserve a copy of the node's disk and verify the log there. Restart the node once you know the cause.";
            found.push(self.problem(Code::AuditBroken, now, cause, fix).with_command(&["audit", "verify"]));
        }
        if stats.lost_logs > 0 && self.started_at.elapsed() < AUDIT_LOST_NOTICE {
            let cause = "the node rejoined with an empty disk, so its earlier audit records are lost";
            let fix = "Find out who erased the disk. If you replaced it, silence this notice, which ends after an hour.";
            let subject = Subject::Node(self.node).name();
            let command =
                ["status", "--silence", Code::AuditLost.as_str(), "--subject", &subject, "--for", "1h"];
            found.push(self.problem(Code::AuditLost, now, cause, fix).with_command(&command));
        }
        if let altered @ 1.. = self.grants.altered() {
            let cause = format!(
                "stored records, such as roles or tokens, were altered on its disk ({altered} found)"
            );
            let fix = "Preserve a copy of the disk. In a cluster, start the node with an empty one. On a single node, \
                delete the records that the log names and create them again.";
            found.push(self.problem(Code::GrantsAltered, now, cause, fix));
        }
        found
    }

    /// Omits the failures that only repeat another problem.
    fn jobs(&self, now: Timestamp) -> Vec<Problem> {
        if !self.grants.accepts_tokens() {
            return Vec::new();
        }
        let lacks_kms = self.key_sample.probe_failure().is_some();
        let mut failing = self.jobs.failing();
        failing.retain(|failure| {
            !(failure.is_recorded || failure.lacks_quorum || (failure.is_kms && lacks_kms))
        });
        let problems = failing.into_iter().map(|JobFailure { job, task, since, cause, .. }| {
            let cause = format!("{task} on node {}: {cause}", self.node);
            let fix = "Remove the cause. The job tries again by itself.";
            Problem::new(
                Code::JobFailing,
                Subject::Job(job.to_owned()),
                before(now, since.elapsed()),
                cause,
                fix,
            )
        });
        problems.collect()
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
