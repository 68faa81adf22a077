//! Restoring into a cluster that has older members.

use super::{backup, put, refusal, restore};
use crate::vault::Vault;

/// An older member would ignore a newer restriction in a restored role.
#[tokio::test]
async fn full_restore_waits_for_the_feature_level_of_the_backup() {
    let source = Vault::start(&[]);
    put(&source, "shop/key", "value").await;
    let file = backup(&source).await;
    let older = Vault::start(&[("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", "18")]);
    let message = refusal(restore(&older, "", file).await, 409).await;
    assert!(message.contains("the cluster is at feature level 18"), "{message}");
}

/// An older member would erase what the restore replaces, and would not pause.
#[tokio::test]
async fn partial_restore_waits_for_the_upgrade() {
    let older = Vault::start(&[("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", "18")]);
    put(&older, "shop/key", "value").await;
    let message = refusal(restore(&older, "?prefix=shop/", backup(&older).await).await, 409).await;
    assert!(message.contains("the cluster is at feature level 18"), "{message}");
}
