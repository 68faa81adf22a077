//! A rewrap worker that may not list the master key's rotations.

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::emulator::Emulator;
use serde_json::Value;

use super::keys::with_kms;
use super::stage::Stage;
use crate::backup::put;
use crate::engines::wait_until;
use crate::terminal::{expect_code, run};

const STATUS: &str = "GET admin/kms/rewrap/status";

/// Regression test: it reported nothing pending and no problem.
pub(super) async fn hidden_rotations() -> Stage {
    let kms = Emulator::start();
    let key = kms.create_key();
    let mut stage = with_kms(&kms, &key);
    stage.set("VAULT_KMS_REWRAP_ENABLED", "true");
    stage.set("VAULT_KMS_REWRAP_POLL_SECS", "1");
    stage.start().await;
    put(stage.vault(), "a", "v").await;
    kms.allow_only(&["kms:GenerateDataKey", "kms:Decrypt", "kms:ReEncryptFrom", "kms:ReEncryptTo"]);
    stage.begins(&[(Code::RewrapUnknown, "cluster")]).await;
    kms.rotate(&key);
    expect_code(&run(stage.vault(), &["kms", "rewrap-status"]), 0, "the pending work is unknown");
    expect_code(&run(stage.vault(), &["kms", "status"]), 0, "kms:ListKeyRotations");
    let status = stage.call(STATUS, Value::Null).await;
    assert!(status["pending_unknown"].as_str().unwrap().contains("kms:ListKeyRotations"));
    stage.outlasts(&[Code::RewrapUnknown]).await;

    stage.advises(Code::RewrapUnknown, "Grant the permission");
    kms.heal();
    stage.ends(&[Code::RewrapUnknown]).await;
    wait_until("the missed rotation is rewrapped", async || {
        let status = stage.call(STATUS, Value::Null).await;
        status["last_pass"]["complete"] == true && status["pending_unknown"].is_null()
    })
    .await;
    stage
}
