//! Disables, enables and offboards people.

mod certificates;
mod clean_up;
mod credentials;
mod engine_items;
mod evidence;
mod exposure;
mod known_secrets;
mod lineage;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::identity::{Identity, IdentityId};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::TakeOneTime;
use hyperion_vault_core::state::table::one_time::{self, OneTimeResponse};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::usage::Owner;

pub use clean_up::{CleanUp, CleanedUp};
pub use evidence::KEY_COPY_DETAIL;
pub use exposure::{Exposure, Item, Place, State};

use crate::access_review::{AccessReview, Scope, Subject, SubjectKind};
use crate::audit_trails::AuditTrails;
use crate::engines::Engines;
use crate::error::AppError;
use crate::identity::Identities;
use crate::kv_mounts::KvMounts;
use crate::mounts::Mounts;
use crate::one_time::{SHARE_PATH, none_if_missing};
use crate::replica::Replica;
use crate::secrets::Secrets;
use crate::token_selection::TokenSelection;

pub struct People {
    pub replica: Arc<Replica>,
    pub review: AccessReview,
    pub identities: Identities,
    pub auth_methods: Mounts,
    pub kv_mounts: Arc<KvMounts>,
    pub audit_trails: AuditTrails,
    pub secrets: Arc<Secrets>,
    pub engines: Arc<Engines>,
}

/// The result of offboarding a person.
#[derive(Debug, Clone)]
pub struct Offboarded {
    pub name: String,
    pub revoked_tokens: u64,
    pub revoked_certificates: u64,
    /// The leases of those tokens, which the worker revokes.
    pub queued_leases: u64,
    pub ended_shares: u64,
    pub ended_wrapped_responses: u64,
    pub exposure: Exposure,
}

impl People {
    /// Looks up a person by `METHOD/NAME`, or by a name that only one person has. Needs an admin.
    ///
    /// # Errors
    /// [`AppError::NotFound`], or [`AppError::Invalid`] if the name is ambiguous.
    pub async fn find(&self, caller: &Principal, name: &str) -> Result<Subject, AppError> {
        let directory = self.review.directory(caller.authorize_admin()?, Scope::Configured).await?;
        let mut named = directory.named(name, |subject| subject.kind == SubjectKind::Person);
        if named.len() > 1 {
            let names: Vec<_> = named.iter().map(|person| person.name.as_str()).collect();
            return Err(AppError::Invalid(format!("the name is ambiguous; use {}", names.join(" or "))));
        }
        named.pop().ok_or(AppError::NotFound("no such person"))
    }

    /// Refuses or accepts a person's logins and tokens, at every auth method of their entity. Returns that entity,
    /// which is created if they have never logged in.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if callers try to disable themselves.
    pub async fn set_disabled(
        &self,
        caller: &Principal,
        person: &Subject,
        is_disabled: bool,
        audit: &mut AuditContext,
    ) -> Result<Identity, AppError> {
        let permit = caller.authorize_admin()?;
        audit.set_name(&person.name);
        if is_disabled && caller.entity.as_ref().is_some_and(|own| Some(own.id) == person.id) {
            return Err(AppError::Invalid("you cannot disable yourself; ask another admin".to_owned()));
        }
        let mount =
            person.method.as_ref().map(|(path, _)| self.auth_methods.login(path.as_str())).transpose()?;
        let mount = mount.flatten().ok_or(AppError::NotFound("no such person"))?;
        self.identities.set_disabled(permit, (&mount, person.short_name()), is_disabled, audit).await
    }

    /// Returns the ID of a person's entity, creating it if they have never logged in.
    pub async fn entity_id(
        &self,
        caller: &Principal,
        person: &Subject,
        audit: &mut AuditContext,
    ) -> Result<IdentityId, AppError> {
        match person.id {
            Some(id) => Ok(id),
            None => Ok(self.set_disabled(caller, person, false, audit).await?.id),
        }
    }

    /// Disables a person, ends their tokens, shares and wrapped responses, and lists what they may still know or hold. It
    /// can be repeated.
    pub async fn offboard(
        &self,
        caller: &Principal,
        person: &Subject,
        audit: &mut AuditContext,
    ) -> Result<Offboarded, AppError> {
        let entity = self.set_disabled(caller, person, true, audit).await?;
        self.auth_methods.end_fallbacks(&entity, audit).await?;
        let names = self.names_of(person, Some(&entity))?;
        let own = names.clone();
        let tokens = TokenSelection::find(&self.replica, move |grant| own.holds(grant)).await?;
        tokens.revoke(&self.replica, audit).await?;
        let (ended_shares, ended_wrapped_responses) = self.end_one_time_values(names.clone(), audit).await?;
        let (revoked_certificates, failed_mounts) = self.revoke_certificates(&names, audit).await?;
        let evidence = self.evidence(caller, &names).await?;
        Ok(Offboarded {
            name: person.name.clone(),
            revoked_tokens: tokens.accessors.len() as u64,
            queued_leases: tokens.leases as u64,
            ended_shares,
            ended_wrapped_responses,
            revoked_certificates,
            exposure: Exposure {
                failed_mounts,
                ..self.exposure(caller, (&names, &evidence), &[], audit).await?
            },
        })
    }

    fn names_of(&self, person: &Subject, entity: Option<&Identity>) -> Result<Names, AppError> {
        let mut names = Names {
            since: entity.filter(|entity| entity.merged.is_empty()).map(|entity| entity.created_at),
            entities: Vec::new(),
            logins: vec![person.name.clone()],
        };
        let Some(entity) = entity else { return Ok(names) };
        names.entities.extend([&entity.id].into_iter().chain(&entity.merged));
        for method in self.auth_methods.logins()? {
            let login = entity
                .alias_at(&method.mount.api_accessor())
                .map(|alias| format!("{}/{}", method.name, alias.name));
            names.logins.extend(login.filter(|login| *login != person.name));
        }
        Ok(names)
    }

    /// Returns the numbers of shares and of wrapped responses.
    async fn end_one_time_values(
        &self,
        names: Names,
        audit: &mut AuditContext,
    ) -> Result<(u64, u64), AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let select = move |row: &OneTimeResponse| {
            (row.expires_at > now && names.created(row))
                .then(|| (row.fingerprint, row.path.as_str() == SHARE_PATH))
        };
        let found = tokio::task::spawn_blocking(move || one_time::filter_map(&*view, select)).await;
        let (mut shares, mut responses) = (0, 0);
        for (fingerprint, is_share) in found.map_err(AppError::internal)?? {
            audit.continue_change();
            let taken = self.replica.change(Command::TakeOneTime(TakeOneTime { fingerprint }), audit).await;
            let count = if is_share { &mut shares } else { &mut responses };
            *count += u64::from(none_if_missing(taken)?.is_some());
        }
        Ok((shares, responses))
    }
}

/// All that tokens, one-time values and audit records call a person.
#[derive(Clone)]
struct Names {
    /// When their entity was created, unless an older one may have been merged into it.
    since: Option<Timestamp>,
    /// Their entity, and those that were merged into it.
    entities: Vec<IdentityId>,
    /// `METHOD/NAME` for each alias.
    logins: Vec<String>,
}

impl Names {
    fn actors(&self) -> Vec<String> {
        self.entities.iter().map(ToString::to_string).chain(self.logins.clone()).collect()
    }

    fn has_login(&self, name: &str) -> bool {
        self.logins.iter().any(|login| login.eq_ignore_ascii_case(name))
    }

    /// A login from before the upgrade to entities has only its name.
    fn holds(&self, grant: &TokenGrant) -> bool {
        match grant.entity {
            Some(id) => self.entities.contains(&id),
            None => grant.is_login && self.has_login(grant.identity.as_str()),
        }
    }

    fn created(&self, row: &OneTimeResponse) -> bool {
        self.has_login(row.created_by.as_str())
            || row.owner.as_ref().and_then(Owner::as_entity).is_some_and(|id| self.entities.contains(&id))
    }
}
