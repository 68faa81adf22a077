//! Issues the token for a successful login with any auth method.

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::token_input::allows;
use hyperion_vault_auth::{INVALID_SECRET_ID, Verified};
use hyperion_vault_core::access_event::{AccessEvent, AccessEventKind};
use hyperion_vault_core::auth::TokenType;
use hyperion_vault_core::auth::{AuthMount, AuthName, TokenSettings};
use hyperion_vault_core::identity::{CallerEntity, IdentityConflict};
use hyperion_vault_core::limits::TOKEN_TEXT_BYTES_MAX;
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::{ADMISSIONS_SINCE, Accessor, TokenGrant, TokenMetadata, TokenText};
use hyperion_vault_core::state::command::{IssueServiceToken, LoginWithSecretId, TokenCharge};
use hyperion_vault_core::state::{Command, Effect, Refusal, owners};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::token_limits::{
    LimitError, LimitSources, ParentLimits, RequestedLimits, TokenLimits,
};
use zeroize::Zeroizing;

use super::lifetime::with_default_max;
use super::{LoginError, Logins, MountedAuthMethod, Origin};
use crate::access::identity::{DirectoryAnswer, EntityLogin, IdentityReader, LoginAlias, entity_disabled};
use crate::access::service_tokens::{IssuedServiceToken, signed_issue};
use crate::access::token_source;
use crate::access::tokens::new_service_token;
use crate::error::AppError;
use crate::state::replica::ChangeError;

/// The TTL of a login token if neither the role nor the mount sets one.
pub const LOGIN_TTL_DEFAULT: Seconds = Seconds::new(3_600);

/// The longest life of a login below the floor of feature levels, where its token may lack an entity.
const BELOW_FLOOR_TTL_MAX: Seconds = Seconds::new(3_600);

/// Maximum attempts at a login whose entity is changed concurrently.
const LOGIN_TRIES_MAX: usize = 8;

/// The groups of a client, which the token records for its renewals.
pub(super) struct Memberships {
    /// The groups whose mappings contributed to the token's rights.
    pub mapped: Vec<AuthName>,
    /// `None` if there are too many to record.
    pub unmapped: Option<Vec<AuthName>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SecondFactor {
    NotRequired,
    Passed,
}

impl Logins {
    /// Issues a token, unless the login needs a second factor.
    pub(super) async fn issue(
        &self,
        mounted: &MountedAuthMethod,
        origin: Origin<'_>,
        verified: Verified,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        check_address(&verified, origin.client)?;
        let linked = self.ask_at_login(mounted, &verified).await?;
        self.enforce_mfa(mounted, origin, (&verified, &linked.joined), audit).await?;
        self.issue_token(mounted, origin, verified, linked.answers, SecondFactor::NotRequired, audit).await
    }

    /// Issues a token atomically. The caller has checked the address and any second factor.
    pub(super) async fn issue_token(
        &self,
        mounted: &MountedAuthMethod,
        mut origin: Origin<'_>,
        mut verified: Verified,
        answers: Vec<DirectoryAnswer>,
        second_factor: SecondFactor,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let has_floor = self.replica.has_floor()?;
        if !has_floor {
            // Like a session, this token is never renewed, so it need not record what a renewal checks.
            origin.session_max =
                Some(origin.session_max.unwrap_or(BELOW_FLOOR_TTL_MAX).min(BELOW_FLOOR_TTL_MAX));
            verified.certificates = None;
        }
        verified.token = with_default_max(verified.token, mounted.mount(), verified.alias.is_person);
        let mut groups = None;
        if let Some(names) = &verified.groups {
            let (token, memberships) = self.with_groups(mounted, verified.token, names)?;
            (verified.token, groups) = (token, Some(memberships));
        }
        let now = self.replica.now(&self.replica.view())?;
        let (token, accessor) = new_service_token(&self.grants, &*self.entropy, now)?;
        let grant = grant(mounted, origin, (&verified, groups.as_ref()), (accessor, &token), now)?;
        let grant = match TokenType::of_login(mounted.mount(), &verified.token) {
            // A web UI session is always a service token.
            TokenType::Batch if origin.session_max.is_none() => grant.into_batch(),
            TokenType::Batch | TokenType::Service => grant,
        };
        let secret_id = verified.secret_id.map(|(_, accessor)| accessor).filter(|_| has_floor);
        let mut grant = TokenGrant { secret_id, ..grant };
        if self.replica.has_level(ADMISSIONS_SINCE)? {
            grant.has_second_factor = Some(second_factor == SecondFactor::Passed);
            grant.claims = Some(std::mem::take(&mut verified.claims)).filter(|claims| !claims.is_empty());
        }
        // Audit the identity with the accessor, which links this login to the token's later requests.
        audit.actor(grant.identity.as_str());
        audit.set_name(&accessor.to_string());
        if let Some((_, secret_id)) = &verified.secret_id {
            audit.set_credential(secret_id);
        }
        let warnings = self.collisions(mounted, &verified)?;
        let mapped = groups.as_ref().map_or(&[][..], |groups| &groups.mapped);
        let alias = login_alias(mounted, &verified);
        let command = |issue| login_command(mounted, &verified, issue);
        let login = EntityLogin::new(&alias, mounted.mount(), &grant.metadata, mapped)?.with_answers(answers);
        match self.commit_login(mounted, login, &grant, audit, command).await {
            Ok(Effect::ServiceToken(row)) => Ok(IssuedServiceToken { token, row: *row, warnings }),
            Ok(_) => Err(AppError::internal("unexpected result from login command").into()),
            Err(ChangeError::Refused(refusal @ Refusal::TokenTooLarge)) => {
                Err(AppError::Invalid(refusal.to_string()).into())
            }
            // The secret ID was exhausted or revoked concurrently.
            Err(ChangeError::Refused(Refusal::SecretIdGone)) => {
                Err(LoginError::WrongCredentials(INVALID_SECRET_ID))
            }
            Err(ChangeError::Refused(refusal @ Refusal::TooManyServiceTokens)) => {
                Err(AppError::unavailable(refusal.to_string(), refusal).into())
            }
            Err(other) => Err(other.into()),
        }
    }

    /// Commits the token together with any change to its entity, in one log entry.
    async fn commit_login(
        &self,
        mounted: &MountedAuthMethod,
        mut login: EntityLogin<'_>,
        grant: &TokenGrant,
        audit: &mut AuditContext,
        command: impl Fn(IssueServiceToken) -> Command,
    ) -> Result<Effect, ChangeError> {
        if IdentityReader::new(&self.replica.view(), &self.grants).is_of_disabled_sso_user(grant)? {
            return Err(entity_disabled(audit).into());
        }
        for _ in 0..LOGIN_TRIES_MAX {
            let (entity, entity_change) = login.plan(&self.replica, &self.grants, &*self.entropy)?;
            if let Some(entity) = &entity {
                let id = entity.id;
                let name = entity.name.clone();
                let login = grant.identity.clone();
                audit.entity(Some(Arc::new(CallerEntity { id, name, login, is_login_token: false })));
                if entity.is_disabled {
                    return Err(entity_disabled(audit).into());
                }
            }
            let grant = TokenGrant { entity: entity.as_ref().map(|entity| entity.id), ..grant.clone() };
            let view = self.replica.view();
            audit.set_source(token_source::of_login(&*view, &self.grants, &grant, entity.as_ref())?);
            audit.set_accounts(entity.as_ref().map(token_source::accounts_of).unwrap_or_default());
            let (purpose, is_admin) = self.acls.login_rights(&grant, entity, &view, &self.grants)?;
            drop(view);
            if !is_admin {
                self.replica.check_floor()?;
            }
            let announced = is_admin.then(|| admin_login(&grant));
            let charge = TokenCharge {
                ownership: owners::of_login(&grant, mounted.name(), mounted.method()),
                purpose,
            };
            let issue = IssueServiceToken {
                entity_change,
                ..signed_issue(&self.replica, &self.grants, grant, charge)?
            };
            match self.replica.change(command(issue), audit).await {
                Err(ChangeError::Refused(Refusal::Identity(conflict)))
                    if conflict != IdentityConflict::TooLarge =>
                {
                    audit.restart();
                }
                result => {
                    if let (Ok(_), Some(event)) = (&result, announced) {
                        self.settings.announce_admin_login(&event, &*self.entropy).await?;
                    }
                    return result;
                }
            }
        }
        let message = "too many concurrent changes to this entity; try again";
        Err(AppError::unavailable(message, "repeated write conflicts").into())
    }

    /// Records a rejected login in the audit log and, throttled, in the server log. `role` is the requested role.
    pub(super) fn refused(
        &self,
        mounted: &MountedAuthMethod,
        role: Option<&AuthName>,
        error: &LoginError,
        audit: &mut AuditContext,
    ) {
        let (detail, reason) = match error {
            LoginError::NotAdmitted { detail, reason } => (*detail, reason.as_str()),
            LoginError::WrongCredentials(text) => ("invalid credentials", *text),
            LoginError::UnknownRole(_) | LoginError::NeedsSecondFactor(_) | LoginError::App(_) => return,
        };
        audit.detail(detail);
        let method = mounted.name().as_str();
        let role = role.map(AuthName::as_str).unwrap_or_default();
        if !role.is_empty() {
            audit.set_name(&format!("{method}/{role}"));
        }
        if self.refusals.allows(&format!("{method} {role} {reason}")) {
            tracing::info!(method, role, reason, "login refused");
        }
    }
}

pub(super) fn check_address(verified: &Verified, client: IpAddr) -> Result<(), LoginError> {
    if verified.may_delegate || allows(verified.token.allowed_ips.as_deref(), client) {
        return Ok(());
    }
    let reason =
        format!("login is not allowed for this address (token_bound_cidrs); the server saw {client}");
    Err(LoginError::not_admitted("login not allowed from this address", reason))
}

/// Token names cannot contain a slash, so this identity cannot be confused with a named token.
pub(super) fn login_identity(mounted: &MountedAuthMethod, verified: &Verified) -> TokenText {
    truncate_text(&[mounted.name().as_str(), "/", &verified.subject].concat())
}

pub(super) fn login_alias<'a>(mounted: &MountedAuthMethod, verified: &'a Verified) -> LoginAlias<'a> {
    let alias = &verified.alias;
    // Access reviews need the role of the last login, which is otherwise in the alias metadata.
    let is_in_metadata =
        alias.has_metadata && mounted.method().role_kind().is_some_and(|(_, key)| key == "role");
    let needs_role = mounted.method().has_shared_roles() && !is_in_metadata;
    let assigned = verified.user_mapping.as_ref().map_or(0, |(_, groups)| *groups);
    LoginAlias {
        name: &alias.name,
        account: verified.account.as_ref(),
        reported_groups: verified.groups.as_ref().and_then(|all| all.get(..all.len().checked_sub(assigned)?)),
        user_mapping: verified.user_mapping.as_ref().map(|(name, _)| name),
        groups: verified.groups.as_deref().unwrap_or_default(),
        has_metadata: alias.has_metadata,
        is_person: alias.is_person,
        certificate_role: needs_role.then_some(&verified.role),
    }
}

fn admin_login(grant: &TokenGrant) -> AccessEvent {
    let login = grant.identity.to_string();
    AccessEvent {
        holder: login.clone(),
        actor: login,
        ..AccessEvent::new(AccessEventKind::AdminLogin, grant.created_at)
    }
}

fn login_command(mounted: &MountedAuthMethod, verified: &Verified, issue: IssueServiceToken) -> Command {
    let Some((role_id, accessor)) = verified.secret_id else { return Command::IssueServiceToken(issue) };
    let mount = mounted.name().clone();
    let role = verified.role.clone();
    Command::LoginWithSecretId(LoginWithSecretId { mount, role, role_id, accessor, issue })
}

fn grant(
    mounted: &MountedAuthMethod,
    origin: Origin<'_>,
    (verified, groups): (&Verified, Option<&Memberships>),
    (accessor, token): (Accessor, &Zeroizing<String>),
    now: Timestamp,
) -> Result<TokenGrant, AppError> {
    let settings = &verified.token;
    let limits = login_limits(settings, mounted.mount(), origin.session_max, now)?;
    let metadata = verified.metadata.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    // The role comes last, so that no claim or secret ID can name another.
    let role = mounted.method().role_kind().map(|(_, key)| (key, verified.role.as_str()));
    let metadata = TokenMetadata::parse(metadata.chain(role));
    let display_name = match &verified.display_name {
        Some(name) => truncate_text(&format!("{}-{name}", mounted.name())),
        None => truncate_text(mounted.name().as_str()),
    };
    Ok(TokenGrant {
        policies: policies(settings)?,
        roles: settings.roles.clone(),
        path: truncate_text(origin.path),
        identity: login_identity(mounted, verified),
        display_name,
        metadata: metadata.map_err(|error| AppError::Invalid(format!("invalid token metadata: {error}")))?,
        is_login: true,
        is_renewable: origin.session_max.is_none(),
        groups: groups.map(|groups| groups.mapped.clone()),
        unmapped_groups: groups.and_then(|groups| groups.unmapped.clone()),
        certificates: verified.certificates.clone(),
        allowed_ips: settings.allowed_ips.clone(),
        ..TokenGrant::new(accessor, TokenFingerprint::of(token.as_bytes()), now, &limits)
    })
}

pub(super) fn policies(settings: &TokenSettings) -> Result<PolicyNames, AppError> {
    if settings.no_default_policy {
        return Ok(settings.policies.clone());
    }
    let default = PolicyName::parse(PolicyName::BUILT_IN[0]).map_err(AppError::internal)?;
    let names = settings.policies.iter().cloned().chain([default]);
    PolicyNames::new(names).map_err(|error| AppError::Invalid(format!("a token {error}")))
}

pub(super) fn login_limits(
    role: &TokenSettings,
    mount: &AuthMount,
    session_max: Option<Seconds>,
    now: Timestamp,
) -> Result<TokenLimits, LimitError> {
    let sources = LimitSources {
        mount: mount.into(),
        role,
        parent: ParentLimits::default(),
        request: RequestedLimits { max_ttl: session_max, ..RequestedLimits::default() },
        fallback_ttl: session_max.or(Some(LOGIN_TTL_DEFAULT)),
    };
    sources.resolve(now, now)
}

/// Truncates `text` to the token text limit and replaces control characters with spaces.
pub(super) fn truncate_text(text: &str) -> TokenText {
    if let Ok(valid) = TokenText::parse(text) {
        return valid;
    }
    let mut kept = String::with_capacity(text.len().min(TOKEN_TEXT_BYTES_MAX));
    for ch in text.chars().map(|ch| if ch.is_control() { ' ' } else { ch }) {
        if kept.len() + ch.len_utf8() > TOKEN_TEXT_BYTES_MAX {
            break;
        }
        kept.push(ch);
    }
    TokenText::parse(&kept).unwrap_or_default()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::auth::AuthMethod;
    use proptest::prelude::*;

    use super::*;

    fn mount(default_ttl: Option<u64>, max_ttl: Option<u64>) -> AuthMount {
        AuthMount {
            method: AuthMethod::Jwt,
            accessor: Accessor::from_bytes([1; 16]),
            description: TokenText::default(),
            default_ttl: default_ttl.map(Seconds::new),
            max_ttl: max_ttl.map(Seconds::new),
            inert: None,
            former_paths: None,
        }
    }

    #[test]
    fn resolves_login_ttl() {
        let ttl = |settings: &TokenSettings, mount: &AuthMount, session_max| {
            let limits = login_limits(settings, mount, session_max, Timestamp::EPOCH).unwrap();
            limits.expires_at.unwrap().since(Timestamp::EPOCH).get()
        };
        let lifetime = |settings: &TokenSettings, mount: &AuthMount| ttl(settings, mount, None);
        let role = |ttl: Option<u64>, max_ttl: Option<u64>| TokenSettings {
            ttl: ttl.map(Seconds::new),
            max_ttl: max_ttl.map(Seconds::new),
            ..TokenSettings::default()
        };
        assert_eq!(lifetime(&role(None, None), &mount(None, None)), 3_600);
        assert_eq!(lifetime(&role(None, None), &mount(Some(60), None)), 60);
        assert_eq!(lifetime(&role(Some(30), None), &mount(Some(60), None)), 30);
        assert_eq!(lifetime(&role(None, Some(20)), &mount(Some(60), Some(40))), 20);
        assert_eq!(lifetime(&role(Some(u64::MAX), None), &mount(None, None)), 32 * 86_400);
        let periodic = TokenSettings { period: Some(Seconds::new(90)), ..role(Some(30), Some(60)) };
        assert_eq!(lifetime(&periodic, &mount(None, None)), 60);
        let session = |settings| ttl(&settings, &mount(None, None), Some(Seconds::new(50)));
        assert_eq!(
            [role(None, None), role(Some(30), None), role(Some(60), None), periodic].map(session),
            [50, 30, 50, 50]
        );
    }

    proptest! {
        #[test]
        fn truncates_token_text(text in ".{0,300}") {
            let truncate_text = truncate_text(&text);
            prop_assert!(truncate_text.as_str().len() <= TOKEN_TEXT_BYTES_MAX);
            prop_assert_eq!(truncate_text.as_str().is_empty(), text.is_empty());
        }
    }
}
