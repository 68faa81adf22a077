//! The Transit secrets engine: encryption, signatures and HMACs with named keys that stay in the vault.
//!
//! Requests, ciphertexts and key backups use the formats of HashiCorp Vault and OpenBao. `store.rs` describes the rows,
//! and `algorithm/` contains all calls to cryptographic libraries.

mod algorithm;
mod backup;
mod batch;
mod bytes;
mod cache;
mod exposure;
mod handler;
mod input;
pub mod jws;
mod key;
mod key_type;
mod ring;
mod routes;
mod store;
mod sweep;
mod version;

use futures::future::BoxFuture;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{Engine, EngineError, Exposure, Host, Request, Resource, Response, Route, Table};

use crate::cache::KeyCache;

pub use crate::handler::keyless::{hash, random};
pub use crate::routes::ROUTES;

pub const DESCRIPTION: (&str, &str) =
    ("Transit", "Encrypts and signs data with keys that stay in the vault.");

#[derive(Default)]
pub struct Transit {
    cache: KeyCache,
}

impl Transit {
    #[must_use]
    pub fn new() -> Transit {
        Transit::default()
    }
}

impl Engine for Transit {
    fn kind(&self) -> &'static str {
        "transit"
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

    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(routes::dispatch(host, &self.cache, request))
    }

    fn exposure(
        &self,
        host: &dyn Host,
        _: &Resource,
        name: &str,
        seen_at: Timestamp,
    ) -> Result<Exposure, EngineError> {
        exposure::of_key(host, name, seen_at)
    }

    fn evict_idle(&self) {
        self.cache.evict_idle();
    }

    fn correct_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        name: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            if *table == store::SWEEPS {
                sweep::correct_deadline(host, name).await
            } else {
                handler::rotate::correct_deadline(host, name).await
            }
        })
    }

    fn handle_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        name: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            if *table == store::SWEEPS {
                sweep::resume(host, name).await
            } else {
                handler::rotate::rotate_if_due(host, name).await
            }
        })
    }
}
