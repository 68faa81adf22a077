//! Disables, enables and offboards people.

mod exposure;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::identity::{Identity, IdentityId};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::{Accessor, ServiceToken};
use hyperion_vault_core::state::command::RevokeServiceToken;
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::{Command, Refusal};

pub use exposure::{Exposure, KnownSecret};

use crate::access_review::{AccessReview, Scope, Subject, SubjectKind, scan};
use crate::audit_trails::AuditTrails;
use crate::error::AppError;
use crate::identity::Identities;
use crate::kv_mounts::KvMounts;
use crate::mounts::Mounts;
use crate::replica::{ChangeError, Replica};
use crate::shares::Shares;

pub struct People {
    pub replica: Arc<Replica>,
    pub review: AccessReview,
    pub identities: Identities,
    pub auth_methods: Mounts,
    pub kv_mounts: Arc<KvMounts>,
    pub audit_trails: AuditTrails,
    pub shares: Shares,
}

/// The result of offboarding a person.
#[derive(Debug, Clone)]
pub struct Offboarded {
    pub name: String,
    pub revoked_tokens: u64,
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

    /// Disables a person, revokes their tokens and shares, and lists what they may still know or hold. It can be repeated.
    pub async fn offboard(
        &self,
        caller: &Principal,
        person: &Subject,
        audit: &mut AuditContext,
    ) -> Result<Offboarded, AppError> {
        let entity = self.set_disabled(caller, person, true, audit).await?;
        let ids: Vec<_> = [entity.id].into_iter().chain(entity.merged).collect();
        let mut revoked_tokens = 0;
        for accessor in self.tokens_of(&person.name, &ids).await? {
            let _lock = self.replica.lock_grants().await;
            audit.restart();
            match self
                .replica
                .change(Command::RevokeServiceToken(RevokeServiceToken { accessor }), audit)
                .await
            {
                // A child token ends with its parent.
                Ok(_) | Err(ChangeError::Refused(Refusal::TokenNotFound)) => revoked_tokens += 1,
                Err(other) => return Err(other.into()),
            }
        }
        for share in self.shares.list(caller).await? {
            if share.created_by.eq_ignore_ascii_case(&person.name) {
                audit.restart();
                match self.shares.revoke(caller, &share.accessor.to_string(), audit).await {
                    Ok(()) | Err(AppError::NotFound(_)) => audit.set_name(&person.name),
                    Err(other) => return Err(other),
                }
            }
        }
        let actors = ids.iter().map(ToString::to_string).chain([person.name.clone()]);
        let exposure = self.exposure(caller, actors.collect()).await?;
        Ok(Offboarded { name: person.name.clone(), revoked_tokens, exposure })
    }

    /// Returns the unexpired tokens of the entities, and those that a login as `name` got before it had an entity.
    async fn tokens_of(&self, name: &str, entities: &[IdentityId]) -> Result<Vec<Accessor>, AppError> {
        let (view, name, entities) = (self.replica.view(), name.to_owned(), entities.to_vec());
        let now = self.replica.now(&view)?;
        let find = move || {
            let page = |last: Option<&ServiceToken>, limit| {
                service_tokens::page(&*view, last.map(|last| &last.grant.accessor), limit)
            };
            let mut accessors = Vec::new();
            scan(usize::MAX, page, |token| {
                let is_own = match token.grant.entity {
                    Some(id) => entities.contains(&id),
                    None => token.grant.is_login && token.grant.identity.as_str().eq_ignore_ascii_case(&name),
                };
                accessors.extend((is_own && token.is_live(now)).then_some(token.grant.accessor));
                Ok(())
            })?;
            Ok(accessors)
        };
        tokio::task::spawn_blocking(find).await.map_err(AppError::internal)?
    }
}
