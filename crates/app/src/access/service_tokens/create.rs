//! Creates a token from another token: through `auth/token/create`, or as a web UI session.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::TokenRole;
use hyperion_vault_core::auth::TokenType;
use hyperion_vault_core::identity::IdentityId;
use hyperion_vault_core::permissions::Permissions;
use hyperion_vault_core::policy::Permit;
use hyperion_vault_core::policy::call::{CreateToken, TokenKind};
use hyperion_vault_core::service_token::{
    Accessor, RENEWAL_CHECKS_SINCE, TokenGrant, TokenMetadata, TokenText,
};
use hyperion_vault_core::state::command::{IssueServiceToken, TokenCharge, TokenPurpose};
use hyperion_vault_core::state::table::policies;
use hyperion_vault_core::state::{Bearer, Command, Effect, Refusal, ancestors, owners};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::token_limits::{
    LimitSources, ParentLimits, RequestedLimits, SYSTEM_TTL_MAX, for_batch_token,
};

use super::permissions::held_by_named;
use super::{ChosenId, IssuedServiceToken, ServiceTokens, capped_warning, entity_alias};
use crate::access::auth_mounts::TOKEN_MOUNT;
use crate::access::identity::IdentityReader;
use crate::access::roles::assignment::{RoleReader, check_constraints};
use crate::access::roles::policy_roles::may_name_roles;
use crate::access::tokens::marked_token;
use crate::cluster_settings::auth_name;
use crate::error::AppError;
use crate::state::grants::GrantVerifier;
use crate::state::replica::{ChangeError, Replica};

/// The creation path of web UI sessions and of the CLI logins that they approve. No client can choose this path.
pub const SESSION_PATH: &str = "ui/sign-in";

/// The requested properties of a new token.
#[derive(Debug, Default)]
pub struct TokenRequest {
    /// Replaces the random token. Only an admin may set it.
    pub id: Option<ChosenId>,
    /// If this and `roles` are empty, the token gets what the token role allows, or else what its parent has.
    pub policies: Vec<String>,
    pub roles: Vec<String>,
    /// Gives the token the entity with this alias at the token mount, if the token role allows it.
    pub entity_alias: Option<String>,
    pub no_default_policy: bool,
    /// Needs `sudo`. Ignored with a role, which decides this itself.
    pub no_parent: bool,
    pub limits: RequestedLimits,
    pub is_renewable: Option<bool>,
    pub token_type: Option<TokenType>,
    pub display_name: String,
    pub metadata: Vec<(String, String)>,
}

/// The creator of a token and its privileges.
pub(super) struct Issuer<'a> {
    pub parent: &'a Bearer,
    kind: &'a TokenKind,
    path: &'a str,
    pub has_sudo: bool,
    pub is_admin: bool,
    pub may_name_roles: bool,
}

impl Issuer<'_> {
    fn token_path(&self, role: &TokenRole) -> Result<TokenText, AppError> {
        match &role.path_suffix {
            Some(suffix) => text("path", &format!("{}/{suffix}", self.path)),
            None => text("path", self.path),
        }
    }

    fn entity(&self) -> Option<IdentityId> {
        if let Bearer::Service(parent) = self.parent { parent.grant.entity } else { None }
    }

    /// Authentication enforces the CIDRs of all ancestors. A child copies its parent's so that lookups show them.
    fn bound_cidrs(&self, role: &TokenRole) -> Option<Vec<String>> {
        match (self.kind, self.parent) {
            (TokenKind::Child, Bearer::Service(parent)) if !role.is_orphan => {
                parent.grant.allowed_ips.clone()
            }
            _ => role.token.allowed_ips.clone(),
        }
    }
}

impl ServiceTokens {
    /// Creates a token. `parent` is the caller's token.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the request exceeds what the caller or the role may grant.
    pub async fn create(
        &self,
        permit: &Permit<CreateToken>,
        parent: &Bearer,
        request: &TokenRequest,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, AppError> {
        let issuer = Issuer {
            parent,
            kind: permit.target(),
            path: &permit.path(),
            has_sudo: permit.has_sudo(),
            is_admin: permit.caller().acl.is_admin(),
            may_name_roles: may_name_roles(permit.caller(), &permit.path()),
        };
        if !request.roles.is_empty() {
            check_constraints(permit)?;
        }
        super::batch::refuse(parent, "create more tokens")?;
        let needs_sudo = request.limits.period > Some(Seconds::ZERO)
            || (request.no_parent && !matches!(issuer.kind, TokenKind::Role(_)));
        if needs_sudo && !issuer.has_sudo {
            let message = "root or sudo privileges required to create periodic or orphan token";
            return Err(AppError::Invalid(message.to_owned()));
        }
        if request.id.is_some() {
            // The error for a duplicate confirms a guess, so `sudo` is not enough.
            if !issuer.is_admin {
                return Err(AppError::Invalid("admin privileges required to specify token id".to_owned()));
            }
            audit.detail("chosen token ID");
        }
        self.issue(&issuer, request, audit).await
    }

    /// Creates a web UI session: a non-renewable child with the parent's rights. Signing in needs no capability.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if `parent` has a use limit.
    pub async fn begin_session(
        &self,
        parent: &Bearer,
        display_name: String,
        ttl: Seconds,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, AppError> {
        let limits = RequestedLimits { ttl: Some(ttl), ..RequestedLimits::default() };
        let request =
            TokenRequest { limits, display_name, is_renewable: Some(false), ..TokenRequest::default() };
        self.issue_session(parent, &request, audit).await
    }

    /// Creates a child that acts for the holder of `parent`, in the web UI or in a CLI that they approved there.
    pub(crate) async fn issue_session(
        &self,
        parent: &Bearer,
        request: &TokenRequest,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, AppError> {
        let issuer = Issuer {
            parent,
            kind: &TokenKind::Child,
            path: SESSION_PATH,
            has_sudo: false,
            is_admin: false,
            may_name_roles: false,
        };
        self.issue(&issuer, request, audit).await
    }

    async fn issue(
        &self,
        issuer: &Issuer<'_>,
        request: &TokenRequest,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, AppError> {
        let token = marked_token(&self.grants, &self.envelopes.generate())?;
        let mut role = self.role_for(issuer.kind, request)?;
        let kind = TokenType::of_creation(&role, request.token_type);
        if kind == TokenType::Batch {
            role.token = for_batch_token(role.token);
        }
        let (grant, warning) = self.grant(issuer, &role, request, TokenFingerprint::of(token.as_bytes()))?;
        let grant = self.with_type(grant, kind, request.limits).await?;
        // Offboarding follows a person's tokens through these. The record of a session has the name of its user.
        if issuer.path == SESSION_PATH {
            audit.set_credential(&grant.accessor);
        } else {
            audit.set_name(&grant.accessor.to_string());
        }
        let token = request.id.as_ref().map_or(token, ChosenId::to_token);
        let mut warnings = Vec::from_iter(warning);
        warnings.extend(request.id.as_ref().and_then(ChosenId::warning));
        for name in grant.policies.iter().filter(|name| !name.is_built_in()) {
            if policies::get(&*self.replica.view(), name)?.is_none() {
                warnings.push(format!("Policy {:?} does not exist", name.as_str()));
            }
        }
        let charge = self.charge(issuer, &grant)?;
        let alias = entity_alias::requested(&role, request, &mut warnings)?;
        let issued = if let Some(alias) = alias {
            Box::pin(self.issue_for_alias(alias, (grant, charge), audit)).await
        } else {
            let issue = signed_issue(&self.replica, &self.grants, grant, charge)?;
            self.replica.change(Command::IssueServiceToken(issue), audit).await
        };
        match issued {
            Ok(Effect::ServiceToken(row)) => Ok(IssuedServiceToken { token, row: *row, warnings }),
            Ok(_) => Err(AppError::internal("unexpected result from token command")),
            Err(ChangeError::Refused(refusal @ Refusal::TokenTooLarge)) => {
                Err(AppError::Invalid(refusal.to_string()))
            }
            Err(ChangeError::Refused(Refusal::TokenKnown)) => {
                Err(AppError::Invalid("cannot create a token with a duplicate ID".to_owned()))
            }
            Err(other) => Err(other.into()),
        }
    }

    fn charge(&self, issuer: &Issuer<'_>, grant: &TokenGrant) -> Result<TokenCharge, AppError> {
        let view = self.replica.view();
        let mut ownership = owners::of_created(&*view, grant, issuer.parent)?;
        if issuer.path != SESSION_PATH {
            return Ok(TokenCharge { ownership, purpose: TokenPurpose::Delegation });
        }
        // A session acts for the token that signed in, even an admin's.
        ownership.creates_for = None;
        let resolved = grant.entity.and_then(|id| IdentityReader::new(&view, &self.grants).resolve(id).ok());
        let entity = resolved.map(|resolved| resolved.entity);
        Ok(TokenCharge { ownership, purpose: self.acls.login_purpose(grant, entity, &view, &self.grants)? })
    }

    /// Returns the new token's grant, and a warning if its TTL was capped.
    fn grant(
        &self,
        issuer: &Issuer<'_>,
        role: &TokenRole,
        request: &TokenRequest,
        fingerprint: TokenFingerprint,
    ) -> Result<(TokenGrant, Option<String>), AppError> {
        let now = self.now()?;
        let held = match issuer.parent {
            Bearer::Named(token) => held_by_named(token),
            Bearer::Service(token) => self.held_by(token)?,
        };
        let Permissions { policies, roles } = issuer.permissions(
            held,
            role,
            request,
            RoleReader { rows: &*self.replica.view(), grants: &self.grants },
        )?;
        let sources = LimitSources {
            mount: super::token_mount_limits(&self.settings)?,
            role: &role.token,
            parent: self.parent_limits(issuer.parent)?,
            request: request.limits,
            fallback_ttl: (!policies.contains_root()).then_some(SYSTEM_TTL_MAX),
        };
        let limits = sources.resolve(now, now)?;
        let metadata = request.metadata.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let display_name = match request.display_name.as_str() {
            "" => text("display_name", "token")?,
            name => text("display_name", &format!("token-{name}"))?,
        };
        let mut accessor = [0; 16];
        self.entropy.fill(&mut accessor);
        let grant = TokenGrant {
            policies,
            roles,
            path: issuer.token_path(role)?,
            identity: display_name.clone(),
            display_name,
            metadata: TokenMetadata::parse(metadata)
                .map_err(|error| AppError::Invalid(format!("meta {error}")))?,
            is_renewable: limits.expires_at.is_some()
                && role.is_renewable
                && request.is_renewable != Some(false),
            parent: (!role.is_orphan).then(|| issuer.parent.as_parent()),
            entity: issuer.entity().filter(|_| !role.is_orphan),
            allowed_ips: issuer.bound_cidrs(role),
            chosen_id: request.id.as_ref().map(ChosenId::digest),
            token_role: if let TokenKind::Role(name) = issuer.kind { Some(name.clone()) } else { None },
            ..TokenGrant::new(Accessor::issued_at(now, accessor), fingerprint, now, &limits)
        };
        Ok((grant, capped_warning(&limits, now)))
    }

    fn role_for(&self, kind: &TokenKind, request: &TokenRequest) -> Result<TokenRole, AppError> {
        match kind {
            TokenKind::Child => Ok(TokenRole { is_orphan: request.no_parent, ..TokenRole::unrestricted() }),
            TokenKind::Orphan => Ok(TokenRole { is_orphan: true, ..TokenRole::unrestricted() }),
            TokenKind::Role(name) => {
                let role = self.settings.find(&auth_name(TOKEN_MOUNT)?, name)?;
                role.ok_or_else(|| AppError::missing("unknown role"))
            }
        }
    }

    fn parent_limits(&self, parent: &Bearer) -> Result<ParentLimits, AppError> {
        // A token expires with its ancestors, even if it has no expiry of its own.
        let chain = ancestors(&*self.replica.view(), Some(parent.as_parent()))?;
        Ok(ParentLimits {
            expires: chain.is_none_or(|chain| chain.iter().any(|token| token.expires_at().is_some())),
            has_use_limit: matches!(parent, Bearer::Service(token) if token.grant.uses_max.is_some()),
        })
    }
}

/// Signs a grant in the form that every node of the cluster can verify and enforce.
pub(crate) fn signed_issue(
    replica: &Replica,
    grants: &GrantVerifier,
    mut grant: TokenGrant,
    charge: TokenCharge,
) -> Result<IssueServiceToken, AppError> {
    if replica.has_level(RENEWAL_CHECKS_SINCE)? {
        grant.max_ttl = None;
    } else {
        (grant.groups, grant.unmapped_groups) = (None, None);
    }
    // Recording unmapped groups and certificates is optional, so it must not make a login fail.
    if (grant.unmapped_groups.is_some() || grant.certificates.is_some()) && grant.is_too_large() {
        grant.certificates = None;
        grant.unmapped_groups = None;
    }
    // Without its claims, the token works until it expires.
    if grant.claims.is_some() && grant.is_too_large() {
        grant.claims = None;
    }
    Ok(IssueServiceToken {
        mac: grants.mac(&grant.mac_input()?)?,
        grant,
        entity_change: None,
        charge: Some(charge),
    })
}

fn text(field: &str, text: &str) -> Result<TokenText, AppError> {
    TokenText::parse(text).map_err(|error| AppError::Invalid(format!("{field} {error}")))
}
