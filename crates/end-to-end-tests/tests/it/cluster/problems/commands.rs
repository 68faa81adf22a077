//! The exit codes of `status --check`, and accepting or silencing a problem.

use std::process::Output;

use serde_json::Value;

use crate::agreement::caller::Caller;
use crate::engines::token_with;
use crate::own_credentials::serve;
use crate::terminal::{command, expect_code};
use crate::vault::{ADMIN, Vault};

fn status(vault: &Vault, token: &str, options: &str) -> Output {
    command(vault, &["status"]).args(options.split_whitespace()).env("VAULT_TOKEN", token).output().unwrap()
}

/// Returns a vault whose only problem is `no_backup`, and a monitoring token.
async fn start() -> (Vault, String) {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let monitor = token_with(&vault, "monitor", &[("sys/problems", "read")]).await;
    crate::backup::put(&vault, "a", "v").await;
    for code in ["no_recovery_key", "disk_space_low"] {
        expect_code(&status(&vault, ADMIN, &format!("--accept {code}")), 0, "accepted");
    }
    (vault, monitor)
}

/// Regression test: with an invalid token, `status` dropped its warnings without a word.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_succeeds_only_if_everything_was_checked() {
    let (vault, monitor) = start().await;
    expect_code(&status(&vault, &monitor, ""), 0, "hyperion-vault status --accept no_backup");
    expect_code(&status(&vault, &monitor, "--check"), 1, "no_backup");
    expect_code(&status(&vault, &monitor, "--accept no_backup"), 4, "");
    expect_code(&status(&vault, ADMIN, "--silence no_backup --for 1h --reason moving"), 0, "until");
    let quiet = status(&vault, &monitor, "--check");
    assert!(quiet.status.success() && quiet.stdout.is_empty() && quiet.stderr.is_empty(), "{quiet:?}");
    expect_code(&status(&vault, &monitor, ""), 0, "moving");

    let reader = token_with(&vault, "reader", &[("secret/*", "read")]).await;
    for token in ["", "hvt_not-a-token-of-this-vault", &reader] {
        expect_code(&status(&vault, token, "--check"), 4, "could not check");
        expect_code(&status(&vault, token, ""), 0, "could not check");
    }
    let down = format!("http://127.0.0.1:{}", hyperion_vault_fixtures::port::free_port());
    expect_code(&status(&vault, &monitor, &format!("--check --address {down}")), 5, "could not check");
    expect_code(
        &status(&vault, &monitor, &format!("--check --address http://{},{down}", vault.address())),
        1,
        &down,
    );
    let other = serve(|_| (404, r#"{"error":"no such path"}"#.to_owned())).await;
    expect_code(&status(&vault, &monitor, &format!("--check --address {other}")), 3, "could not check");

    expect_code(&status(&vault, ADMIN, "--unsilence no_backup"), 0, "ended");
    let nodes: Value = serde_json::from_slice(&status(&vault, &monitor, "--check --json").stdout).unwrap();
    assert_eq!(nodes[0]["problems"][0]["code"], "no_backup");
    expect_code(&status(&vault, ADMIN, "--accept no_backup --subject typo"), 0, "matches no current problem");
    expect_code(&status(&vault, ADMIN, "--accept backup_failing"), 1, "");
    for options in ["--silence no_backup", "--for 1h", "--check --accept no_backup", "--check --subject a"] {
        expect_code(&status(&vault, ADMIN, options), 2, "");
    }
}

#[tokio::test]
async fn only_admins_can_silence_on_the_health_page() {
    let (vault, monitor) = start().await;
    let monitor = Caller::sign_in(&vault, &monitor).await;
    let page = monitor.expect("GET /ui/health", 200).await;
    assert!(page.contains("1 problem needs attention") && page.contains("count warn"), "{page}");
    assert!(
        !page.contains("silence\"") && !page.contains("Back up now") && !page.contains("Nodes"),
        "{page}"
    );
    monitor.expect("POST /ui/health code=no_backup&accept=", 403).await;

    let mut tab = crate::web_ui::tab::Tab::admin(&vault).await;
    tab.open("/ui/health").await;
    for (button, shown) in [("silence=86400", "Silenced by"), ("accept", "3 accepted or silenced")] {
        tab.press(button, &[]).await.shows("Nothing needs attention").shows(shown).lacks("count warn");
        tab.press("unsilence=no_backup", &[]).await.shows("1 problem needs attention");
    }
    let admin = Caller::sign_in(&vault, ADMIN).await;
    for form in ["code=no_backup&silence=soon", "code=other&accept=", "code=backup_failing&accept="] {
        admin.expect(&format!("POST /ui/health {form}"), 400).await;
    }
}
