//! The access check agrees with real requests, on every kind of path.

use std::collections::BTreeSet;

use fastrand::Rng;
use reqwest::Method;
use serde_json::{Value, json};

use super::{get, log_in, post, status, texts, user, with_userpass};
use crate::engines::create_token;
use crate::test_env;
use crate::vault::{ADMIN, Vault};

const REQUESTS_PER_ROUND: usize = 4;
const NAMES: [&str; 2] = ["ada", "bob"];
const CAPABILITIES: [&str; 7] = ["create", "read", "update", "patch", "delete", "list", "sudo"];
/// The policy of the first round, which sends every request and gets all three answers.
const CONSTRAINED: &str =
    r#"path "*" { capabilities = ["create", "read", "update", "list"] required_parameters = ["extra"] }"#;
const ALIAS: &str = "{{identity.entity.aliases.userpass.name}}";

/// The request, the question about it, and the body. `@` is a name. If the question has a third word, that path tells
/// whether the write creates or updates.
#[rustfmt::skip]
const REQUESTS: &[(&str, &str, &str)] = &[
    ("GET secret/data/@/x", "read @/x", ""),
    ("GET secret/data/@/x", "read /secret/@/x", ""),
    ("GET secret/metadata/@/x", "read secret/metadata/@/x", ""),
    ("LIST secret/metadata/@", "list /secret/@/", ""),
    ("GET secret/config", "read secret/config", ""),
    ("GET team/kv/subkeys/@/x", "read team/kv/subkeys/@/x", ""),
    ("POST team/kv/data/@/y", "update /team/kv/@/y team/kv/metadata/@/y", r#"{"data": {"a": "b"}}"#),
    ("DELETE team/kv/metadata/@/y", "purge /team/kv/@/y", ""),
    ("POST team/kv/destroy/@/x", "destroy /team/kv/@/x", r#"{"versions": [9]}"#),
    ("GET legacy/@/x", "read legacy/@/x", ""),
    ("POST legacy/@/y", "update /legacy/@/y legacy/@/y", r#"{"a": "b"}"#),
    ("DELETE legacy/@/y", "delete /legacy/@/y", ""),
    ("LIST legacy", "list /legacy", ""),
    ("GET cubbyhole/@", "read /cubbyhole/@", ""),
    ("GET transit/export/encryption-key/@", "read transit/export/encryption-key/@", ""),
    ("POST transit/encrypt/@", "update /transit/encrypt/@ transit/keys/@", r#"{"plaintext": "YQ=="}"#),
    ("POST transit/keys/@-new", "create /transit/keys/@-new", "{}"),
    ("LIST transit/keys", "list /transit/keys", ""),
    ("GET db/creds/@", "read /db/creds/@", ""),
    ("DELETE db/roles/@", "delete /db/roles/@", ""),
    ("GET totp/code/@", "read /totp/code/@", ""),
    ("GET sys/mounts", "read /sys/mounts", ""),
    ("GET sys/health", "read /sys/health", ""),
    ("GET sys/auth/userpass/tune", "read /sys/auth/userpass/tune", ""),
    ("LIST sys/leases/lookup/@", "list /sys/leases/lookup/@", ""),
    ("POST sys/leases/revoke-prefix/@", "update /sys/leases/revoke-prefix/@", "{}"),
    ("POST auth/token/lookup-self", "update /auth/token/lookup-self", "{}"),
    ("LIST auth/token/accessors", "list /auth/token/accessors", ""),
    ("GET auth/userpass/users/@", "read /auth/userpass/users/@", ""),
    ("POST auth/approle/role/@", "update /auth/approle/role/@ auth/approle/role/@", "{}"),
    ("DELETE auth/approle/role/@", "delete /auth/approle/role/@", ""),
    ("POST auth/approle/role/@/secret-id", "update /auth/approle/role/@/secret-id", "{}"),
    ("GET identity/group/name/@", "read /identity/group/name/@", ""),
];

async fn with_mounts() -> Vault {
    let vault = with_userpass().await;
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    for (path, kind) in
        [("team/kv", "kv-v2"), ("legacy", "kv"), ("transit", "transit"), ("db", "database"), ("totp", "totp")]
    {
        post(&vault, &format!("sys/mounts/{path}"), json!({"type": kind})).await;
    }
    for name in NAMES {
        for folder in ["secret/data", "team/kv/data", "legacy"] {
            post(&vault, &format!("{folder}/{name}/x"), json!({"data": {"a": "b"}})).await;
        }
    }
    vault
}

async fn check(vault: &Vault, who: &str, action: &str, path: &str) -> Value {
    get(vault, &format!("admin/access?who={who}&action={action}&name={path}")).await
}

/// Returns `yes`, `no` or the conditions.
fn answer(report: &Value) -> String {
    let [finding] = report["findings"].as_array().unwrap().as_slice() else { panic!("{report}") };
    let reasons =
        finding["reasons"].as_array().unwrap().iter().filter(|reason| reason["verdict"] == "depends");
    let conditions: String = reasons.map(|reason| reason["text"].as_str().unwrap()).collect();
    match finding["allowed"].as_bool().unwrap() {
        true if conditions.is_empty() => "yes".to_owned(),
        true => conditions,
        false => "no".to_owned(),
    }
}

async fn put_policy(vault: &Vault, name: &str, text: &str) {
    post(vault, &format!("sys/policies/acl/{name}"), json!({"policy": text})).await;
}

/// Returns a rule that is likely to match `path`.
fn rule_near(random: &mut Rng, path: &str) -> String {
    let mut segments: Vec<_> = path.split('/').collect();
    for segment in &mut segments {
        match random.u8(..8) {
            0 => *segment = "+",
            1..=3 if NAMES.contains(segment) => *segment = ALIAS,
            _ => {}
        }
    }
    if random.u8(..3) == 0 {
        segments.truncate(random.usize(1..=segments.len()));
        segments.push("*");
    }
    let granted: Vec<_> = CAPABILITIES.into_iter().filter(|_| random.bool()).collect();
    let granted = if granted.is_empty() || random.u8(..8) == 0 { vec!["deny"] } else { granted };
    let constraint = if random.u8(..8) == 0 { r#"required_parameters = ["extra"]"# } else { "" };
    format!("path {:?} {{\n capabilities = {granted:?}\n {constraint}\n}}\n", segments.join("/"))
}

/// Returns the name and token of a person, a member of a group, a named token and a service token.
async fn principals(vault: &Vault) -> Vec<(String, String)> {
    post(vault, "roles", json!({"name": "short"})).await;
    let ada = user(vault, "ada", json!({"token_policies": "one", "token_roles": "short"})).await;
    let bob = user(vault, "bob", json!({"token_policies": "one", "token_no_default_policy": true})).await;
    let service = create_token(vault, ADMIN, json!({"policies": ["one", "two"]})).await;
    let look_up =
        async |token: &str| post(vault, "auth/token/lookup", json!({"token": token})).await["data"].take();
    let member = look_up(&bob).await["entity_id"].take();
    post(
        vault,
        "identity/group",
        json!({"name": "team", "policies": ["two"], "member_entity_ids": [member]}),
    )
    .await;
    let named = post(vault, "tokens", json!({"name": "named", "role": "short"})).await;
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let accessor = text(&look_up(&service).await["accessor"]);
    vec![
        ("person:ada".into(), ada),
        ("person:bob".into(), bob),
        ("token:named".into(), text(&named["token"])),
        (accessor, service),
    ]
}

/// Sends a request, optionally with the parameter that rules can require. Returns whether it was authorized.
async fn is_authorized(vault: &Vault, token: &str, (line, body): (&str, &str), has_extra: bool) -> bool {
    let (method, path) = line.split_once(' ').unwrap();
    let query = if has_extra && body.is_empty() { "?extra=1" } else { "" };
    let mut request =
        vault.request(method.parse().unwrap(), &format!("/v1/{path}{query}")).header("x-vault-token", token);
    if let Ok(Value::Object(mut fields)) = serde_json::from_str(body) {
        fields.extend(has_extra.then(|| ("extra".to_owned(), json!("1"))));
        request = request.json(&fields);
    }
    let status = request.send().await.unwrap().status().as_u16();
    assert!(matches!(status, 200 | 204 | 400 | 403 | 404), "{line}: {status}");
    status != 403
}

/// A sample of the run in `cargo xtask soak agreement`.
#[tokio::test]
async fn check_agrees_with_requests_for_random_principals_and_paths() {
    let seed = test_env::seed();
    let (vault, mut random) = (with_mounts().await, Rng::with_seed(seed));
    let (principals, mut outcomes) = (principals(&vault).await, BTreeSet::new());
    for round in 0..test_env::rounds(12) {
        let name = random.choice(NAMES).unwrap();
        let chosen = match round {
            0 => REQUESTS.iter().collect(),
            _ => random.choose_multiple(REQUESTS.iter(), REQUESTS_PER_ROUND),
        };
        let chosen: Vec<_> = chosen
            .iter()
            .map(|(line, question, body)| (line.replace('@', name), question.replace('@', name), *body))
            .collect();
        let mut rules = String::new();
        for policy in ["one", "two"] {
            let text: String = chosen
                .iter()
                .map(|(line, ..)| rule_near(&mut random, line.split_once(' ').unwrap().1))
                .collect();
            let text = if round == 0 { CONSTRAINED.to_owned() } else { text };
            put_policy(&vault, policy, &text).await;
            rules += &text;
        }
        let action = random.choice(["read", "create", "update", "delete", "*"]).unwrap();
        let full =
            random.choice(["/team/kv/*", "/legacy/ada/*", "/transit/*", "/db/creds/bob", "/totp/*"]).unwrap();
        let role = json!({"permissions": [{"action": action, "path": "ada/*"}], "path_permissions": [{"action": action, "path": full}]});
        vault.expect(Method::PUT, "/v1/roles/short/permissions", role.clone(), 200).await;
        for ((line, question, body), (who, token)) in
            chosen.iter().flat_map(|each| principals.iter().map(move |who| (each, who)))
        {
            let words: Vec<_> = question.split(' ').collect();
            let is_new = words.len() == 3 && status(&vault, ADMIN, words[2]).await == 404;
            let said = answer(&check(&vault, who, if is_new { "create" } else { words[0] }, words[1]).await);
            let real = if is_authorized(&vault, token, (line, body), false).await {
                "yes"
            } else if is_authorized(&vault, token, (line, body), true).await {
                "depends on the parameters of a Vault API request (required: extra)"
            } else {
                "no"
            };
            assert_eq!(said, real, "seed {seed}, round {round}: {who} {line}\n{rules}{role}");
            outcomes.insert(real);
        }
    }
    assert_eq!(outcomes.len(), 3, "seed {seed} gave only {outcomes:?}");
}

/// Regression test: templates were dropped for a login role, so the answer was no although its logins could read.
#[tokio::test]
async fn templates_of_login_roles_and_groups_are_conditions() {
    const TEAM: &str = "identity.entity.aliases.approle.metadata.team";
    let vault = with_mounts().await;
    let rules = [
        ("secret/+/@/*", "read"),
        ("legacy/*", "read"),
        ("legacy/@/x", "deny"),
        ("transit/keys/@-@", "read"),
    ];
    let text = rules.map(|(path, granted)| format!("path {path:?} {{ capabilities = [{granted:?}] }}\n"));
    put_policy(&vault, "teams", &text.concat().replace('@', &format!("{{{{{TEAM}}}}}"))).await;
    post(&vault, "auth/approle/role/ci", json!({"token_policies": "teams"})).await;
    post(&vault, "identity/group", json!({"name": "all", "policies": ["teams"]})).await;
    for who in ["approle/ci", "group:all", "policy:teams"] {
        for (path, expected) in [
            ("/secret/ada/x", format!("depends on who logs in: allowed only if {TEAM} is ada")),
            ("/legacy/ada/x", format!("depends on who logs in: denied if {TEAM} is ada")),
            ("/transit/keys/a-b-a-b", format!("depends on who logs in: allowed only if {TEAM} is a-b")),
            ("/transit/keys/a-b", "no".to_owned()),
            ("/legacy/ada/y", "yes".to_owned()),
        ] {
            assert_eq!(answer(&check(&vault, who, "read", path).await), expected, "{who} {path}");
        }
    }
    assert!(
        texts(&get(&vault, "admin/access?name=ada/x").await["findings"], "/subject/name")
            .contains(&"approle/ci")
    );

    let role_id = get(&vault, "auth/approle/role/ci/role-id").await["data"]["role_id"].take();
    for (team, expected) in [("ada", [200, 403]), ("bob", [403, 200])] {
        let issued = post(
            &vault,
            "auth/approle/role/ci/secret-id",
            json!({"metadata": json!({"team": team}).to_string()}),
        )
        .await;
        let token = log_in(
            &vault,
            "approle/login",
            json!({"role_id": role_id, "secret_id": issued["data"]["secret_id"]}),
        )
        .await;
        assert_eq!(
            [status(&vault, &token, "secret/data/ada/x").await, status(&vault, &token, "legacy/ada/x").await],
            expected
        );
    }
}

#[tokio::test]
async fn ambiguous_and_unknown_paths_get_no_plain_answer() {
    let vault = with_mounts().await;
    post(&vault, "secrets?mount=secret", json!({"name": "legacy/bob/x", "kind": "manual", "value": "v"}))
        .await;
    for (text, meant, has_warning) in [
        ("ada/x", "/secret/ada/x", false),
        ("db/password", "/secret/db/password", false),
        ("/secret/config", "/secret/config", false),
        ("/legacy/bob/x", "/legacy/bob/x", false),
        ("legacy/bob/x", "/secret/legacy/bob/x", true),
        ("legacy/absent", "/secret/legacy/absent", true),
        ("legacy/ada/x", "/legacy/ada/x", true),
        ("team/kv/ada/x", "/team/kv/ada/x", true),
        ("/secret/data/ada/x", "/secret/ada/x", true),
    ] {
        let report = check(&vault, "role:admin", "read", text).await;
        assert_eq!(
            (&report["path"], report["warnings"] != json!([])),
            (&json!(meant), has_warning),
            "{text}"
        );
    }
    for query in [
        "name=/nowhere/x",
        "name=/transit/encrypt/a",
        "name=/db/creds/a&action=rotate",
        "name=/auth/absent/role/a",
        "name=//",
    ] {
        vault.expect(Method::GET, &format!("/v1/admin/access?{query}"), Value::Null, 400).await;
    }
}
