//! A chosen ID belongs to one token at a time.

use super::*;
use crate::state::table::service_tokens;
use crate::time::Seconds;

fn chosen(byte: u8) -> TokenGrant {
    let roles = vec![RoleName::parse(crate::policy::ADMIN_ROLE).unwrap()];
    TokenGrant { chosen_id: Some(TokenFingerprint::of(b"ci")), roles, ..grant(accessor(byte)) }
}

fn holder(vault: &Vault) -> Option<Accessor> {
    let found = service_tokens::by_chosen_id(&vault.visible_rows(), &TokenFingerprint::of(b"ci"));
    found.unwrap().map(|token| token.grant.accessor)
}

#[test]
fn an_id_is_free_as_soon_as_its_token_ends() {
    let mut vault = Vault::new();
    vault.issue(grant(accessor(9))).unwrap();
    vault.issue(TokenGrant { parent: Some(TokenParent::Service(accessor(9))), ..chosen(1) }).unwrap();
    assert_eq!(vault.issue(chosen(2)), Err(Refusal::TokenKnown));
    vault.revoke(accessor(9)).unwrap();
    vault.issue(TokenGrant { expires_at: Some(vault.now()), ..chosen(2) }).unwrap();
    vault.issue(TokenGrant { expires_at: Some(vault.now().plus(Seconds::new(30))), ..chosen(3) }).unwrap();
    vault.sweep();
    vault.renew(accessor(3), vault.now().plus(Seconds::new(60))).unwrap();
    assert_eq!(holder(&vault), Some(accessor(3)));
    vault.revoke(accessor(3)).unwrap();
    assert_eq!(holder(&vault), None);
}

#[test]
fn a_restore_leaves_a_reused_id_with_the_caller() {
    for revives in [false, true] {
        let mut vault = Vault::new();
        vault.issue(chosen(1)).unwrap();
        let backup = vault.backup();
        vault.revoke(accessor(1)).unwrap();
        vault.issue(chosen(2)).unwrap();
        vault.restore(backup, revives, fingerprint_for(accessor(2))).unwrap();
        assert_eq!(holder(&vault), Some(accessor(2)));
        assert!(!vault.counts(accessor(1)));
    }
}

#[test]
fn a_restore_into_a_new_cluster_keeps_the_id() {
    let mut old = Vault::new();
    old.issue(chosen(1)).unwrap();
    let mut new = Vault::new();
    new.issue(TokenGrant { chosen_id: None, ..chosen(2) }).unwrap();
    new.restore(old.backup(), false, fingerprint_for(accessor(2))).unwrap();
    assert_eq!(holder(&new), Some(accessor(1)));
}

#[test]
fn the_bootstrap_token_cannot_be_chosen() {
    let taken = TokenGrant { chosen_id: Some(fingerprint(0)), ..chosen(1) };
    assert_eq!(Vault::new().issue(taken), Err(Refusal::TokenKnown));
}
