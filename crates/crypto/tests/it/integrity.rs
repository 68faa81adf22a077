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

/// The expected values were computed with Python's `hmac` and libsodium.
#[test]
fn sealed_record_format_is_stable() {
    let own = IntegrityKey::from_bytes(&[7; 32]);
    let sealed = own.seal_record(b"context", b"fields").unwrap();
    assert_eq!(
        hex::encode(&sealed),
        "011518b5ec3cd9dcc9d8140cb1b1ff5fa8428b2b4b2c76785327962893d14c1f3f42d9c7e0bf9b7b85cbc4827fcefb"
    );
    assert_eq!(sealed.len(), b"fields".len() + hyperion_vault_core::state::sealed::OVERHEAD_BYTES);
    assert_eq!(*own.open_record(b"context", &sealed).unwrap(), b"fields");
    assert!(
        own.open_record(b"contexu", &sealed).is_err() && key(0).open_record(b"context", &sealed).is_err()
    );
    assert_eq!(
        hex::encode(own.index_hash(b"value")),
        "1c27ac36b5f8210a1b86542e3c430618b6978cac7cc54860088ecdd50fbf1390"
    );
}
