//! Tokens that count no longer leave, and are told from guesses all the same.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::Consensus;
use hyperion_vault_core::limits::TOKENS_MAX;
use hyperion_vault_core::state::command::RaiseFeatureLevel;
use hyperion_vault_core::state::table::meta::Counts;
use hyperion_vault_core::state::{Command, FEATURE_LEVEL};

use crate::disk_fixture::edit;
use crate::grants_fixture::{Node, World, permit, token};

const COUNTS: &[u8] = b"\x01counts";

fn refusal(node: &Node, token: &str) -> &'static str {
    match node.authenticate(token) {
        Err(AppError::Unauthenticated { detail, .. }) => detail,
        other => panic!("{other:?}"),
    }
}

/// A hundred thousand that were revoked or had expired, and there was never another.
#[tokio::test]
async fn a_revoked_token_gives_its_place_up_and_is_no_guess() {
    let world = World::new();
    let node = world.started().await;
    let raise = Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL });
    world.disk.propose(raise).await.unwrap();
    let old = node.issue("old", "admin").await;
    assert_eq!(old.len(), 47);
    node.tokens.revoke(permit(), token("old"), &mut node.audit_context()).await.unwrap();
    let mut rows = world.disk.rows();
    edit(&mut rows, COUNTS, |counts: &mut Counts| counts.tokens = TOKENS_MAX);
    world.disk.overwrite(rows);

    let new = node.issue("new", "admin").await;
    node.authenticate(&new).unwrap();
    let listed: Vec<_> = node.tokens.list(permit()).unwrap().into_iter().map(|token| token.name).collect();
    assert_eq!(listed, ["bootstrap-admin", "new"].map(token));
    let guess = format!("{}AAAA", &old[..43]);
    assert_eq!((refusal(&node, &old), refusal(&node, &guess)), ("revoked or expired token", "unknown token"));
}
