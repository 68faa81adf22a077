//! A release's rewind of cluster time stays in effect, and the revocations that it queued are carried out.

use std::fs;
use std::path::Path;

use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::open;
use super::stored::{Manifest, ready, recordings, releases};
use crate::backup::restore;
use crate::engines::{send, wait_until};
use crate::vault::{ADMIN, Vault};

/// Taken with branch keys, before the clock jumped.
pub(super) const BACKUP: &str = "rewound-backup.jsonl";

#[tokio::test]
async fn keeps_a_rewind_and_finishes_queued_revocations() {
    assert!(releases().iter().any(|release| release.join(BACKUP).exists()));
    for (release, manifest) in recordings("rewound") {
        let mut vault = open(&release, "rewound", &manifest).await;
        assert_continues(&release, &manifest, &mut vault).await;

        let mut other = manifest.vault(&[]);
        other.resume();
        ready(&other).await;
        assert_restores(&release, &other).await;
    }
}

pub(super) async fn assert_continues(release: &Path, manifest: &Manifest, vault: &mut Vault) {
    assert_eq!(vault.expect(Method::GET, "/v1/admin/cluster/time", Value::Null, 200).await["ahead_ms"], 0);
    for serial in manifest.leased.keys() {
        assert!(!is_revoked(vault, serial).await, "{serial} was revoked during the pause");
    }
    vault.kill();
    vault.set("VAULT_ROTATION_ENABLED", "true");
    vault.resume();
    ready(vault).await;
    for (serial, _) in manifest.leased.iter().filter(|(_, is_queued)| **is_queued) {
        wait_until("the queued revocation is done", async || is_revoked(vault, serial).await).await;
    }
    assert_restores(release, vault).await;
    for (serial, is_queued) in &manifest.leased {
        assert_eq!(is_revoked(vault, serial).await, *is_queued, "{serial}");
    }
    // By the clock, both are valid. The cluster must remember the time that it has left.
    for (token, status) in [("lasting", 200), ("overtaken", 403)] {
        send(vault, &manifest.tokens[token], "GET auth/token/lookup-self", Value::Null, status).await;
    }
}

async fn assert_restores(release: &Path, vault: &Vault) {
    let restored = restore(vault, "", fs::read(release.join(BACKUP)).unwrap()).await;
    assert_eq!(restored.status(), StatusCode::NO_CONTENT);
    assert_eq!(vault.expect(Method::GET, "/v1/secrets/before", Value::Null, 200).await["value"], "the jump");
}

async fn is_revoked(vault: &Vault, serial: &str) -> bool {
    let read = send(vault, ADMIN, &format!("GET pki/cert/{serial}"), Value::Null, 200).await;
    read["data"]["revocation_time"].as_u64().unwrap() > 0
}
