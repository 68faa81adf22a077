//! Runs a login: the method verifies the credential, and the host issues the token.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::token_input::allows;
use hyperion_vault_auth::{Alias, Credential, Host, SignOn, Verified};
use hyperion_vault_core::auth::{AuthName, MethodRole, SettingKind};
use hyperion_vault_core::lockout::Guess;

use super::host::MountHost;
use super::{LoginError, Logins, MountedAuthMethod, Origin};
use crate::access::service_tokens::IssuedServiceToken;
use crate::error::AppError;
use crate::limits::rate_limits::meter;

impl Logins {
    /// Exchanges a credential for a token. For a password, the caller must apply the lockout of
    /// [`MountedAuthMethod::password_guess`].
    pub async fn log_in(
        &self,
        mounted: &MountedAuthMethod,
        credential: Credential<'_>,
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let host = MountHost::new(self, mounted.name()).for_login(origin.path);
        let before = self.before_password_login(mounted);
        let verified = self.verify(mounted, &host, credential, origin, audit).await;
        if let Some(statement) = host.statement() {
            let admitted_by = host.selected_role().filter(|_| verified.is_ok());
            Box::pin(self.end_contradicted_logins(mounted, statement, admitted_by, audit)).await?;
        }
        let issued = match verified {
            Ok(verified) => {
                host.name_claimant(&verified.alias.name);
                let user = verified.role.clone();
                let issued = self.issue(mounted, origin, verified, audit).await;
                self.refuse_former_password(mounted.name(), &user, before.as_ref())?;
                issued
            }
            Err(error) => Err(error),
        };
        issued.inspect_err(|error| {
            // Naming the role would record which half of a wrong credential was right.
            let role = host.selected_role().filter(|_| !matches!(error, LoginError::WrongCredentials(_)));
            self.refused(mounted, role, error, audit);
            if let Some(name) = host.claimant().filter(|_| !matches!(error, LoginError::NeedsSecondFactor(_)))
            {
                self.audit_claimant(mounted, name, audit);
            }
        })
    }

    async fn verify(
        &self,
        mounted: &MountedAuthMethod,
        host: &dyn Host,
        credential: Credential<'_>,
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<Verified, LoginError> {
        let method = self.implementation(mounted.method())?;
        if let Credential::Password { name, password } = &credential {
            meter::charge_path(|| origin.path.to_owned())?;
            host.name_claimant(name);
            // A directory may accept an empty password as an anonymous login.
            if password.is_empty() {
                return Err(LoginError::WrongCredentials("invalid username or password"));
            }
            self.check_directory_address(mounted, origin)?;
            Box::pin(self.adopt_password(mounted, (name, password), origin.client, audit)).await?;
            let verified = self.recorded(mounted, method.verify(host, credential).await)?;
            return Ok(Box::pin(self.with_account(mounted, verified, audit)).await?);
        }
        let verified = self.recorded(mounted, method.verify(host, credential).await)?;
        // The role's rate limit applies even if the method did not name it. It is charged only once.
        host.select_role(&verified.role)?;
        if verified.token.project.is_some() {
            return Ok(with_own_entity(verified));
        }
        if verified.unverified_address.is_some() && !verified.alias.is_person {
            return Ok(self.with_own_address(mounted, verified)?);
        }
        if verified.account.is_some() {
            return Ok(Box::pin(self.with_account(mounted, verified, audit)).await?);
        }
        Ok(verified)
    }

    /// A directory's address restriction is the same for all users, so an excluded client need not reach it. Otherwise
    /// that client could test passwords, and lock accounts there.
    fn check_directory_address(
        &self,
        mounted: &MountedAuthMethod,
        origin: Origin<'_>,
    ) -> Result<(), AppError> {
        let route = self.declaration(mounted.method()).route_for(SettingKind::MethodRole);
        let Some(name) = route.and_then(|route| route.row_name("").ok()) else { return Ok(()) };
        match self.settings.find::<MethodRole>(mounted.name(), &name)? {
            Some(config) if !allows(config.token.allowed_ips.as_deref(), origin.client) => {
                let reason = "permission denied: login is not allowed for this address (token_bound_cidrs)";
                Err(hyperion_vault_core::policy::Denied::Address { reason, client: origin.client }.into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the URL to open in the browser.
    pub async fn begin_sign_on(
        &self,
        mounted: &MountedAuthMethod,
        request: SignOn<'_>,
    ) -> Result<String, LoginError> {
        let host = MountHost::new(self, mounted.name());
        let begun = self.implementation(mounted.method())?.begin_sign_on(&host, request).await;
        Ok(begun.inspect_err(|error| self.record_failure(mounted, error))?)
    }
}

/// A project's owners choose whom their login role admits. The client's own name could select an entity or groups with
/// other rights, and the login would overwrite what they record.
fn with_own_entity(verified: Verified) -> Verified {
    let Verified { role, subject, display_name, metadata, token, claims, .. } = verified;
    Verified {
        alias: Alias { name: format!("project-login:{role}"), has_metadata: false, is_person: false },
        subject: format!("{role}:{subject}"),
        role,
        display_name,
        metadata,
        token,
        claims,
        ..Verified::default()
    }
}

impl MountedAuthMethod {
    /// Identifies a user's password for lockouts. All spellings of a name are one user, and so are all invalid names.
    #[must_use]
    pub fn password_guess(&self, name: &str) -> Guess {
        let name = AuthName::parse(&name.to_lowercase()).ok();
        Guess::Password(format!("{}/{}", self.name(), name.as_ref().map_or("", AuthName::as_str)).into())
    }
}
