//! The composition root: the one place that names every adapter, and the order in which a node starts and stops.

mod backups;
mod file_limit;
mod frontends;
mod keys;
mod node;
mod observed_metrics;
mod read_auth_warning;
mod workers;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_app::audit_trails::OwnTrail;
use hyperion_vault_app::authentication::TokenUses;
use hyperion_vault_app::backup::{BackupStore, Backups, StoreError};
use hyperion_vault_app::bootstrap::{BootstrapError, ClusterBootstrap};
use hyperion_vault_app::grants::GrantVerifier;
use hyperion_vault_app::recovery::admin_order_path;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::sealing::Sealing;
use hyperion_vault_app::secrets::Secrets;
use hyperion_vault_app::worker::{AuditAnchor, Supervisor};
use hyperion_vault_audit::{AuditLog, AuditOpenError};
use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_http::listen::{BindError, bind};
use hyperion_vault_http::serve::{ConnectionLimits, Drained, serve};
use hyperion_vault_http::tls::{ReloadableTls, TlsError, report};
use hyperion_vault_native::endpoints::ROUTES;
use hyperion_vault_raft::{
    DataDir, Node, NodeConfig, OnFault, StartError as NodeStartError, tls as node_tls,
};
use hyperion_vault_target::CredentialTarget;
use hyperion_vault_target::postgres::{AuthoritiesError, PostgresTarget};
use hyperion_vault_telemetry::metrics::Metrics;
use hyperion_vault_telemetry::request_id::RequestIds;
use keys::Keys;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::adapters::consensus::RaftConsensus;
use crate::adapters::kms_metrics::KmsMetrics;
use crate::adapters::peers::OwnAnswers;
use crate::config::Settings;

pub use hyperion_vault_kms::CheckStep;
pub use keys::{check_keys, recover_admin};

/// How long a stop waits for rounds of the workers that have begun.
const WORKERS_END_WITHIN: Duration = Duration::from_secs(5);
/// How long a stop waits for another node to lead.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(3);
/// How long a stop waits for the head of the audit log to be anchored.
const ANCHOR_WITHIN: Duration = Duration::from_secs(2);
/// How long the start of a node on its own waits for the log to be replayed.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// A running vault.
pub struct Server {
    address: SocketAddr,
    stop: CancellationToken,
    serving: JoinHandle<Drained>,
    /// What a start still has to do once there is a cluster; `None` when it was done before serving.
    bootstrap: Option<JoinHandle<()>>,
    workers: Supervisor,
    sweeper: JoinHandle<()>,
    tls: Option<Arc<ReloadableTls>>,
    /// Follows the files of the certificate; `None` without TLS.
    follower: Option<JoinHandle<()>>,
    audit_anchor: Arc<AuditAnchor>,
    node: Arc<Node>,
    audit_log: Arc<AuditLog>,
}

/// Why a vault doesn't start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("TLS between the nodes: {0}")]
    NodeTls(#[from] node_tls::TlsError),
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    Storage(#[from] NodeStartError),
    #[error(transparent)]
    Audit(#[from] AuditOpenError),
    #[error("VAULT_TARGET_CA_FILE: {0}")]
    TargetAuthorities(#[from] AuthoritiesError),
    #[error("VAULT_BACKUP_S3_URL: {0}")]
    BackupStore(#[from] StoreError),
    #[error("not ready: {0}")]
    NotReady(String),
    #[error(transparent)]
    Bootstrap(BootstrapError),
}

/// Why a vault didn't stop cleanly. What was acknowledged is safe all the same: the log has it.
#[derive(Debug, thiserror::Error)]
pub enum StopError {
    #[error("closing the storage: {0}")]
    Storage(String),
    #[error("closing the audit log: {0}")]
    Audit(String),
}

/// What the parts of a node share.
struct Parts {
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    request_ids: RequestIds,
    keys: Arc<Keys>,
    audit_log: Arc<AuditLog>,
    node: Arc<Node>,
    replica: Arc<Replica>,
    sealing: Arc<Sealing>,
    secrets: Arc<Secrets>,
    uses: Arc<TokenUses>,
    metrics: Arc<Metrics>,
    grants: Arc<GrantVerifier>,
    target: Arc<dyn CredentialTarget>,
    backups: Arc<Backups>,
    backup_stores: Vec<Arc<dyn BackupStore>>,
}

impl Server {
    /// Starts a vault and serves. `on_fault` learns of the failure that this node can't go on after. A node on its
    /// own is ready when this returns; one of several serves whatever can be served while it looks for the others.
    ///
    /// # Errors
    /// [`StartError`]; nothing is left running.
    pub fn start(settings: Settings, on_fault: OnFault) -> BoxFuture<'static, Result<Server, StartError>> {
        // Boxed, so that the whole server is compiled here and not in the crate that calls this.
        Box::pin(Server::assemble(settings, on_fault))
    }

    async fn assemble(mut settings: Settings, on_fault: OnFault) -> Result<Server, StartError> {
        let clock: Arc<dyn Clock> = Arc::new(crate::adapters::clock::SystemClock);
        let entropy: Arc<dyn Entropy> = Arc::new(crate::adapters::entropy::OsEntropy);
        let tls = settings.tls.clone().map(ReloadableTls::open).transpose()?.map(Arc::new);
        let ephemeral_master_key = !settings.keys.is_lasting();
        let node_config = node::node_config(&settings, Arc::clone(&clock), &*entropy)?;
        let listener = bind(&settings.listen).await?;
        let parts = Parts::open(&mut settings, node_config, clock, entropy, tls.as_ref(), on_fault).await?;
        let bootstrap = parts.bootstrap(&mut settings, ephemeral_master_key);
        if !parts.is_alone(&settings) {
            let bootstrap = tokio::spawn(bootstrap.run_until_done());
            return Ok(parts.run(settings, tls, listener, Some(bootstrap)));
        }
        match parts.prepare(bootstrap).await {
            Ok(bootstrap) => Ok(parts.run(settings, tls, listener, bootstrap)),
            Err(error) => {
                parts.close().await;
                Err(error)
            }
        }
    }

    /// Where the API listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes the certificate and its key from their files anew. What doesn't fit changes nothing, and is logged.
    pub fn reload(&self) {
        match &self.tls {
            Some(tls) => report(tls.reload()),
            None => tracing::info!("nothing to reload: the API speaks plain HTTP"),
        }
    }

    /// Stops: has another node lead, accepts nothing new, finishes what is in flight (10 s at most), makes
    /// everything durable. What is in flight then goes to the new leader, so that nobody waits for an election.
    ///
    /// # Errors
    /// [`StopError`].
    pub async fn stop(self) -> Result<(), StopError> {
        if let Some(bootstrap) = &self.bootstrap {
            bootstrap.abort();
        }
        // A node that is alone has nobody to hand over to.
        if self.node.cluster().members.len() > 1 {
            self.node.hand_over(HAND_OVER_WITHIN).await;
        }
        self.stop.cancel();
        match self.serving.await {
            Ok(Drained::Complete) => {}
            Ok(Drained::Cut { requests }) => {
                tracing::warn!(requests, "cut requests that were still in flight");
            }
            Err(error) => tracing::error!(%error, "serving ended badly"),
        }
        if tokio::time::timeout(WORKERS_END_WITHIN, self.workers.ended()).await.is_err() {
            tracing::warn!("a worker was still busy and is left behind");
        }
        self.sweeper.abort();
        if let Some(follower) = &self.follower {
            follower.abort();
        }
        anchor_audit(&self.audit_anchor).await;
        let storage = self.node.shutdown().await;
        let audit = self.audit_log.close().await;
        storage.map_err(|fault| StopError::Storage(fault.to_string()))?;
        audit.map_err(|error| StopError::Audit(error.to_string()))
    }
}

impl Parts {
    async fn open(
        settings: &mut Settings,
        node_config: NodeConfig,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        tls: Option<&Arc<ReloadableTls>>,
        on_fault: OnFault,
    ) -> Result<Parts, StartError> {
        let target = PostgresTarget::new(Arc::clone(&entropy), settings.workers.target_ca_file.as_deref())?;
        let backup_stores = backups::stores(&settings.backup)?;
        let disk = Arc::new(DataDir::beside(&settings.storage.state_file).map_err(NodeStartError::from)?);
        let audit_log =
            Arc::new(AuditLog::open(settings.audit.clone(), Arc::clone(&clock), settings.node.id)?);
        let node = Arc::new(Node::start(node_config, disk, Arc::clone(&clock), on_fault).await?);
        let kms_metrics = Arc::new(KmsMetrics::default());
        let observer = Arc::clone(&kms_metrics) as Arc<_>;
        let keys = Arc::new(keys::provider_chain(&mut settings.keys, &entropy, observer));
        let consensus = Arc::new(RaftConsensus(Arc::clone(&node)));
        let replica = Arc::new(Replica::new(consensus, node.cluster_clock()));
        let sealing = Arc::new(Sealing::new(Arc::clone(&keys) as Arc<_>, Arc::clone(&entropy)));
        let secrets =
            Secrets::new(Arc::clone(&replica), Arc::clone(&sealing), settings.workers.rotation_enabled)
                .keeping_deleted_for(settings.workers.deleted_keep);
        let grants = Arc::new(GrantVerifier::default());
        let backups = Arc::new(backups::backups(&settings.storage, &replica, &grants, &keys, &entropy));
        let observed = observed_metrics::all(&audit_log, &keys, &node, &grants, tls);
        let metrics = Metrics::new(observed).with(|registry| kms_metrics.register(registry));
        metrics.expect_requests(ROUTES.iter().map(|route| (route.name, route.success)));
        Ok(Parts {
            backups,
            backup_stores,
            secrets: Arc::new(secrets),
            metrics: Arc::new(metrics),
            request_ids: RequestIds::new(Arc::clone(&entropy)),
            uses: Arc::new(TokenUses::default()),
            grants,
            target: Arc::new(target),
            clock,
            entropy,
            keys,
            audit_log,
            node,
            replica,
            sealing,
        })
    }

    /// Whether this node is the whole cluster and was not told of others.
    fn is_alone(&self, settings: &Settings) -> bool {
        !settings.node.has_others() && self.node.cluster().members.len() <= 1
    }

    fn bootstrap(&self, settings: &mut Settings, ephemeral_master_key: bool) -> ClusterBootstrap {
        ClusterBootstrap {
            replica: Arc::clone(&self.replica),
            grants: Arc::clone(&self.grants),
            keys: Arc::clone(&self.keys) as Arc<_>,
            audit_log: Arc::clone(&self.audit_log),
            request_ids: self.request_ids.clone(),
            entropy: Arc::clone(&self.entropy),
            bootstrap_token: settings
                .access
                .bootstrap_token
                .take()
                .map(|token| TokenFingerprint::of(token.expose().as_bytes())),
            admin_order: admin_order_path(&settings.storage.state_file),
            ephemeral_master_key,
        }
    }

    /// Waits until this node can answer, and does what a start has to do then. What key management keeps it from
    /// goes on beside serving.
    async fn prepare(&self, bootstrap: ClusterBootstrap) -> Result<Option<JoinHandle<()>>, StartError> {
        let ready = self.node.wait_ready(READY_WITHIN).await;
        ready.map_err(|error| StartError::NotReady(error.to_string()))?;
        match bootstrap.run().await {
            Ok(()) => Ok(None),
            Err(error) if error.is_about_keys() => Ok(Some(tokio::spawn(bootstrap.run_until_done()))),
            Err(error) => Err(StartError::Bootstrap(error)),
        }
    }

    fn run(
        self,
        settings: Settings,
        tls: Option<Arc<ReloadableTls>>,
        listener: TcpListener,
        bootstrap: Option<JoinHandle<()>>,
    ) -> Server {
        let stop = CancellationToken::new();
        let address = listener.local_addr().unwrap_or(SocketAddr::from(([0, 0, 0, 0], 0)));
        self.node.answer_peers(Arc::new(OwnAnswers(OwnTrail::new(Arc::clone(&self.audit_log)))));
        let audit_anchor = self.audit_anchor(settings.node.id, &settings.workers);
        let workers = self.workers(&settings, &audit_anchor, &stop);
        self.warn_of_tokenless_reads(&settings, &stop);
        let sweeper = tokio::spawn(keys::sweep(Arc::clone(&self.keys)));
        let limits = ConnectionLimits {
            connections_max: file_limit::raise_for_connections(),
            idle_max: Duration::from_secs(settings.idle_max.get()),
            ..ConnectionLimits::behind(&settings.access.proxies)
        };
        let frontends = self.frontends(settings, tls.clone(), &stop);
        let follower = tls.clone().map(|tls| tokio::spawn(tls.follow()));
        let serving = serve(listener, tls.clone(), frontends, limits, stop.clone());
        Server {
            address,
            stop,
            serving: tokio::spawn(serving),
            bootstrap,
            workers,
            sweeper,
            tls,
            follower,
            audit_anchor,
            node: self.node,
            audit_log: self.audit_log,
        }
    }

    async fn close(&self) {
        if let Err(fault) = self.node.shutdown().await {
            tracing::error!(%fault, "closing after a failed start");
        }
        if let Err(error) = self.audit_log.close().await {
            tracing::error!(%error, "closing after a failed start");
        }
    }
}

/// Anchors the last record of this run, where nobody can take it back. What can't be anchored now is at the next start.
async fn anchor_audit(audit_anchor: &AuditAnchor) {
    match tokio::time::timeout(ANCHOR_WITHIN, audit_anchor.anchor()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            tracing::warn!(detail = error.detail(), "the audit log's head is not anchored: {error}");
        }
        Err(_) => tracing::warn!("the audit log's head is not anchored: no quorum in time"),
    }
}
