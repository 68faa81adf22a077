//! Replayed RPCs and connections.

use std::sync::Arc;

use hyperion_vault_raft::MemberChange;
use parking_lot::Mutex;
use reqwest::Method;
use tokio_util::io::InspectWriter;

use super::dialler::{Dialler, call_over, connect_tcp};
use super::fixture::LoadedCluster;
use super::frames::{self, Anything, Call, Caller, RpcResult};
use super::{create_role, dialler_for, fetch_heartbeat, forged_caller, send_and_expect_close};
use crate::vault::expect;

const ROLE: &str = "said-once";
/// A session ID that no real node uses.
const SESSION: u64 = 0x5e55_1055_e551_0000;

impl LoadedCluster {
    /// Whether the role exists, on which all nodes must agree. It bypassed the API and has no MAC, so reading it fails,
    /// but not with 404.
    async fn has_role(&self) -> bool {
        let exists_on = async |id| {
            let path = format!("/v1/roles/{ROLE}?consistency=linearizable");
            let response = self.cluster.admin(id, Method::GET, &path).send().await.unwrap();
            response.status() != 404
        };
        let [one, two, three] = [exists_on(1).await, exists_on(2).await, exists_on(3).await];
        assert_eq!((one, two), (two, three));
        one
    }

    async fn delete_role(&self) {
        expect(self.cluster.admin(1, Method::DELETE, &format!("/v1/roles/{ROLE}")), 204).await;
    }
}

/// Sends an RPC that must be accepted, and returns the raw bytes written to the socket.
async fn record_call(fixture: &LoadedCluster, member: &Dialler, to: u64, call: &Call) -> Vec<u8> {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let record = Arc::clone(&sent);
    let stream = InspectWriter::new(connect_tcp(fixture.port(to)).await.unwrap(), move |bytes: &[u8]| {
        record.lock().extend_from_slice(bytes);
    });
    let response = call_over(member.connect_over(stream).await.unwrap(), call).await.unwrap();
    assert!(matches!(frames::read::<Anything>(&response), RpcResult::Completed(_)), "{response:02x?}");
    let sent = sent.lock();
    sent.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replays_have_no_effect() {
    let fixture = LoadedCluster::begin().await;
    let [leader, follower] = fixture.leader_and_follower();
    let (member, callee) = (dialler_for(follower), fetch_heartbeat(&fixture, leader).await);
    let caller =
        Caller { boot: fetch_heartbeat(&fixture, follower).await.boot, ..forged_caller(follower, &callee) };
    let call = frames::propose(&caller, &create_role(ROLE), SESSION, 1);
    assert!(!fixture.has_role().await);
    let sent = record_call(&fixture, &member, leader, &call).await;
    assert!(fixture.has_role().await, "a valid proposal must be applied");
    fixture.delete_role().await;

    let again = async |_| drop(member.call(fixture.port(leader), &call).await.unwrap());
    fixture.expect_no_leak("the same frame", 50, again).await;
    assert!(!fixture.has_role().await, "the proposal was applied twice");
    let replay = async |_| {
        let response = send_and_expect_close(connect_tcp(fixture.port(leader)).await.unwrap(), &sent).await;
        // Expect only the server's first handshake flight and an alert.
        assert!(response.len() < 4_096, "{} bytes", response.len());
    };
    fixture.expect_no_leak("the same bytes", 100, replay).await;
    assert!(!fixture.has_role().await, "a replayed connection was accepted");

    // A new sequence number succeeds, which shows that the replays were rejected as duplicates.
    let next = frames::propose(&caller, &create_role(ROLE), SESSION, 2);
    record_call(&fixture, &member, leader, &next).await;
    assert!(fixture.has_role().await);
    fixture.end().await;
}

/// An RPC is valid only for one lineage, node and boot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_misaddressed_rpc() {
    let fixture = LoadedCluster::begin().await;
    let [leader, follower] = fixture.leader_and_follower();
    let (member, callee) = (dialler_for(follower), fetch_heartbeat(&fixture, leader).await);
    let caller =
        Caller { boot: fetch_heartbeat(&fixture, follower).await.boot, ..forged_caller(follower, &callee) };
    let misaddressed = [
        Caller { to: follower, ..caller.clone() },
        Caller { to_boot: None, ..caller.clone() },
        Caller { to_boot: Some(caller.boot), ..caller.clone() },
        Caller { lineage: None, ..caller.clone() },
        Caller { lineage: Some(hyperion_vault_raft::LineageId([7; 16])), ..caller.clone() },
    ];
    let attempt = async || {
        for caller in &misaddressed {
            for call in frames::hostile_calls(caller, &callee, &create_role(ROLE)) {
                let response = member.call(fixture.port(leader), &call).await.unwrap();
                let rejected = matches!(frames::read::<Anything>(&response), RpcResult::Rejected(_));
                assert!(rejected, "{}: {response:02x?}", call.name);
            }
        }
    };
    fixture.repeat_until_loaded(attempt).await;
    let harmless = Call::new("ChangeMembers", &caller, MemberChange::Promote { node_id: 99 });
    record_call(&fixture, &member, leader, &harmless).await;
    fixture.end().await;
}
