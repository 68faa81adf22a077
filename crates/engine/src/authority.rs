//! What the host needs from an engine that issues certificates: for logins, offboarding, alerts and restores.

use futures::future::BoxFuture;
use hyperion_vault_core::time::{Seconds, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{EngineError, Host, Mounts, Resource, Table};

/// The most certificates in one call of [`Authority::revoke_certificates`].
pub const REVOCATION_BATCH_MAX: usize = 100;
const EXPIRY_WARNING_MAX: Seconds = Seconds::new(30 * 86_400);

/// A certificate authority. See [`Engine::authority`](crate::Engine::authority).
///
/// Its keys, certificates and revocations belong in tables with [`OnRestore::Keep`](crate::OnRestore::Keep). A
/// revocation needs a row of its own, because a restore adds missing rows but changes none. Its removing routes
/// and background tasks may therefore add rows on a full disk, and must commit nothing when they are repeated.
pub trait Authority: Send + Sync {
    /// The issued certificates. Reports name one by the route that reads it.
    fn certificates(&self) -> &'static Resource;

    /// Describes the certificate with this row key, unless it is missing, revoked, or expired by
    /// [`Host::settled_time`]. Its verifiers still accept one that only a jump of our clocks has expired.
    fn valid_certificate(&self, host: &dyn Host, key: &str)
    -> Result<Option<IssuedCertificate>, EngineError>;

    /// Revokes certificates in one transaction, except those of other authorities, on which too much depends. Returns
    /// how many it revoked. The host calls this again after a conflict.
    ///
    /// The host may then delete their rows in [`Authority::certificates`], which must not end the revocations.
    fn revoke_certificates<'a>(
        &'a self,
        host: &'a dyn Host,
        keys: &'a [String],
    ) -> BoxFuture<'a, Result<u64, EngineError>>;

    /// The tables that a purge keeps until the time that [`Authority::prepare_purge`] returns. They must hold no secret.
    fn revocation_tables(&self) -> &'static [Table];

    /// Returns until when the mount's revocations matter, and records in their tables what they need from the others.
    ///
    /// The host calls this before a purge, and again on what is left. It must delete no key or certificate, because a
    /// restore may enable the mount meanwhile.
    fn prepare_purge<'a>(&'a self, host: &'a dyn Host) -> BoxFuture<'a, Result<Timestamp, EngineError>>;

    /// Takes over what disabled and purged mounts have revoked under the CA keys of this one. The leader calls this
    /// after a restore and once a minute. An engine must do the same before it imports a key.
    fn adopt_revocations<'a>(&'a self, host: &'a dyn Host) -> BoxFuture<'a, Result<(), EngineError>>;

    /// Returns the paths with parameters that certificates refer to. Each node keeps their responses ready for a KMS
    /// outage, like those of the [kept](crate::Publication::Kept) routes without parameters.
    fn referenced_paths(&self, _: &dyn Host) -> Result<Vec<String>, EngineError> {
        Ok(Vec::new())
    }

    /// Returns the issuers whose expiry would interrupt a service, even if they have already expired.
    fn issuers_in_use<'a>(
        &'a self,
        _: &'a dyn Host,
    ) -> BoxFuture<'a, Result<Vec<IssuerValidity>, EngineError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns those of the X.509 certificates, in DER, that a mount has revoked or that depend on a revoked CA.
    fn revoked_among<'a>(
        &'a self,
        _: &'a dyn Mounts,
        _certificates: &'a [&[u8]],
        _now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Vec<u8>>, EngineError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Like [`Authority::revoked_among`], for the certificates of any CA that have this serial number.
    fn is_serial_revoked<'a>(
        &'a self,
        _: &'a dyn Mounts,
        _serial: &'a [u8],
        _now: Timestamp,
    ) -> BoxFuture<'a, Result<bool, EngineError>> {
        Box::pin(async { Ok(false) })
    }

    /// Brings derived rows, such as a CRL, up to date with those that a restore added. The leader calls this within
    /// seconds, and again after an error or an election. [`Host::restored_at`] identifies the restore.
    fn handle_restore<'a>(&'a self, _: &'a dyn Host) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }
}

/// Who asked for a certificate. Engines store it with the certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requester {
    /// A login such as `userpass/ada`, or the name of a token. Empty if the request had no token.
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entity_id: Option<String>,
}

impl Requester {
    /// Describes the caller of the current request.
    #[must_use]
    pub fn of(host: &dyn Host) -> Requester {
        let Some(caller) = host.caller() else { return Requester::default() };
        let entity = caller.entity.as_deref();
        let login = entity.map(|entity| entity.login.as_str()).filter(|login| !login.is_empty());
        Requester {
            name: login.unwrap_or(caller.token.as_str()).to_owned(),
            entity_id: entity.map(|entity| entity.id.to_string()),
        }
    }
}

/// What the audit log records about a new certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedCertificate {
    /// As the API shows it, and as the key of its row.
    pub serial: String,
    /// The common name and the alternative names, or the principals.
    pub names: Vec<String>,
    pub expires_at: Timestamp,
    /// If set, the audit record is its only trace, and offboarding lists it from there.
    pub no_store: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    pub requester: Requester,
    /// The common name or the principals.
    pub subject: String,
    pub issued_at: Timestamp,
    /// Whether offboarding revokes it. It only lists the others, because services may depend on them.
    pub is_personal: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerValidity {
    /// The issuer's name, or else its ID.
    pub name: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    pub is_revoked: bool,
    /// The role whose certificates last longest, and their lifetime.
    pub longest_role: Option<(String, Seconds)>,
}

impl IssuerValidity {
    /// From this time, a new certificate would outlast the issuer.
    #[must_use]
    pub fn usable_until(&self) -> Timestamp {
        let longest = self.longest_role.as_ref().map_or(0, |(_, lifetime)| lifetime.get());
        self.not_before
            .plus(Seconds::new(self.not_after.since(self.not_before).get().saturating_sub(longest)))
    }

    /// Whether it is revoked, or less than 30 days and less than a third of its usable time remain.
    #[must_use]
    pub fn needs_replacing(&self, now: Timestamp) -> bool {
        let end = self.usable_until();
        let third = Seconds::new(end.since(self.not_before).get() / 3);
        self.is_revoked || end <= now.plus(third.min(EXPIRY_WARNING_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_precedes_the_day_on_which_the_first_role_stops() {
        let day = |number: u64| Timestamp::from_unix_ms(number * 86_400_000);
        for (lifetime, role_days, first_warning) in [(9, 0, 6), (9, 3, 4), (365, 0, 335), (365, 90, 245)] {
            let issuer = IssuerValidity {
                name: String::new(),
                not_before: day(0),
                not_after: day(lifetime),
                is_revoked: false,
                longest_role: Some((String::new(), Seconds::new(role_days * 86_400))),
            };
            let warnings =
                [first_warning - 1, first_warning, lifetime + 1].map(|at| issuer.needs_replacing(day(at)));
            assert_eq!(warnings, [false, true, true]);
        }
    }
}
