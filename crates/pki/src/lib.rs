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

use async_trait::async_trait;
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
const FEATURE_LEVEL: u32 = 14;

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

#[async_trait]
impl Engine for Pki {
    fn kind(&self) -> &'static str {
        "pki"
    }

    fn description(&self) -> (&'static str, &'static str) {
        DESCRIPTION
    }

    fn feature_level(&self) -> u32 {
        FEATURE_LEVEL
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
    async fn handle(&self, host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
        let cache = &self.cache;
        match request.route.action {
            "pki.sign" => issue::sign(host, cache, request).await,
            "pki.issue" => issue::issue(host, cache, request).await,
            action if action.starts_with("pki.acme") => {
                Box::pin(self.acme.handle(host, cache, request)).await
            }
            _ => Box::pin(dispatch::handle(host, cache, request)).await,
        }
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

    async fn handle_deadline(&self, host: &dyn Host, table: &Table, key: &str) -> Result<(), EngineError> {
        match *table {
            store::CRL_PERIOD => crl::renew(host).await,
            store::TIDY => tidy::handle_deadline(host).await,
            _ => self.acme.handle_deadline(host, table, key).await,
        }
    }

    fn deadline_clock(&self, table: &Table) -> DeadlineClock {
        match *table {
            store::CRL_PERIOD | store::TIDY => DeadlineClock::Present,
            _ => DeadlineClock::Settled,
        }
    }

    async fn correct_deadline(&self, host: &dyn Host, table: &Table, _: &str) -> Result<(), EngineError> {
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
    }

    fn evict_idle(&self) {
        self.cache.drop_keys();
    }

    /// The host ends a lease with its certificate at the latest.
    async fn renew(&self, _: &dyn Host, _: &Lease) -> Result<(), EngineError> {
        Ok(())
    }

    async fn revoke(&self, host: &dyn Host, lease: &Lease) -> Result<(), EngineError> {
        revocation::end_lease(host, lease).await
    }
}

#[async_trait]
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

    async fn revoke_certificates(&self, host: &dyn Host, keys: &[String]) -> Result<u64, EngineError> {
        records::revoke_leaves(host, keys).await
    }

    fn revocation_tables(&self) -> &'static [Table] {
        &[store::REVOCATIONS, store::REVOKED_ISSUERS, store::FORMER_ISSUERS]
    }

    async fn prepare_purge(&self, host: &dyn Host) -> Result<Timestamp, EngineError> {
        retention::prepare_purge(host, &self.cache).await
    }

    async fn adopt_revocations(&self, host: &dyn Host) -> Result<(), EngineError> {
        retention::adopt(host, &*self.cache.catalog(host)?).await
    }

    fn referenced_paths(&self, host: &dyn Host) -> Result<Vec<String>, EngineError> {
        records::referenced_paths(host)
    }

    async fn issuers_in_use(&self, host: &dyn Host) -> Result<Vec<IssuerValidity>, EngineError> {
        ca::in_use::issuers(host, &self.cache).await
    }

    async fn revoked_among(
        &self,
        mounts: &dyn Mounts,
        certificates: &[&[u8]],
        now: Timestamp,
    ) -> Result<Vec<Vec<u8>>, EngineError> {
        hierarchy::revoked_among(mounts, &self.cache.known_issuers, certificates, now.as_unix_ms() / 1_000)
            .await
    }

    async fn is_serial_revoked(
        &self,
        mounts: &dyn Mounts,
        serial: &[u8],
        now: Timestamp,
    ) -> Result<bool, EngineError> {
        hierarchy::is_serial_revoked(mounts, &self.cache.known_issuers, serial, now.as_unix_ms() / 1_000)
            .await
    }

    async fn handle_restore(&self, host: &dyn Host) -> Result<(), EngineError> {
        crl::renew_after_restore(host).await
    }
}
