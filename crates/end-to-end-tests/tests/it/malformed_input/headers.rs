//! Malformed and oversized request headers.

use reqwest::Method;
use serde_json::json;

use super::{assert_healthy, request, round_trip, send};
use crate::vault::{ADMIN, Vault};

/// Builds a raw `GET /v1/secrets` with `headers` and no default token.
fn list_with(headers: &[&[u8]]) -> Vec<u8> {
    let mut bytes = b"GET /v1/secrets HTTP/1.1\r\nHost: vault\r\nConnection: close\r\n".to_vec();
    for header in headers {
        bytes.extend_from_slice(header);
        bytes.extend_from_slice(b"\r\n");
    }
    [&bytes, &b"\r\n"[..]].concat()
}

#[tokio::test]
async fn rejects_malformed_authorization() {
    let vault = Vault::start(&[]);
    let right = format!("Authorization: Bearer {ADMIN}");
    let right = right.as_bytes();
    assert_eq!(round_trip(&vault, &list_with(&[right])).await.status, 200);
    assert_eq!(round_trip(&vault, &list_with(&[right, right])).await.status, 200);
    let joined = format!("Authorization: Bearer {ADMIN}, Bearer {ADMIN}");
    let more = format!("Authorization: Bearer {ADMIN} CANARY");
    let less = format!("Authorization: Bearer {}", &ADMIN[..ADMIN.len() - 1]);
    let other = format!("Authorization: Basic {ADMIN}");
    let bare = format!("Authorization: {ADMIN}");
    let long = format!("Authorization: Bearer {}", "CANARY".repeat(9_000));
    for headers in [
        &[][..],
        &[right, b"Authorization: Bearer CANARY"],
        &[b"Authorization: Bearer CANARY", right],
        &[joined.as_bytes()],
        &[more.as_bytes()],
        &[less.as_bytes()],
        &[other.as_bytes()],
        &[bare.as_bytes()],
        &[long.as_bytes()],
        &[b"Authorization:"],
        &[b"Authorization: Bearer"],
        &[b"Authorization: Bearer  "],
        &[b"Authorization: Bearer CANARY\xff\xfe"],
        &[b"Authorization: \xffBearer CANARY"],
        &[b"Proxy-Authorization: Bearer CANARY"],
    ] {
        let response = round_trip(&vault, &list_with(headers)).await;
        response.assert_rejected(
            401,
            &format!("{:?}", headers.iter().map(|h| String::from_utf8_lossy(h)).collect::<Vec<_>>()),
        );
        assert!(response.head.to_lowercase().contains("www-authenticate: bearer"), "{response:?}");
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn limits_header_size() {
    let vault = Vault::start(&[]);
    let right = format!("Authorization: Bearer {ADMIN}");
    let one = format!("X-Filler: {}", "CANARY".repeat(10_000));
    let many: Vec<String> =
        (0..60).map(|number| format!("X-Filler-{number}: {}", "CANARY".repeat(160))).collect();
    let many: Vec<&[u8]> = many.iter().map(String::as_bytes).chain([right.as_bytes()]).collect();
    for headers in [&[right.as_bytes(), one.as_bytes()][..], &many] {
        let response = round_trip(&vault, &list_with(headers)).await;
        assert_eq!((response.status, response.body.as_str()), (200, "[]"));
    }
    let too_long = format!("X-Filler: {}", "CANARY".repeat(12_000));
    let too_many = vec![&b"X-Filler: CANARY"[..]; 1_000];
    for headers in [&[right.as_bytes(), too_long.as_bytes()][..], &too_many] {
        let response = round_trip(&vault, &list_with(headers)).await;
        assert_eq!(response.status, 431);
        response.assert_no_leak("too much of headers");
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn rejects_malformed_headers() {
    let vault = Vault::start(&[]);
    for header in [
        &b"CANARY"[..],
        b"X CANARY: y",
        b"X-CANARY : y",
        b": CANARY",
        b"X: y\r\n folded CANARY",
        b"X: CANARY\x00",
        b"X: CANARY\x1b[2J",
        b"X\xff: CANARY",
    ] {
        let response = round_trip(&vault, &list_with(&[header])).await;
        response.assert_no_leak(&String::from_utf8_lossy(header));
        assert_eq!(response.status, 400, "{:?}", String::from_utf8_lossy(header));
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn validates_if_match_syntax() {
    let vault = Vault::start(&[]);
    let create = json!({"name": "a", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", create, 201).await;
    let change = |headers: &[&str]| {
        let headers = [&["Content-Type: application/json"], headers].concat();
        request("PUT", b"/v1/secrets/a", &headers, br#"{"description": "d"}"#)
    };
    for form in ["1", "\"1", "1\"", "\"1 \"", "", "'1'", "CANARY", "*, \"1\""] {
        round_trip(&vault, &change(&[&format!("If-Match: {form}")])).await.assert_rejected(400, form);
    }
    for other in
        ["\"0\"", "\"2\", \"3\"", "W/\"1\"", "\"\"", "\"+1\"", "\"CANARY\"", "\"18446744073709551616\""]
    {
        round_trip(&vault, &change(&[&format!("If-Match: {other}")])).await.assert_rejected(412, other);
    }
    for headers in [&["If-Match:   \"1\"  "][..], &["If-Match: \"2\"", "If-Match: \"1\""], &["If-Match: *"]] {
        let response = round_trip(&vault, &change(headers)).await;
        assert_eq!(response.status, 200, "{response:?}");
        assert!(response.head.contains("etag: \"1-"), "{response:?}");
    }
    assert_healthy(&vault).await;
}

/// Headers must not allow log injection.
#[tokio::test]
async fn headers_are_not_logged() {
    let vault = Vault::start(&[("VAULT_LOG", "debug")]);
    let headers = [
        "User-Agent: CANARY",
        "X-Request-Id: CANARY",
        "X-Forwarded-For: CANARY",
        "Cookie: CANARY",
        "Referer: CANARY",
        "Traceparent: CANARY",
    ];
    let response = send(&vault, &request("GET", b"/v1/secrets/none", &headers, b"")).await;
    assert!(!String::from_utf8_lossy(&response).contains("CANARY"));
    assert_healthy(&vault).await;
    assert!(!std::fs::read_to_string(vault.audit_path()).unwrap().contains("CANARY"));
}
