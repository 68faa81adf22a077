//! Finds the credentials of a person that give an admin's rights, and that keep working when the person is disabled.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::state::Bearer;
use hyperion_vault_core::time::Timestamp;

use super::routes::holdings::{id_of, login_of};
use super::routes::{
    Records, RouteAccess, RouteEvaluator, RouteFilter, Source, Sources, UsableCredentials, routes,
};
use super::{AccessReview, Subject};
use crate::record::Credential;

pub(crate) struct AdminRoute {
    /// Its ID in an offboarding list.
    pub id: String,
    pub last_used_at: Option<Timestamp>,
}

impl AccessReview {
    /// Judges each credential by its own present rights. It omits those that the person only may have, and the tokens that
    /// come from a listed credential or from the person's own logins. This function blocks.
    pub(crate) fn admin_routes(
        &self,
        person: &Subject,
        usable: &UsableCredentials,
        records: &Records,
    ) -> Result<Vec<AdminRoute>, AppError> {
        let is_admin = |gives: &RouteAccess<'_>| matches!(gives, RouteAccess::Requests { own, combined, .. } if own.is_admin() && combined.is_admin());
        let mut filter = RouteFilter::new(Some(usable));
        let mut evaluator = RouteEvaluator::new(self, &[]);
        let mut found = Vec::new();
        for route in routes(&[person], Sources { usable: Some(usable), ..Sources::default() }) {
            let (credential, entity, stored_use) = match route.source {
                Source::OtherLogin(login) if login.is_certain => {
                    let entity = login.subject.as_ref().and_then(Subject::entity);
                    (login.credential.clone(), entity.map(|resolved| resolved.entity.id), None)
                }
                Source::Token(token) if token.is_certain => match &token.bearer {
                    Bearer::Named(named) => (Credential::Token(token.name.clone()), None, named.last_used_at),
                    Bearer::Service(service) => {
                        (Credential::Token(token.name.clone()), service.grant.entity, None)
                    }
                },
                // A project's token is also among the tokens.
                Source::OtherLogin(_)
                | Source::Token(_)
                | Source::Credential(..)
                | Source::Held(..)
                | Source::Ownership(..)
                | Source::Request(..)
                | Source::OnCall(..)
                | Source::OneTime(_)
                | Source::Lease(_) => continue,
            };
            // Whatever has their own entity is disabled with them.
            let is_refused = route.is_suspended() || (entity.is_some() && entity == person.id);
            if !is_refused && !filter.omits(&route) && evaluator.of(&route)?.iter().any(is_admin) {
                filter.add(&route);
                let last_used_at = last_use(records, &credential)?.max(stored_use);
                found.extend(id_of(&credential).map(|id| AdminRoute { id, last_used_at }));
            }
        }
        Ok(found)
    }
}

/// The use of a password or role ID is recorded under its login.
fn last_use(records: &Records, credential: &Credential) -> Result<Option<Timestamp>, AppError> {
    let Some(recorded) = &records.recorded else { return Ok(None) };
    let used = login_of(credential).map_or_else(|| credential.clone(), Credential::Login);
    recorded.last_use(&used)
}
