//! Tests for bearer token authentication.

use super::*;
use crate::state::Bearer;
use crate::token::TokenRefusal;

#[test]
fn finds_tokens_with_ancestors() {
    let mut vault = Vault::new();
    let named = vault.named("ops", 1);
    let parent = vault.issue(TokenGrant { parent: Some(named), ..grant(accessor(1)) }).unwrap();
    let child_of = Some(TokenParent::Service(accessor(1)));
    let child = vault.issue(TokenGrant { parent: child_of, ..grant(accessor(2)) }).unwrap();

    let found = vault.authenticate(fingerprint(1)).unwrap();
    assert!(matches!(&found.bearer, Bearer::Named(token) if token.name.as_str() == "ops"));
    assert!(found.ancestors.is_empty());

    let found = vault.authenticate(child.grant.fingerprint).unwrap();
    assert_eq!(found.bearer, Bearer::Service(Box::new(child.clone())));
    assert_eq!(found.ancestors[0], Bearer::Service(Box::new(parent.clone())));
    let mac_inputs: Vec<_> = found.chain().map(|bearer| (bearer.mac_input(), bearer.mac())).collect();
    assert_eq!(mac_inputs.len(), 3);
    assert_eq!(mac_inputs[..2], [child, parent].map(|token| (token.grant.mac_input(), Some(MAC))));

    assert_eq!(vault.authenticate(fingerprint(9)), Err(BearerRefusal::Unknown));
}

/// Otherwise a network-restricted token could create a child that works from anywhere.
#[test]
fn enforces_ancestor_cidrs() {
    let mut vault = Vault::new();
    let elsewhere = Some(vec!["192.0.2.0/24".to_owned()]);
    vault.issue(TokenGrant { allowed_ips: elsewhere, ..grant(accessor(1)) }).unwrap();
    let parent = Some(TokenParent::Service(accessor(1)));
    vault.issue(TokenGrant { parent, ..grant(accessor(2)) }).unwrap();
    let address = BearerRefusal::Refused(TokenRefusal::Address);
    assert_eq!(vault.authenticate(fingerprint_for(accessor(1))), Err(address));
    assert_eq!(vault.authenticate(fingerprint_for(accessor(2))), Err(BearerRefusal::Ancestor));
    let client = "192.0.2.1".parse().unwrap();
    let found =
        authenticate(&vault.visible_rows(), &fingerprint_for(accessor(2)), client, vault.now()).unwrap();
    assert!(found.is_ok());
}

#[test]
fn rejects_login_token_as_bootstrap() {
    let mut vault = Vault::new();
    vault.issue(grant(accessor(1))).unwrap();
    vault.issue(grant(accessor(2))).unwrap();
    vault.revoke(accessor(2)).unwrap();
    vault.revoke_named("bootstrap-admin");
    for known in [1, 2] {
        let bootstrap = Bootstrap { fingerprint: fingerprint_for(accessor(known)), mac: Some(MAC) };
        assert_eq!(vault.run(Command::Bootstrap(bootstrap)), Err(Refusal::TokenKnown));
    }
}
