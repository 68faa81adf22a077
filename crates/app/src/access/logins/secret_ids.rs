//! Creates, lists, looks up and revokes `AppRole` secret IDs.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::token_input::{addresses, is_within, lifetime};
use hyperion_vault_auth::{IssuedSecretId, SecretIdInput, invalid};
use hyperion_vault_core::auth::{AppRole, AppRoleSecretId, AuthName, SecretIdGrant};
use hyperion_vault_core::policy::Permit;
use hyperion_vault_core::policy::call::{self, NewSecretId, SecretIdPath, SecretIdSelector};
use hyperion_vault_core::service_token::{Accessor, TokenMetadata};
use hyperion_vault_core::state::command::{AddSecretId, RemoveSecretId};
use hyperion_vault_core::state::table::secret_ids as table;
use hyperion_vault_core::state::{Command, Refusal};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::token_limits::MountLimits;
use zeroize::Zeroizing;

use super::Logins;
use super::transition::parse_accessor;
use crate::error::AppError;
use crate::limits::rate_limits::meter;
use crate::ports::View;
use crate::state::replica::{ChangeError, request};
use crate::state::scan::Scan;

/// Minimum length of a custom secret ID. A shorter one could be recovered from its stored hash.
pub(super) const CUSTOM_BYTES_MIN: usize = 16;
pub(super) const CUSTOM_BYTES_MAX: usize = 4_096;

impl Logins {
    /// Returns `None` if the role doesn't exist.
    ///
    /// # Errors
    /// [`AppError::Internal`] if its row was altered.
    pub fn role_id(&self, permit: &Permit<call::ReadRoleId>) -> Result<Option<AuthName>, AppError> {
        let Some(role) = self.settings.named(permit.target())? else { return Ok(None) };
        // Without secret IDs, the role ID is the only credential.
        if !role.needs_secret_id {
            self.settings.check_manageable(permit.target(), permit.caller())?;
        }
        Ok(Some(role.role_id))
    }

    /// Looks up a secret ID that is still valid and passes MAC verification.
    pub(super) fn live_secret_id(
        &self,
        view: &View,
        role: &AppRole,
        secret_id: &str,
    ) -> Result<Option<AppRoleSecretId>, AppError> {
        let fingerprint = TokenFingerprint::of(secret_id.as_bytes());
        let now = self.replica.now(view)?;
        let found = self.secret_ids.record((*role.id.as_bytes(), *fingerprint.as_bytes()), view, |rows| {
            table::by_fingerprint(rows, role.id, &fingerprint)?
                .map_or(Ok(None), |found| self.grants.authentic(found))
        })?;
        Ok(found.filter(|found| found.is_live(now)))
    }

    /// Issues a secret ID. Returns `None` if the role does not exist.
    pub async fn issue_secret_id(
        &self,
        permit: &Permit<call::CreateSecretId<'_>>,
        input: SecretIdInput,
        audit: &mut AuditContext,
    ) -> Result<Option<IssuedSecretId>, AppError> {
        meter::charge_path(|| permit.path())?;
        let NewSecretId { role: name, custom } = permit.target();
        let Some(role) = self.settings.named(name)? else { return Ok(None) };
        self.settings.check_manageable(name, permit.caller())?;
        let secret_id = match *custom {
            Some(custom_id) if !(CUSTOM_BYTES_MIN..=CUSTOM_BYTES_MAX).contains(&custom_id.len()) => {
                let rule = format_args!("must have {CUSTOM_BYTES_MIN} to {CUSTOM_BYTES_MAX} bytes");
                return Err(invalid("secret_id", rule).into());
            }
            Some(custom_id) => Zeroizing::new(custom_id.to_owned()),
            None => Zeroizing::new(String::from_utf8_lossy(self.envelopes.generate().expose()).into_owned()),
        };
        let mut grant = self.secret_id_grant(&role, &input, &secret_id)?;
        let limits = self.settings.mount(name.mount())?.as_ref().map(MountLimits::from).unwrap_or_default();
        let latest = grant.created_at.plus(limits.effective_max_ttl());
        grant.requested_ttl =
            grant.expires_at.filter(|end| *end > latest).map(|end| end.since(grant.created_at));
        grant.expires_at = grant.expires_at.map(|end| end.min(latest));
        let mac = self.grants.mac(&grant.mac_input()?)?;
        audit.set_credential(&grant.accessor);
        if custom.is_some() {
            // Once this one is revoked or has expired, the source's copy must not take its place.
            self.settings.end_secret_id(&role, grant.fingerprint.as_bytes(), audit).await?;
        }
        let mount = name.mount().clone();
        let role = name.name().clone();
        let owner = Some(request::owner_for(&*self.replica.view(), permit.caller())?);
        let add = AddSecretId { mount, role, grant: grant.clone(), mac, owner };
        match self.replica.change(Command::AddSecretId(add), audit).await {
            Ok(_) => Ok(Some(IssuedSecretId { secret_id, grant })),
            Err(ChangeError::Refused(Refusal::ClusterSettingNotFound)) => Ok(None),
            Err(ChangeError::Refused(refusal @ (Refusal::SecretIdExists | Refusal::TooManySecretIds))) => {
                Err(AppError::Invalid(refusal.to_string()))
            }
            Err(other) => Err(other.into()),
        }
    }

    fn secret_id_grant(
        &self,
        role: &AppRole,
        input: &SecretIdInput,
        secret_id: &str,
    ) -> Result<SecretIdGrant, AppError> {
        let now = self.replica.now(&self.replica.view())?;
        let ttl = lifetime("ttl", input.ttl, role.secret_id_ttl)?;
        let uses_max =
            input.uses_max.map_or(role.secret_id_uses_max, |uses| Some(uses).filter(|uses| *uses > 0));
        // A secret ID cannot exceed the limits of its role.
        if role.secret_id_ttl.is_some_and(|max| ttl.is_none_or(|ttl| ttl > max)) {
            return Err(invalid("ttl", "must not be longer than the role's secret_id_ttl").into());
        }
        if role.secret_id_uses_max.is_some_and(|max| uses_max.is_none_or(|uses| uses > max)) {
            return Err(invalid("num_uses", "must not be more than the role's secret_id_num_uses").into());
        }
        let metadata = input.metadata.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let own = |field, entries: &Option<Vec<String>>, from_role: &Option<Vec<String>>| {
            let entries = addresses(field, entries.as_deref().unwrap_or_default())?;
            if !is_within(entries.as_deref(), from_role.as_deref()) {
                return Err(invalid(field, "must be a subset of the role's CIDR blocks"));
            }
            Ok(entries)
        };
        Ok(SecretIdGrant {
            sealed: None,
            role: role.id,
            accessor: Accessor::from_bytes(self.random()),
            fingerprint: TokenFingerprint::of(secret_id.as_bytes()),
            created_at: now,
            metadata: TokenMetadata::parse(metadata).map_err(|error| invalid("metadata", error))?,
            expires_at: ttl.map(|ttl| now.plus(ttl)),
            requested_ttl: None,
            uses_max,
            allowed_ips: own("cidr_list", &input.allowed_ips, &role.secret_id_allowed_ips)?,
            token_allowed_ips: own("token_bound_cidrs", &input.token_allowed_ips, &role.token.allowed_ips)?,
        })
    }

    /// Returns the accessors of a role's valid secret IDs, or `None` if the role does not exist.
    pub fn secret_ids(
        &self,
        permit: &Permit<call::ListSecretIds>,
    ) -> Result<Option<Vec<Accessor>>, AppError> {
        let Some(role) = self.settings.named(permit.target())? else { return Ok(None) };
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut accessors = Vec::new();
        let page = |last: Option<&AppRoleSecretId>, limit| {
            table::page(&*view, role.id, last.map(|last| &last.grant.accessor), limit)
        };
        for found in Scan::new(page) {
            let found = found?;
            accessors.extend(found.is_live(now).then_some(found.grant.accessor));
        }
        Ok(Some(accessors))
    }

    /// Returns the metadata of a valid secret ID.
    pub fn find_secret_id(
        &self,
        permit: &Permit<call::LookUpSecretId<'_>>,
    ) -> Result<Option<AppRoleSecretId>, AppError> {
        self.secret_id_at(permit.target())
    }

    pub(super) fn secret_id_at(&self, path: &SecretIdPath<'_>) -> Result<Option<AppRoleSecretId>, AppError> {
        let Some(role) = self.settings.named(&path.role)? else { return Ok(None) };
        let view = self.replica.view();
        let accessor = match path.selector {
            SecretIdSelector::SecretId(secret_id) => return self.live_secret_id(&view, &role, secret_id),
            SecretIdSelector::Accessor(accessor) => parse_accessor(accessor),
        };
        let Some(accessor) = accessor else { return Ok(None) };
        let now = self.replica.now(&view)?;
        let found = table::get(&*view, role.id, &accessor)?.filter(|found| found.is_live(now));
        found.map(|found| self.grants.authentic(found)).transpose().map(Option::flatten)
    }

    /// Revokes a secret ID and returns whether it existed. Tokens issued with it remain valid.
    pub async fn revoke_secret_id(
        &self,
        permit: &Permit<call::DestroySecretId<'_>>,
        audit: &mut AuditContext,
    ) -> Result<bool, AppError> {
        let is_at_source = self.end_revoked(permit.target(), audit).await?;
        let Some(found) = self.secret_id_at(permit.target())? else { return Ok(is_at_source) };
        let remove = RemoveSecretId { role: found.grant.role, accessor: found.grant.accessor };
        match self.replica.change(Command::RemoveSecretId(remove), audit).await {
            Ok(_) => Ok(true),
            Err(ChangeError::Refused(Refusal::SecretIdGone)) => Ok(false),
            Err(other) => Err(other.into()),
        }
    }
}
