//! Revoked and expired tokens are evicted but remain distinguishable from guesses.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::limits::TOKENS_MAX;
use hyperion_vault_core::state::table::meta::Counts;

use crate::fixtures::disk::edit;
use crate::fixtures::grants::{Node, TestEnv, permit, token};

const COUNTS: &[u8] = b"\x01counts";

fn rejection_detail(node: &Node, token: &str) -> &'static str {
    match node.authenticate(token) {
        Err(AppError::Unauthenticated { detail, .. }) => detail,
        other => panic!("{other:?}"),
    }
}

/// Regression: once revoked and expired tokens filled the table, no new token could be issued.
#[tokio::test]
async fn evicts_revoked_token_but_still_recognizes_it() {
    let env = TestEnv::new();
    let node = env.started().await;
    let old = node.issue("old", "admin").await;
    assert_eq!(old.len(), 47);
    node.tokens.revoke(permit(), token("old"), &mut node.audit_context()).await.unwrap();
    let mut rows = env.disk.rows();
    edit(&mut rows, COUNTS, |counts: &mut Counts| counts.tokens = TOKENS_MAX);
    env.disk.overwrite(rows);

    let new = node.issue("new", "admin").await;
    node.authenticate(&new).unwrap();
    let listed: Vec<_> = node.tokens.list(permit()).unwrap().into_iter().map(|token| token.name).collect();
    assert_eq!(listed, ["bootstrap-admin", "new"].map(token));
    let guess = format!("{}AAAA", &old[..43]);
    assert_eq!(
        (rejection_detail(&node, &old), rejection_detail(&node, &guess)),
        ("revoked or expired token", "unknown token")
    );
}
