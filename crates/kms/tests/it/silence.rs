//! Providers give up connections that have fallen silent, as they do after the failover of a NAT gateway.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::openbao::{KEYS, OpenBao, ROOT_TOKEN};
use hyperion_vault_kms::{KeyProvider, TransitAddress, TransitConfig, TransitProvider};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::aws_regions::provider_at;
use crate::emulator::{ALL_OPERATIONS, Emulator, REGION};
use crate::fixture::entropy;
use crate::transit;

/// Forwards connections until it forgets them. They then stay open and carry nothing.
struct Gateway {
    url: String,
    forget: Arc<Notify>,
    connections: Arc<AtomicUsize>,
}

impl Gateway {
    async fn before(url: &str) -> Gateway {
        let (origin, port) = url.rsplit_once(':').unwrap();
        let port: u16 = port.parse().unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let gateway = Gateway {
            url: format!("{origin}:{}", listener.local_addr().unwrap().port()),
            forget: Arc::default(),
            connections: Arc::default(),
        };
        let forget = Arc::clone(&gateway.forget);
        let connections = Arc::clone(&gateway.connections);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                connections.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(forward(client, port, Arc::clone(&forget)));
            }
        });
        gateway
    }
}

async fn forward(mut client: TcpStream, port: u16, forget: Arc<Notify>) {
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
    tokio::select! {
        _ = copy_bidirectional(&mut client, &mut server) => {}
        () = forget.notified() => std::future::pending().await,
    }
}

/// Regression test: each call tried one more dead connection, so reads failed for minutes.
async fn recovers_after_one_silent_call(keys: impl KeyProvider, gateway: &Gateway) {
    assert!(join_all((0..8).map(|_| keys.health())).await.iter().all(Result::is_ok));
    assert!(gateway.connections.load(Ordering::Relaxed) > 1);
    gateway.forget.notify_waiters();
    tokio::task::yield_now().await;
    assert!(timeout(Duration::from_millis(600), keys.health()).await.is_err());
    assert_eq!(timeout(Duration::from_secs(20), keys.health()).await, Ok(Ok(())));
}

#[tokio::test]
async fn aws_opens_new_connections() {
    let emulator = Emulator::start();
    emulator.stall(ALL_OPERATIONS, Duration::from_millis(100));
    let gateway = Gateway::before(&emulator.endpoint()).await;
    recovers_after_one_silent_call(provider_at(&gateway.url, REGION, &emulator.create_key()), &gateway).await;
}

#[tokio::test]
async fn transit_opens_new_connections() {
    let bao = OpenBao::start();
    let gateway = Gateway::before(&bao.address()).await;
    let address = TransitAddress::parse(&gateway.url).unwrap();
    let config = TransitConfig { address, ..transit::config(&bao, KEYS[0], ROOT_TOKEN) };
    recovers_after_one_silent_call(TransitProvider::new(config, entropy(), MockClock::new()), &gateway).await;
}
