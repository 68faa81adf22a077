//! Requests that capture a vault's contents and each token's permissions without modifying anything.

use reqwest::Method;
use serde_json::{Value, json};

use crate::released::exchange::{Exchange, ReplayClient};

/// An address that one of the tokens is bound to.
pub(super) const BOUND: &str = "10.7.1.2";
/// Longer values are not sent to the verify endpoint.
const VERIFIED_BYTES_MAX: usize = 100;

/// Records the native API, with the permissions of the role tokens named in `tokens`.
pub(super) async fn record_all(vault: &ReplayClient, tokens: impl Iterator<Item = &String>) -> Vec<Exchange> {
    let mut recorded = Vec::new();
    for path in [
        "/v1/secrets",
        "/v1/roles",
        "/v1/tokens",
        "/v1/admin/kms/rewrap/status",
        "/v1/admin/kms/status",
        "/v1/admin/lockouts",
    ] {
        recorded.push(admin(Exchange::get(path)).record(vault).await);
    }
    let secrets = names(&recorded[0].response);
    for name in &secrets {
        record_secret(vault, name, &mut recorded).await;
    }
    for role in names(&recorded[1].response) {
        recorded.push(admin(Exchange::get(format!("/v1/roles/{role}"))).record(vault).await);
    }
    let some: Vec<_> = secrets.iter().filter(|name| !name.ends_with("/large")).take(20).collect();
    let batch = Exchange::new(Method::POST, "/v1/batch/secrets").with(json!({"names": some}));
    recorded.push(admin(batch).record(vault).await);
    for token in tokens {
        for probe in permission_probes(token) {
            recorded.push(probe.record(vault).await);
        }
    }
    recorded
}

fn admin(probe: Exchange) -> Exchange {
    probe.with_token("admin")
}

fn names(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item["name"].as_str().unwrap().to_owned()).collect()
}

async fn record_secret(vault: &ReplayClient, name: &str, recorded: &mut Vec<Exchange>) {
    let path = format!("/v1/secrets/{name}");
    let versions = admin(Exchange::get(format!("/v1/versions/{name}"))).record(vault).await;
    for version in versions.response.as_array().into_iter().flatten() {
        let query = if version["current"] == true {
            String::new()
        } else {
            format!("?version={}", version["version"])
        };
        let read = admin(Exchange::get(path.clone() + &query)).record(vault).await;
        let value = read.response.get("value").or(read.response.get("password"));
        let value = value.unwrap_or_else(|| panic!("{name}: {}", read.status)).clone();
        recorded.push(read);
        if value.as_str().unwrap().len() <= VERIFIED_BYTES_MAX {
            let verify = Exchange::new(Method::POST, format!("{path}/verify")).with(json!({"value": value}));
            recorded.push(admin(verify).record(vault).await);
        }
    }
    recorded.push(versions);
}

/// Probes each action on two secrets. Authorized writes fail for another reason, so nothing changes.
fn permission_probes(token: &str) -> Vec<Exchange> {
    let mut probes = vec![Exchange::get("/v1/roles")];
    for (folder, secret) in [("shop", "shop/api-key"), ("team", "team/edited")] {
        let path = format!("/v1/secrets/{secret}");
        let existing = json!({"name": secret, "kind": "manual", "value": "v"});
        probes.extend([
            Exchange::get(path.clone()),
            Exchange::get(format!("/v1/secrets?prefix={secret}")),
            Exchange::new(Method::POST, "/v1/secrets").with(existing),
            Exchange::new(Method::PUT, path.clone()).with(json!({})),
            Exchange::new(Method::POST, format!("{path}/rotate")),
            Exchange::new(Method::DELETE, format!("/v1/secrets/{folder}/none")),
        ]);
    }
    let from = |address: &'static str| probes.iter().map(move |probe| probe.clone().from(address));
    let recorded: Vec<_> =
        if token == "bound" { probes.iter().cloned().chain(from(BOUND)).collect() } else { probes };
    recorded.into_iter().map(|probe| probe.with_token(token)).collect()
}
