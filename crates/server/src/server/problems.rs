//! Registers the sources of problems, and exports the list as a metric.

use std::sync::Arc;

use hyperion_vault_app::access::authentication::ReadAuth;
use hyperion_vault_app::access::logins::{LoginProblems, Logins, RiskyLoginRoles};
use hyperion_vault_app::problem::{Code, Source};
use hyperion_vault_app::secrets::expiring::ExpiringSecrets;
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_app_operations::audit::devices::DeviceProblems;
use hyperion_vault_app_operations::audit::trails::AuditRetention;
use hyperion_vault_app_operations::problems::{
    AccessProblems, BackupProblems, KeyProblems, Machine, MemberProblems, NodeProblems, Problems,
    QuotaProblems, RotationProblems, SharedSettings, TokenlessReads, Traffic, TrafficProblems,
};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_http::tls::ReloadableTls;
use hyperion_vault_raft::Node;
use hyperion_vault_telemetry::metrics::{MetricValue, ObservedMetric};
use tokio::time::Instant;

use super::Components;
use crate::adapters::membership::RaftMembership;
use crate::adapters::peers::RaftPeers;
use crate::certificate::Renewal;
use crate::config::Settings;
use crate::config::settings_table::{RAFT_TLS_CERT, TLS_CERT};

pub(super) fn list(replica: &Arc<Replica>, grants: &Arc<GrantVerifier>, node: &Arc<Node>) -> Arc<Problems> {
    let peers = Arc::new(RaftPeers(Arc::clone(node)));
    let membership = Arc::new(RaftMembership(Arc::clone(node)));
    Arc::new(Problems::new(Arc::clone(replica), Arc::clone(grants), peers, membership))
}

/// Before the first check, only `not_checked` is 1.
pub(super) fn metric(problems: &Arc<Problems>) -> ObservedMetric {
    // Weak, because a source holds the metrics.
    let problems = Arc::downgrade(problems);
    let read = move || {
        let list = problems.upgrade()?.latest();
        let series = Code::ALL.iter().map(|&code| {
            let count = list.as_ref().map_or(u64::from(code == Code::NotChecked), |list| list.count(code));
            (
                vec![("code", code.as_str()), ("severity", code.severity().as_str())],
                i64::try_from(count).unwrap_or(i64::MAX),
            )
        });
        Some(MetricValue::Labelled(series.collect()))
    };
    ObservedMetric {
        name: "problems",
        help: "Problems of the whole cluster that are not silenced",
        read: Box::new(read),
    }
}

impl Components {
    pub(super) fn register_problems(
        &self,
        settings: &Settings,
        tls: Option<Arc<ReloadableTls>>,
        renewal: Option<Arc<Renewal>>,
        logins: &Arc<Logins>,
    ) {
        let node = settings.node.id;
        // The end of a certificate that the node renews matters only if the renewal fails.
        let tls = tls.filter(|_| renewal.is_none());
        let mut sources: Vec<Arc<dyn Source>> = vec![
            Arc::new(self.node_problems(node, tls)),
            Arc::new(MemberProblems { node, membership: Arc::new(RaftMembership(Arc::clone(&self.node))) }),
            Arc::new(SharedSettings { node, values: settings.shared.clone() }),
            Arc::new(self.traffic_problems(node)),
            Arc::new(AuditRetention { audit_log: Arc::clone(&self.audit_log), node_id: node }),
            Arc::new(DeviceProblems { audit_log: Arc::clone(&self.audit_log), node_id: node }),
            Arc::new(LoginProblems(Arc::clone(logins))),
            Arc::new(AccessProblems::new(Arc::clone(&self.replica), Arc::clone(&self.grants))),
            Arc::new(RiskyLoginRoles::new(Arc::clone(logins))),
            Arc::new(QuotaProblems(Arc::clone(&self.replica))),
            Arc::new(ExpiringSecrets::new(Arc::clone(&self.replica))),
            Arc::new(self.notifications()),
            Arc::new(RotationProblems {
                replica: Arc::clone(&self.replica),
                mounts: Arc::clone(&self.secret_mounts),
                is_enabled: settings.workers.rotation_enabled,
            }),
        ];
        sources.extend(renewal.map(|renewal| renewal as Arc<dyn Source>));
        sources.extend(self.engines.problem_sources());
        if settings.dev.is_none() {
            sources.extend(self.production_sources(settings));
        }
        self.problems.register(sources);
    }

    /// The risks that a development server takes on purpose.
    fn production_sources(&self, settings: &Settings) -> Vec<Arc<dyn Source>> {
        let stores = self.backup_stores.iter().filter(|_| !settings.backup.is_read_only);
        let mut sources: Vec<Arc<dyn Source>> = vec![
            Arc::new(KeyProblems {
                replica: Arc::clone(&self.replica),
                recovery: self.keys.recovery.clone(),
            }),
            Arc::new(BackupProblems {
                replica: Arc::clone(&self.replica),
                backups: Arc::clone(&self.backups),
                stores: stores.map(|store| store.location()).collect(),
                interval: settings.backup.schedule.interval,
                started_at: Instant::now(),
            }),
        ];
        if settings.access.read_auth != ReadAuth::Token && !settings.access.readers.is_empty() {
            sources.push(Arc::new(TokenlessReads(Arc::clone(&self.replica))));
        }
        sources
    }

    fn node_problems(&self, node: u64, tls: Option<Arc<ReloadableTls>>) -> NodeProblems {
        NodeProblems {
            node,
            started_at: Instant::now(),
            machine: Box::new(ThisMachine { node: Arc::clone(&self.node), tls }),
            replica: Arc::clone(&self.replica),
            grants: Arc::clone(&self.grants),
            audit_log: Arc::clone(&self.audit_log),
            key_sample: Arc::clone(&self.keys.sample),
            jobs: Arc::clone(&self.job_outcomes),
        }
    }

    fn traffic_problems(&self, node: u64) -> TrafficProblems {
        let metrics = Arc::clone(&self.metrics);
        let memory = Arc::clone(&self.memory);
        let audit_log = Arc::clone(&self.audit_log);
        let kms = Arc::clone(&self.kms_metrics);
        TrafficProblems::new(node, move || {
            let totals = metrics.request_totals();
            Traffic {
                answered: totals.answered,
                failed: totals.failed,
                rate_limited: totals.rate_limited,
                out_of_memory: memory.stats().refusals,
                unauthorized: totals.lockouts + audit_log.stats().counted_refusals,
                kms_throttled: kms.throttled(),
            }
        })
    }
}

struct ThisMachine {
    node: Arc<Node>,
    tls: Option<Arc<ReloadableTls>>,
}

impl Machine for ThisMachine {
    fn free_bytes(&self) -> u64 {
        self.node.free_bytes()
    }

    fn certificates(&self) -> Vec<(Timestamp, &'static str)> {
        let api = self.tls.as_ref().and_then(|tls| tls.not_after()).map(|end| (end, TLS_CERT.name));
        api.into_iter()
            .chain(self.node.peer_certificate_expires_at().map(|end| (end, RAFT_TLS_CERT.name)))
            .collect()
    }
}
