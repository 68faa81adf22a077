//! The subject and extensions that a role gives a certificate.

use hyperion_vault_engine::EngineError;

use crate::policies;
use crate::role::Role;
use crate::x509::asn1::{self, identifier, sequence};
use crate::x509::oid::{self, Oid};
use crate::x509::{Csr, KeyKind, Names, extension};

/// In the order of their bits.
const KEY_USAGES: [&str; 9] = [
    "DigitalSignature",
    "ContentCommitment",
    "KeyEncipherment",
    "DataEncipherment",
    "KeyAgreement",
    "CertSign",
    "CRLSign",
    "EncipherOnly",
    "DecipherOnly",
];
const DIGITAL_SIGNATURE: u16 = 1;
const ENCIPHERMENT: u16 = 0b1100;
const AGREEMENT: u16 = 0b1_1001_0000;
pub(crate) const CERT_SIGN: u16 = 1 << 5;
pub(crate) const CRL_SIGN: u16 = 1 << 6;

const EXTENDED_USAGES: &[(&str, Oid)] = &[
    ("ServerAuth", Oid::new_unwrap("1.3.6.1.5.5.7.3.1")),
    ("ClientAuth", Oid::new_unwrap("1.3.6.1.5.5.7.3.2")),
    ("CodeSigning", Oid::new_unwrap("1.3.6.1.5.5.7.3.3")),
    ("EmailProtection", Oid::new_unwrap("1.3.6.1.5.5.7.3.4")),
    ("IPSECEndSystem", Oid::new_unwrap("1.3.6.1.5.5.7.3.5")),
    ("IPSECTunnel", Oid::new_unwrap("1.3.6.1.5.5.7.3.6")),
    ("IPSECUser", Oid::new_unwrap("1.3.6.1.5.5.7.3.7")),
    ("TimeStamping", Oid::new_unwrap("1.3.6.1.5.5.7.3.8")),
    ("OCSPSigning", Oid::new_unwrap("1.3.6.1.5.5.7.3.9")),
    ("Any", Oid::new_unwrap("2.5.29.37.0")),
    ("MicrosoftServerGatedCrypto", Oid::new_unwrap("1.3.6.1.4.1.311.10.3.3")),
    ("NetscapeServerGatedCrypto", Oid::new_unwrap("2.16.840.1.113730.4.1")),
    ("MicrosoftCommercialCodeSigning", Oid::new_unwrap("1.3.6.1.4.1.311.2.1.22")),
    ("MicrosoftKernelCodeSigning", Oid::new_unwrap("1.3.6.1.4.1.311.61.1.1")),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Leaf,
    Root { path_length: Option<u32> },
    Ca { path_length: Option<u32> },
}

/// How a subject holds several values of one attribute. To a verifier, the two layouts are different names.
#[derive(Clone, Copy)]
pub(crate) enum Layout {
    /// `OU=a, OU=b`.
    Separate,
    /// `OU=a + OU=b`, as in Vault.
    Grouped,
}

impl Layout {
    /// Returns the layout that reproduces a `known` subject, so that a renewed or cross-signed CA keeps its name.
    pub(crate) fn matching(role: &Role, names: &Names, known: &[&[u8]]) -> Option<Layout> {
        [Layout::Separate, Layout::Grouped]
            .into_iter()
            .find(|layout| subject(role, names, *layout).is_ok_and(|own| known.contains(&own.as_slice())))
    }
}

pub(crate) fn subject(role: &Role, names: &Names, layout: Layout) -> Result<Vec<u8>, EngineError> {
    let attributes: [(Oid, &[String]); 10] = [
        (oid::COUNTRY, &role.country),
        (oid::PROVINCE, &role.province),
        (oid::LOCALITY, &role.locality),
        (oid::STREET, &role.street_address),
        (oid::POSTAL_CODE, &role.postal_code),
        (oid::ORGANIZATION, &role.organization),
        (oid::UNIT, &role.ou),
        (oid::COMMON_NAME, std::slice::from_ref(&names.common_name)),
        (oid::SERIAL_NUMBER, std::slice::from_ref(&names.serial_number)),
        (oid::USER_ID, &names.user_ids),
    ];
    let mut encoded = Vec::new();
    for (id, values) in attributes {
        let mut pairs = Vec::new();
        for text in values.iter().filter(|text| !text.is_empty()) {
            ensure!(!text.contains(char::is_control), "the subject must not contain control characters");
            // Vault chooses the same types, so a CA that is renewed here keeps its exact name.
            let is_printable =
                text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?".contains(&byte));
            let value = asn1::value(
                if is_printable { asn1::PRINTABLE_STRING } else { asn1::UTF8_STRING },
                text.as_bytes(),
            );
            pairs.push(sequence(&[&identifier(id), &value]));
        }
        if matches!(layout, Layout::Grouped) && pairs.len() > 1 {
            // DER orders the members of a set by their encoding.
            pairs.sort_unstable();
            pairs.dedup();
            pairs = vec![pairs.concat()];
        }
        encoded.extend(pairs.iter().map(|members| asn1::value(asn1::SET, members)));
    }
    Ok(asn1::sequence_of(encoded))
}

/// Returns the extensions that say what the key may do. Those of a `verbatim` CSR replace the role's.
pub(crate) fn extensions(
    role: &Role,
    key: KeyKind,
    purpose: Purpose,
    verbatim: Option<&Csr>,
) -> Result<Vec<u8>, EngineError> {
    verbatim.map_or(Ok(()), Csr::check_verbatim)?;
    let requested = verbatim.and_then(|csr| csr.key_usage).unwrap_or(key_usage(&role.key_usage)?);
    let suitable = requested
        & !match key {
            KeyKind::Rsa(_) => AGREEMENT,
            KeyKind::P256 | KeyKind::P384 | KeyKind::P521 => ENCIPHERMENT,
            KeyKind::Ed25519 => AGREEMENT | ENCIPHERMENT,
        };
    let (usage, basic) = match purpose {
        // Salt replaces a root that has other usages than Vault would give it.
        Purpose::Root { path_length } => (suitable | CERT_SIGN | CRL_SIGN, extension::ca(path_length)),
        // A CA signs its own OCSP responses, for which strict profiles require DigitalSignature.
        Purpose::Ca { path_length } => {
            (suitable | DIGITAL_SIGNATURE | CERT_SIGN | CRL_SIGN, extension::ca(path_length))
        }
        Purpose::Leaf if role.basic_constraints_valid_for_non_ca => {
            (suitable & !CERT_SIGN, extension::not_ca())
        }
        Purpose::Leaf => (suitable & !CERT_SIGN, Vec::new()),
    };
    // Without the extension, the key could be used for anything.
    ensure!(
        usage != 0 || requested == 0,
        "none of the key usages suits a certificate with an {} key",
        key.key_type()
    );
    let mut encoded = [extension::key_usage(usage), basic].concat();
    let copied = verbatim.map(|csr| csr.extensions.as_slice()).unwrap_or_default();
    let policies = policies::encode(&role.policy_identifiers)?;
    for (id, items) in [(oid::EXTENDED_KEY_USAGE, extended_usages(role)?), (oid::POLICIES, policies)] {
        if copied.iter().all(|(other, _)| *other != id) {
            encoded.extend(extension::list(id, false, items));
        }
    }
    encoded.extend(copied.iter().flat_map(|(_, bytes)| bytes));
    Ok(encoded)
}

pub(crate) fn check_role(role: &Role) -> Result<(), EngineError> {
    subject(role, &Names::default(), Layout::Separate)?;
    key_usage(&role.key_usage)?;
    extended_usages(role)?;
    policies::encode(&role.policy_identifiers).map(drop)
}

fn key_usage(names: &[String]) -> Result<u16, EngineError> {
    names.iter().filter(|name| !name.is_empty()).try_fold(0, |flags, name| {
        let bit = KEY_USAGES.iter().position(|known| known.eq_ignore_ascii_case(name.trim()));
        let unknown =
            || EngineError::Invalid(format!("key_usage may contain only {}", KEY_USAGES.join(", ")));
        Ok(flags | (1 << bit.ok_or_else(unknown)?))
    })
}

fn extended_usages(role: &Role) -> Result<Vec<Vec<u8>>, EngineError> {
    let flags = [role.server_flag, role.client_flag, role.code_signing_flag, role.email_protection_flag];
    let mut ids = Vec::from_iter(
        EXTENDED_USAGES.iter().zip(flags).filter_map(|((_, id), is_set)| is_set.then_some(*id)),
    );
    for name in role.ext_key_usage.iter().filter(|name| !name.is_empty()) {
        let found = EXTENDED_USAGES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name.trim()));
        let known = || Vec::from_iter(EXTENDED_USAGES.iter().map(|(name, _)| *name)).join(", ");
        ids.push(
            found
                .ok_or_else(|| EngineError::Invalid(format!("ext_key_usage may contain only {}", known())))?
                .1,
        );
    }
    for text in &role.ext_key_usage_oids {
        ids.push(oid::parse("ext_key_usage_oids", text)?);
    }
    ids.sort_unstable();
    ids.dedup();
    Ok(ids.into_iter().map(identifier).collect())
}
