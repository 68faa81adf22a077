//! Tests for role and token MACs.

use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_crypto::{DataKey, EncryptionContext, IntegrityKey};

fn key(first: u8) -> IntegrityKey {
    IntegrityKey::from_data_key(&DataKey::init_with(|bytes| {
        for (byte, number) in bytes.iter_mut().zip(first..) {
            *byte = number;
        }
    }))
}

/// The expected value was computed with Python's `hmac` and `hashlib`. The HMAC-SHA256 key is unsalted HKDF-SHA256 of
/// the bytes 0 to 31, with the label `hyperion-vault integrity key: grants, v1`.
#[test]
fn mac_matches_test_vector() {
    let mac = key(0).mac(b"what a row grants");
    assert_eq!(
        hex::encode(mac.as_bytes()),
        "7abbbfa43de10a9beaac66991f69dc80c06c45b47c1c3c661ce467a79882c86e"
    );
}

#[test]
fn mac_rejects_wrong_data_or_key() {
    let mac = key(0).mac(b"facts");
    assert!(key(0).verify(b"facts", &mac));
    assert!(!key(0).verify(b"fact", &mac));
    assert!(!key(1).verify(b"facts", &mac));
    for bit in 0..256 {
        let mut bytes = *mac.as_bytes();
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(!key(0).verify(b"facts", &GrantMac::from_bytes(bytes)), "bit {bit}");
    }
}

#[test]
fn integrity_key_context_includes_cluster_id() {
    let context = EncryptionContext::for_integrity_key(&[0xab; 16]);
    let pairs: Vec<_> = context.pairs().collect();
    let id = "ab".repeat(16);
    assert_eq!(pairs, [("cluster", id.as_str()), ("purpose", "integrity")]);
    assert_ne!(context.encode(), EncryptionContext::for_integrity_key(&[0xac; 16]).encode());
}
