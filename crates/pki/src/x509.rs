//! X.509 formats and cryptography, without rows or policy. Parsing uses `x509-parser`, and keys use aws-lc-rs.

pub(crate) mod asn1;
mod certificate;
mod constraints;
mod csr;
pub(crate) mod extension;
mod general_names;
pub(crate) mod oid;
pub(crate) mod pem;
mod private_key;
mod public_key;
mod serial;

pub(crate) use certificate::Certificate;
pub(crate) use constraints::{Constraints, Subtree};
pub(crate) use csr::Csr;
pub(crate) use general_names::{Names, OtherName};
pub(crate) use private_key::{PrivateKey, Scheme};
pub(crate) use public_key::{KeyKind, PublicKey};
pub(crate) use serial::{Serial, colon_hex};
