//! Untrusted peers on the Raft port must not change the cluster, and may use only bounded memory and time.

mod dialler;
mod fixture;
mod flood;
mod frames;
mod replay;

use std::net::SocketAddr;
use std::sync::Arc;

use base64::engine::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dialler::{Dialler, IO_TIMEOUT, call_over, connect_tcp};
use fixture::LoadedCluster;
use frames::{Anything, Call, Caller, Heartbeat, Rejection, RpcResult};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::CreateRole;
use hyperion_vault_crypto::MasterKey;
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_platform::SystemClock;
use hyperion_vault_raft::Boot;
use hyperion_vault_raft::tls::ClusterSecret;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::test_env;
use crate::vault::MASTER_KEY;

/// A node ID that is not in the cluster.
const OUTSIDER: u64 = 9;
const CALLS: [&str; 9] = [
    "Beat",
    "Vote",
    "PreVote",
    "Append",
    "Snapshot",
    "TransferLeader",
    "Propose",
    "ReadIndex",
    "ChangeMembers",
];
const HTTP_1: &[u8] = b"GET /v1/secrets HTTP/1.1\r\nHost: vault\r\n\r\n";

/// `VAULT_TEST_LONG=1` makes more attempts, to detect smaller leaks.
fn tries() -> usize {
    if test_env::long() { 200 } else { 60 }
}

/// The cluster secret that nodes derive from the local master key.
fn secret() -> ClusterSecret {
    let key = STANDARD.decode(MASTER_KEY).unwrap();
    ClusterSecret::from_bytes(MasterKey::from_bytes(&key.try_into().unwrap()).cluster_secret())
}

/// Returns a dialler with a valid certificate for node `id`.
fn dialler_for(id: u64) -> Dialler {
    Dialler::with_certificate(&secret(), id, Arc::new(SystemClock))
}

fn last_week() -> Arc<MockClock> {
    const WEEK_MS: u64 = 7 * 24 * 3_600 * 1_000;
    MockClock::at(SystemClock.now().as_unix_ms() - WEEK_MS)
}

/// Returns a caller that has not joined a cluster.
fn newcomer(from: u64, to: u64) -> Caller {
    Caller { lineage: None, from, boot: Boot { disk_id: [9; 16], count: 1, nonce: 9 }, to, to_boot: None }
}

/// Requests a heartbeat, which needs only a valid certificate.
async fn fetch_heartbeat(fixture: &LoadedCluster, id: u64) -> Heartbeat {
    let peer = newcomer(OUTSIDER, id);
    let response = dialler_for(OUTSIDER).call(fixture.port(id), &frames::heartbeat(&peer)).await.unwrap();
    match frames::read::<Heartbeat>(&response) {
        RpcResult::Completed(heartbeat) => heartbeat,
        RpcResult::Rejected(rejection) => panic!("{rejection:?}"),
    }
}

/// Returns a caller that has the correct lineage and boot of the callee.
fn forged_caller(from: u64, callee: &Heartbeat) -> Caller {
    let (lineage, to_boot) = (callee.lineage, Some(callee.boot));
    Caller { lineage, to_boot, ..newcomer(from, callee.node_id) }
}

/// Encodes a command whose effect is easy to detect.
fn create_role(name: &str) -> Vec<u8> {
    let (name, rules) = (RoleName::parse(name).unwrap(), Vec::new());
    let role = CreateRole { name, description: None, is_admin: true, rules, mac: None };
    minicbor::to_vec(Command::CreateRole(role)).unwrap()
}

/// Sends `bytes`, asserts that the node closes the connection, and returns the response.
async fn send_and_expect_close(mut stream: impl AsyncRead + AsyncWrite + Unpin, bytes: &[u8]) -> Vec<u8> {
    let mut response = Vec::new();
    let exchange = async {
        // The node may close the connection during the write.
        let _ = stream.write_all(bytes).await;
        let _ = stream.flush().await;
        let _ = stream.read_to_end(&mut response).await;
    };
    assert!(
        timeout(IO_TIMEOUT, exchange).await.is_ok(),
        "still open after {:02x?}",
        &bytes[..bytes.len().min(40)]
    );
    response
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_peer_without_valid_certificate() {
    let fixture = LoadedCluster::begin().await;
    let targets = fixture.leader_and_follower();
    let beat_to = |id| frames::heartbeat(&newcomer(OUTSIDER, id));
    let other_cluster = ClusterSecret::from_text(b"the secret of another cluster").unwrap();
    for (description, peer) in [
        ("no certificate", Dialler::without_certificate()),
        ("another cluster's", Dialler::with_certificate(&other_cluster, targets[1], Arc::new(SystemClock))),
        ("expired", Dialler::with_certificate(&secret(), targets[1], last_week())),
    ] {
        let attempt = async |number| {
            let target = targets[number % 2];
            let response = peer.call(fixture.port(target), &beat_to(target)).await;
            assert!(response.is_err(), "{description}: {response:02x?}");
        };
        fixture.expect_no_leak(description, tries(), attempt).await;
    }
    let plain_http_1 = async |number| {
        let stream = connect_tcp(fixture.port(targets[number % 2])).await.unwrap();
        let response = send_and_expect_close(stream, HTTP_1).await;
        assert!(!response.starts_with(b"HTTP"), "{response:02x?}");
    };
    fixture.expect_no_leak("plain HTTP/1", tries(), plain_http_1).await;
    let plain_http_2 = async |number| {
        let target = targets[number % 2];
        let response = call_over(connect_tcp(fixture.port(target)).await.unwrap(), &beat_to(target)).await;
        assert!(response.is_err(), "{response:02x?}");
    };
    fixture.expect_no_leak("plain HTTP/2", tries(), plain_http_2).await;
    fixture.end().await;
}

/// Sends every privileged RPC and asserts that each is rejected with `expected`.
async fn expect_rejections(
    peer: &Dialler,
    port: SocketAddr,
    (caller, callee): (&Caller, &Heartbeat),
    expected: &Rejection,
) {
    for call in frames::hostile_calls(caller, callee, &create_role("planted")) {
        let response = peer.call(port, &call).await.unwrap();
        let response = frames::read::<Anything>(&response);
        assert_eq!(response, RpcResult::Rejected(expected.clone()), "{}", call.name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_impersonation() {
    let fixture = LoadedCluster::begin().await;
    let [leader, follower] = fixture.leader_and_follower();
    let third = fixture.cluster.others(&[leader, follower])[0];
    for (target, owner, claimed) in [(leader, follower, third), (follower, third, leader)] {
        let (peer, port) = (dialler_for(owner), fixture.port(target));
        let callee = fetch_heartbeat(&fixture, target).await;
        // Even the correct boot ID of the impersonated node must not help.
        let boot = fetch_heartbeat(&fixture, claimed).await.boot;
        let caller = Caller { boot, ..forged_caller(claimed, &callee) };
        let rejection = Rejection::Certificate(claimed);
        let attempt = async |_| {
            let heartbeat = peer.call(port, &frames::heartbeat(&caller)).await.unwrap();
            assert_eq!(frames::read::<Anything>(&heartbeat), RpcResult::Rejected(rejection.clone()));
            expect_rejections(&peer, port, (&caller, &callee), &rejection).await;
        };
        fixture.expect_no_leak("impersonation", tries() / 6, attempt).await;
    }
    fixture.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_member_can_only_request_heartbeats() {
    let fixture = LoadedCluster::begin().await;
    for target in fixture.leader_and_follower() {
        let callee = fetch_heartbeat(&fixture, target).await;
        let caller = forged_caller(OUTSIDER, &callee);
        let (peer, rejection) = (dialler_for(OUTSIDER), Rejection::NotAMember(OUTSIDER));
        let attempt = async |_| {
            expect_rejections(&peer, fixture.port(target), (&caller, &callee), &rejection).await;
        };
        fixture.expect_no_leak("non-member", tries() / 6, attempt).await;
    }
    fixture.end().await;
}

/// Returns malformed request bodies with their descriptions.
fn garbage() -> Vec<(&'static str, Bytes)> {
    let mut noise = vec![0; 5_000];
    fastrand::fill(&mut noise);
    let call = frames::frame((newcomer(OUTSIDER, 1), [0_u8; 0]));
    let mut other_format = call.clone();
    other_format[0] = 2;
    vec![
        ("nothing", Bytes::new()),
        ("an empty message", frames::grpc(&[b""])),
        ("a message of noise", frames::grpc(&[&noise])),
        ("a frame of noise", frames::grpc(&[&[&[1], &noise[..]].concat()])),
        ("a frame cut short", frames::grpc(&[&call[..call.len() / 2]])),
        ("a frame and more", frames::grpc(&[&[&call[..], &noise[..]].concat()])),
        ("a frame of another format", frames::grpc(&[&other_format])),
        ("an array of 2^60 items", frames::grpc(&[&[1, 0x9b, 0x10, 0, 0, 0, 0, 0, 0, 0]])),
        ("a message of 4 GiB", Bytes::from_static(&[0, 0xff, 0xff, 0xff, 0xff, 1, 0x82])),
        ("a compressed message", Bytes::from_static(&[1, 0, 0, 0, 1, 0])),
        ("noise", noise.into()),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_malformed_frames() {
    let fixture = LoadedCluster::begin().await;
    let targets = fixture.leader_and_follower();
    // Use a member's certificate, which is the worst case.
    let peer = dialler_for(targets[1]);
    let attempt = async |number: usize| {
        let port = fixture.port(targets[number % 2]);
        let name = CALLS[number % CALLS.len()];
        for (description, body) in garbage() {
            let response = peer.call(port, &Call { name, body }).await.unwrap();
            let rejected = matches!(
                frames::read::<Anything>(&response),
                RpcResult::Rejected(Rejection::Malformed(_) | Rejection::Certificate(_))
            );
            assert!(rejected, "{name}, {description}: {response:02x?}");
        }
        let unknown = Call { name: "Unseal", body: frames::grpc(&[b"x"]) };
        assert_eq!(peer.call(port, &unknown).await.unwrap(), Bytes::new());
        for bytes in [HTTP_1, &[0xff; 40_000], &[0; 40_000]] {
            send_and_expect_close(peer.connect(port).await.unwrap(), bytes).await;
        }
    };
    fixture.expect_no_leak("garbage", tries() / 6, attempt).await;
    fixture.end().await;
}
