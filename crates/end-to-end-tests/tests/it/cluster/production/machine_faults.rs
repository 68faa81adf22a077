//! A partition, a hung disk and a silent name server, and the requests that may fail with them.

use std::time::Duration;

use hyperion_vault_app::problem::Code;
use tokio::time::{Instant, sleep_until};

use super::history::{Allowance, Cause, Operation};
use super::{Soak, manual};

#[derive(Debug, Clone, Copy)]
pub(super) enum Member {
    Leader,
    Follower,
}

impl Soak {
    pub(super) async fn pick(&mut self, member: Member) -> u64 {
        let leader = self.site.cluster.leader().await;
        match member {
            Member::Leader => leader,
            Member::Follower => self.random.choice(self.site.cluster.others(&[leader])).unwrap(),
        }
    }

    pub(super) async fn partition(&mut self, member: Member) {
        let id = self.pick(member).await;
        self.site.network().cut_off(id);
        self.expect_takeover(id, manual::partition()).await;
        self.expect_alarm(&[Code::NodeUnreachable]).await;
        self.site.network().reconnect();
        self.wait_until_all_serve().await;
    }

    pub(super) async fn hang_disk(&mut self, member: Member) {
        let id = self.pick(member).await;
        let disk = self.site.cluster.hang_disk(id, "");
        self.expect_takeover(id, manual::hung_disk()).await;
        self.expect_alarm(&[Code::NodeImpaired, Code::AuditFailing]).await;
        drop(disk);
        self.wait_until_all_serve().await;
    }

    /// Kills the leader meanwhile, so that every node needs new connections. Only what the crash allows may fail.
    pub(super) async fn silence_name_server(&mut self) {
        self.site.network().silence_first_name_server();
        self.crash(self.site.cluster.leader().await).await;
        self.wait_until_all_serve().await;
        self.expect_rotation_and_backup(self.site.cluster.leader().await).await;
        assert_ne!(self.site.network().restore_first_name_server(), 0, "no node asked the silent server");
    }

    /// The other nodes must do the leader's work, and must have all clients of node `id` within `limit`.
    async fn expect_takeover(&mut self, id: u64, limit: Duration) {
        let started = Instant::now();
        self.allowances.push(Allowance {
            period: started..started + limit,
            operations: Operation::ALL,
            causes: &[Cause::Status(503), Cause::Connection, Cause::Resent, Cause::Stale],
        });
        let leader = self.site.cluster.leader_among(&self.site.cluster.others(&[id])).await;
        println!("  node {id} is sick, and node {leader} leads after {:.1?}", started.elapsed());
        self.expect_rotation_and_backup(leader).await;
        sleep_until(started + self.scale.node_fault).await;
    }
}
