//! Migrates generated configurations, logs in as everyone on both sides, and compares the outcome with the report.

mod team;

use std::collections::BTreeSet;
use std::path::PathBuf;

use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::tools;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use self::team::{CREDENTIAL, Login, SECRETS, Team};
use super::source::{READ_ONLY, Source};
use super::{Servers, paths};
use crate::test_env;
use crate::vault::Vault;

/// What a login is observed to allow.
#[derive(Debug, Default, PartialEq)]
struct Outcome {
    allowed: BTreeSet<String>,
    token_type: Value,
    /// The first TTL, and the longest after a renewal, in minutes.
    lifetimes: [u64; 2],
}

/// One round of the soak test below, followed by reruns.
#[tokio::test]
async fn report_names_every_difference_from_openbao() {
    let servers = compare(OpenBao::program(), test_env::seed()).await;
    let report = servers.migrate(&["--accept-rights=auth/userpass/users/mfa", "--overwrite=identity/*"], 1);
    assert!(!paths(&report, "rights").contains(&"auth/userpass/users/mfa"), "{report}");
    servers.read("auth/userpass/users/mfa").await;

    servers.source.delete("auth/userpass/users/member").await;
    let wider = json!({"policy": r#"path "secret/*" { capabilities = ["read"] }"#});
    servers.post("sys/policies/acl/project", wider, 200).await;
    let report = servers.migrate(&["--dry-run"], 1);
    for path in ["auth/userpass/users/member", "auth/gitlab/role/job"] {
        assert!(paths(&report, "rights").contains(&path), "{path}: {report}");
    }
}

#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn report_names_every_difference_for_many_seeds() {
    let first = test_env::seed();
    for round in 0..test_env::rounds(10) {
        for program in [tools::installed("programs").join("bin/vault"), OpenBao::program()] {
            compare(program, first.wrapping_add(round)).await;
        }
    }
}

#[expect(clippy::print_stdout, reason = "the seed reproduces a failure")]
async fn compare(program: PathBuf, seed: u64) -> Servers {
    println!("seed {seed} on {}", program.display());
    let source = Source::start(program);
    // Many logins are meant to fail.
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_AUTH_MAX_FAILURES", "100")]);
    let servers = Servers { token: source.token("migration", READ_ONLY).await, source, vault };
    let logins = Team::generate(&servers.source, seed).await;
    // Some logins name this policy, which the source lacks.
    servers
        .post("sys/policies/acl/absent", json!({"policy": r#"path "*" { capabilities = ["read"] }"#}), 204)
        .await;
    let (preview, report) = (servers.migrate(&["--dry-run"], 1), servers.migrate(&[], 1));
    let named = BTreeSet::from_iter(paths(&report, "rights"));
    assert_eq!(BTreeSet::from_iter(paths(&preview, "rights")), named, "{preview}\n{report}");
    for login in &logins {
        let (role, is_named) = (&login.role, named.contains(login.role.as_str()));
        set_credential(&servers, role).await;
        let before = observe(login, |method, path| servers.source.anonymous(method, path)).await;
        let after =
            observe(login, |method, path| servers.vault.request(method, &format!("/v1/{path}"))).await;
        let context = format!("{role}: {before:?} became {after:?}\n{report}");
        assert!(before == after || is_named, "unreported difference for {context}");
        let lives_longer = after.lifetimes.iter().zip(before.lifetimes).any(|(new, old)| *new > old);
        assert!(after.allowed.is_subset(&before.allowed) && !lives_longer, "gain for {context}");
        assert!(
            !login.must_be_equal || (!is_named && !after.allowed.is_empty()),
            "needless refusal of {context}"
        );
    }
    println!(
        "{} logins, {} named in the report",
        logins.len(),
        logins.iter().filter(|login| named.contains(login.role.as_str())).count()
    );
    servers
}

async fn set_credential(servers: &Servers, role: &str) {
    if servers.vault.admin(Method::GET, &format!("/v1/{role}")).send().await.unwrap().status() == 404 {
        return;
    }
    if role.starts_with("auth/userpass/") {
        servers.post(&format!("{role}/password"), json!({"password": CREDENTIAL}), 204).await;
    } else if role.starts_with("auth/approle/") {
        servers.post(&format!("{role}/custom-secret-id"), json!({"secret_id": CREDENTIAL}), 200).await;
    }
}

async fn observe(login: &Login, request: impl Fn(Method, &str) -> RequestBuilder) -> Outcome {
    let auth = async |request: RequestBuilder| {
        let response = request.send().await.unwrap();
        assert_ne!(response.status(), 429, "a lockout would hide a difference");
        response.json::<Value>().await.unwrap()["auth"].take()
    };
    let issued = auth(request(Method::POST, &login.path).json(&login.body)).await;
    let Some(token) = issued["client_token"].as_str().filter(|token| !token.is_empty()) else {
        return Outcome::default();
    };
    let mut allowed = BTreeSet::new();
    for (method, name) in SECRETS.iter().flat_map(|name| [(Method::GET, name), (Method::DELETE, name)]) {
        let label = format!("{method} {name}");
        let status =
            request(method, &format!("secret/data/{name}")).bearer_auth(token).send().await.unwrap().status();
        // OpenBao refuses with 400 if a template has a value that it forbids.
        assert!(matches!(status.as_u16(), 204 | 400 | 403 | 404), "{label}: {status}");
        allowed.extend(matches!(status.as_u16(), 204 | 404).then_some(label));
    }
    let renewal = request(Method::POST, "auth/token/renew-self")
        .bearer_auth(token)
        .json(&json!({"increment": "9000h"}));
    let lifetimes =
        [&issued, &auth(renewal).await].map(|auth| auth["lease_duration"].as_u64().unwrap_or(0).div_ceil(60));
    Outcome { allowed, token_type: issued["token_type"].clone(), lifetimes }
}

/// Regression: a wider right to list was only a remark, and the run succeeded.
#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn a_wider_right_to_list_fails_the_run() {
    let source = Source::start(tools::installed("programs").join("bin/vault"));
    source.put("secret/data/team/key", "listed").await;
    for (name, path, capability) in [("narrow", "team/*", "list"), ("wide", "*", "read")] {
        let policy = format!("path \"secret/metadata/{path}\" {{ capabilities = [\"{capability}\"] }}");
        source.post(&format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }
    source.post("sys/auth/userpass", json!({"type": "userpass"})).await;
    let user = json!({"password": CREDENTIAL, "token_policies": "narrow,wide"});
    source.post("auth/userpass/users/ada", user.clone()).await;
    let token = source.post("auth/userpass/login/ada", user).await["auth"]["client_token"].take();
    let listing = source.anonymous(Method::GET, "secret/metadata/team/?list=true");
    assert_eq!(listing.bearer_auth(token.as_str().unwrap()).send().await.unwrap().status(), 403);

    let servers = Servers::start(source).await;
    assert_eq!(paths(&servers.migrate(&[], 1), "rights"), ["auth/userpass/users/ada"]);
    servers.migrate(&["--accept-rights=auth/userpass/users/ada"], 0);
}
