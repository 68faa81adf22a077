//! The record of each certificate, and serial numbers.

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{
    CLOCK_SKEW_MAX, EngineError, Host, IssuedCertificate, Requester, Response, SignedCertificate, Transaction,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::certificate::Certificate;
use crate::revocation::revoked_at;
use crate::store::CERTIFICATES;
use crate::terms::CertType;
use crate::unix_now;

/// How long a record and its revocation outlast the certificate. A server's clock may be slow.
const RETENTION: Seconds = Seconds::new(86_400);

/// Times are Unix seconds.
#[derive(Serialize, Deserialize)]
pub(crate) struct Issued {
    cert_type: CertType,
    principals: Vec<String>,
    key_id: String,
    role: String,
    pub(crate) issuer_id: String,
    requester: Requester,
    issued_at: u64,
    expires_at: u64,
}

impl Issued {
    pub(crate) fn of(host: &dyn Host, certificate: &Certificate, role: &str, issuer_id: &str) -> Issued {
        Issued {
            cert_type: certificate.terms.cert_type,
            principals: certificate.terms.principals.iter().cloned().collect(),
            key_id: certificate.key_id.clone(),
            role: role.to_owned(),
            issuer_id: issuer_id.to_owned(),
            requester: Requester::of(host),
            issued_at: certificate.terms.issued_at,
            expires_at: certificate.terms.valid_before,
        }
    }

    pub(crate) fn signed(self, serial: &str) -> SignedCertificate {
        let expires_at = timestamp(self.expires_at);
        SignedCertificate { serial: serial.to_owned(), names: self.principals, expires_at, no_store: false }
    }

    fn load(host: &dyn Host, key: &str) -> Result<Option<Issued>, EngineError> {
        host.get(&CERTIFICATES, key)?.map(|row| row.decode()).transpose()
    }

    pub(crate) fn insert(&self, key: &str) -> Result<Transaction, EngineError> {
        Transaction::default().put(
            &CERTIFICATES,
            key,
            None,
            self,
            Some(timestamp(self.expires_at).plus(RETENTION)),
        )
    }
}

/// Returns a random number from 2^62 to 2^63. It has 16 hexadecimal or 19 decimal digits, so the two cannot be
/// confused, and it is far from the counters and timestamps that other authorities use.
pub(crate) fn new_serial(entropy: &dyn Entropy) -> u64 {
    let mut bytes = [0; 8];
    entropy.fill(&mut bytes);
    (u64::from_be_bytes(bytes) >> 2) | (1 << 62)
}

pub(crate) fn row_key(serial: u64) -> String {
    format!("{serial:016x}")
}

/// Returns the row key for a serial number in hexadecimal, as the API shows it, or in decimal, as OpenSSH does.
pub(crate) fn parse_serial(text: &str) -> Option<String> {
    u64::from_str_radix(text, 16).or_else(|_| text.parse()).ok().map(row_key)
}

pub(crate) fn if_valid(host: &dyn Host, key: &str) -> Result<Option<IssuedCertificate>, EngineError> {
    let settled = host.settled_time();
    let Some(issued) = Issued::load(host, key)?.filter(|issued| timestamp(issued.expires_at) > settled)
    else {
        return Ok(None);
    };
    Ok(revoked_at(host, key)?.is_none().then(|| IssuedCertificate {
        requester: issued.requester,
        subject: issued.principals.join(", "),
        issued_at: timestamp(issued.issued_at),
        is_personal: issued.cert_type == CertType::User,
    }))
}

pub(crate) fn read(host: &dyn Host, serial: &str) -> Result<Response, EngineError> {
    let key = parse_serial(serial).ok_or(EngineError::NotFound)?;
    let issued = Issued::load(host, &key)?.ok_or(EngineError::NotFound)?;
    let revoked_at = revoked_at(host, &key)?;
    let status = match revoked_at {
        Some(_) => "revoked",
        None if timestamp(issued.issued_at) > host.present_time().plus(CLOCK_SKEW_MAX) => "not yet valid",
        None if issued.expires_at > unix_now(host) => "valid",
        None => "expired",
    };
    Response::json(&json!({
        "serial_number": key,
        "status": status,
        "cert_type": issued.cert_type,
        "valid_principals": issued.principals.join(","),
        "key_id": issued.key_id,
        "role": issued.role,
        "issuer_id": issued.issuer_id,
        "requester": issued.requester.name,
        "entity_id": issued.requester.entity_id,
        "issue_time": issued.issued_at,
        "expiration": issued.expires_at,
        "revocation_time": revoked_at,
    }))
}

fn timestamp(unix_seconds: u64) -> Timestamp {
    Timestamp::EPOCH.plus(Seconds::new(unix_seconds))
}
