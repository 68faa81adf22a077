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
use hyperion_vault_http::tls::TlsVersion;
use hyperion_vault_identity_tokens::IdentityTokens;
use hyperion_vault_pki::Pki;
use hyperion_vault_sql::accounts::DatabaseServers;
use hyperion_vault_ssh::Ssh;
use hyperion_vault_telemetry::request_id::RequestIds;
use hyperion_vault_totp::Totp;
use hyperion_vault_transit::Transit;
use prometheus_client::metrics::counter::Counter;

use crate::adapters::aws::HttpsAwsApi;
use crate::adapters::bucket::Provider;
use crate::adapters::challenges::Challenges;
use crate::adapters::executor::TokioExecutor;
use crate::config::Settings;

/// Returns the engines other than KV.
#[must_use]
pub fn registered() -> Vec<Arc<dyn Engine>> {
    configured(None)
}

/// Like [`registered`], for a node with these settings.
pub(super) fn configured(settings: Option<&Settings>) -> Vec<Arc<dyn Engine>> {
    let uses_s3 = settings.is_some_and(|settings| settings.backup.uses(Provider::S3));
    let tls = settings.and_then(|settings| settings.tls.as_ref());
    let requires_tls_1_3 = tls.is_some_and(|tls| tls.min_version == TlsVersion::Tls13);
    vec![
        Arc::new(Transit::new()),
        Arc::new(Totp),
        Arc::new(Pki::new().with_challenges(Arc::new(Challenges))),
        Arc::new(Ssh),
        Arc::new(Database::new(Arc::new(DatabaseServers::default()))),
        Arc::new(Aws::new(Arc::new(HttpsAwsApi::new(Counter::default(), uses_s3)))),
        Arc::new(IdentityTokens { requires_tls_1_3 }),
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
