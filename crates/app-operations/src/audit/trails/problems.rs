//! The problems of keeping this node's audit records for as long as required.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::problem::{Code, Findings, Problem, Scope, Source, Subject, roughly};
use hyperion_vault_audit::{ArchiveState, AuditLog, Reach};
use hyperion_vault_core::time::Timestamp;

use super::with_discard_advice;

const DAY_SECS: u64 = 86_400;

pub struct AuditRetention {
    pub audit_log: Arc<AuditLog>,
    pub node_id: u64,
}

impl Source for AuditRetention {
    fn name(&self) -> &'static str {
        "audit retention"
    }

    fn scope(&self) -> Scope {
        Scope::Node
    }

    fn check<'a>(
        &'a self,
        now: Timestamp,
        findings: &'a mut Findings,
    ) -> BoxFuture<'a, Result<(), AppError>> {
        Box::pin(self.find_problems(now, findings))
    }
}

impl AuditRetention {
    async fn find_problems(&self, now: Timestamp, findings: &mut Findings) -> Result<(), AppError> {
        let config = self.audit_log.config();
        if config.retention_days.is_none() && !config.is_archived {
            return Ok(());
        }
        let reach = self.audit_log.reach().await;
        let reach = reach.map_err(|error| AppError::unavailable("failed to read the audit log", error))?;
        let found = [
            (
                Code::AuditArchiveFailing,
                failures(&reach, self.audit_log.free_bytes(), config.discards_unarchived),
            ),
            (
                Code::AuditRetentionShort,
                shortfall(&reach, config.segment_bytes_max).filter(|_| !config.is_archived),
            ),
            (
                Code::AuditRecordsMissing,
                loss(&reach, now).filter(|_| !(config.is_archived && reach.archives.is_empty())),
            ),
        ];
        let problems = found.into_iter().filter_map(|(code, finding)| {
            let Finding { cause, fix } = finding?;
            let problem = Problem::new(code, Subject::Node(self.node_id), now, cause, fix)
                .with_command(&["audit", "status"]);
            let can_discard = code == Code::AuditArchiveFailing && !config.discards_unarchived;
            Some(if can_discard {
                with_discard_advice(problem, &self.audit_log, self.node_id)
            } else {
                problem
            })
        });
        findings.extend(problems);
        let all = |test: fn(&ArchiveState) -> bool| {
            !config.is_archived || (!reach.archives.is_empty() && reach.archives.iter().all(test))
        };
        findings
            .unchecked(|open| open.code == Code::AuditArchiveFailing && !all(|archive| archive.is_attempted));
        findings.unchecked(|open| {
            open.code == Code::AuditRecordsMissing
                && !all(|archive| archive.is_attempted && archive.is_listed)
        });
        Ok(())
    }
}

struct Finding {
    cause: String,
    fix: String,
}

fn failures(reach: &Reach, free_bytes: u64, discards: bool) -> Option<Finding> {
    let causes: Vec<_> = reach
        .archives
        .iter()
        .filter_map(|archive| {
            Some(format!("Archiving to {} failed: {}", archive.location, archive.error.as_ref()?))
        })
        .collect();
    let rate = reach.bytes_per_day.max(reach.latest_bytes_per_day).filter(|_| free_bytes < u64::MAX / 2);
    let secs_left = rate.and_then(|rate| free_bytes.saturating_mul(DAY_SECS).checked_div(rate));
    let when = secs_left.map_or_else(
        || "fills up".to_owned(),
        |secs| format!("is full in {} at the present rate", roughly(Duration::from_secs(secs))),
    );
    let consequence = if discards {
        "Shortly before that, the node gives up the oldest segments."
    } else {
        "The node refuses requests shortly before that."
    };
    let fix = format!(
        "Make the destination writable for this node, which retries by itself. Until then it keeps the segments that \
         the destination lacks, so its disk {when}. {consequence}"
    );
    (!causes.is_empty()).then(|| Finding { cause: causes.join(". "), fix })
}

fn shortfall(reach: &Reach, segment_bytes: u64) -> Option<Finding> {
    let required = reach.retention_days?;
    let expected = reach.expected_days().filter(|days| *days < required)?;
    let needed_bytes = reach.bytes_per_day?.saturating_mul(required);
    Some(Finding {
        cause: format!(
            "At the present rate, the node has room for {expected} of the {required} days that must be kept"
        ),
        fix: format!(
            "Set VAULT_AUDIT_ARCHIVE=true. Or give the log {} GiB of disk, with VAULT_AUDIT_SEGMENTS_MAX at {} or more.",
            needed_bytes.div_ceil(1 << 30),
            needed_bytes.div_ceil(segment_bytes.max(1))
        ),
    })
}

fn loss(reach: &Reach, now: Timestamp) -> Option<Finding> {
    // An archive that cannot be listed may have the records, and is reported as failing.
    let is_known = reach.archives.iter().all(|archive| archive.is_listed);
    let cause = match reach.complete_only_since(now).filter(|_| is_known) {
        Some(since) => format!(
            "The records are complete only since {}, but {} days must be kept",
            rfc3339(since),
            reach.retention_days?
        ),
        None => {
            let archive = reach.archives.iter().find(|archive| archive.has_gap)?;
            format!("The archive in {} has a gap before {}", archive.location, rfc3339(archive.since?))
        }
    };
    let fix = "Check that nothing else deletes the segments, such as a lifecycle rule. Put them back if you have \
               copies, or silence this problem.";
    Some(Finding { cause, fix: fix.to_owned() })
}
