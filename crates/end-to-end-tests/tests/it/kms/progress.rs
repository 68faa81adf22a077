//! A long rewrap reports its progress.

use hyperion_vault_api::progress::{PROGRESS_HEADER, PROGRESS_MEDIA_TYPE};
use reqwest::Method;

use crate::backup::put;
use crate::terminal::{shell_in_pty, shell_line};
use crate::vault::{MASTER_KEY, Vault};

/// Base64 of 32 bytes 0x04.
const NEW_KEY: &str = "BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQ=";

/// Regression test: the request was silent until the pass had ended, so a load balancer closed its connection.
#[tokio::test]
async fn command_shows_progress_and_then_the_result() {
    let mut vault = Vault::start(&[("VAULT_KMS_REWRAP_MAX_PER_SEC", "4")]);
    for number in 0..10 {
        put(&vault, &format!("s{number}"), "v").await;
    }
    vault.terminate();
    vault.set("VAULT_LOCAL_MASTER_KEY", NEW_KEY);
    vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    vault.resume();
    let (code, screen) = shell_in_pty(&vault, &format!("TERM=xterm {}", shell_line(&["kms", "rewrap"])), &[]);
    assert_eq!(code, Some(0), "{screen}");
    assert!(screen.contains("rewrapping keys: ") && screen.contains("10 rewrapped, 0 failed"), "{screen}");
}

/// The failpoint holds the restore forever.
#[tokio::test]
async fn request_outlives_the_client_of_its_early_response() {
    let vault = Vault::start(&[("HYPERION_VAULT_PAUSE_RESTORE_AT", "staged")]);
    put(&vault, "a", "v").await;
    let file = crate::backup::backup(&vault).await;
    let request = vault.admin(Method::POST, "/v1/restore").header("content-type", "application/x-ndjson");
    let mut early = request.header(PROGRESS_HEADER, "true").body(file).send().await.unwrap();
    assert_eq!(early.status(), 202);
    assert_eq!(early.headers()["content-type"], PROGRESS_MEDIA_TYPE);
    assert!(early.chunk().await.unwrap().unwrap().starts_with(br#"{"progress":{"step":"#));
    drop(early);
    // A restore that had been cancelled would have released its lock, and this file would be refused as invalid.
    put(&vault, "a", "later").await;
    assert_eq!(crate::backup::restore(&vault, "", "no backup").await.status(), 409);
}
