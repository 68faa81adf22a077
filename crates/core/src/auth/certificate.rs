//! Settings for the TLS client certificate auth method.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{InertFields, TokenSettings};
use crate::service_token::TokenText;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct CertificateRole {
    /// PEM-encoded CA certificate, or the client certificate itself.
    #[n(0)]
    pub certificate_pem: String,
    /// This list and the next four each require one matching entry, unless empty. `*` is a wildcard.
    #[n(1)]
    pub common_names: Vec<String>,
    #[n(2)]
    pub dns_names: Vec<String>,
    #[n(3)]
    pub email_addresses: Vec<String>,
    #[n(4)]
    pub uris: Vec<String>,
    #[n(5)]
    pub organizational_units: Vec<String>,
    #[n(6)]
    pub token: TokenSettings,
    #[n(7)]
    pub display_name: Option<TokenText>,
    #[n(8)]
    pub inert: Option<InertFields>,
}

/// The configuration of a certificate auth method.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct CertificateConfig {
    /// Whether a token can be renewed without presenting the certificate that it was issued for.
    #[n(0)]
    pub disables_binding: bool,
    #[n(1)]
    pub inert: Option<InertFields>,
    /// Whether a login copies its metadata to its alias. Earlier releases stored the option only in `inert`, where it stays
    /// without effect. Never `Some(false)`.
    #[n(2)]
    pub has_alias_metadata: Option<bool>,
}

/// The CRLs that were written under one name. The first three fields are the latest [`IssuerCrl`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Crl {
    #[n(0)]
    pub(crate) issuer: String,
    #[n(1)]
    pub(crate) serials: Vec<ByteVec>,
    #[n(2)]
    pub(crate) series: Option<ByteVec>,
    /// Never `Some` and empty.
    #[n(3)]
    pub(crate) others: Option<Vec<IssuerCrl>>,
    #[n(4)]
    pub(crate) issued_at: Option<i64>,
}

/// The certificates that one CA has revoked.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IssuerCrl {
    /// The CA's distinguished name.
    #[n(0)]
    pub issuer: String,
    /// Big-endian, without leading zeros.
    #[n(1)]
    pub serials: Vec<ByteVec>,
    /// Tells apart the series of CRLs with one issuer name: those of other keys, of partitions and of deltas.
    #[n(2)]
    pub series: Option<ByteVec>,
    /// The CRL's `thisUpdate` in Unix seconds.
    #[n(3)]
    pub issued_at: Option<i64>,
}

impl Crl {
    #[must_use]
    pub fn new(latest: IssuerCrl, others: Vec<IssuerCrl>) -> Crl {
        let IssuerCrl { issuer, serials, series, issued_at } = latest;
        Crl { issuer, serials, series, issued_at, others: (!others.is_empty()).then_some(others) }
    }

    pub fn into_lists(self) -> impl Iterator<Item = IssuerCrl> {
        let Crl { issuer, serials, series, issued_at, others } = self;
        others.into_iter().flatten().chain([IssuerCrl { issuer, serials, series, issued_at }])
    }
}
