//! Registers the secrets engines and connects their host.

use std::sync::Arc;

use hyperion_vault_app::cluster_settings::ClusterSettings;
use hyperion_vault_app::engines::EngineDependencies;
use hyperion_vault_app::engines::store::EngineStore;
use hyperion_vault_app::keys::envelope::Envelopes;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::AuditLog;
use hyperion_vault_aws_engine::Aws;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_database::Database;
use hyperion_vault_engine::Engine;
use hyperion_vault_identity_tokens::IdentityTokens;
use hyperion_vault_pki::Pki;
use hyperion_vault_sql::accounts::DatabaseServers;
use hyperion_vault_ssh::Ssh;
use hyperion_vault_telemetry::request_id::RequestIds;
use hyperion_vault_totp::Totp;
use hyperion_vault_transit::Transit;
use prometheus_client::metrics::counter::Counter;

use crate::adapters::aws::HttpsAwsApi;
use crate::adapters::challenges::Challenges;
use crate::adapters::executor::TokioExecutor;
use crate::config::Settings;

/// Returns the engines other than KV.
#[must_use]
pub fn registered(entropy: &Arc<dyn Entropy>) -> Vec<Arc<dyn Engine>> {
    configured(entropy, false)
}

/// Like [`registered`]. `uses_s3` is whether backups are in S3.
pub(super) fn configured(entropy: &Arc<dyn Entropy>, uses_s3: bool) -> Vec<Arc<dyn Engine>> {
    vec![
        Arc::new(Transit::new()),
        Arc::new(Totp),
        Arc::new(Pki::new().with_challenges(Arc::new(Challenges))),
        Arc::new(Ssh),
        Arc::new(Database::new(Arc::new(DatabaseServers::new(Arc::clone(entropy))))),
        Arc::new(Aws::new(Arc::new(HttpsAwsApi::new(Counter::default(), uses_s3)))),
        Arc::new(IdentityTokens),
    ]
}

pub(super) fn dependencies(
    settings: &Settings,
    replica: &Arc<Replica>,
    envelopes: &Arc<Envelopes>,
    (secret_mounts, grants): (&Arc<SecretMounts>, &Arc<GrantVerifier>),
    entropy: &Arc<dyn Entropy>,
    audit_log: &Arc<AuditLog>,
    request_ids: &RequestIds,
) -> EngineDependencies {
    let store = Arc::new(EngineStore::new(Arc::clone(replica), Arc::clone(envelopes), Arc::clone(entropy)));
    EngineDependencies {
        replica: Arc::clone(replica),
        store,
        secret_mounts: Arc::clone(secret_mounts),
        cluster_settings: Arc::new(ClusterSettings::new(Arc::clone(replica), Arc::clone(grants))),
        entropy: Arc::clone(entropy),
        executor: Arc::new(TokioExecutor),
        blocking_jobs_max: TokioExecutor::jobs_max(),
        changes_outside: settings.workers.rotation_enabled,
        readers: settings.access.readers.clone(),
        audit_log: Arc::clone(audit_log),
        request_ids: request_ids.clone(),
    }
}
