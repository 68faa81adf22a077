//! Prepares a P-256 certificate authority that stores what it signs.

use anyhow::ensure;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::servers::Tls;
use crate::vault_api::VaultApi;

pub(crate) const SIGN: &str = "pki/sign/shop";

pub(crate) async fn create(admin: &VaultApi) -> anyhow::Result<()> {
    let root = json!({"common_name": "Benchmark Root", "key_type": "ec", "key_bits": 256, "ttl": "720h"});
    let role = json!({"allowed_domains": ["shop.example"], "allow_subdomains": true, "key_type": "ec", "ttl": "24h"});
    admin.post("sys/mounts/pki", &json!({"type": "pki"})).await?;
    admin.post("pki/root/generate/internal", &root).await?;
    admin.post("pki/roles/shop", &role).await.map(drop)
}

/// Returns a request to [`SIGN`] for the key of `tls`.
pub(crate) async fn signing_request(tls: &Tls) -> anyhow::Result<Value> {
    let mut openssl = Command::new("openssl");
    let output =
        openssl.args(["req", "-new", "-subj", "/CN=web.shop.example", "-key"]).arg(&tls.key).output().await?;
    ensure!(output.status.success(), "openssl failed to create a signing request");
    Ok(json!({"csr": String::from_utf8(output.stdout)?}))
}
