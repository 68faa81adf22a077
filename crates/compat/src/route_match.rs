//! The matched route of a request, and the authorization check that precedes its handler.
//!
//! This check rejects a request before its body is read. A use case that changes or discloses a resource also takes a typed
//! permit for that resource.

use hyperion_vault_core::policy::{Capability, Principal, Requirement};
use hyperion_vault_pipeline::{Call, RequestError};
use zeroize::Zeroizing;

use crate::operation::Operation;
use crate::route::{Access, Endpoint, Verb};

pub(crate) struct RouteMatch {
    /// Without `/v1/` and without a trailing slash.
    pub path: String,
    pub verb: Verb,
    pub endpoint: Endpoint,
}

impl Endpoint {
    /// Returns the capabilities that a request needs on its path.
    pub(crate) fn requirement(&self) -> Requirement {
        let capability = match self.verb {
            Verb::Read => Capability::Read,
            Verb::List => Capability::List,
            Verb::Write => Capability::Update,
            Verb::Patch => Capability::Patch,
            Verb::Delete => Capability::Delete,
        };
        match (self.access, self.operation) {
            (_, Operation::SaveSnapshot) => Requirement::Explicit(capability),
            (_, Operation::StepDown) => Requirement::ExplicitSudo(capability),
            (_, Operation::RestoreSnapshot | Operation::ForceRestoreSnapshot) => {
                Requirement::AsAdmin(capability)
            }
            (Access::Upsert, _) => Requirement::CreateOrUpdate,
            (Access::Sudo, _) => Requirement::WithSudo(capability),
            _ => Requirement::Only(capability),
        }
    }
}

impl RouteMatch {
    /// # Errors
    /// [`RequestError`] if the route needs a capability that the caller lacks.
    pub(crate) fn new(endpoint: Endpoint, call: &mut Call) -> Result<RouteMatch, RequestError> {
        let matched =
            RouteMatch { path: endpoint.path(call.mount(), &call.parameter), verb: endpoint.verb, endpoint };
        match endpoint.access {
            Access::Probe | Access::Open | Access::Handler => {}
            // The handler of engines begins with this check, and keeps the principal.
            _ if endpoint.engine.is_some() => {}
            Access::Policy | Access::Upsert | Access::Sudo => drop(matched.authorize(call)?),
        }
        Ok(matched)
    }

    /// Returns the caller if it has the capability for the request's verb on its path.
    pub(crate) fn authorize(&self, call: &mut Call) -> Result<Principal, RequestError> {
        let caller = call.principal()?;
        // The use case checks who owns the lease.
        if !caller.acl.permits_for_own_lease(&self.path) {
            self.endpoint.requirement().check(&caller.acl, &self.path)?;
        }
        Ok(caller)
    }

    /// Reads the body and authorizes again, because the token may have been revoked while the body arrived.
    pub(crate) async fn body(
        &self,
        call: &mut Call,
    ) -> Result<(Principal, Zeroizing<Vec<u8>>), RequestError> {
        let body = call.bytes().await?;
        Ok((self.authorize(call)?, body))
    }
}
