//! Encodes and signs a certificate as in OpenSSH's `PROTOCOL.certkeys`. The builder of `ssh-key` would need the
//! `rsa` crate.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_engine::EngineError;

use crate::options::Options;
use crate::private_key::PrivateKey;
use crate::public_key::PublicKey;
use crate::terms::{CertType, Terms};
use crate::wire::Wire;

pub(crate) struct Certificate {
    pub(crate) nonce: [u8; 32],
    pub(crate) key: PublicKey,
    pub(crate) serial: u64,
    pub(crate) key_id: String,
    pub(crate) terms: Terms,
}

impl Certificate {
    /// Returns the contents of a `-cert.pub` file.
    pub(crate) fn sign(&self, issuer: &PrivateKey, signer: &str) -> Result<String, EngineError> {
        let terms = &self.terms;
        let algorithm =
            format!("{}-cert-v01@openssh.com", self.key.algorithm.trim_end_matches("@openssh.com"));
        let signed = Wire::default()
            .string(&algorithm)
            .string(self.nonce)
            .raw(&self.key.numbers)
            .u64(self.serial)
            .u32(match terms.cert_type {
                CertType::User => 1,
                CertType::Host => 2,
            })
            .string(&self.key_id)
            .string(terms.principals.iter().fold(Wire::default(), Wire::string))
            .u64(terms.valid_after)
            .u64(terms.valid_before)
            .string(encode(&terms.critical_options))
            .string(encode(&terms.extensions))
            .string("") // Reserved.
            .string(issuer.public_key()?.blob());
        let signature = issuer.sign(signed.as_ref(), signer)?;
        Ok(format!("{algorithm} {}\n", STANDARD.encode(signed.string(signature))))
    }
}

/// A flag has no data. Any other value is a string inside the data.
fn encode(options: &Options) -> Wire {
    options.iter().fold(Wire::default(), |wire, (name, value)| {
        wire.string(name).string(if value.is_empty() {
            Wire::default()
        } else {
            Wire::default().string(value)
        })
    })
}
