//! Resolution of the client address, with and without trusted proxies.

use hyperion_vault_fixtures::prerequisite::skip;
use reqwest::Method;
use serde_json::{Value, json};

use crate::audit_log::{records, request_records};
use crate::vault::{ADMIN, Vault, expect};

/// Starts a server with one secret, `a`.
async fn vault(settings: &[(&str, &str)]) -> Vault {
    let vault = Vault::start(settings);
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    vault
}

/// Reads `a` with the given `X-Forwarded-For` headers. Returns the status and the audited client address.
async fn read(vault: &Vault, headers: &[&str]) -> (u16, String) {
    let request = vault.request(Method::GET, "/v1/secrets/a");
    let request = headers.iter().fold(request, |request, header| request.header("x-forwarded-for", *header));
    let status = request.send().await.unwrap().status().as_u16();
    let last = request_records(records(vault)).pop().unwrap();
    assert_eq!(last["status"], status);
    (status, last["client"].as_str().unwrap().to_owned())
}

fn seen(status: u16, client: &str) -> (u16, String) {
    (status, client.to_owned())
}

#[tokio::test]
async fn ignores_forwarded_for_by_default() {
    let vault = vault(&[("VAULT_ALLOWED_IPS", "10.0.0.1")]).await;
    assert_eq!(read(&vault, &["10.0.0.1"]).await, seen(403, "127.0.0.1"));
    assert_eq!(read(&vault, &["nonsense"]).await, seen(403, "127.0.0.1"));
}

#[tokio::test]
async fn ignores_forwarded_for_from_untrusted_peer() {
    let settings = [
        ("VAULT_ALLOWED_IPS", "10.0.0.1"),
        ("VAULT_TRUST_PROXY", "true"),
        ("VAULT_TRUSTED_PROXIES", "192.0.2.0/24"),
    ];
    let mut vault = vault(&settings).await;
    assert_eq!(read(&vault, &["10.0.0.1"]).await, seen(403, "127.0.0.1"));
    assert_eq!(read(&vault, &["nonsense"]).await, seen(403, "127.0.0.1"));
    vault.terminate();
    vault.set("VAULT_TRUSTED_PROXIES", "192.0.2.0/24,127.0.0.1");
    vault.resume();
    assert_eq!(read(&vault, &["10.0.0.1"]).await, seen(200, "10.0.0.1"));
}

#[tokio::test]
async fn uses_rightmost_untrusted_hop() {
    let settings = [
        ("VAULT_ALLOWED_IPS", "10.0.0.1,2001:db8::/32"),
        ("VAULT_TRUST_PROXY", "true"),
        ("VAULT_TRUSTED_PROXIES", "127.0.0.1,192.0.2.0/24"),
    ];
    let vault = vault(&settings).await;
    for (headers, status, client) in [
        (&["10.0.0.1"][..], 200, "10.0.0.1"),
        (&["10.0.0.1, 192.0.2.9"], 200, "10.0.0.1"),
        // The client's own proxy hides the original address.
        (&["unknown, 10.0.0.1"], 200, "10.0.0.1"),
        (&["10.0.0.1", "192.0.2.9, 192.0.2.8"], 200, "10.0.0.1"),
        // Entries left of the first untrusted hop can be spoofed.
        (&["10.0.0.1, 198.51.100.1"], 403, "198.51.100.1"),
        (&["10.0.0.1, 198.51.100.1, 192.0.2.9"], 403, "198.51.100.1"),
        (&["10.0.0.1", "198.51.100.1"], 403, "198.51.100.1"),
        (&["::ffff:10.0.0.1"], 200, "10.0.0.1"),
        (&["[2001:db8::1]:443"], 200, "2001:db8::1"),
        (&["192.0.2.7"], 403, "192.0.2.7"),
        (&[], 403, "127.0.0.1"),
    ] {
        assert_eq!(read(&vault, headers).await, seen(status, client), "{headers:?}");
    }
}

#[tokio::test]
async fn uses_rightmost_hop_without_proxy_list() {
    let vault = vault(&[("VAULT_ALLOWED_IPS", "10.0.0.1"), ("VAULT_TRUST_PROXY", "true")]).await;
    assert_eq!(read(&vault, &["10.0.0.1"]).await, seen(200, "10.0.0.1"));
    assert_eq!(read(&vault, &["10.0.0.1, 192.0.2.9"]).await, seen(403, "192.0.2.9"));
}

#[tokio::test]
async fn denies_malformed_forwarded_for() {
    let settings = [("VAULT_TRUST_PROXY", "true"), ("VAULT_TRUSTED_PROXIES", "127.0.0.1")];
    let vault = vault(&settings).await;
    let too_many = ["127.0.0.1"; 65].join(",");
    for header in
        ["", "unknown", "10.0.0.1,", "10.0.0.1, nonsense", "unknown, 127.0.0.1", "10.0.0.256", &too_many]
    {
        assert_eq!(read(&vault, &[header]).await, seen(403, "127.0.0.1"), "{header:?}");
        let as_admin = vault.admin(Method::GET, "/v1/secrets").header("x-forwarded-for", header);
        expect(as_admin, 403).await;
    }
}

/// A dual-stack socket reports an IPv4 client as `::ffff:a.b.c.d`.
#[tokio::test]
async fn normalizes_ipv4_mapped_address() {
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        skip("IPv6 on the loopback interface");
        return;
    }
    let vault = Vault::start(&[("VAULT_API_LISTEN", "[::]:0"), ("VAULT_ALLOWED_IPS", "127.0.0.1")]);
    let port = vault.address().rsplit_once(':').unwrap().1;
    let at = |host: &str, path: &str| format!("http://{host}:{port}{path}");
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    let create = vault.http.post(at("127.0.0.1", "/v1/secrets")).bearer_auth(ADMIN).json(&body);
    expect(create, 201).await;
    for (host, status, client) in [("127.0.0.1", 200, "127.0.0.1"), ("[::1]", 403, "::1")] {
        expect(vault.http.get(at(host, "/v1/secrets/a")), status).await;
        let last = request_records(records(&vault)).pop().unwrap();
        assert_eq!((&last["client"], &last["status"]), (&Value::from(client), &Value::from(status)));
    }
}
