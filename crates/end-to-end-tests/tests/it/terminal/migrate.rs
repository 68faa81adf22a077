//! `migrate`, from real OpenBao and HashiCorp Vault servers.

mod authorities;
mod behaviour;
mod engines;
mod identity_tokens;
mod ldap;
mod native;
mod rights;
mod settings;
mod source;
mod transition;

use std::process::{Command, Stdio};
use std::time::Duration;

use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use hyperion_vault_fixtures::openbao::{OpenBao, ROOT_TOKEN};
use hyperion_vault_fixtures::{executable, prerequisite, tools, wait};
use reqwest::{Method, RequestBuilder};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::Instant;

use self::source::{AWKWARD_NAME, CANARY, READ_ONLY, Source};
use super::{command, expect_code};
use crate::validators::run_captured;
use crate::vault::{ADMIN, Vault, expect};

const STATE_FILE: &str = "hyperion-vault-migration.jsonl";
const RENAME: &str = "--rename-mount=secrets=team";
const BULK_SECRETS: usize = 40;

struct Servers {
    source: Source,
    vault: Vault,
    /// The source's token, which can't write.
    token: String,
}

impl Servers {
    async fn start(source: Source) -> Servers {
        let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
        Servers { token: source.token("migration", READ_ONLY).await, source, vault }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut migrate = command(&self.vault, &["migrate", "--from", &self.source.server.address()]);
        migrate.arg("--from-ca-file").arg(self.source.server.ca_file()).args(arguments);
        migrate.env("VAULT_SOURCE_TOKEN", &self.token);
        migrate
    }

    /// Runs a migration and returns its report.
    #[track_caller]
    fn migrate(&self, arguments: &[&str], code: i32) -> Value {
        let output = self.command(arguments).arg("--json").output().unwrap();
        expect_code(&output, code, "findings");
        assert!(!String::from_utf8_lossy(&output.stdout).contains(CANARY));
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Runs the commands of the findings at `paths` as printed, each with `input` on its standard input.
    fn follow(&self, report: &Value, paths: &[&str], input: &str) {
        for path in paths {
            let findings =
                report["findings"].as_array().unwrap().iter().filter(|finding| finding["path"] == *path);
            let commands = findings
                .flat_map(|finding| finding["next_step"].as_str().unwrap().split('`').skip(1).step_by(2));
            let lines: Vec<_> = commands.map(|line| format!("echo {input} | {line}")).collect();
            assert!(!lines.is_empty(), "{path}: {report}");
            self.shell(&lines.join("\n"));
        }
    }

    /// Runs a script in which `vault` calls the source, and `hyperion-vault` the destination.
    fn shell(&self, script: &str) {
        let script = format!(
            "PATH=\"${{0%/*}}:$PATH\"
             vault() {{ VAULT_ADDR={} VAULT_TOKEN={ROOT_TOKEN} VAULT_CACERT={:?} {:?} \"$@\"; }}\n{script}",
            self.source.server.address(),
            self.source.server.ca_file(),
            OpenBao::program(),
        );
        let mut shell = prerequisite::command("sh");
        shell.args(["-ec", &script, executable::path()]);
        shell.env("DB_USER", "successor").env("PARENT_MOUNT", "pki");
        shell.current_dir(self.vault.home()).env("HOME", self.vault.home()).env("VAULT_TOKEN", ADMIN);
        let (succeeded, output) =
            run_captured(shell.env("VAULT_ADDR", format!("http://{}", self.vault.address())));
        assert!(succeeded, "{script}\n{output}");
    }

    fn state(&self) -> String {
        std::fs::read_to_string(self.vault.home().join(STATE_FILE)).unwrap_or_default()
    }

    async fn read(&self, path: &str) -> Value {
        self.vault.expect(Method::GET, &format!("/v1/{path}"), Value::Null, 200).await["data"].take()
    }

    async fn post(&self, path: &str, body: Value, status: u16) -> Value {
        self.vault.expect(Method::POST, &format!("/v1/{path}"), body, status).await
    }
}

/// Returns the sorted paths of the findings in a category.
fn paths<'a>(report: &'a Value, category: &str) -> Vec<&'a str> {
    let findings =
        report["findings"].as_array().unwrap().iter().filter(|finding| finding["category"] == category);
    let mut paths: Vec<_> = findings.map(|finding| finding["path"].as_str().unwrap()).collect();
    paths.sort_unstable();
    paths
}

fn total(report: &Value, change: &str) -> u64 {
    report["counts"].as_object().unwrap().values().map(|counts| counts[change].as_u64().unwrap()).sum()
}

/// Returns the JSON text of a value, which is inside `depth` fields named `data`.
async fn value_text(request: RequestBuilder, depth: usize) -> String {
    #[derive(Deserialize)]
    struct Data {
        data: Box<RawValue>,
    }
    let body = request.send().await.unwrap().text().await.unwrap();
    (0..depth).fold(body, |text, _| serde_json::from_str::<Data>(&text).unwrap().data.get().to_owned())
}

/// Takes several seconds, because it runs the whole procedure against one source.
#[tokio::test]
async fn moves_a_team_from_openbao() {
    move_a_team(Source::start(OpenBao::program()), 25).await;
}

#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn moves_a_team_from_hashicorp_vault() {
    move_a_team(Source::start(tools::installed("programs").join("bin/vault")), 1_000).await;
    engines::move_engines(Source::start(tools::installed("programs").join("bin/vault"))).await;
}

#[tokio::test]
async fn moves_transit_keys_and_database_roles_from_openbao() {
    engines::move_engines(Source::start(OpenBao::program())).await;
}

async fn move_a_team(source: Source, versions: u64) {
    source.add_secrets(versions).await;
    source.add_bulk(BULK_SECRETS).await;
    source.add_auth_methods().await;
    source.add_identity().await;
    let mut servers = Servers::start(source).await;
    dry_run_changes_nothing(&servers).await;
    resumes_after_a_kill(&servers).await;
    histories_and_values_are_equal(&servers, versions).await;
    logins_get_the_same_access(&servers).await;
    rerun_copies_changes(&servers, versions).await;
    conflicts_are_not_overwritten(&servers).await;
    exceeded_limits_fail_the_run(&servers).await;
    missing_permissions_are_reported(&mut servers).await;
    assert!(!servers.state().contains(CANARY) && !servers.state().contains(&servers.token));
}

async fn dry_run_changes_nothing(servers: &Servers) {
    let output = servers.command(&["--dry-run"]).output().unwrap();
    expect_code(&output, 1, "--rename-mount secrets=NEW");
    let report = servers.migrate(&["--dry-run", RENAME], 0);
    assert_eq!(report["counts"]["secrets"]["created"], BULK_SECRETS + 7);
    for manual in
        ["auth/ci/approle/role/shop", "auth/token", "auth/userpass/users/ada", "secret/app/db", "pki/"]
    {
        assert!(paths(&report, "manual").contains(&manual), "{manual}: {report}");
    }
    assert_eq!(servers.state(), "");
    assert_eq!(servers.vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await, json!([]));
    assert_eq!(servers.read("sys/auth").await.as_object().unwrap().len(), 1);
}

async fn resumes_after_a_kill(servers: &Servers) {
    // The quota stalls the run before it has read every secret.
    let quota = "sys/quotas/rate-limit/halfway";
    servers.source.post(quota, json!({"path": "secret/", "rate": 2 * BULK_SECRETS, "interval": "1h"})).await;
    let mut run = servers.command(&[RENAME]).stdout(Stdio::null()).spawn().unwrap();
    wait::until("a secret is being copied", async || servers.state().contains("secret/bulk/").then_some(()))
        .await;
    run.kill().unwrap();
    assert_eq!(run.wait().unwrap().code(), None);
    servers.source.delete(quota).await;
    let report = servers.migrate(&[RENAME], 0);
    assert!(total(&report, "created") > 0 && total(&report, "unchanged") > 0, "{report}");
    let state = servers.state();
    let report = servers.migrate(&[RENAME], 0);
    assert_eq!((total(&report, "created"), total(&report, "updated")), (0, 0), "{report}");
    assert_eq!(report["counts"]["secrets"]["unchanged"], BULK_SECRETS + 7);
    assert_eq!(servers.state(), state);
}

async fn histories_and_values_are_equal(servers: &Servers, versions: u64) {
    let time = |value: &Value| parse_rfc3339(value.as_str().unwrap()).ok();
    for path in ["secret/metadata/app/db", "secret/metadata/no-versions"] {
        let (old, new) = (servers.source.read(path).await, servers.read(path).await);
        for field in ["current_version", "oldest_version", "max_versions", "cas_required", "custom_metadata"]
        {
            assert_eq!(old[field], new[field], "{path} {field}");
        }
        assert_eq!(time(&old["created_time"]), time(&new["created_time"]));
        for (number, old) in old["versions"].as_object().unwrap() {
            let new = &new["versions"][number];
            assert_eq!(time(&old["created_time"]), time(&new["created_time"]));
            assert_eq!(time(&old["deletion_time"]), time(&new["deletion_time"]));
            assert_eq!(new["destroyed"], old["destroyed"] == true || old["deletion_time"] != "");
        }
    }
    let oldest = format!("secret/data/app/db?version={}", versions - 9);
    for (path, depth) in
        [(oldest, 2), (format!("secret/data/{AWKWARD_NAME}"), 2), (format!("legacy/kv/{AWKWARD_NAME}"), 1)]
    {
        let old = value_text(servers.source.request(Method::GET, &path), depth).await;
        assert!(old.contains(CANARY), "{path}");
        assert_eq!(value_text(servers.vault.admin(Method::GET, &format!("/v1/{path}")), depth).await, old);
    }
    assert_eq!(servers.read("team/config").await["max_versions"], 20);
}

async fn logins_get_the_same_access(servers: &Servers) {
    let entity = "identity/entity/name/Ada";
    assert_eq!(servers.read(entity).await["id"], servers.source.read(entity).await["id"]);
    servers.post("auth/userpass/users/ada/password", json!({"password": "new"}), 204).await;
    let secret_id = json!({"secret_id": "issued by the source"});
    servers.post("auth/ci/approle/role/shop/custom-secret-id", secret_id.clone(), 200).await;
    let app_role = json!({"role_id": CANARY, "secret_id": secret_id["secret_id"]});
    for (login, body, home_status) in
        [("userpass/login/ada", json!({"password": "new"}), 200), ("ci/approle/login", app_role, 403)]
    {
        let login =
            expect(servers.vault.request(Method::POST, &format!("/v1/auth/{login}")).json(&body), 200).await;
        let token = login["auth"]["client_token"].as_str().unwrap();
        for (path, status) in
            [("team/data/shop/api", 200), ("secret/data/home/ada", home_status), ("secret/data/app/db", 403)]
        {
            expect(servers.vault.request(Method::GET, &format!("/v1/{path}")).bearer_auth(token), status)
                .await;
        }
    }
}

async fn rerun_copies_changes(servers: &Servers, versions: u64) {
    let source = &servers.source;
    source.put("secret/data/app/db", "later").await;
    source.post("secret/undelete/app/db", json!({"versions": [versions - 2]})).await;
    source.post("secret/delete/app/db", json!({"versions": [versions - 1]})).await;
    source.put("legacy/kv/plain", "later").await;
    source.post("auth/jwt/role/ci", json!({"role_type": "jwt", "bound_claims": {"ref": "next"}})).await;
    source.post("auth/ci/approle/role/shop/role-id", json!({"role_id": format!("{CANARY}-2")})).await;
    source.post("identity/group/name/inner", json!({"member_entity_ids": []})).await;
    let removed = ["auth/token/roles/deploy", "secret/metadata/bulk/0/0"];
    for path in removed {
        source.delete(path).await;
    }
    let report = servers.migrate(&[RENAME], 0);
    assert_eq!((total(&report, "updated"), paths(&report, "removed")), (5, removed.to_vec()), "{report}");
    assert_eq!(servers.read("legacy/kv/plain").await, source.read("legacy/kv/plain").await);
    assert_eq!(servers.read("secret/data/app/db").await["metadata"]["version"], versions + 1);
    // One value became readable at the source, and the other was copied before it was deleted there.
    servers.post("secret/undelete/app/db", json!({"versions": [versions - 1]}), 204).await;
    for number in [versions - 2, versions - 1] {
        let version = servers.read(&format!("secret/data/app/db?version={number}")).await;
        assert_eq!(version["data"]["key"], format!("{CANARY} {number}"));
    }
    for path in removed {
        servers.vault.expect(Method::DELETE, &format!("/v1/{path}"), Value::Null, 204).await;
    }
}

async fn conflicts_are_not_overwritten(servers: &Servers) {
    let policy = json!({"policy": r#"path "team/*" { capabilities = ["deny"] }"#});
    servers.post("sys/policies/acl/shop", policy.clone(), 204).await;
    servers.post("legacy/kv/plain", json!({"key": "ours"}), 204).await;
    servers.vault.expect(Method::DELETE, "/v1/secret/metadata/bulk/0/1", Value::Null, 204).await;
    servers.post("secret/data/both", json!({"data": {"key": "ours"}}), 200).await;
    servers.source.put("secret/data/both", "theirs").await;
    let report = servers.migrate(&[RENAME], 1);
    // `secret/app/db` has a version that was undeleted only at the destination.
    let conflicts =
        ["legacy/kv/plain", "secret/app/db", "secret/both", "secret/bulk/0/1", "sys/policies/acl/shop"];
    assert_eq!((paths(&report, "conflict"), paths(&report, "removed")), (conflicts.to_vec(), Vec::new()));
    assert_eq!(servers.read("secret/data/both").await["data"]["key"], "ours");
    assert_eq!(servers.read("legacy/kv/plain").await["key"], "ours");
    assert_eq!(servers.read("sys/policies/acl/shop").await["policy"], policy["policy"]);
    let overwrite =
        ["--overwrite=secret/*", "--overwrite=legacy/kv/plain", "--overwrite=sys/policies/acl/shop", RENAME];
    let report = servers.migrate(&overwrite, 0);
    assert_eq!((total(&report, "created"), total(&report, "updated")), (1, 4), "{report}");
}

async fn exceeded_limits_fail_the_run(servers: &Servers) {
    // Vault limits the length of each string.
    let half = "x".repeat(VALUE_BYTES_MAX / 2);
    servers.source.post("secret/data/limit/large", json!({"data": {"a": half, "b": half}})).await;
    servers.source.put("secret/data/limit/a*b", "name").await;
    servers.source.post("secret/metadata/limit/long", json!({"max_versions": 500})).await;
    let report = servers.migrate(&[RENAME], 1);
    assert_eq!(
        paths(&report, "limit"),
        ["secret/limit/large", "secret/limit/long", "secret/metadata/limit/a*b"]
    );
    assert_eq!(servers.read("secret/metadata/limit/long").await["max_versions"], 101);
}

async fn missing_permissions_are_reported(servers: &mut Servers) {
    let denied =
        ["identity/group/id/", "secret/metadata/bulk/", "secret/metadata/home/ada", "sys/policies/acl/shop"];
    let rules =
        denied.map(|path| format!(r#"path "{}*" {{ capabilities = ["deny"] }}"#, path.trim_end_matches('/')));
    servers.token = servers.source.token("limited", &format!("{READ_ONLY}\n{}", rules.join("\n"))).await;
    let report = servers.migrate(&[RENAME], 1);
    assert_eq!(paths(&report, "denied"), denied);
    assert!(paths(&report, "removed").is_empty() && paths(&report, "conflict").is_empty(), "{report}");

    let run = |configure: &dyn Fn(&mut Command) -> &mut Command| {
        configure(&mut servers.command(&[])).output().unwrap()
    };
    expect_code(
        &run(&|migrate| migrate.env("VAULT_SOURCE_TOKEN", "wrong")),
        1,
        "the source rejects the token",
    );
    expect_code(&run(&|migrate| migrate.env_remove("VAULT_SOURCE_TOKEN")), 1, "--from-token-file");
    expect_code(&run(&|migrate| migrate.arg("--rename-mount=typo=a")), 1, "cannot rename typo/");
}

#[tokio::test]
async fn keeps_version_1_at_the_built_in_path() {
    let servers = Servers::start(Source::start(OpenBao::program())).await;
    servers.source.delete("sys/mounts/secret").await;
    servers.source.post("sys/mounts/secret", json!({"type": "kv"})).await;
    servers.source.post("secret/app/db", json!({"key": CANARY})).await;
    let policy = json!({"policy": r#"path "secret/app/*" { capabilities = ["deny"] }"#});
    servers.source.post("sys/policies/acl/no-app", policy.clone()).await;
    servers.post("sys/policies/acl/own", policy, 204).await;
    expect_code(&servers.command(&["--dry-run"]).output().unwrap(), 1, "meaning: own;");
    servers.vault.expect(Method::DELETE, "/v1/sys/policies/acl/own", Value::Null, 204).await;
    assert_eq!(servers.migrate(&["--dry-run"], 0)["counts"]["secrets"]["created"], 1);
    assert_eq!(servers.read("sys/mounts/secret").await["options"]["version"], "2");
    assert!(servers.migrate(&[], 0).to_string().contains("keeps overwritten values"));
    assert_eq!(servers.read("secret/app/db").await, servers.source.read("secret/app/db").await);
    let again = servers.migrate(&[], 0);
    assert_eq!((total(&again, "created"), total(&again, "updated")), (0, 0), "{again}");
}

#[tokio::test]
async fn copies_a_secret_named_config() {
    let servers = Servers::start(Source::start(OpenBao::program())).await;
    servers.source.post("sys/mounts/apps", json!({"type": "kv-v2"})).await;
    wait::until("the source has prepared the mount", async || {
        let response = servers.source.request(Method::GET, "apps/config").send().await.unwrap();
        response.status().is_success().then_some(())
    })
    .await;
    for number in [5, 6] {
        servers.source.post("apps/config", json!({"max_versions": number})).await;
        servers.source.post("apps/data/config", json!({"data": {"workers": number}})).await;
        servers.migrate(&[], 0);
        assert_eq!(servers.read("apps/data/config").await["data"]["workers"], number);
        assert_eq!(servers.read("apps/config").await["max_versions"], number);
    }
}

#[tokio::test]
async fn reports_templated_denials_but_no_deletions_after_an_upgrade() {
    let source = Source::start(OpenBao::program());
    source.post("sys/mounts/legacy", json!({"type": "kv"})).await;
    source.post("legacy/plain", json!({"key": "value"})).await;
    let rule = r#"path "secret/{{identity.entity.metadata.team}}/*" { capabilities = ["deny"] }"#;
    source.post("sys/policies/acl/teams", json!({"policy": rule})).await;
    let servers = Servers::start(source).await;
    let report = servers.migrate(&[], 0);
    assert!(paths(&report, "manual").contains(&"sys/policies/acl/teams"), "{report}");

    let upgrade = json!({"options": {"version": "2"}});
    servers.source.post("sys/mounts/legacy/tune", upgrade.clone()).await;
    let response = servers.vault.admin(Method::POST, "/v1/sys/mounts/legacy/tune").json(&upgrade);
    assert!(response.send().await.unwrap().status().is_success());
    wait::until("the source has upgraded the mount", async || {
        let response = servers.source.request(Method::GET, "legacy/data/plain").send().await.unwrap();
        response.status().is_success().then_some(())
    })
    .await;
    let report = servers.migrate(&["--overwrite=legacy/*"], 0);
    assert_eq!(paths(&report, "removed"), Vec::<&str>::new());
}

#[test]
fn refuses_tokenless_reads_unless_accepted() {
    let vault = Vault::start(&[]);
    std::fs::write(vault.home().join("token"), "token\n").unwrap();
    let own_address = format!("http://{}", vault.address());
    let migrate = || command(&vault, &["migrate", "--from-token-file", "token", "--from", &own_address]);
    expect_code(&migrate().output().unwrap(), 1, "set VAULT_READ_AUTH=token");
    expect_code(&migrate().arg("--allow-tokenless-reads").output().unwrap(), 1, "are the same cluster");
}

#[tokio::test]
#[ignore = "needs a release build and HashiCorp Vault: run `cargo xtask soak migration`"]
async fn moves_ten_thousand_secrets_in_a_minute() {
    let source = Source::start(tools::installed("programs").join("bin/vault"));
    source.add_bulk(10_000).await;
    let servers = Servers::start(source).await;
    for change in ["created", "unchanged"] {
        let started = Instant::now();
        assert_eq!(servers.migrate(&[], 0)["counts"]["secrets"][change], 10_000);
        println!("10,000 secrets {change} in {:.1?}", started.elapsed());
        assert!(started.elapsed() < Duration::from_secs(60));
    }
}
