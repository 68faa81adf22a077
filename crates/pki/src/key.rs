//! The stored private keys of issuers.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_engine::{EngineError, Host, Revision, Row, Transaction};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::catalog::{Item, id_of};
use crate::store::{Base64, KEYS};
use crate::x509::{PrivateKey, PublicKey, Serial};

/// The parts of the serial number of a certificate that is not stored.
const RANDOM_BYTES: usize = 12;
const MARK_BYTES: usize = 8;

/// Borrows the private key, so that it exists only in buffers that are zeroized.
#[derive(Serialize, Deserialize)]
struct Record<'a> {
    name: String,
    spki: Base64,
    pkcs8: &'a str,
}

impl Record<'_> {
    fn decode(row: &Row) -> Result<Record<'_>, EngineError> {
        serde_json::from_slice(&row.value).map_err(|_| damaged())
    }
}

/// The public part of a stored key.
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) public: PublicKey,
    /// `None` until it is stored.
    pub(crate) revision: Option<Revision>,
}

impl Item for Key {
    const KIND: &'static str = "key";

    fn id_and_name(&self) -> (&str, &str) {
        (&self.id, &self.name)
    }
}

impl Key {
    pub(crate) fn new(name: &str, public: PublicKey, revision: Option<Revision>) -> Key {
        Key { id: id_of(&public.spki), name: name.to_owned(), public, revision }
    }

    pub(crate) fn decode(row: &Row) -> Result<Key, EngineError> {
        let record = Record::decode(row)?;
        Ok(Key::new(&record.name, PublicKey::from_spki(&record.spki.0)?, Some(row.revision)))
    }

    pub(crate) fn put(
        &self,
        transaction: Transaction,
        private: &PrivateKey,
    ) -> Result<Transaction, EngineError> {
        let pkcs8 = Zeroizing::new(STANDARD.encode(private.to_pkcs8()?.as_slice()));
        let record =
            Record { name: self.name.clone(), spki: Base64(self.public.spki.clone()), pkcs8: &pkcs8 };
        transaction.put(&KEYS, &self.id, self.revision, &record, None)
    }

    pub(crate) async fn open(&self, host: &dyn Host) -> Result<OpenKey, EngineError> {
        let row = host.get(&KEYS, &self.id)?.ok_or(EngineError::Conflict)?;
        let pkcs8 = Zeroizing::new(STANDARD.decode(Record::decode(&row)?.pkcs8).map_err(|_| damaged())?);
        let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"unstored serial numbers"), &pkcs8);
        let marker = Box::new(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref()));
        Ok(OpenKey { private: PrivateKey::parse(host, pkcs8).await?, marker })
    }
}

pub(crate) struct OpenKey {
    pub(crate) private: PrivateKey,
    marker: Box<hmac::Key>,
}

impl OpenKey {
    /// Replaces the end of a serial number with a MAC of its start. OCSP can then tell a certificate that was issued
    /// without being stored from one that was never issued.
    pub(crate) fn mark_unstored(&self, serial: &Serial) -> Option<Serial> {
        let random = serial.as_bytes().get(..RANDOM_BYTES)?;
        Serial::from_bytes(&[random, hmac::sign(&self.marker, random).as_ref().get(..MARK_BYTES)?].concat())
    }

    pub(crate) fn has_marked(&self, serial: &Serial) -> bool {
        self.mark_unstored(serial).is_some_and(|marked| {
            aws_lc_rs::constant_time::verify_slices_are_equal(marked.as_bytes(), serial.as_bytes()).is_ok()
        })
    }
}

fn damaged() -> EngineError {
    EngineError::Internal("invalid stored PKI key".to_owned())
}
