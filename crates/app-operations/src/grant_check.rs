//! Periodically verifies all signed rows on this node, to detect forged grants before they are used.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_app::engines::store::EngineStore;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::jobs::{Job, RunsOn, report};
use hyperion_vault_app::state::grants::{AlteredRow, GrantVerifier};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::{Action, AuditContext, AuditLog, Completion, Outcome};
use hyperion_vault_telemetry::request_id::RequestIds;
use parking_lot::Mutex;

/// Interval between full scans, which also cover rows received in a snapshot.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Poll interval until the integrity key is available.
const NOT_READY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum audit records per round, so that forged rows cannot flood the log.
const RECORDS_MAX: usize = 100;

/// Verifies roles, tokens, policies, auth method settings and engine rows.
pub struct GrantCheck {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    engines: Option<Arc<EngineStore>>,
    audit_log: Arc<AuditLog>,
    request_ids: RequestIds,
    /// Altered rows that have already been reported in the audit log.
    recorded: Mutex<BTreeSet<AlteredRow>>,
}

impl GrantCheck {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        audit_log: Arc<AuditLog>,
        request_ids: RequestIds,
    ) -> GrantCheck {
        GrantCheck { replica, grants, engines: None, audit_log, request_ids, recorded: Mutex::default() }
    }

    /// Also verifies the rows of secrets engines.
    #[must_use]
    pub fn with_engines(self, store: Arc<EngineStore>) -> GrantCheck {
        GrantCheck { engines: Some(store), ..self }
    }
}

#[async_trait]
impl Job for GrantCheck {
    fn name(&self) -> &'static str {
        "grant check"
    }

    /// Any node's disk may have been tampered with.
    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    async fn round(&self) -> Duration {
        if !self.grants.accepts_tokens() {
            return NOT_READY_INTERVAL;
        }
        report("failed to verify roles and tokens", self.check().await);
        CHECK_INTERVAL
    }
}

impl GrantCheck {
    async fn check(&self) -> Result<(), AppError> {
        let engine_rows = match &self.engines {
            Some(store) => store.find_altered().await,
            None => Ok(Vec::new()),
        };
        // The scan of the signed rows reports a damaged mount record, so it must still run.
        let engine_rows = engine_rows.unwrap_or_else(|_| vec![AlteredRow::Engine("mount table".to_owned())]);
        let grants = Arc::clone(&self.grants);
        let view = self.replica.view();
        let found = tokio::task::spawn_blocking(move || grants.find_altered(&view, engine_rows)).await;
        let altered: BTreeSet<_> = found.map_err(AppError::internal)??.into_iter().collect();
        if !altered.is_empty() {
            tracing::error!(
                rows = altered.len(),
                "access control rows on this node failed the integrity check and grant no access"
            );
        }
        for row in self.unreported_rows(&altered) {
            self.record(&row).await?;
            self.recorded.lock().insert(row);
        }
        Ok(())
    }

    /// Returns the altered rows that have not been audited yet.
    fn unreported_rows(&self, altered: &BTreeSet<AlteredRow>) -> Vec<AlteredRow> {
        let mut recorded = self.recorded.lock();
        recorded.retain(|row| altered.contains(row));
        altered.difference(&recorded).take(RECORDS_MAX).cloned().collect()
    }

    async fn record(&self, row: &AlteredRow) -> Result<(), AppError> {
        tracing::error!(name = row.name(), "{}", row.detail());
        let audit_log = Arc::clone(&self.audit_log);
        let mut audit =
            AuditContext::for_worker(audit_log, self.request_ids.next(), "grants", Action::GrantsCheck);
        audit.set_name(row.name());
        audit.detail(row.detail());
        Ok(audit.finish(Completion { status: None, outcome: Outcome::Error }).await?)
    }
}
