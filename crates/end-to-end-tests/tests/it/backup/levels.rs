//! Restoring into a cluster that has older members.

use hyperion_vault_core::state::FEATURE_FLOOR;

use super::{backup, put, refusal, restore};
use crate::vault::Vault;

/// An older member would ignore a newer restriction in a restored role.
#[tokio::test]
async fn full_restore_waits_for_the_feature_level_of_the_backup() {
    let source = Vault::start(&[]);
    put(&source, "shop/key", "value").await;
    let file = backup(&source).await;
    let older = Vault::start(&[("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", &FEATURE_FLOOR.to_string())]);
    let message = refusal(restore(&older, "", file).await, 409).await;
    assert!(message.contains(&format!("the cluster is at feature level {FEATURE_FLOOR}")), "{message}");
}
