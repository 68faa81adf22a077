//! The integrity key, which authenticates stored roles and tokens.

use hkdf::Hkdf;
use hmac::{Hmac, KeyInit, Mac};
use hyperion_vault_core::grant::GrantMac;
use sha2::Sha256;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::data_key::DataKey;
use crate::key_bytes::{KEY_BYTES, KeyBytes};
use crate::one_time::OneTimeCode;

/// HKDF label for deriving the MAC key.
const MAC_KEY_LABEL: &[u8] = b"hyperion-vault integrity key: grants, v1";
/// Domain separator for deriving sealing keys. No encoded grant starts with this prefix.
const SEALING_LABEL: &[u8] = b"hyperion-vault sealing, v1\0";

/// Computes and verifies MACs for a cluster's roles and tokens. Uses HMAC-SHA256 (RFC 2104) with a key derived from a
/// data key by HKDF-SHA256. Zeroized on drop.
#[derive(ZeroizeOnDrop)]
pub struct IntegrityKey(KeyBytes);

impl IntegrityKey {
    #[must_use]
    #[expect(clippy::expect_used, reason = "HKDF-SHA256 supports up to 8,160 output bytes")]
    pub fn from_data_key(data_key: &DataKey) -> IntegrityKey {
        let hkdf = Hkdf::<Sha256>::new(None, data_key.expose());
        let fill = |key: &mut [u8; KEY_BYTES]| {
            hkdf.expand(MAC_KEY_LABEL, key).expect("output length is valid for HKDF");
        };
        IntegrityKey(KeyBytes::init_with(fill))
    }

    /// Computes the MAC of an encoded grant.
    #[must_use]
    pub fn mac(&self, grant: &[u8]) -> GrantMac {
        GrantMac::from_bytes(self.hmac(grant).finalize().into_bytes().into())
    }

    /// Verifies the MAC of an encoded grant in constant time.
    #[must_use]
    pub fn verify(&self, grant: &[u8], mac: &GrantMac) -> bool {
        self.hmac(grant).verify_slice(mac.as_bytes()).is_ok()
    }

    /// Derives the key that encrypts a credential for an external service, such as the Kubernetes TokenReview JWT. Each
    /// `context` yields a different key.
    #[must_use]
    pub fn derive_code(&self, context: &[u8]) -> OneTimeCode {
        let derived: [u8; KEY_BYTES] =
            self.hmac(&[SEALING_LABEL, context].concat()).finalize().into_bytes().into();
        let derived = Zeroizing::new(derived);
        OneTimeCode::init_with(|code| code.copy_from_slice(derived.as_slice()))
    }

    #[expect(clippy::expect_used, reason = "HMAC takes a key of any length")]
    fn hmac(&self, grant: &[u8]) -> Hmac<Sha256> {
        let mut hmac = Hmac::<Sha256>::new_from_slice(self.0.expose()).expect("HMAC accepts any key length");
        hmac.update(grant);
        hmac
    }
}
