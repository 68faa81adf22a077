//! The PKI secrets engine: X.509 certificate authorities with Vault's API, CRLs, OCSP and ACME.
//!
//! `store.rs` describes the rows, `draft.rs` checks and signs every certificate, and `x509/` has the formats.

#[macro_use]
mod macros;

mod acme;
mod ancestry;
mod bundle;
mod ca;
mod cache;
mod catalog;
mod certificates;
mod crl;
mod dispatch;
mod draft;
mod hierarchy;
mod input;
mod issue;
mod issuer;
mod key;
mod names;
mod ocsp;
mod output;
mod parsers;
mod policies;
mod profile;
mod publish;
mod records;
mod retention;
mod revocation;
mod role;
mod routes;
mod settings;
mod store;
mod tidy;
mod validity;
mod x509;

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{
    Authority, DeadlineClock, Engine, EngineError, Exposure, Host, IssuedCertificate, IssuerValidity, Lease,
    Mounts, Request, Resource, Response, Route, Table,
};

use crate::acme::Acme;
pub use crate::acme::{ChallengeNetwork, Fetched, verifies_itself};
use crate::cache::Cache;
pub use crate::parsers::is_recognized;
pub use crate::routes::ROUTES;

pub const DESCRIPTION: (&str, &str) = ("PKI", "Issues and revokes X.509 certificates, also through ACME.");

pub struct Pki {
    cache: Cache,
    acme: Acme,
}

impl Pki {
    #[must_use]
    pub fn new() -> Pki {
        Pki { cache: Cache::default(), acme: Acme::new(None) }
    }

    /// Without a network, every ACME challenge fails.
    #[must_use]
    pub fn with_challenges(self, network: Arc<dyn ChallengeNetwork>) -> Pki {
        Pki { acme: Acme::new(Some(network)), ..self }
    }
}

impl Default for Pki {
    fn default() -> Pki {
        Pki::new()
    }
}

impl Engine for Pki {
    fn kind(&self) -> &'static str {
        "pki"
    }

    fn description(&self) -> (&'static str, &'static str) {
        DESCRIPTION
    }

    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn tables(&self) -> &'static [Table] {
        store::TABLES
    }

    fn shares_reads(&self, table: &Table) -> bool {
        matches!(*table, store::ROLES | store::DEFAULTS)
    }

    fn uses_display_name(&self) -> bool {
        false
    }

    /// Boxing the rarer handlers keeps the future of the frequent ones small.
    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(async move {
            let cache = &self.cache;
            match request.route.action {
                "pki.sign" => issue::sign(host, cache, request).await,
                "pki.issue" => issue::issue(host, cache, request).await,
                action if action.starts_with("pki.acme") => {
                    Box::pin(self.acme.handle(host, cache, request)).await
                }
                _ => Box::pin(dispatch::handle(host, cache, request)).await,
            }
        })
    }

    fn exposure(
        &self,
        host: &dyn Host,
        resource: &Resource,
        name: &str,
        _: Timestamp,
    ) -> Result<Exposure, EngineError> {
        if *resource.table == acme::BINDINGS {
            return acme::exposure(host, name);
        }
        Ok(host.get(resource.table, name)?.map_or(Exposure::Missing, |_| Exposure::Current))
    }

    fn authority(&self) -> Option<&dyn Authority> {
        Some(self)
    }

    fn handle_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        key: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            match *table {
                store::CRL_PERIOD => crl::renew(host).await,
                store::TIDY => tidy::handle_deadline(host).await,
                _ => self.acme.handle_deadline(host, table, key).await,
            }
        })
    }

    fn deadline_clock(&self, table: &Table) -> DeadlineClock {
        match *table {
            store::CRL_PERIOD | store::TIDY => DeadlineClock::Present,
            _ => DeadlineClock::Settled,
        }
    }

    fn correct_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            match *table {
                // A new period also replaces the CRLs that nodes have cached with dates from the future.
                store::CRL_PERIOD => {
                    crl::renew(host).await?;
                    // The host does not visit the rows that expire by the settled time.
                    self.acme.remove_misdated_orders(host).await
                }
                store::TIDY => tidy::correct_deadline(host).await,
                _ => Ok(()),
            }
        })
    }

    fn evict_idle(&self) {
        self.cache.drop_keys();
    }

    /// The host ends a lease with its certificate at the latest.
    fn renew<'a>(&'a self, _: &'a dyn Host, _: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }

    fn revoke<'a>(&'a self, host: &'a dyn Host, lease: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(revocation::end_lease(host, lease))
    }
}

impl Authority for Pki {
    fn certificates(&self) -> &'static Resource {
        &routes::CERTIFICATE
    }

    fn valid_certificate(
        &self,
        host: &dyn Host,
        key: &str,
    ) -> Result<Option<IssuedCertificate>, EngineError> {
        certificates::if_valid(host, key)
    }

    fn revoke_certificates<'a>(
        &'a self,
        host: &'a dyn Host,
        keys: &'a [String],
    ) -> BoxFuture<'a, Result<u64, EngineError>> {
        Box::pin(records::revoke_leaves(host, keys))
    }

    fn revocation_tables(&self) -> &'static [Table] {
        &[store::REVOCATIONS, store::REVOKED_ISSUERS, store::FORMER_ISSUERS]
    }

    fn prepare_purge<'a>(&'a self, host: &'a dyn Host) -> BoxFuture<'a, Result<Timestamp, EngineError>> {
        Box::pin(retention::prepare_purge(host, &self.cache))
    }

    fn adopt_revocations<'a>(&'a self, host: &'a dyn Host) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move { retention::adopt(host, &*self.cache.catalog(host)?).await })
    }

    fn referenced_paths(&self, host: &dyn Host) -> Result<Vec<String>, EngineError> {
        records::referenced_paths(host)
    }

    fn issuers_in_use<'a>(
        &'a self,
        host: &'a dyn Host,
    ) -> BoxFuture<'a, Result<Vec<IssuerValidity>, EngineError>> {
        Box::pin(ca::in_use::issuers(host, &self.cache))
    }

    fn revoked_among<'a>(
        &'a self,
        mounts: &'a dyn Mounts,
        certificates: &'a [&[u8]],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Vec<u8>>, EngineError>> {
        Box::pin(async move {
            hierarchy::revoked_among(
                mounts,
                &self.cache.known_issuers,
                certificates,
                now.as_unix_ms() / 1_000,
            )
            .await
        })
    }

    fn is_serial_revoked<'a>(
        &'a self,
        mounts: &'a dyn Mounts,
        serial: &'a [u8],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<bool, EngineError>> {
        Box::pin(async move {
            hierarchy::is_serial_revoked(mounts, &self.cache.known_issuers, serial, now.as_unix_ms() / 1_000)
                .await
        })
    }

    fn handle_restore<'a>(&'a self, host: &'a dyn Host) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(crl::renew_after_restore(host))
    }
}
