//! Credentials that were rotated after the backup from which a vault is restored.

use hyperion_vault_fixtures::iam::{IamServer, ROOT_USER};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{NONE, PAUSE_OBSERVED_FOR, create_static_role, start};
use crate::backup::{backup, restore};
use crate::engines::{aws, send, superuser_connection, token_with, wait_until};
use crate::postgres_server::Server;
use crate::rotation;
use crate::terminal::{command, expect_code, run, run_piped};
use crate::vault::{ADMIN, Vault, expect};
use crate::web_ui::tab::Tab;

async fn post(vault: &Vault, path: &str, body: Value) {
    let request = vault.admin(Method::POST, &format!("/v1/{path}"));
    let response = if body.is_null() { request } else { request.json(&body) }.send().await.unwrap();
    assert!(response.status().is_success(), "{path}: {:?}", response.text().await);
}

/// Returns lines such as `rejected /db/config/pg`.
async fn listed(vault: &Vault) -> Vec<String> {
    let list = vault.expect(Method::GET, "/v1/admin/problems", NONE, 200).await;
    let lines = list["problems"].as_array().unwrap().iter().filter_map(|problem| {
        Some(format!(
            "{} {}",
            problem["code"].as_str()?.strip_prefix("credential_")?,
            problem["subject"].as_str()?
        ))
    });
    let mut lines = Vec::from_iter(lines);
    lines.sort();
    lines
}

async fn lists(vault: &Vault, expected: &[&str]) {
    wait_until(&format!("the list is {expected:?}"), async || listed(vault).await == expected).await;
}

#[track_caller]
fn repair(vault: &Vault, path: Option<&str>, code: i32) -> String {
    let output = run(vault, &[&["lease", "repair"], path.as_slice()].concat());
    expect_code(&output, code, "");
    String::from_utf8(output.stdout).unwrap()
}

fn failed_logins(server: &Server) -> usize {
    server.log().matches("password authentication failed").count()
}

/// Takes several seconds, because it starts PostgreSQL and three vaults.
#[tokio::test]
async fn a_recovered_vault_tries_each_once_and_repairs_what_it_can() {
    let server = Server::start();
    let account = IamServer::start();
    server.sql("CREATE ROLE app LOGIN; CREATE ROLE app_fresh LOGIN; CREATE ROLE shop LOGIN");
    let mut lost = start(&server).await;
    create_static_role(&lost, "app").await;
    create_static_role(&lost, "app_fresh").await;
    post(&lost, "db/config/other", superuser_connection(&server)).await;
    post(
        &lost,
        "db/static-roles/shop",
        json!({"db_name": "other", "username": "shop", "rotation_period": "1h"}),
    )
    .await;
    aws::set_up(&lost, "aws", account.config()).await;
    let file = backup(&lost).await;
    for path in ["db/rotate-role/app", "db/rotate-role/shop", "db/rotate-root/pg", "aws/config/rotate-root"] {
        post(&lost, path, NONE).await;
    }
    lost.kill();

    let calls = account.iam().calls.len();
    let tries = || (failed_logins(&server), account.iam().calls.len() - calls);
    let mut vault = Vault::start(&[]);
    assert!(restore(&vault, "", file).await.status().is_success());
    expect_code(&run(&vault, &["lease", "repair"]), 1, "paused after a restore");
    tokio::time::sleep(PAUSE_OBSERVED_FOR).await;
    assert_eq!(tries(), (0, 0));
    post(&vault, "sys/leases/resume", NONE).await;
    assert!(listed(&vault).await.len() >= 4);
    post(&vault, "sys/remount", json!({"from": "db", "to": "prod"})).await;
    let stale = [
        "rejected /aws/config/root",
        "rejected /prod/config/pg",
        "rejected /prod/static-roles/app",
        "rejected /prod/static-roles/shop",
    ];
    lists(&vault, &stale).await;
    vault.terminate();
    vault.resume();
    assert_eq!(listed(&vault).await, stale);
    let monitor = token_with(&vault, "monitor", &[("sys/problems", "read")]).await;
    let denied = command(&vault, &["lease", "repair"]).env("VAULT_TOKEN", &monitor).output().unwrap();
    expect_code(&denied, 4, "needs an admin role");
    let request = vault.request(Method::POST, "/v1/admin/credentials/repair").bearer_auth(monitor);
    expect(request.json(&json!({})), 403).await;
    tokio::time::sleep(PAUSE_OBSERVED_FOR).await;
    assert_eq!(tries(), (3, 1));

    assert_eq!(repair(&vault, None, 1).replace(&server.host(), "HOST"), FIRST_REPAIR);
    server.sql("ALTER ROLE vault PASSWORD 'by hand'");
    account.iam().attach(ROOT_USER, "AccessKeyId", "KEY_ID");
    for line in FIRST_REPAIR.lines().filter_map(|line| line.strip_prefix("  run    hyperion-vault ")) {
        expect_code(&run_piped(&vault, &Vec::from_iter(line.split(' ')), "by hand"), 0, "");
    }
    assert!(repair(&vault, None, 0).contains("rotated  /prod/static-roles/app\n"));
    assert_eq!(listed(&vault).await, [""; 0]);
    assert_eq!(repair(&vault, None, 0), "no credential is listed for repair\n");
    for name in ["app", "app_fresh", "shop"] {
        let served = send(&vault, ADMIN, &format!("GET prod/static-creds/{name}"), NONE, 200).await;
        assert!(server.can_log_in(name, served["data"]["password"].as_str().unwrap()));
    }
}

const FIRST_REPAIR: &str = "\
failed   /aws/config/root
  fix    The vault cannot replace the access key with which it calls AWS. In IAM, delete the keys of the mount's user \
and create a new one. Write its ID to the mount, with its secret on standard input.
  run    hyperion-vault write aws/config/root access_key=KEY_ID secret_key=-
failed   /prod/config/pg
  fix    The vault cannot replace the password with which it logs in. Set a new one for the connection's user in the \
database, and write it to the connection from standard input.
  run    hyperion-vault write prod/config/pg password=-
failed   /prod/static-roles/app
  fix    Its connection \"pg\" does not work: password authentication failed at HOST. Fix that first, then repair again.
rotated  /prod/static-roles/shop
";

#[tokio::test]
async fn a_restored_folder_is_tried_alone_and_a_recovery_tries_everything() {
    let server = rotation::server();
    let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut vault = Vault::start(&[]);
    server.sql("CREATE ROLE web LOGIN");
    post(
        &vault,
        "secrets",
        json!({"name": "rotator", "kind": "manual", "username": "rotator", "password": "of the rotator"}),
    )
    .await;
    for (name, username, field, value) in [
        ("shop/a-hung", "app", "hosts", json!([hung.local_addr().unwrap().to_string()])),
        ("shop/own", "app", "login_secret", NONE),
        ("shop/web", "web", "login_secret", json!("rotator")),
        ("outside", "unknown", "login_secret", NONE),
    ] {
        let mut secret = rotation::secret(&server, 86_400);
        secret["name"] = name.into();
        secret["username"] = username.into();
        secret["target"][field] = value;
        post(&vault, "secrets", secret).await;
    }
    let file = backup(&vault).await;
    vault.expect(Method::PUT, "/v1/secrets/shop/a-hung", json!({"description": "changed"}), 200).await;
    for name in ["shop/own", "shop/web"] {
        post(&vault, &format!("secrets/{name}/rotate"), NONE).await;
        vault.expect(Method::DELETE, &format!("/v1/secrets/{name}"), NONE, 204).await;
    }
    assert!(restore(&vault, "?prefix=shop/", file.clone()).await.status().is_success());
    let stale = ["rejected /secret/shop/own", "rejected /secret/shop/web", "unverified /secret/shop/a-hung"];
    lists(&vault, &stale).await;
    assert!(restore(&vault, "?prefix=shop/", file).await.status().is_success());
    assert_eq!(listed(&vault).await, stale);

    expect_code(&run(&vault, &["secret", "mv", "shop/web", "moved"]), 0, "");
    assert_eq!(repair(&vault, Some("/secret/moved"), 0), "rotated  /secret/moved\n");
    let served = vault.expect(Method::GET, "/v1/secrets/moved", NONE, 200).await;
    assert!(server.can_log_in("web", served["password"].as_str().unwrap()));
    drop(hung);
    assert!(repair(&vault, Some("/secret/shop"), 0).starts_with("no credential at"));
    let output = repair(&vault, Some("/secret/shop/"), 1);
    assert!(
        output.contains("It could not be tried")
            && output.ends_with("secret put /secret/shop/own --applied\n"),
        "{output}"
    );
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/health").await.press("repair=/secret/shop/own", &[]).await;
    tab.expect(400, "was not repaired. The target has no login_secret");
    server.sql("ALTER ROLE app PASSWORD 'by hand'");
    expect_code(&run_piped(&vault, &["secret", "put", "/secret/shop/own", "--applied"], "by hand"), 0, "");
    vault.expect(Method::DELETE, "/v1/secrets/shop/a-hung", NONE, 204).await;
    lists(&vault, &[]).await;

    let mut recover = command(&vault, &["cluster", "recover", "--yes", "--data-dir"]);
    vault.terminate();
    expect_code(&recover.arg(vault.data_dir()).output().unwrap(), 0, "");
    vault.resume();
    lists(&vault, &["rejected /secret/outside"]).await;
}
