//! The parsers of SSH public and private keys.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_ssh::{PrivateKey, PublicKey};

/// The input is the binary form of either key. An accepted key survives a round trip.
pub fn check(input: &[u8]) -> bool {
    if let Some(private) = private_key(input) {
        let copy = private.to_openssh().and_then(|pem| PrivateKey::parse(&pem)?.public_key());
        assert!(copy.is_ok() && copy == private.public_key());
        return true;
    }
    let Ok(public) = PublicKey::parse(&STANDARD.encode(input)) else { return false };
    assert_eq!(PublicKey::parse(&public.to_string()), Ok(public));
    true
}

fn private_key(bytes: &[u8]) -> Option<PrivateKey> {
    PrivateKey::parse(&format!(
        "-----BEGIN PRIVATE KEY-----{}-----END PRIVATE KEY-----",
        STANDARD.encode(bytes)
    ))
    .ok()
}

/// An Ed25519 key in PKCS #8 and a P-256 key in SEC 1, each also in both formats of OpenSSH.
pub fn seeds() -> Vec<Vec<u8>> {
    let secret = "07".repeat(32);
    let keys = [
        format!("302e020100300506032b657004220420{secret}"),
        format!("30310201010420{secret}a00a06082a8648ce3d030107"),
    ];
    let forms = |der: Vec<u8>| {
        let key = private_key(&der)?;
        let private: String = key.to_openssh().ok()?.lines().filter(|line| !line.starts_with('-')).collect();
        let public = key.public_key().ok()?.to_string();
        Some([STANDARD.decode(private).ok()?, STANDARD.decode(public.split_once(' ')?.1).ok()?, der])
    };
    keys.iter().filter_map(|key| forms(hex::decode(key).ok()?)).flatten().collect()
}
