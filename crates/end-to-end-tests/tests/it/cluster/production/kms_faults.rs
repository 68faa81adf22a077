//! The ways in which the KMS fails, and the requests that may fail with it.

use std::time::Duration;

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::emulator::{ALL_OPERATIONS, Emulator, Failure};
use reqwest::Method;
use tokio::time::{Instant, sleep, sleep_until};

use super::history::{Allowance, Cause, Operation, Period};
use super::machine_faults::Member;
use super::site::{self, CACHED_PATH, KeyMode, NODES, ROTATED};
use super::{Soak, manual};
use crate::cluster::until;
use crate::vault::expect;

/// The quota of each node, far below what its clients need in direct mode.
const THROTTLED_CALLS_PER_SECOND: u32 = 2;
/// Longer than any deadline of the vault.
const HANG: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
pub(super) enum Scope {
    One(Member),
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KmsFault {
    Errors,
    ClosedPort,
    Hang,
    /// Pooled connections get no more responses, but new ones work.
    SilentConnections,
    Throttling,
    /// The vault's permission is revoked.
    Refusal,
}

impl KmsFault {
    pub(super) fn outage(random: &mut fastrand::Rng) -> KmsFault {
        random.choice([KmsFault::Errors, KmsFault::ClosedPort, KmsFault::Hang]).unwrap()
    }

    fn inject(self, endpoint: &Emulator) {
        match self {
            KmsFault::Errors => endpoint.fail(ALL_OPERATIONS, Failure::Code("KMSInternalException")),
            KmsFault::ClosedPort => endpoint.close_port(),
            KmsFault::Hang => endpoint.stall(ALL_OPERATIONS, HANG),
            KmsFault::SilentConnections => endpoint.silence_connections(),
            KmsFault::Throttling => endpoint.throttle(THROTTLED_CALLS_PER_SECOND),
            KmsFault::Refusal => endpoint.allow_only(&[]),
        }
    }

    /// The operations that may return 503 on an affected node, given `VAULT_DEK_CACHE_OUTAGE_TTL_SECS`.
    fn affects(self, mode: KeyMode) -> &'static [Operation] {
        match (self, mode) {
            (KmsFault::Refusal, _) => Operation::ALL,
            (_, KeyMode::Direct) => &[Operation::Read, Operation::Write],
            (_, KeyMode::BranchKeys) => &[],
        }
    }
}

impl Soak {
    /// Injects a fault for at least `duration`, and returns once every node has recovered.
    pub(super) async fn fail_kms(&mut self, scope: Scope, fault: KmsFault, duration: Duration) {
        self.fill_caches().await;
        match scope {
            Scope::One(member) => self.fail_one_node(member, fault, duration).await,
            Scope::All => self.fail_all_nodes(fault, duration).await,
        }
        self.wait_until_all_serve().await;
    }

    pub(super) async fn wait_until_all_serve(&self) {
        for id in NODES {
            self.site.cluster.wait_ready(id).await;
            until("the node passes its health check", async || {
                let response = self.site.cluster.request(id, Method::GET, "/servingz").send().await;
                response.ok().filter(|response| response.status() == 200)
            })
            .await;
        }
    }

    /// A node that has restarted may not have served these yet.
    async fn fill_caches(&self) {
        for id in NODES {
            self.site.get(id, CACHED_PATH).await;
            self.site.get(id, "database/roles/short").await;
        }
    }

    /// Clients, leadership and the leader's work must all move to the other nodes.
    async fn fail_one_node(&mut self, member: Member, fault: KmsFault, duration: Duration) {
        let id = self.pick(member).await;
        let started = Instant::now();
        fault.inject(&self.site.kms[&id]);
        let leader = self.site.cluster.leader_among(&self.site.cluster.others(&[id])).await;
        println!("  node {id} has no KMS, and node {leader} leads after {:.1?}", started.elapsed());
        self.expect_rotation_and_backup(leader).await;
        sleep_until(started + duration.max(self.scale.node_fault)).await;
        self.expect_alarm(&[Code::KmsUnusable]).await;
        site::heal(&self.site.kms[&id]);
        let failover =
            started..(started + manual::kms_failover()).min(Instant::now() + manual::kms_recovery());
        self.allow_unavailable(fault, failover.clone());
        // The node closes the idle connections of its clients.
        self.allow_resending(failover);
    }

    /// Lasts longer than the cache's normal TTL.
    async fn fail_all_nodes(&mut self, fault: KmsFault, duration: Duration) {
        let started = Instant::now();
        self.site.kms.values().for_each(|endpoint| fault.inject(endpoint));
        let injected = Instant::now();
        sleep(duration.max(self.scale.cache_ttl + self.scale.observation)).await;
        for id in NODES {
            expect(self.site.cluster.request(id, Method::GET, "/servingz"), 200).await;
            let read = self.site.cluster.admin(id, Method::GET, &format!("/v1/{CACHED_PATH}"));
            expect(read, if fault == KmsFault::Refusal { 503 } else { 200 }).await;
        }
        match (fault, self.site.mode) {
            // The vault gets over the first by itself, and branch keys stay within the quota.
            (KmsFault::SilentConnections, _) | (KmsFault::Throttling, KeyMode::BranchKeys) => {}
            (KmsFault::Throttling, KeyMode::Direct) => self.expect_alarm(&[Code::KmsThrottled]).await,
            _ => self.expect_alarm(&[Code::KmsUnusable]).await,
        }
        self.site.kms.values().for_each(site::heal);
        // New connections worked all along.
        let ended = if fault == KmsFault::SilentConnections { injected } else { Instant::now() };
        if fault != KmsFault::Throttling {
            self.accounts.exempt(started..ended);
        }
        self.allow_unavailable(fault, started..ended + manual::kms_recovery());
        sleep_until(ended + manual::kms_recovery()).await;
    }

    pub(super) async fn expect_rotation_and_backup(&self, leader: u64) {
        let path = format!("secrets/{ROTATED}");
        let version = async || self.site.get(leader, &path).await["version"].as_u64().unwrap();
        let before = version().await;
        let backups = self.site.s3.keys();
        until("the secret is rotated", async || (version().await > before).then_some(())).await;
        self.site.wait_for_backup(|key| !backups.iter().any(|old| old == key)).await;
    }

    fn allow_unavailable(&mut self, fault: KmsFault, period: Period) {
        let operations = fault.affects(self.site.mode);
        self.allowances.push(Allowance { period, operations, causes: &[Cause::Status(503)] });
    }
}
