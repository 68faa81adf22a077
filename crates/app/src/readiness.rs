//! The checks behind `/readyz` and `/servingz`.

use std::sync::Arc;

use hyperion_vault_audit::AuditLog;

use crate::grants::GrantVerifier;
use crate::replica::Replica;
use crate::sealing::Sealing;

/// Checks every component needed to serve requests.
pub struct Readiness {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    sealing: Arc<Sealing>,
    audit_log: Arc<AuditLog>,
}

impl Readiness {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        sealing: Arc<Sealing>,
        audit_log: Arc<AuditLog>,
    ) -> Readiness {
        Readiness { replica, grants, sealing, audit_log }
    }

    /// Returns the first reason that the node is not ready. The message contains no secrets.
    pub async fn check(&self) -> Result<(), String> {
        self.check_serving()?;
        self.sealing.health().await.map_err(|error| error.to_string())
    }

    /// Like [`Readiness::check`], without calling the KMS. During a KMS outage the node still serves cached keys.
    pub fn check_serving(&self) -> Result<(), String> {
        // Report a startup error first, because it is more specific than the checks below.
        if let Some(fault) = self.grants.fault() {
            return Err(fault);
        }
        self.replica.check_ready()?;
        self.replica.check_disk_space()?;
        self.audit_log.health().map_err(|error| error.to_string())?;
        self.grants
            .ensure_ready()
            .and_then(|()| self.grants.check_current())
            .map_err(|error| error.to_string())
    }
}
