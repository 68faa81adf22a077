//! How long a person's login can outlast their account at an identity provider or in a directory.

use hyperion_vault_core::auth::{
    AuthMethod, AuthMount, AuthName, ClusterSetting, SettingKind, TokenSettings,
};
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::duration::format_secs;

use super::issue::login_limits;
use super::{Logins, MountedAuthMethod};
use crate::error::AppError;
use crate::problem::{Code, Problem, Subject};

pub const WORKING_DAY: Seconds = Seconds::new(10 * 3_600);
/// A login that can go unchecked for longer is listed as a risk.
const UNCHECKED_MAX: Seconds = Seconds::new(24 * 3_600);

/// The limits of a login role for single sign-on, or of a directory's configuration.
pub struct LoginLifetime {
    /// Includes renewals. `None` if they never end.
    pub total: Option<Seconds>,
    pub token: TokenSettings,
    /// The longest time for which the provider or directory is not asked.
    unchecked: Option<Seconds>,
    route: String,
}

impl LoginLifetime {
    /// Returns `None` for a machine's role, and for a user whose account is in the vault itself.
    pub(super) fn of(
        (path, mount): (&AuthName, &AuthMount),
        name: &AuthName,
        role: &ClusterSetting,
    ) -> Result<Option<LoginLifetime>, AppError> {
        let is_outside = role.is_for_people() && role.kind() != SettingKind::User;
        let Some(token) = role.token_settings().filter(|_| is_outside).cloned() else { return Ok(None) };
        let limits =
            login_limits(&with_default_max(token.clone(), mount, true), mount, None, Timestamp::EPOCH)?;
        let first = limits.expires_at.map(|end| end.since(Timestamp::EPOCH));
        let total = limits.max_ttl.into_iter().chain(limits.explicit_max_ttl).min();
        Ok(Some(if role.kind() == SettingKind::JwtRole {
            LoginLifetime { total, token, unchecked: total, route: format!("auth/{path}/role/{name}") }
        } else {
            // Each renewal asks the directory.
            let step = limits.period.and(first).or(increment_max(&token, mount));
            let unchecked = step.into_iter().chain(total).min();
            LoginLifetime { total, token, unchecked, route: format!("auth/{path}/{name}") }
        }))
    }

    #[must_use]
    pub fn is_risky(&self) -> bool {
        self.unchecked.is_none_or(|time| time > UNCHECKED_MAX)
    }

    /// Completes "a login lasts".
    #[must_use]
    pub fn describe(&self) -> String {
        describe(self.total)
    }

    /// Returns the command that sets the limit, and changes nothing else.
    pub fn command_for(&self, limit: Seconds) -> ShellCommand {
        let TokenSettings { ttl, max_ttl, explicit_max_ttl, period, .. } = &self.token;
        // `token_max_ttl` does not end a periodic token, and must not be below `token_ttl`.
        let needs_explicit = period.is_some() || ttl.is_some_and(|ttl| ttl > limit);
        let is_shorter = |own: &Option<Seconds>| own.is_some_and(|own| own < limit);
        let fields = [
            (!needs_explicit || is_shorter(max_ttl)).then_some("token_max_ttl"),
            (needs_explicit || is_shorter(explicit_max_ttl)).then_some("token_explicit_max_ttl"),
        ];
        let assignments =
            fields.into_iter().flatten().map(|field| format!("{field}={}", format_secs(limit.get())));
        ShellCommand::new("write").arg(&self.route).args(assignments)
    }

    pub(super) fn risk(&self, now: Timestamp) -> Option<Problem> {
        self.is_risky().then(|| {
            let cause = format!("the login of someone who is disabled at the provider lasts {}", describe(self.unchecked));
            let fix = "Limit its logins to a working day, or accept the risk if you offboard every leaver here too.";
            let subject = Subject::LoginRole(self.route.clone());
            let command = Some(self.command_for(WORKING_DAY).into());
            Problem { command, ..Problem::new(Code::LoginRoleLongLived, subject, now, cause, fix) }
        })
    }
}

impl Logins {
    /// Returns `None` unless the login role exists and is for the people of a provider or directory.
    pub fn lifetime(
        &self,
        mounted: &MountedAuthMethod,
        role: &AuthName,
    ) -> Result<Option<LoginLifetime>, AppError> {
        let Some((kind, _)) = mounted.method().role_kind() else { return Ok(None) };
        let Some(setting) = self.settings.get(mounted.name(), kind, role)? else { return Ok(None) };
        LoginLifetime::of((mounted.name(), mounted.mount()), role, &setting)
    }
}

/// Ends the login of a provider's or directory's person after a working day, unless the role or mount has a limit.
pub(super) fn with_default_max(token: TokenSettings, mount: &AuthMount, is_person: bool) -> TokenSettings {
    let limits =
        [token.ttl, token.max_ttl, token.explicit_max_ttl, token.period, mount.default_ttl, mount.max_ttl];
    let has_limit = limits.into_iter().any(|limit| limit > Some(Seconds::ZERO));
    if has_limit || !is_person || mount.method == AuthMethod::UserPass {
        return token;
    }
    TokenSettings { max_ttl: Some(WORKING_DAY), ..token }
}

/// Returns the most time that one renewal at a directory may add. An admin who sets a short TTL wants the directory to be
/// asked often, and a client must not put that off.
pub(super) fn increment_max(token: &TokenSettings, mount: &AuthMount) -> Option<Seconds> {
    token.ttl.or(mount.default_ttl).filter(|ttl| *ttl <= UNCHECKED_MAX).map(|ttl| ttl.max(WORKING_DAY))
}

fn describe(time: Option<Seconds>) -> String {
    time.map_or_else(
        || "as long as it is renewed".to_owned(),
        |time| format!("up to {}", format_secs(time.get())),
    )
}
