//! The plaintext of a recovery copy, which is then encrypted with age.
//!
//! Anyone can encrypt to an age recipient, so encryption alone authenticates nothing. Each copy therefore carries a MAC
//! under the cluster's integrity key. A forger who replaces the integrity key in a backup, to add a token of their own,
//! cannot keep the cluster's secrets in it.
//!
//! ```text
//! format u8 | data key, 32 bytes | MAC of the encryption context, 32 bytes
//! ```

use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::wrap::RecipientsId;
use zeroize::Zeroizing;

use crate::data_key::DataKey;
use crate::encryption_context::EncryptionContext;
use crate::integrity::IntegrityKey;
use crate::key_bytes::KEY_BYTES;

const FORMAT: u8 = 1;
/// Domain separators. No encoded grant starts with either.
const COPY_LABEL: &[u8] = b"hyperion-vault recovery copy, v1\0";
const RECIPIENTS_LABEL: &[u8] = b"hyperion-vault recovery recipients, v1\0";

/// Encodes `key` for encryption to the recovery recipients.
#[must_use]
pub fn recovery_plaintext(
    key: &DataKey,
    context: &EncryptionContext,
    integrity_key: &IntegrityKey,
) -> Zeroizing<Vec<u8>> {
    let mac = integrity_key.mac(&mac_input(context));
    Zeroizing::new([&[FORMAT], key.expose().as_slice(), mac.as_bytes()].concat())
}

/// Identifies the recipients in `canonical`. The ID depends on the integrity key, so that copies restored from another
/// cluster count as outdated.
#[must_use]
pub fn recipients_id(canonical: &str, integrity_key: &IntegrityKey) -> RecipientsId {
    let mac = integrity_key.mac(&[RECIPIENTS_LABEL, canonical.as_bytes()].concat());
    RecipientsId(mac.as_bytes().first_chunk().copied().unwrap_or_default())
}

/// A decrypted recovery copy that has not been authenticated yet.
pub struct RecoveredKey {
    key: DataKey,
    mac: GrantMac,
}

impl RecoveredKey {
    /// Parses the output of [`recovery_plaintext`]. Returns `None` if the format or length is wrong.
    #[must_use]
    pub fn parse(plaintext: &[u8]) -> Option<RecoveredKey> {
        let (key, mac) = plaintext.strip_prefix(&[FORMAT])?.split_first_chunk::<KEY_BYTES>()?;
        Some(RecoveredKey { key: DataKey::from_bytes(key), mac: GrantMac::from_bytes(mac.try_into().ok()?) })
    }

    /// Returns the key if the copy was made for `context` by the cluster that has `integrity_key`.
    #[must_use]
    pub fn authenticate(self, context: &EncryptionContext, integrity_key: &IntegrityKey) -> Option<DataKey> {
        self.is_authentic(context, integrity_key).then_some(self.key)
    }

    /// Whether [`RecoveredKey::authenticate`] would succeed.
    #[must_use]
    pub fn is_authentic(&self, context: &EncryptionContext, integrity_key: &IntegrityKey) -> bool {
        integrity_key.verify(&mac_input(context), &self.mac)
    }

    /// Like [`RecoveredKey::authenticate`], for the copy of the integrity key itself.
    #[must_use]
    pub fn authenticate_integrity_key(self, cluster_id: &[u8; 16]) -> Option<DataKey> {
        let integrity_key = IntegrityKey::from_data_key(&self.key);
        self.authenticate(&EncryptionContext::for_integrity_key(cluster_id), &integrity_key)
    }
}

fn mac_input(context: &EncryptionContext) -> Vec<u8> {
    [COPY_LABEL, &context.encode()].concat()
}
