//! The AWS secrets engine: temporary credentials from STS, and IAM users that last as long as their lease.
//!
//! Two rules keep the stored state ahead of IAM: a lease is committed before its user is created, and a new root key is
//! committed before the old one is deleted.

mod client;
mod config;
mod credentials;
mod failure;
mod lease_limits;
mod names;
mod outside;
mod policy;
mod role;
mod rotation;
mod routes;
mod session;
mod store;
mod tags;
mod user;

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_aws::AwsApi;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{
    Engine, EngineError, Exposure, Host, Lease, LeaseLimits, Outside, OutsideService, Request, Resource,
    Response, Route, Table,
};

pub use failure::Failure;
pub use routes::ROUTES;

use crate::credentials::Leased;

pub const DESCRIPTION: (&str, &str) = ("AWS", "Issues temporary AWS credentials and short-lived IAM users.");

pub struct Aws {
    api: Outside<dyn AwsApi>,
}

impl Aws {
    #[must_use]
    pub fn new(api: Arc<dyn AwsApi>) -> Aws {
        Aws { api: Outside::new(api) }
    }

    fn context<'a>(&'a self, host: &'a dyn Host) -> Context<'a> {
        Context { host, outside: &self.api }
    }
}

/// The ports of an operation that contacts AWS.
#[derive(Clone, Copy)]
struct Context<'a> {
    host: &'a dyn Host,
    outside: &'a Outside<dyn AwsApi>,
}

impl<'a> Context<'a> {
    /// Fails while the vault is paused as a copy.
    fn api(self) -> Result<&'a dyn AwsApi, EngineError> {
        self.outside.open(self.host)
    }
}

impl Engine for Aws {
    fn kind(&self) -> &'static str {
        "aws"
    }

    fn description(&self) -> (&'static str, &'static str) {
        DESCRIPTION
    }

    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn why_unsupported(&self, path: &str) -> Option<&'static str> {
        path.starts_with("static-").then_some(routes::NO_STATIC_ROLES)
    }

    fn tables(&self) -> &'static [Table] {
        store::TABLES
    }

    fn uses_display_name(&self) -> bool {
        false
    }

    fn outside_service(&self) -> Option<&dyn OutsideService> {
        Some(self)
    }

    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(async move { routes::dispatch(self.context(host), request).await })
    }

    fn handle_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        _: &'a Table,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move { rotation::handle_deadline(self.context(host)).await })
    }

    fn correct_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        _: &'a Table,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(rotation::correct_deadline(host))
    }

    fn exposure(
        &self,
        host: &dyn Host,
        _: &Resource,
        access_key: &str,
        _: Timestamp,
    ) -> Result<Exposure, EngineError> {
        config::exposure(host, access_key)
    }

    fn lease_username(&self, lease: &Lease) -> Option<String> {
        Some(match lease.decode().ok()? {
            Leased::Session { name } => name,
            Leased::User(user) => user.name,
        })
    }

    fn renewal_limits(&self, host: &dyn Host, _: &Lease) -> Result<Option<LeaseLimits>, EngineError> {
        lease_limits::load(host).map(Some)
    }

    /// An IAM user has no expiry to extend, and the host renews no session.
    fn renew<'a>(&'a self, _: &'a dyn Host, _: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }

    fn revoke<'a>(&'a self, host: &'a dyn Host, lease: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            match lease.decode()? {
                Leased::Session { .. } => Ok(()),
                Leased::User(user) => user::revoke(self.context(host), &user).await,
            }
        })
    }
}
