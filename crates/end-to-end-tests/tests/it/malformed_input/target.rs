//! Malformed paths and query strings.

use super::{RawResponse, assert_healthy, request, round_trip};
use crate::vault::Vault;

async fn get(vault: &Vault, target: &str) -> RawResponse {
    round_trip(vault, &request("GET", target.as_bytes(), &[], b"")).await
}

/// Invalid names and the expected status: 400, or 404 if the name is not valid UTF-8.
const INVALID_NAMES: [(&str, u16); 17] = [
    ("%00", 400),
    ("CANARY%00", 400),
    ("..", 400),
    ("%2e%2e", 400),
    ("%2E", 400),
    ("../CANARY", 400),
    ("a/../CANARY", 400),
    ("a/%2e%2e/CANARY", 400),
    ("%2e%2e%2fCANARY", 400),
    ("a//CANARY", 400),
    ("%2FCANARY", 400),
    ("CANARY%2F", 400),
    ("CANARY/", 400),
    ("CANARY%0d%0aSet-Cookie:x", 400),
    ("CANARY%ff", 404),
    ("CANARY%C0%AE%C0%AE", 404),
    ("CANARY%ED%A0%80", 404),
];

/// Names that are valid for secrets but not for roles or tokens.
const SECRET_ONLY_NAMES: [&str; 9] = [
    "%252e%252e",
    "a%252FCANARY",
    "CANARY%20x",
    "CANARY+x",
    "CANARY%zz",
    "CANARY%",
    "CANARY;x=y",
    "CANARY%F0%9F%92%A9",
    "CANARY%E2%80%AE",
];

#[tokio::test]
async fn rejects_invalid_names_in_path() {
    let vault = Vault::start(&[]);
    for name in SECRET_ONLY_NAMES {
        for (path, status) in [("secrets", 404), ("versions", 404), ("roles", 400)] {
            let path = format!("/v1/{path}/{name}");
            get(&vault, &path).await.assert_rejected(status, &path);
        }
    }
    let long = [("x".repeat(513), 400), ("CANARY/".repeat(2_000), 400), ("%41".repeat(5_000), 400)];
    let hostile = INVALID_NAMES.iter().map(|(name, status)| ((*name).to_owned(), *status)).chain(long);
    for (name, status) in hostile {
        for (method, path) in [
            ("GET", format!("/v1/secrets/{name}")),
            ("DELETE", format!("/v1/secrets/{name}")),
            ("POST", format!("/v1/secrets/{name}/rotate")),
            ("GET", format!("/v1/versions/{name}")),
        ] {
            let response = round_trip(&vault, &request(method, path.as_bytes(), &[], b"")).await;
            response.assert_rejected(status, &format!("{method} {path}"));
        }
        // These routes take one path segment, so an unescaped slash matches no route.
        let status = if name.contains('/') { 404 } else { status };
        for (method, path) in [
            ("GET", format!("/v1/roles/{name}")),
            ("DELETE", format!("/v1/roles/{name}")),
            ("DELETE", format!("/v1/tokens/{name}")),
            ("DELETE", format!("/v1/admin/lockouts/{name}")),
        ] {
            let response = round_trip(&vault, &request(method, path.as_bytes(), &[], b"")).await;
            response.assert_rejected(status, &format!("{method} {path}"));
        }
    }
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn rejects_lookalike_paths() {
    let vault = Vault::start(&[]);
    for target in [
        "//v1/secrets",
        "/v1//secrets",
        "/v1/./secrets",
        "/v1/../v1/secrets",
        "/V1/secrets",
        "/v1/secrets/",
        "/v1/secrets%3Flimit=1",
        "/v1/secrets;CANARY",
        "/v1%2Fsecrets",
        "/%76%31/secrets",
        "/v1/secrets%00",
        "/healthz/",
        "/healthz/../v1/secrets",
        "/metrics/CANARY",
        "/v1/roles/",
        "/CANARY",
    ] {
        get(&vault, target).await.assert_rejected(404, target);
    }
    for (method, target, status) in [
        ("OPTIONS", "*", 404),
        ("CONNECT", "vault:443", 404),
        ("GETT", "/CANARY", 404),
        ("get", "/v1/secrets", 405),
        ("TRACE", "/v1/secrets", 405),
        ("PATCH", "/v1/roles/CANARY", 405),
    ] {
        let response = round_trip(&vault, &request(method, target.as_bytes(), &[], b"")).await;
        response.assert_rejected(status, &format!("{method} {target}"));
    }
    // The absolute form (RFC 9112 §3.2.2) routes to the same path.
    assert_eq!(get(&vault, "http://elsewhere/v1/secrets").await.status, 200);
    assert_healthy(&vault).await;
}

#[tokio::test]
async fn validates_query_parameters() {
    let vault = Vault::start(&[]);
    let many = format!("/v1/secrets?{}", "prefix=CANARY&".repeat(500));
    for target in [
        "/v1/secrets?CANARY",
        "/v1/secrets?CANARY=1",
        "/v1/secrets?prefix=a&prefix=CANARY",
        "/v1/secrets?%70refix=a",
        "/v1/secrets?Prefix=a",
        "/v1/secrets?prefix=CANARY%ff",
        "/v1/secrets?prefix%00=a",
        "/v1/secrets?limit=0",
        "/v1/secrets?limit=-1",
        "/v1/secrets?limit=+1",
        "/v1/secrets?limit=1e3",
        "/v1/secrets?limit=10001",
        "/v1/secrets?limit=99999999999999999999",
        "/v1/secrets?limit=",
        "/v1/secrets?limit",
        "/v1/secrets?limit=1;prefix=CANARY",
        "/v1/secrets?=CANARY",
        "/v1/secrets?limit=%31%00",
        &many,
        "/v1/secrets/a?version=CANARY",
        "/v1/secrets/a?version=",
        "/v1/secrets/a?version=1&version=1",
        "/v1/secrets/a?version=0x1",
        "/v1/secrets/a?version=18446744073709551616",
        "/v1/secrets/a?CANARY=1",
        "/v1/versions/a?CANARY=1",
        "/v1/roles?CANARY=1",
        "/v1/tokens?CANARY",
        "/v1/admin/lockouts?CANARY",
        "/metrics?CANARY",
        "/v1/admin/audit?CANARY=1",
        "/v1/admin/audit?from=CANARY",
        "/v1/admin/audit?limit=0",
        "/v1/admin/audit?before=-1",
        "/v1/admin/audit?action=CANARY",
        "/v1/admin/audit?outcome=CANARY",
    ] {
        get(&vault, target).await.assert_rejected(400, target);
    }
    for target in [
        "/v1/secrets?",
        "/v1/secrets?&&&",
        "/v1/secrets?prefix",
        "/v1/secrets?prefix=%00",
        "/v1/secrets?after=%F4%8F%BF%BF",
        "/v1/secrets?prefix=a&after=zzz",
        "/v1/secrets?prefix=z&after=a",
        "/v1/secrets?prefix=%F4%8F%BF%BF&after=a",
        "/v1/secrets?limit=10000",
        "/v1/secrets?limit=0001",
    ] {
        let response = get(&vault, target).await;
        assert_eq!((response.status, response.body.as_str()), (200, "[]"), "{target}: {response:?}");
    }
    for target in ["/v1/secrets/a?version=0", "/v1/secrets/a?version=18446744073709551615"] {
        get(&vault, target).await.assert_rejected(404, target);
    }
    assert_healthy(&vault).await;
}

/// The HTTP layer rejects these before routing, so the response need not be JSON.
#[tokio::test]
async fn malformed_request_line_closes_connection() {
    let vault = Vault::start(&[]);
    let long = format!("/v1/secrets/{}", "CANARY".repeat(20_000));
    for (target, statuses) in [
        (&b"/v1/secrets/\xff"[..], &[400, 404][..]),
        (b"/v1/secrets/\x00", &[400]),
        (b"/v1/secrets/a b", &[400]),
        (b"", &[400]),
        (b"CANARY", &[400, 404]),
        (long.as_bytes(), &[414, 431]),
    ] {
        let response = round_trip(&vault, &request("GET", target, &[], b"")).await;
        response.assert_no_leak(&format!("{target:?}"));
        assert!(statuses.contains(&response.status), "{response:?}");
    }
    assert_healthy(&vault).await;
}
