//! Binding the listen address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hyperion_vault_http::listen::{Listen, bind};
use tokio::net::TcpStream;

#[tokio::test]
async fn reports_port_in_use() {
    let listen = |port| Listen::Address { host: "127.0.0.1".into(), port };
    let first = bind(&listen(0)).await.unwrap();
    let port = first.local_addr().unwrap().port();
    assert_eq!(
        bind(&listen(port)).await.unwrap_err().to_string(),
        format!("can't listen on 127.0.0.1:{port}: the port is in use by another process")
    );
}

#[tokio::test]
async fn reports_port_in_use_on_wildcard_address() {
    let first = bind(&Listen::EveryInterface { port: 0 }).await.unwrap();
    let port = first.local_addr().unwrap().port();
    let error = bind(&Listen::EveryInterface { port }).await.unwrap_err();
    assert!(error.to_string().ends_with("the port is in use by another process"), "{error}");
}

#[tokio::test]
async fn reports_nonlocal_address() {
    // TEST-NET-1 is reserved for documentation (RFC 5737).
    let listen = Listen::Address { host: "192.0.2.1".into(), port: 0 };
    assert_eq!(
        bind(&listen).await.unwrap_err().to_string(),
        "can't listen on 192.0.2.1:0: the address is not assigned to a local interface"
    );
}

#[tokio::test]
async fn wildcard_address_is_dual_stack() {
    let listener = bind(&Listen::EveryInterface { port: 0 }).await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut loopbacks = vec![IpAddr::V4(Ipv4Addr::LOCALHOST)];
    if address.is_ipv6() {
        loopbacks.push(IpAddr::V6(Ipv6Addr::LOCALHOST));
    }
    for loopback in loopbacks {
        TcpStream::connect((loopback, address.port())).await.unwrap();
    }
}
