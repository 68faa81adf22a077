//! The query parameters and headers of Vault's API that change what a request means. The differential test compares
//! their statuses with OpenBao.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::audit_log;
use crate::vault::{ADMIN, expect};

impl Api {
    async fn fetch(&self, token: &str, path: &str, status: u16) -> Value {
        self.send(token, "GET", path, Value::Null, status).await
    }

    async fn help(&self, path: &str) -> String {
        self.fetch(ADMIN, &format!("{path}?help=1"), 200).await["help"].as_str().unwrap().to_owned()
    }
}

/// `?help=1` was ignored, so `vault path-help` read secrets and created accounts.
#[tokio::test]
async fn help_performs_nothing_and_is_audited_as_help() {
    let api = Api::start().await;
    api.post(ADMIN, "secret/data/shop", json!({"data": {"key": "the-value"}}), 200).await;
    api.set("auth/approle/role/shop", json!({})).await;
    api.set("sys/mounts/transit", json!({"type": "transit"})).await;
    let stranger = api.auth("auth/token/create", json!({"policies": ["default"]})).await;
    let paths =
        ["secret/data/shop", "auth/approle/role/shop/secret-id", "transit/keys/new", "sys/mounts/transit"];
    let mut asked = Vec::new();
    for path in paths {
        for method in ["GET", "LIST", "SCAN", "PUT", "POST", "PATCH", "DELETE", "HELP"] {
            let target = if method == "HELP" { format!("/v1/{path}") } else { format!("/v1/{path}?help=1") };
            let request =
                api.0.request(method.parse().unwrap(), &target).json(&json!({"data": {"key": "new"}}));
            let request = request.header("x-vault-token", ADMIN).header("x-vault-wrap-ttl", "1m");
            let help = expect(request, 200).await;
            assert!(!help.to_string().contains("the-value"), "{help}");
            assert_eq!(help, api.fetch(token(&stranger), &format!("{path}?help=1"), 200).await);
            asked.extend([json!(path), json!(path)]);
        }
    }
    let records = audit_log::request_records(audit_log::records(&api.0));
    let records = &records[records.len() - asked.len()..];
    assert!(records.iter().all(|record| record["action"] == "api.read" && record["outcome"] == "ok"));
    assert_eq!(Vec::from_iter(records.iter().map(|record| record["name"].clone())), asked);
    assert_eq!(records[1]["actor"], stranger["accessor"]);

    assert_eq!(api.fetch(ADMIN, "secret/data/shop", 200).await["data"]["metadata"]["version"], 1);
    api.fetch(ADMIN, "auth/approle/role/shop/secret-id?list=true", 404).await;
    api.fetch(ADMIN, "transit/keys/new", 404).await;
    api.fetch(ADMIN, "sys/mounts/transit", 200).await;
    // The native API has no help, and refuses the parameter.
    expect(api.0.admin(Method::DELETE, "/v1/secrets/shop?help=1"), 400).await;
    let project = json!({"environments": [{"name": "dev"}]});
    api.0.expect(Method::PUT, "/v1/admin/projects/blog", project, 200).await;
    let token = json!({"name": "web", "access": {"dev": "read"}});
    let refusal = api.0.expect(Method::POST, "/v1/admin/projects/blog/tokens?help=1", token, 400).await;
    assert!(refusal.to_string().contains("have help"), "{refusal}");
}

#[tokio::test]
async fn every_path_in_the_help_of_a_mount_has_its_own_help() {
    let api = Api::start().await;
    let mut mounts =
        ["sys", "identity", "identity/oidc", "secret", "cubbyhole", "auth/token"].map(String::from).to_vec();
    for kind in ["kv", "transit", "totp", "pki", "ssh", "database", "aws"] {
        api.set(&format!("sys/mounts/team/{kind}"), json!({"type": kind})).await;
        mounts.push(format!("team/{kind}"));
    }
    for kind in ["approle", "userpass", "jwt", "ldap", "cert", "kubernetes", "aws"] {
        api.set(&format!("sys/auth/team/{kind}"), json!({"type": kind})).await;
        mounts.push(format!("auth/team/{kind}"));
    }
    for mount in mounts {
        let index = api.help(&format!("{mount}/")).await;
        let lines = index.lines().filter_map(|line| line.strip_prefix("    "));
        let (summaries, patterns): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with(' '));
        assert!(
            !patterns.is_empty()
                && summaries.iter().all(|line| !line.ends_with(": ") && !line.contains(": .")),
            "{index}"
        );
        for pattern in patterns {
            let request = pattern.replace(['{', '}'], "_");
            let help = api.help(&format!("{mount}/{request}")).await;
            assert!(
                help.starts_with(&format!("Request:        {request}\nMatching Route: {pattern}\n")),
                "{help}"
            );
        }
    }
    let keys = api.fetch(ADMIN, "team/transit/keys/a?help=1", 200).await;
    assert!(keys["help"].as_str().unwrap().contains("\n    exportable (boolean"), "{keys}");
    let body =
        &keys["openapi"]["paths"]["/keys/{name}"]["post"]["requestBody"]["content"]["application/json"];
    assert_eq!(body["schema"]["properties"]["exportable"]["type"], "boolean");
    assert!(api.help("auth/team/approle/role/a").await.contains("\n    token_ttl (duration"));
}

#[tokio::test]
async fn options_are_honoured_or_refused() {
    let api = Api::start().await;
    for name in ["app/a", "app/b", "app/c", "app/d/e"] {
        api.post(ADMIN, &format!("secret/data/{name}"), json!({"data": {"key": "value"}}), 200).await;
    }
    for name in ["app/a", "app/d/e"] {
        api.send(ADMIN, "DELETE", &format!("secret/data/{name}"), Value::Null, 204).await;
    }
    for (query, keys) in [
        ("list=true&exclude_deleted=false", json!(["a", "b", "c", "d/"])),
        ("list=true&exclude_deleted=true", json!(["b", "c", "d/"])),
        ("list=true&exclude_deleted=true&limit=1", json!(["b"])),
        ("list=true&exclude_deleted=true&after=b", json!(["c", "d/"])),
        ("scan=true&exclude_deleted=true", json!(["b", "c"])),
    ] {
        assert_eq!(
            api.fetch(ADMIN, &format!("secret/metadata/app?{query}"), 200).await["data"]["keys"],
            keys,
            "{query}"
        );
    }

    let request =
        |method, path: &str| api.0.request(method, &format!("/v1/{path}")).header("x-vault-token", ADMIN);
    let write =
        |query: &str| request(Method::PUT, &format!("secret/data/app/b{query}")).json(&json!({"data": {}}));
    let inline = ("x-vault-inline-auth-path", "auth/userpass/login/ada");
    for (request, status, cause) in [
        (request(Method::GET, "secret/metadata/app?list=true&exclude_deleted=yes"), 400, "true or false"),
        (request(Method::GET, "secret/data/app/b?read_snapshot_id=1"), 400, "loaded snapshots"),
        (write("?recover_snapshot_id=1"), 400, "loaded snapshots"),
        (write("").header("x-vault-recover-snapshot-id", "1"), 400, "loaded snapshots"),
        (write("").header(inline.0, inline.1), 403, "inline authentication"),
    ] {
        let refusal = expect(request, status).await;
        assert!(refusal["errors"][0].as_str().unwrap().contains(cause), "{refusal}");
    }
    assert_eq!(api.fetch(ADMIN, "secret/data/app/b", 200).await["data"]["metadata"]["version"], 1);
    expect(request(Method::GET, "sys/health?scan=true").header(inline.0, inline.1), 200).await;

    // With a warning, `vault list` prints nothing and exits with 0.
    api.set("sys/mounts/team/kv", json!({"type": "kv-v2"})).await;
    for mount in ["secret", "team/kv"] {
        for (path, warns) in
            [("", true), ("database", true), ("data", false), ("detailed-metadata/app", false)]
        {
            let refusal = api.fetch(ADMIN, &format!("{mount}/{path}?list=true"), 404).await;
            assert_eq!(refusal["warnings"].is_array(), warns, "{mount}/{path}: {refusal}");
        }
    }

    let wrapped = request(Method::GET, "secret/data/app/b").header("x-vault-wrap-ttl", "1m");
    let wrapped = expect(wrapped.header("x-vault-wrap-format", "jwt"), 200).await;
    assert!(wrapped["warnings"][0].as_str().unwrap().contains("not a JWT"), "{wrapped}");
    api.post(ADMIN, "sys/wrapping/unwrap", json!({"token": wrapped["wrap_info"]["token"]}), 200).await;
}
