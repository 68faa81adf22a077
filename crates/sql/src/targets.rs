//! Selects the adapter for a rotation target.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::target::{DatabaseIdentifier, Target, TargetKind};
use hyperion_vault_crypto::Plaintext;

use crate::mysql::MySqlTarget;
use crate::postgres::{CaFileError, PostgresTarget};
use crate::{CredentialTarget, DatabaseError, Login, Verification};

/// Rotation targets of every kind.
pub struct DatabaseTargets {
    postgres: PostgresTarget,
    mysql: MySqlTarget,
}

impl DatabaseTargets {
    /// `ca_certs` is the PEM file of CA certificates for `sslmode` `verify-ca` and `verify-full`. It is read only once.
    pub fn new(entropy: Arc<dyn Entropy>, ca_certs: Option<&Path>) -> Result<DatabaseTargets, CaFileError> {
        let postgres = PostgresTarget::new(entropy, ca_certs)?;
        Ok(DatabaseTargets { mysql: MySqlTarget::new(postgres.ca_certificates().to_vec()), postgres })
    }

    fn adapter(&self, target: &Target) -> &dyn CredentialTarget {
        match target.kind {
            TargetKind::Postgres | TargetKind::PgReplica => &self.postgres,
            TargetKind::MySql => &self.mysql,
        }
    }
}

#[async_trait]
impl CredentialTarget for DatabaseTargets {
    async fn apply(
        &self,
        target: &Target,
        login: &Login,
        role: &DatabaseIdentifier,
        new_password: &Plaintext,
    ) -> Result<(), DatabaseError> {
        self.adapter(target).apply(target, login, role, new_password).await
    }

    async fn verify_password(
        &self,
        target: &Target,
        role: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<Verification, DatabaseError> {
        self.adapter(target).verify_password(target, role, password).await
    }
}
