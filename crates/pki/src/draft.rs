//! Checks and signs a certificate. Every route that makes one ends here, except `sign-self-issued`.

use hyperion_vault_engine::{EngineError, Host};

use crate::catalog::Signer;
use crate::names::{self, syntax};
use crate::profile::{self, Layout, Purpose};
use crate::records;
use crate::role::Role;
use crate::store;
use crate::validity::Validity;
use crate::x509::asn1::{self, constructed, integer, sequence};
use crate::x509::{Certificate, Constraints, Csr, Names, PrivateKey, PublicKey, Serial, extension};

pub(crate) struct Draft<'a> {
    pub(crate) role: &'a Role,
    pub(crate) subject: Subject<'a>,
    pub(crate) layout: Layout,
    pub(crate) validity: Validity,
    pub(crate) purpose: Purpose,
    pub(crate) constraints: Constraints,
}

#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    /// The role supplies the other attributes and the extensions.
    Named(&'a Names, &'a PublicKey),
    Verbatim(&'a Csr),
}

#[derive(Clone, Copy)]
pub(crate) enum SignedBy<'a> {
    /// A root's key, and the extensions with its URLs.
    Itself(&'a PrivateKey, &'a [u8]),
    Issuer(&'a Signer<'a>),
}

impl<'a> Draft<'a> {
    pub(crate) fn leaf(role: &'a Role, subject: Subject<'a>, validity: Validity) -> Draft<'a> {
        Draft {
            role,
            subject,
            layout: Layout::Separate,
            validity,
            purpose: Purpose::Leaf,
            constraints: Constraints::default(),
        }
    }

    pub(crate) async fn sign(
        &self,
        host: &dyn Host,
        by: SignedBy<'_>,
    ) -> Result<(Serial, Vec<u8>), EngineError> {
        let (subject, names, key, verbatim) = match self.subject {
            Subject::Named(names, key) => {
                (profile::subject(self.role, names, self.layout)?, names, key, None)
            }
            Subject::Verbatim(csr) => (csr.subject.clone(), &csr.names, &csr.key, Some(csr)),
        };
        self.role.check_key(key.kind)?;
        self.check_names(host, by, &subject, names)?;
        let Validity { not_before, not_after } = self.validity;
        ensure!(
            not_after > not_before.max(store::now(host)),
            "not_after must be in the future, and follow not_before"
        );
        // Marking an unstored certificate's number leaves no room for the time.
        let mut serial = if self.role.no_store {
            Serial::random(host.entropy())
        } else {
            Serial::issued_at(host.now(), host.entropy())
        };
        let key_identifier = key.identifier();
        let (issuer, signing_key, of_issuer) = match by {
            SignedBy::Itself(key, urls) => {
                (&subject, key, [extension::authority_key(&key_identifier).as_slice(), urls].concat())
            }
            SignedBy::Issuer(signer) => {
                signer.ancestry.check_started(not_before.max(store::now(host)))?;
                if self.role.no_store {
                    serial = signer.key.mark_unstored(&serial).unwrap_or(serial);
                }
                (&signer.issuer.certificate.subject, &signer.key.private, signer.extensions.to_vec())
            }
        };
        let constraints = match verbatim {
            Some(csr) if self.purpose != Purpose::Leaf && self.constraints.is_empty() => {
                csr.name_constraints.clone()
            }
            _ => self.constraints.extension(),
        };
        let extensions = sequence(&[
            &profile::extensions(self.role, key.kind, self.purpose, verbatim)?,
            &extension::subject_key(&key_identifier),
            &of_issuer,
            &extension::alternative_names(names, &subject),
            &constraints,
        ]);
        let scheme = self.role.scheme()?;
        let body = sequence(&[
            &constructed(0, &integer(&[2])),
            &integer(serial.as_bytes()),
            &signing_key.algorithm(scheme),
            issuer,
            &sequence(&[&asn1::time(not_before), &asn1::time(not_after)]),
            &subject,
            &key.spki,
            &constructed(3, &extensions),
        ]);
        let der = signing_key.sign(host, scheme, &body).await?;
        Certificate::check_size(&der)?;
        host.audit_certificate(records::signed(&serial, names, not_after, self.role.no_store)).await;
        Ok((serial, der))
    }

    /// Holds the names to the role, and to the name constraints of every CA above the certificate.
    fn check_names(
        &self,
        host: &dyn Host,
        by: SignedBy<'_>,
        subject: &[u8],
        names: &Names,
    ) -> Result<(), EngineError> {
        names::check(host, self.role, names)?;
        let is_leaf = self.purpose == Purpose::Leaf;
        let is_named = subject != [asn1::SEQUENCE, 0] || (is_leaf && names.alternative_count() > 0);
        ensure!(is_named, "the certificate would have no name: set common_name");
        let SignedBy::Issuer(signer) = by else { return Ok(()) };
        let name = names.common_name.as_str();
        // Clients fall back to the common name only if there is no DNS name.
        let is_host = is_leaf && names.dns.is_empty() && name.contains('.') && syntax::is_dns_name(name);
        check_constraints(signer, subject, names, is_host.then_some(name))
    }
}

/// Holds names to the name constraints of the signer and every CA above it. `host` is a common name that clients would
/// take for a DNS name.
pub(crate) fn check_constraints(
    signer: &Signer<'_>,
    subject: &[u8],
    names: &Names,
    host: Option<&str>,
) -> Result<(), EngineError> {
    for issuer in signer.path.iter().filter(|issuer| !issuer.certificate.constraints.is_empty()) {
        if let Some(name) = issuer.certificate.constraints.violation(subject, names, host) {
            let issuer = issuer.label();
            return Err(EngineError::Invalid(format!(
                "{name} is outside the name constraints of issuer {issuer}"
            )));
        }
    }
    Ok(())
}
