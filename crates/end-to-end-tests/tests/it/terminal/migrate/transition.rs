//! Passwords and secret IDs move from a real server at their first use, with the policy that the guide documents.

mod agent;
mod reruns;

use std::path::PathBuf;

use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::tools;
use hyperion_vault_platform::SystemClock;
use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::Servers;
use super::source::{READ_ONLY, Source};
use crate::authenticator::{answer, code};
use crate::backup::{backup, restore};
use crate::engines::{send, token_with, wait_until};
use crate::terminal::run;
use crate::vault::{ADMIN, Vault, expect};

const GUIDE: &str = include_str!("../../../../../../docs/getting-started/migrate-from-vault.md");
const PASSWORD: &str = "password-at-the-source";
const ROLE: &str = "auth/approle/role/shop";

fn in_seconds(seconds: u64) -> String {
    rfc3339(SystemClock.now().plus(Seconds::new(seconds)))
}

impl Servers {
    /// The source has the role `shop` and these users.
    async fn with_logins(program: PathBuf, users: &[&str], failures_max: &str) -> Servers {
        let source = Source::start(program);
        for method in ["approle", "userpass"] {
            source.post(&format!("sys/auth/{method}"), json!({"type": method})).await;
        }
        source.post(ROLE, json!({"role_id": "shop"})).await;
        for user in users {
            source.post(&format!("auth/userpass/users/{user}"), json!({"password": PASSWORD})).await;
        }
        let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_AUTH_MAX_FAILURES", failures_max)]);
        Servers { token: source.token("migration", READ_ONLY).await, source, vault }
    }

    /// Migrates with a transition, and returns its settings.
    async fn begin(&self) -> Value {
        let policy = GUIDE.split("```").find_map(|block| block.strip_prefix("hcl")).unwrap();
        let (token, file, until) = (
            self.source.token("transition", policy).await,
            self.vault.home().join("transition-token"),
            in_seconds(3_600),
        );
        std::fs::write(&file, &token).unwrap();
        self.migrate(&["--transition-until", &until, "--transition-token-file", file.to_str().unwrap()], 0);
        let ca = std::fs::read_to_string(self.source.server.ca_file()).unwrap();
        json!({"until": until, "address": self.source.server.address(), "token": token, "ca_pem": ca})
    }

    async fn issue(&self, options: Value) -> Value {
        self.source.post(&format!("{ROLE}/secret-id"), options).await["data"].take()
    }

    async fn as_machine(&self, id: &Value, status: u16) -> Value {
        let body = json!({"role_id": "shop", "secret_id": id["secret_id"]});
        expect(self.vault.request(Method::POST, "/v1/auth/approle/login").json(&body), status).await
    }

    async fn as_user(&self, name: &str, password: &str, status: u16) -> Value {
        let request = self.vault.request(Method::POST, &format!("/v1/auth/userpass/login/{name}"));
        expect(request.json(&json!({"password": password})), status).await
    }

    /// Returns the state of a user, or of a secret ID.
    async fn state_of(&self, who: &Value) -> Value {
        let (method, field, key) = if who.is_string() {
            ("userpass", "name", who)
        } else {
            ("approle", "accessor", &who["secret_id_accessor"])
        };
        let status = self.read(&format!("auth/{method}/transition")).await;
        let found = status["credentials"].as_array().unwrap().iter().find(|entry| entry[field] == *key);
        found.unwrap_or_else(|| panic!("{status}"))["state"].clone()
    }

    async fn source_tokens(&self) -> Value {
        self.source.read("auth/token/accessors?list=true").await["keys"].take()
    }

    fn connect_from(&mut self, host: u8) {
        let address = std::net::IpAddr::from([127, 0, 0, host]);
        self.vault.http = Client::builder().tls_certs_only([]).local_address(address).build().unwrap();
    }
}

#[tokio::test]
async fn credentials_move_with_their_limits() {
    move_credentials(OpenBao::program()).await;
}

#[tokio::test]
async fn logins_that_need_mfa_stay_behind() {
    refuse_mfa(OpenBao::program()).await;
}

#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn credentials_move_from_hashicorp_vault() {
    let program = tools::installed("programs").join("bin/vault");
    move_credentials(program.clone()).await;
    refuse_mfa(program.clone()).await;
    reruns::keep_protections(program.clone()).await;
    agent::switch_address(program).await;
}

async fn move_credentials(program: PathBuf) {
    let mut servers = Servers::with_logins(program, &["ada", "bare", "late"], "0").await;
    servers.source.post("auth/userpass/users/bare", json!({"token_no_default_policy": true})).await;
    let plain = servers.issue(json!({"ttl": "2h", "metadata": r#"{"host":"a"}"#})).await;
    let bound = servers.issue(json!({"cidr_list": "127.0.0.2/32", "token_bound_cidrs": "10.0.0.0/8"})).await;
    let limited = servers.issue(json!({"num_uses": 2})).await;
    servers.migrate(&[], 0);
    servers.as_user("ada", PASSWORD, 400).await;
    servers.as_machine(&plain, 400).await;
    let (settings, tokens) = (servers.begin().await, servers.source_tokens().await);
    assert_eq!(
        [servers.state_of(&plain).await, servers.state_of(&limited).await],
        ["pending", "use-limited"]
    );

    servers.as_user("ada", "wrong", 400).await;
    servers.as_user("Ada", PASSWORD, 200).await;
    servers.as_user("bare", PASSWORD, 200).await;
    tokio::join!(servers.as_machine(&plain, 200), servers.as_machine(&plain, 200));
    for refused in [&limited, &bound, &json!({"secret_id": "a-secret-id-that-nobody-issued"})] {
        servers.as_machine(refused, 400).await;
    }
    servers.connect_from(2);
    servers.as_machine(&bound, 200).await;
    assert_eq!(servers.source_tokens().await, tokens);
    let lookup = format!("{ROLE}/secret-id-accessor/lookup");
    assert_eq!(servers.source.post(&lookup, limited.clone()).await["data"]["secret_id_num_uses"], 2);
    for id in [&plain, &bound] {
        let limits = |found: Value| {
            (
                parse_rfc3339(found["data"]["expiration_time"].as_str().unwrap()).ok(),
                ["cidr_list", "token_bound_cidrs", "metadata", "secret_id_ttl"]
                    .map(|field| found["data"][field].clone()),
            )
        };
        assert_eq!(
            limits(servers.post(&lookup, id.clone(), 200).await),
            limits(servers.source.post(&lookup, id.clone()).await)
        );
        assert_eq!(servers.state_of(id).await, "moved");
    }
    let status =
        String::from_utf8(run(&servers.vault, &["auth", "transition", "status", "userpass"]).stdout).unwrap();
    assert!(status.contains("2 moved") && status.contains("late") && !status.contains("ada"), "{status}");

    servers.source.post("sys/seal", json!({})).await;
    servers.as_user("ada", PASSWORD, 200).await;
    servers.as_machine(&plain, 200).await;
    assert!(servers.as_user("late", PASSWORD, 503).await.to_string().contains("migration's source"));
    assert_eq!(servers.read("auth/approle/transition").await["credentials"][0]["state"], "unknown");
    let audit = std::fs::read_to_string(servers.vault.audit_path()).unwrap();
    assert_eq!(
        [audit.matches("password adopted").count(), audit.matches(r#""actor":"userpass/bare""#).count()],
        [2, 1]
    );
    let written = [audit, servers.vault.log(), servers.state()].concat();
    for secret in [&json!(PASSWORD), &plain["secret_id"], &settings["token"]] {
        assert!(!written.contains(secret.as_str().unwrap()));
    }
}

async fn refuse_mfa(program: PathBuf) {
    let mut servers = Servers::with_logins(program, &["ada"], "0").await;
    let ids = [servers.issue(json!({"cidr_list": "127.0.0.2/32"})).await, servers.issue(json!({})).await];
    servers.begin().await;
    let method = servers.source.post("identity/mfa/method/totp", json!({"issuer": "test"})).await;
    let enforcement = json!({"mfa_method_ids": [method["data"]["method_id"]], "auth_method_types": ["approle", "userpass"]});
    servers.source.post("identity/mfa/login-enforcement/all", enforcement).await;
    servers.connect_from(2);
    assert!(servers.as_user("ada", PASSWORD, 400).await.to_string().contains("requires MFA"));
    assert_eq!(servers.state_of(&json!("ada")).await, "needs-mfa");
    for id in &ids {
        assert!(servers.as_machine(id, 400).await.to_string().contains("requires MFA"));
        assert_eq!(servers.state_of(id).await, "needs-mfa");
    }
}

#[tokio::test]
async fn revocations_outlast_a_restore() {
    let ended = ["reset", "changed", "offboarded", "deleted", "excluded"];
    let mut servers =
        Servers::with_logins(OpenBao::program(), &[&ended[..], &["kept", "late"]].concat(), "0").await;
    let mut ids = Vec::new();
    for _ in 0..6 {
        ids.push(servers.issue(json!({})).await);
    }
    servers.begin().await;
    let (file, kept) = (backup(&servers.vault).await, ids.pop().unwrap());
    let login = servers.as_user("changed", PASSWORD, 200).await;
    let change = servers
        .vault
        .request(Method::POST, "/v1/account/password")
        .json(&json!({"current_password": PASSWORD, "new_password": "brand new"}));
    expect(change.bearer_auth(login["auth"]["client_token"].as_str().unwrap()), 204).await;
    servers.post("auth/userpass/users/reset/password", json!({"password": "new"}), 204).await;
    servers.as_user("reset", "new", 200).await;
    servers.post("admin/people/offboard", json!({"name": "offboarded"}), 200).await;
    send(&servers.vault, ADMIN, "DELETE auth/userpass/users/deleted", Value::Null, 204).await;
    for at_source in [false, true] {
        servers.post("auth/userpass/users/excluded", json!({"credentials_at_source": at_source}), 204).await;
    }
    servers.post("auth/userpass/users/kept", json!({"token_ttl": 60}), 204).await;
    assert_eq!(servers.state_of(&json!("kept")).await, "pending");
    // Two are adopted, two were never used, and one is registered by hand.
    for id in &ids[..2] {
        servers.as_machine(id, 200).await;
    }
    servers.post(&format!("{ROLE}/custom-secret-id"), json!({"secret_id": ids[4]["secret_id"]}), 200).await;
    for (id, selector) in ids.iter().zip(["secret-id", "secret-id-accessor"].iter().cycle()) {
        servers.post(&format!("{ROLE}/{selector}/destroy"), id.clone(), 204).await;
    }
    assert_eq!(servers.state_of(&ids[2]).await, "ended");

    for _ in 0..2 {
        for name in ended {
            servers.as_user(name, PASSWORD, 400).await;
        }
        for id in &ids {
            servers.as_machine(id, 400).await;
        }
        servers.as_user("kept", PASSWORD, 200).await;
        servers.as_machine(&kept, 200).await;
        assert_eq!(restore(&servers.vault, "", file.clone()).await.status(), 204);
    }
    assert!(run(&servers.vault, &["auth", "transition", "end", "userpass", "--yes"]).status.success());
    assert_eq!(restore(&servers.vault, "", file.clone()).await.status(), 204);
    servers.as_user("late", PASSWORD, 400).await;

    servers.vault = Vault::start(&[]);
    assert_eq!(restore(&servers.vault, "", file).await.status(), 204);
    servers.as_user("reset", PASSWORD, 400).await;
    servers.as_machine(&ids[0], 400).await;
    assert_eq!(servers.state_of(&json!("late")).await, "other-cluster");
    servers.post("auth/userpass/users/late", json!({"credentials_at_source": true}), 204).await;
    servers.as_user("late", PASSWORD, 200).await;
}

#[tokio::test]
async fn a_moved_method_keeps_its_path_at_the_source() {
    let servers = Servers::with_logins(OpenBao::program(), &["ada"], "0").await;
    let mut settings = servers.begin().await;
    servers.post("sys/remount", json!({"from": "auth/userpass", "to": "auth/people"}), 200).await;
    settings["until"] = json!(in_seconds(1_800));
    servers.post("auth/people/transition", settings, 204).await;
    servers.post("auth/people/login/ada", json!({"password": PASSWORD}), 200).await;
}

#[tokio::test]
async fn lockout_precedes_forwarding() {
    let mut servers = Servers::with_logins(OpenBao::program(), &["ada", "eve"], "2").await;
    let id = servers.issue(json!({})).await;
    servers.begin().await;
    servers.connect_from(2);
    for _ in 0..2 {
        servers.as_user("ada", "wrong", 400).await;
    }
    servers.connect_from(3);
    for _ in 0..2 {
        servers.as_machine(&json!({"secret_id": "wrong"}), 400).await;
    }
    // From now on, a forwarded login gets 503.
    servers.source.post("sys/seal", json!({})).await;
    servers.as_machine(&id, 429).await;
    servers.connect_from(2);
    servers.as_user("ada", PASSWORD, 429).await;
    servers.connect_from(4);
    for _ in 0..3 {
        servers.as_user("eve", PASSWORD, 503).await;
        servers.as_machine(&id, 503).await;
    }
}

#[tokio::test]
async fn settings_are_checked_and_the_period_ends() {
    let servers = Servers::with_logins(OpenBao::program(), &["ada"], "0").await;
    let (settings, path) = (servers.begin().await, "auth/userpass/transition");
    let with = |field: &str, value: &str| {
        let mut settings = settings.clone();
        settings[field] = json!(value);
        settings
    };
    for (wrong, cause) in [
        (with("address", &servers.source.server.address().replace("https", "http")), "https://"),
        (with("ca_pem", ""), "certificate"),
        (with("token", "wrong"), "check the token"),
        (with("until", "2020-01-01T00:00:00Z"), "within the next"),
        (with("until", &in_seconds(100 * 86_400)), "longer TTL"),
    ] {
        let error = servers.post(path, wrong, 400).await.to_string();
        assert!(error.contains(cause), "{error}");
    }
    for (capabilities, role, status) in
        [("update", "", 403), ("update sudo", "", 204), ("update sudo", "admin", 403)]
    {
        servers.post("auth/userpass/users/ada", json!({"token_roles": role}), 204).await;
        let token = token_with(&servers.vault, "operator", &[(path, capabilities)]).await;
        send(&servers.vault, &token, &format!("POST {path}"), settings.clone(), status).await;
    }
    // A user who was created here is not forwarded, although the source has one of that name.
    servers.source.post("auth/userpass/users/local", json!({"password": PASSWORD})).await;
    servers.post("auth/userpass/users/local", json!({"password": "own"}), 204).await;
    servers.as_user("local", PASSWORD, 400).await;

    servers.post(path, with("until", &in_seconds(2)), 204).await;
    wait_until("the transition ends", async || servers.read(path).await["active"] == false).await;
    servers.as_user("ada", PASSWORD, 400).await;
}

/// Regression: a token without the policy was accepted, and Terraform replaced the secret IDs that had not moved yet.
#[tokio::test]
async fn secret_ids_can_be_looked_up_before_they_move() {
    let servers = Servers::with_logins(OpenBao::program(), &[], "0").await;
    let (id, limited) =
        (servers.issue(json!({"ttl": "2h"})).await, servers.issue(json!({"num_uses": 2})).await);
    let mut settings = servers.begin().await;
    settings["token"] = json!(servers.token);
    let error = servers.post("auth/approle/transition", settings, 400).await.to_string();
    assert!(error.contains("refused to look up a secret ID"), "{error}");

    let lookup = format!("{ROLE}/secret-id-accessor/lookup");
    assert_eq!(servers.post(&lookup, id.clone(), 200).await["data"]["secret_id_ttl"], 7_200);
    assert_eq!(servers.state_of(&id).await, "pending");
    servers.post(&lookup, limited, 404).await;
    servers.post(&format!("{ROLE}/secret-id-accessor/destroy"), id.clone(), 204).await;
    servers.post(&lookup, id, 404).await;
}

/// Regression: a first login creates an entity on each side, which made every later run fail.
#[tokio::test]
async fn migration_can_be_repeated_after_logins() {
    let servers = Servers::with_logins(OpenBao::program(), &["ada"], "0").await;
    servers.source.post("auth/userpass/users/Ada/password", json!({"password": PASSWORD})).await;
    servers.source.post("auth/approle/role/local", json!({"local_secret_ids": true})).await;
    servers.begin().await;
    servers.as_user("ada", PASSWORD, 200).await;
    servers.as_machine(&servers.issue(json!({})).await, 200).await;
    assert_eq!(super::total(&servers.migrate(&[], 0), "created"), 0);
}

/// Regression: no entity or group was copied, because their IDs end with that of the namespace.
#[tokio::test]
async fn a_namespace_moves_with_its_identities() {
    let mut servers = Servers::start(Source::start(OpenBao::program())).await;
    servers.source.post("sys/namespaces/team", json!({})).await;
    let post = async |path: &str, body: Value| servers.source.post(&format!("team/{path}"), body).await;
    post("sys/auth/userpass", json!({"type": "userpass"})).await;
    post("auth/userpass/users/ada", json!({"password": PASSWORD})).await;
    post("sys/policies/acl/reader", json!({"policy": READ_ONLY})).await;
    let before = post("auth/userpass/login/ada", json!({"password": PASSWORD})).await["auth"].take();
    let inner =
        post("identity/group", json!({"member_entity_ids": [before["entity_id"]]})).await["data"].take();
    post("identity/group", json!({"member_group_ids": [inner["id"]], "policies": ["reader"]})).await;
    servers.token = before["client_token"].as_str().unwrap().to_owned();
    let (file, until) = (servers.vault.home().join("transition-token"), in_seconds(3_600));
    std::fs::write(&file, &servers.token).unwrap();

    let namespace = "--from-namespace=team";
    servers.migrate(&[namespace, "--dry-run"], 0);
    servers.migrate(
        &[namespace, "--transition-until", &until, "--transition-token-file", file.to_str().unwrap()],
        0,
    );
    assert_eq!(servers.as_user("ada", PASSWORD, 200).await["auth"]["identity_policies"], json!(["reader"]));
    let again = servers.migrate(&[namespace], 0);
    assert_eq!(super::total(&again, "created") + super::total(&again, "updated"), 0);
    for path in [
        "secret/{{identity.entity.id}}".to_owned(),
        format!("identity/group/id/{}", inner["id"].as_str().unwrap()),
    ] {
        let policy = format!("{READ_ONLY}\n{}", READ_ONLY.replace('*', &path));
        servers.source.post("team/sys/policies/acl/reader", json!({"policy": policy})).await;
        assert!(
            super::paths(&servers.migrate(&[namespace], 1), "rights").contains(&"auth/userpass/users/ada")
        );
    }
}

#[tokio::test]
async fn mfa_moves_and_a_password_follows_its_new_factor() {
    let servers = Servers::with_logins(OpenBao::program(), &["ada"], "0").await;
    let source = &servers.source;
    let entity =
        source.post("auth/userpass/login/ada", json!({"password": PASSWORD})).await["auth"]["entity_id"]
            .take();
    let method =
        source.post("identity/mfa/method/totp", json!({"issuer": "test", "method_name": "app"})).await;
    let rule = json!({
        "mfa_method_ids": [method["data"]["method_id"]], "identity_entity_ids": [entity], "auth_method_types": ["approle"],
        "auth_method_accessors": [source.read("sys/auth").await["userpass/"]["accessor"]],
    });
    source.post("identity/mfa/login-enforcement/all", rule).await;
    assert!(servers.migrate(&["--dry-run"], 0).to_string().contains("mfa enroll"));
    servers.begin().await;
    servers.migrate(&[], 0);
    let method = json!({"issuer": "test", "method_name": "app", "enable_self_enrollment": true});
    servers.post("identity/mfa/method/totp", method, 200).await;
    assert!(servers.as_user("ada", PASSWORD, 400).await.to_string().contains("requires MFA"));
    let key = String::from_utf8(run(&servers.vault, &["mfa", "enroll", "ada"]).stdout).unwrap();
    servers.as_user("ada", "wrong", 400).await;
    let login = servers.as_user("ada", PASSWORD, 200).await;
    servers.post("sys/mfa/validate", answer(&login, code(key.lines().nth(1).unwrap(), 0)), 200).await;
}
