//! Ends fallbacks. Each function runs before the change that calls for it, so an interruption fails closed.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AppRole, AuthName, Fallback, FallbackId, FallbackProgress, SettingKind};
use hyperion_vault_core::policy::call::{SecretIdPath, SecretIdSelector};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::EndFallback;
use hyperion_vault_core::state::table::{cluster_settings, meta, revocation_list};
use hyperion_vault_core::token::TokenFingerprint;

use super::parse_accessor;
use crate::access::logins::Logins;
use crate::cluster_settings::ClusterSettings;
use crate::error::AppError;

impl ClusterSettings {
    pub(super) fn has_ended(&self, id: FallbackId, part: &[u8]) -> Result<bool, AppError> {
        Ok(revocation_list::contains(&*self.replica().view(), &id.entry(part))?)
    }

    /// Returns the fallback if it belongs to this cluster and has not ended.
    pub(super) fn open(&self, fallback: Option<Fallback>) -> Result<Option<Fallback>, AppError> {
        let Some(fallback) = fallback else { return Ok(None) };
        Ok((fallback.cluster == self.cluster_id()? && !self.has_ended(fallback.id, &[])?).then_some(fallback))
    }

    pub(super) fn cluster_id(&self) -> Result<[u8; 16], AppError> {
        Ok(meta::cluster(&*self.replica().view())?.map(|cluster| cluster.id).unwrap_or_default())
    }

    async fn end(&self, id: FallbackId, part: &[u8], audit: &mut AuditContext) -> Result<(), AppError> {
        if !self.has_ended(id, part)? {
            audit.continue_change();
            self.replica().change(Command::EndFallback(EndFallback { entry: id.entry(part) }), audit).await?;
            audit.continue_change();
        }
        Ok(())
    }

    /// Ends the fallback of a user or role, if it has one. A damaged row is skipped, so that it can be deleted.
    pub(crate) async fn end_fallback(
        &self,
        (mount, kind, name): (&AuthName, SettingKind, &AuthName),
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let Some(fallback) = self.get(mount, kind, name).ok().flatten().and_then(|row| row.fallback()) else {
            return Ok(());
        };
        self.end(fallback.id, &[], audit).await
    }

    /// Like [`ClusterSettings::end_fallback`], for the transition of a mount.
    pub(crate) async fn end_transition(
        &self,
        mount: &AuthName,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let Ok(Some(transition)) = self.transition(mount) else { return Ok(()) };
        self.end(transition.id, &[], audit).await
    }

    /// Ends the fallback of the user or role that logs in as `alias`.
    pub(crate) async fn end_fallback_of_alias(
        &self,
        mount: &AuthName,
        alias: &str,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let (Ok(role_id), Ok(user)) = (AuthName::parse(alias), AuthName::parse(&alias.to_lowercase())) else {
            return Ok(());
        };
        let role = cluster_settings::by_role_id(&*self.replica().view(), mount, &role_id)?;
        let (kind, name) = role.map_or((SettingKind::User, user), |role| (SettingKind::AppRole, role.name));
        self.end_fallback((mount, kind, &name), audit).await
    }

    /// Prevents the adoption of the secret ID with this accessor or fingerprint. Returns whether the role has a fallback.
    pub(crate) async fn end_secret_id(
        &self,
        role: &AppRole,
        part: &[u8],
        audit: &mut AuditContext,
    ) -> Result<bool, AppError> {
        let Some(fallback) = self.open(role.fallback)? else { return Ok(false) };
        self.end(fallback.id, part, audit).await.map(|()| true)
    }
}

impl Logins {
    /// Returns the fallback of a row after a write. Asking for one again does not undo its end.
    pub(in crate::access::logins) fn next_fallback(
        &self,
        old: Option<Fallback>,
        is_wanted: bool,
    ) -> Result<Option<Fallback>, AppError> {
        let cluster = self.settings.cluster_id()?;
        if !is_wanted || old.is_some_and(|old| old.cluster == cluster) {
            return Ok(old);
        }
        Ok(Some(Fallback { id: FallbackId(self.random()), cluster, progress: FallbackProgress::Pending }))
    }

    /// Prevents the adoption of a secret ID that is being revoked. Returns whether it may be one of the source's.
    pub(in crate::access::logins) async fn end_revoked(
        &self,
        path: &SecretIdPath<'_>,
        audit: &mut AuditContext,
    ) -> Result<bool, AppError> {
        let role = self.settings.named(&path.role)?;
        let Some(role) = role.filter(|role| role.fallback.is_some()) else { return Ok(false) };
        let mut accessor = self.secret_id_at(path)?.map(|found| found.grant.accessor);
        match path.selector {
            SecretIdSelector::Accessor(text) => {
                accessor = accessor.or(parse_accessor(text).filter(|_| text.contains('-')))
            }
            SecretIdSelector::SecretId(value) if accessor.is_none() => {
                let fingerprint = TokenFingerprint::of(value.trim().as_bytes());
                if self.settings.end_secret_id(&role, fingerprint.as_bytes(), audit).await?
                    && let Some(transition) = self.active_transition(path.role.mount())?
                {
                    // Only the status needs the accessor, so an outage must not fail the revocation.
                    let found = self
                        .source()?
                        .secret_id(&transition.server, path.role.name().as_str(), path.selector)
                        .await;
                    accessor = found.ok().flatten().map(|found| found.accessor);
                }
            }
            SecretIdSelector::SecretId(_) => {}
        }
        let Some(accessor) = accessor else { return Ok(false) };
        self.settings.end_secret_id(&role, accessor.as_bytes(), audit).await
    }
}
