//! The integrity key, which authenticates stored roles and tokens and encrypts the sensitive fields of records.

use aws_lc_rs::hmac;
use hkdf::Hkdf;
use hyperion_vault_core::grant::GrantMac;
use sha2::Sha256;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::cipher::NONCE_BYTES;
use crate::data_key::DataKey;
use crate::envelope::{OpenError, SealError};
use crate::key_bytes::{KEY_BYTES, KeyBytes};
use crate::one_time::OneTimeCode;
use crate::row_key::RowKey;

/// HKDF label for deriving the MAC key.
const MAC_KEY_LABEL: &[u8] = b"hyperion-vault integrity key: grants, v1";
/// Domain separator for deriving sealing keys. No encoded grant starts with this prefix.
const SEALING_LABEL: &[u8] = b"hyperion-vault sealing, v1\0";

/// Domain separators for sealed records: their key, their nonces and the hashes that index them.
const RECORD_KEY_LABEL: &[u8] = b"hyperion-vault record key, v1\0";
const RECORD_NONCE_LABEL: &[u8] = b"hyperion-vault record nonce, v1\0";
const RECORD_INDEX_LABEL: &[u8] = b"hyperion-vault record index, v1\0";

/// Computes and verifies MACs for a cluster's roles and tokens. Uses HMAC-SHA256 (RFC 2104) with a key derived from a
/// data key by HKDF-SHA256. Zeroized on drop.
#[derive(ZeroizeOnDrop)]
pub struct IntegrityKey {
    bytes: KeyBytes,
    /// Has absorbed the key, which takes half the time of a short MAC. aws-lc zeroizes it on drop, and likewise the
    /// copy that each MAC uses.
    #[zeroize(skip)]
    keyed: Box<hmac::Key>,
    record_key: RowKey,
}

impl IntegrityKey {
    #[must_use]
    #[expect(clippy::expect_used, reason = "HKDF-SHA256 supports up to 8,160 output bytes")]
    pub fn from_data_key(data_key: &DataKey) -> IntegrityKey {
        let hkdf = Hkdf::<Sha256>::new(None, data_key.expose());
        let fill = |key: &mut [u8; KEY_BYTES]| {
            hkdf.expand(MAC_KEY_LABEL, key).expect("output length is valid for HKDF");
        };
        IntegrityKey::new(KeyBytes::init_with(fill))
    }

    fn new(bytes: KeyBytes) -> IntegrityKey {
        let keyed = Box::new(hmac::Key::new(hmac::HMAC_SHA256, bytes.expose()));
        let record_key = RowKey::new(&derive(&keyed, RECORD_KEY_LABEL));
        IntegrityKey { bytes, keyed, record_key }
    }

    /// Computes the MAC of an encoded grant.
    #[must_use]
    pub fn mac(&self, grant: &[u8]) -> GrantMac {
        GrantMac::from_bytes(self.tag(&[grant]))
    }

    /// Verifies the MAC of an encoded grant in constant time.
    #[must_use]
    pub fn verify(&self, grant: &[u8], mac: &GrantMac) -> bool {
        hmac::verify(&self.keyed, grant, mac.as_bytes()).is_ok()
    }

    /// Derives the key that encrypts a credential for an external service, such as the Kubernetes TokenReview JWT. Each
    /// `context` yields a different key.
    #[must_use]
    pub fn derive_code(&self, context: &[u8]) -> OneTimeCode {
        let derived = derive(&self.keyed, &Zeroizing::new([SEALING_LABEL, context].concat()));
        OneTimeCode::init_with(|code| code.copy_from_slice(derived.as_slice()))
    }

    /// Recreates a key from [`IntegrityKey::expose`].
    #[must_use]
    pub fn from_bytes(bytes: &[u8; KEY_BYTES]) -> IntegrityKey {
        IntegrityKey::new(KeyBytes::init_with(|key| key.copy_from_slice(bytes)))
    }

    /// Returns the raw key, for encryption under its successor. Any copy must be zeroized after use.
    #[must_use]
    pub fn expose(&self) -> &[u8; KEY_BYTES] {
        self.bytes.expose()
    }

    /// Encrypts the sensitive fields of a record in the format of [`RowKey`].
    ///
    /// The nonce is a MAC of the arguments, as in the SIV construction. This reveals only whether a record has the same
    /// content as before, and lets a conversion recognize the rows that are done.
    pub fn seal_record(&self, context: &[u8], fields: &[u8]) -> Result<Vec<u8>, SealError> {
        let mac = self.tag(&[RECORD_NONCE_LABEL, &(context.len() as u64).to_be_bytes(), context, fields]);
        let nonce = mac.first_chunk::<NONCE_BYTES>().ok_or(SealError)?;
        self.record_key.seal(*nonce, context, fields)
    }

    /// Authenticates and decrypts the output of [`IntegrityKey::seal_record`].
    pub fn open_record(&self, context: &[u8], sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, OpenError> {
        self.record_key.open(context, sealed)
    }

    /// Returns the hash by which an encrypted value is looked up.
    #[must_use]
    pub fn index_hash(&self, value: &[u8]) -> [u8; 32] {
        self.tag(&[RECORD_INDEX_LABEL, value])
    }

    /// Computes a MAC that is stored in the clear, and so needs no zeroizing.
    fn tag(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut context = hmac::Context::with_key(&self.keyed);
        parts.iter().for_each(|part| context.update(part));
        let mut tag = [0; 32];
        tag.copy_from_slice(context.sign().as_ref());
        tag
    }
}

/// Writes the key straight into its buffer, because an [`hmac::Tag`] cannot be zeroized.
#[expect(clippy::expect_used, reason = "the buffer has the length of an HMAC-SHA256")]
fn derive(keyed: &hmac::Key, message: &[u8]) -> Zeroizing<[u8; KEY_BYTES]> {
    let mut key = Zeroizing::new([0; KEY_BYTES]);
    hmac::sign_to_buffer(keyed, message, key.as_mut_slice()).expect("the buffer fits the MAC");
    key
}
