//! The `AppRole` auth method: machines log in with a role ID and a secret ID, which are delivered separately.

mod secret_ids;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::auth::{AppRole, AppRoleId, AppRoleSecretId, AuthName, TokenSettings};
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{IssueServiceToken, LoginWithSecretId};
use hyperion_vault_core::state::table::{auth_settings, secret_ids as table};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token::TokenFingerprint;

pub use secret_ids::{IssuedSecretId, SecretIdInput};

use super::issue::{LoginIdentity, allows};
use super::settings::{invalid, name};
use super::token_input::{TokenSettingsInput, addresses, lifetime};
use super::{LoginError, Logins, MountedAuthMethod, Origin};
use crate::error::AppError;
use crate::identity::LoginAlias;
use crate::ports::View;
use crate::quotas::meter;
use crate::service_tokens::IssuedServiceToken;

/// The same error for every cause, so that it reveals nothing.
pub(super) const INVALID_CREDENTIALS: LoginError = LoginError::WrongCredentials("invalid role or secret ID");

/// An update to a role. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
pub struct AppRoleInput {
    pub token: TokenSettingsInput,
    pub needs_secret_id: Option<bool>,
    pub secret_id_ttl: Option<Seconds>,
    /// 0 means unlimited.
    pub secret_id_uses_max: Option<u64>,
    pub secret_id_allowed_ips: Option<Vec<String>>,
    /// The ID that clients log in with. Random by default.
    pub role_id: Option<String>,
}

impl AppRoleInput {
    /// `new` supplies the IDs and defaults if the role does not exist yet.
    fn apply(&self, old: Option<AppRole>, new: &AppRole) -> Result<AppRole, AppError> {
        let old = old.unwrap_or_else(|| new.clone());
        let role = AppRole {
            id: old.id,
            role_id: self.role_id.as_deref().map_or(Ok(old.role_id), |id| name("role_id", id))?,
            needs_secret_id: self.needs_secret_id.unwrap_or(old.needs_secret_id),
            token: self.token.apply(old.token)?,
            secret_id_ttl: lifetime("secret_id_ttl", self.secret_id_ttl, old.secret_id_ttl)?,
            secret_id_uses_max: match self.secret_id_uses_max {
                Some(uses) => Some(uses).filter(|uses| *uses > 0),
                None => old.secret_id_uses_max,
            },
            secret_id_allowed_ips: match &self.secret_id_allowed_ips {
                Some(entries) => addresses("secret_id_bound_cidrs", entries)?,
                None => old.secret_id_allowed_ips,
            },
        };
        let has_address = role.secret_id_allowed_ips.is_some() || role.token.allowed_ips.is_some();
        if !role.needs_secret_id && !has_address {
            return Err(invalid(
                "a role without secret IDs",
                "requires secret_id_bound_cidrs or token_bound_cidrs",
            ));
        }
        Ok(role)
    }
}

/// A verified role and its name.
struct Named {
    name: AuthName,
    role: AppRole,
}

impl Logins {
    /// Creates or updates a role.
    pub async fn write_app_role(
        &self,
        permit: &Permit<call::WriteSetting<AppRole>>,
        input: &AppRoleInput,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let new = AppRole {
            id: AppRoleId::from_bytes(self.random()),
            role_id: self.random_id()?,
            needs_secret_id: true,
            token: TokenSettings::default(),
            secret_id_ttl: None,
            secret_id_uses_max: None,
            secret_id_allowed_ips: None,
        };
        self.settings.write(permit, audit, |old| input.apply(old, &new)).await
    }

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

    /// Changes only the role ID of an existing role.
    ///
    /// # Errors
    /// [`AppError::NotFound`] for an unknown role.
    pub async fn set_role_id(
        &self,
        permit: &Permit<call::SetRoleId>,
        role_id: &str,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let change = |old: Option<AppRole>| {
            let old = old.ok_or(AppError::NotFound("no such role"))?;
            Ok(AppRole { role_id: name("role_id", role_id)?, ..old })
        };
        self.settings.change(permit, audit, change).await
    }

    /// Exchanges a role ID and secret ID for a token.
    ///
    /// # Errors
    /// [`LoginError::WrongCredentials`] if either ID is wrong, exhausted or not allowed from this address.
    pub async fn log_in_by_app_role(
        &self,
        mounted: &MountedAuthMethod,
        (role_id, secret_id): (&str, &str),
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let issued = match self.verify_app_role(mounted, role_id, secret_id, origin) {
            Ok((named, secret_id)) => self.issue_to_app_role(mounted, named, secret_id, origin, audit).await,
            Err(error) => Err(error),
        };
        issued.inspect_err(|error| self.refused(mounted, None, error, audit))
    }

    /// Verifies the credentials. Returns the role, and the secret ID if the role requires one.
    fn verify_app_role(
        &self,
        mounted: &MountedAuthMethod,
        role_id: &str,
        secret_id: &str,
        Origin { path, client, .. }: Origin<'_>,
    ) -> Result<(Named, Option<AppRoleSecretId>), LoginError> {
        let view = self.replica.view();
        // Input from a file or pipe often ends in a newline, which is never part of a role ID.
        let named =
            self.role_by_id(&view, mounted, without_line_break(role_id))?.ok_or(INVALID_CREDENTIALS)?;
        meter::charge_login(path, &named.name)?;
        if !allows(named.role.secret_id_allowed_ips.as_deref(), client) {
            return Err(INVALID_CREDENTIALS);
        }
        if !named.role.needs_secret_id {
            return Ok((named, None));
        }
        let mut found = self.live_secret_id(&view, &named.role, secret_id)?;
        // A custom secret ID may end in a newline, so the exact value is tried first.
        if found.is_none() && without_line_break(secret_id) != secret_id {
            found = self.live_secret_id(&view, &named.role, without_line_break(secret_id))?;
        }
        let found = found.filter(|found| allows(found.grant.allowed_ips.as_deref(), client));
        Ok((named, Some(found.ok_or(INVALID_CREDENTIALS)?)))
    }

    async fn issue_to_app_role(
        &self,
        mounted: &MountedAuthMethod,
        Named { name, mut role }: Named,
        secret_id: Option<AppRoleSecretId>,
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let mut metadata = Vec::new();
        if let Some(secret_id) = &secret_id {
            // The role may have been restricted since the secret ID was issued.
            if !is_within(secret_id.grant.token_allowed_ips.as_deref(), role.token.allowed_ips.as_deref()) {
                let reason =
                    "the secret ID's token_bound_cidrs exceed those of the role; issue a new secret ID";
                return Err(LoginError::not_admitted("secret ID exceeds the role's CIDRs", reason));
            }
            let own = secret_id.grant.metadata.iter();
            metadata.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
            if let Some(own) = &secret_id.grant.token_allowed_ips {
                role.token.allowed_ips = Some(own.clone());
            }
        }
        metadata.push(("role_name".to_owned(), name.to_string()));
        let identity = LoginIdentity {
            subject: name.as_str(),
            display_name: mounted.name().to_string(),
            metadata,
            settings: &role.token,
            groups: None,
            alias: LoginAlias { has_metadata: true, ..LoginAlias::machine(role.role_id.as_str()) },
        };
        let command = |issue: IssueServiceToken| match &secret_id {
            None => Command::IssueServiceToken(issue),
            Some(secret_id) => Command::LoginWithSecretId(LoginWithSecretId {
                mount: mounted.name().clone(),
                role: name.clone(),
                role_id: role.id,
                accessor: secret_id.grant.accessor,
                issue,
            }),
        };
        self.issue(mounted, origin, identity, audit, command).await
    }

    fn role_by_id(
        &self,
        view: &View,
        mounted: &MountedAuthMethod,
        role_id: &str,
    ) -> Result<Option<Named>, AppError> {
        let Ok(role_id) = AuthName::parse(role_id) else { return Ok(None) };
        let found = auth_settings::by_role_id(&**view, mounted.name(), &role_id)?;
        let Some(name) = found.map(|found| found.name) else { return Ok(None) };
        Ok(self.setting(mounted, &name)?.map(|role| Named { name, role }))
    }

    /// Looks up a secret ID that is still valid and passes MAC verification.
    fn live_secret_id(
        &self,
        view: &View,
        role: &AppRole,
        secret_id: &str,
    ) -> Result<Option<AppRoleSecretId>, AppError> {
        let fingerprint = TokenFingerprint::of(secret_id.as_bytes());
        let now = self.replica.now(view)?;
        let found = table::by_fingerprint(&**view, role.id, &fingerprint)?.filter(|found| found.is_live(now));
        found.map(|found| self.grants.authentic(found)).transpose().map(Option::flatten)
    }

    /// Generates a random ID in the UUID format that clients expect.
    fn random_id(&self) -> Result<AuthName, AppError> {
        let bytes: [u8; 16] = self.random();
        let hex = hex::encode(bytes);
        let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| hex.get(part).unwrap_or_default());
        name("role_id", &parts.join("-"))
    }
}

/// Whether the networks of a secret ID lie within those of its role. A secret ID without networks inherits the role's.
fn is_within(own: Option<&[String]>, role: Option<&[String]>) -> bool {
    let (Some(own), Some(role)) = (own, role) else { return true };
    let [own, role] = [own, role].map(|entries| Allowlist::parse(&entries.join(",")).ok());
    role.zip(own).is_some_and(|(role, own)| role.covers(&own))
}

fn without_line_break(text: &str) -> &str {
    text.trim_end_matches(['\r', '\n'])
}
