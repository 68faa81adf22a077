//! Route declarations, from which the host authorizes requests and finds the row that they address.

use hyperion_vault_core::auth::{AuthName, SettingKind};
use hyperion_vault_engine::Field;

use crate::{AuthError, Verb, groups, inert, name, transition};

/// Overrides the rule that a different password ends the user's other logins, and that the same one ends none.
pub const END_LOGINS: Field = Field::new(
    "end_logins",
    hyperion_vault_engine::FieldKind::Flag,
    "Whether to revoke the tokens of the user's logins. By default, a different password revokes all but the caller's.",
)
.api_only();

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Addresses one row of this kind, or lists them.
    Setting(SettingKind),
    /// Manages the credentials of a role through [`SecretIds`](crate::SecretIds).
    SecretIds,
    /// Takes a signed or random credential, so a failure is not a guess.
    Login,
    /// Takes a password, and is subject to lockout.
    PasswordLogin,
    SignOn,
    /// The period in which credentials are adopted from a migration's source. The host serves it, and requires `sudo`.
    Transition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    pub verb: Verb,
    /// The path below the mount, with at most one parameter. `{}` matches a segment, and `{*}` the rest of the path.
    pub pattern: &'static str,
    pub purpose: Purpose,
    /// Whether writing a new row needs `create` instead of `update`.
    pub is_upsert: bool,
    /// Whether the last segment names one field of the row. A deletion then resets that field, and the method handles it.
    pub is_field: bool,
    /// What a management route reads from a request, apart from the inert fields.
    pub fields: &'static [Field],
    pub inert: &'static inert::Table,
    /// Fields that only cause a warning, although they look like restrictions.
    pub ignored_fields: &'static [&'static str],
}

impl Route {
    // Login paths are fixed, because a token's mount is derived from its path.
    pub const LOGIN: Route = Route::of(Verb::Write, "login", Purpose::Login);
    pub const PASSWORD_LOGIN: Route = Route::of(Verb::Write, "login/{}", Purpose::PasswordLogin);
    pub const BEGIN_SIGN_ON: Route = Route::of(Verb::Write, "oidc/auth_url", Purpose::SignOn);
    pub const FINISH_SIGN_ON: Route = Route::of(Verb::Read, "oidc/callback", Purpose::SignOn);

    const fn of(verb: Verb, pattern: &'static str, purpose: Purpose) -> Route {
        // The host serves these routes itself.
        let fields = match (verb, purpose) {
            (Verb::Write, Purpose::Setting(SettingKind::Group)) => groups::GROUP_FIELDS,
            (Verb::Write, Purpose::Setting(SettingKind::UserMapping)) => groups::USER_FIELDS,
            (Verb::Write, Purpose::Transition) => transition::FIELDS,
            _ => &[],
        };
        Route {
            verb,
            pattern,
            purpose,
            is_upsert: false,
            is_field: false,
            fields,
            inert: &[],
            ignored_fields: &[],
        }
    }

    #[must_use]
    pub const fn new(verb: Verb, pattern: &'static str, kind: SettingKind) -> Route {
        Route::of(verb, pattern, Purpose::Setting(kind))
    }

    #[must_use]
    pub const fn field(verb: Verb, pattern: &'static str, kind: SettingKind) -> Route {
        Route { is_field: true, ..Route::new(verb, pattern, kind) }
    }

    #[must_use]
    pub const fn secret_ids(verb: Verb, pattern: &'static str) -> Route {
        Route::of(verb, pattern, Purpose::SecretIds)
    }

    #[must_use]
    pub const fn transition(verb: Verb, pattern: &'static str) -> Route {
        Route::of(verb, pattern, Purpose::Transition)
    }

    #[must_use]
    pub const fn upsert(self) -> Route {
        Route { is_upsert: true, ..self }
    }

    #[must_use]
    pub const fn with_fields(self, fields: &'static [Field]) -> Route {
        Route { fields, ..self }
    }

    #[must_use]
    pub const fn with_inert(self, inert: &'static inert::Table) -> Route {
        Route { inert, ..self }
    }

    #[must_use]
    pub const fn ignoring(self, ignored_fields: &'static [&'static str]) -> Route {
        Route { ignored_fields, ..self }
    }

    /// Whether the request writes or resets one field of a row.
    #[must_use]
    pub fn changes_field(&self) -> bool {
        self.is_field && matches!(self.verb, Verb::Write | Verb::Delete)
    }

    /// Returns the path below the mount.
    #[must_use]
    pub fn path(&self, parameter: &str) -> String {
        self.pattern.replace("{*}", "{}").replace("{}", parameter)
    }

    /// Returns the path that precedes the parameter, such as `role`.
    #[must_use]
    pub fn folder(&self) -> &'static str {
        self.pattern.split_once("/{").map_or(self.pattern, |(folder, _)| folder)
    }

    /// As in policies, a name below `users/` or `groups/` is case-insensitive.
    #[must_use]
    pub fn ignores_case(&self) -> bool {
        self.pattern.starts_with("users/") || self.pattern.starts_with("groups/")
    }

    /// Returns the name of the addressed row.
    ///
    /// A [`SettingKind::MethodData`] row is named by its path, and so is a [`SettingKind::MethodRole`] without a parameter,
    /// which suits a method whose token settings are part of its configuration.
    pub fn row_name(&self, parameter: &str) -> Result<AuthName, AuthError> {
        let parameter = if self.ignores_case() { parameter.to_lowercase() } else { parameter.to_owned() };
        let given = self.pattern.contains('{').then(|| name("the name", &parameter)).transpose()?;
        match (self.purpose, given) {
            (Purpose::Setting(SettingKind::MethodData) | Purpose::Transition, _)
            | (Purpose::Setting(SettingKind::MethodRole), None) => name("the path", &self.path(&parameter)),
            (_, given) => Ok(given.unwrap_or_default()),
        }
    }

    pub(crate) fn parameter<'a>(&self, path: &'a str) -> Option<&'a str> {
        let Some((before, rest)) = self.pattern.split_once('{') else {
            return (self.pattern == path).then_some("");
        };
        let (wildcard, after) = rest.split_once('}')?;
        let parameter = path.strip_prefix(before)?.strip_suffix(after)?;
        (wildcard == "*" || !parameter.contains('/')).then_some(parameter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_address_rows() {
        for (pattern, kind, path, row) in [
            ("config", SettingKind::JwtConfig, "config", Some("")),
            ("config", SettingKind::JwtConfig, "config/a", None),
            ("config", SettingKind::MethodRole, "config", Some("config")),
            ("role/{}", SettingKind::MethodRole, "role/Shop", Some("Shop")),
            ("role/{}", SettingKind::AppRole, "role/a/role-id", None),
            ("role/{}/role-id", SettingKind::AppRole, "role/role-id", None),
            ("role/{}/role-id", SettingKind::AppRole, "role//role-id", None),
            ("users/{}/password", SettingKind::User, "users/Ada/password", Some("ada")),
            ("users/{}", SettingKind::MethodData, "users/Ada", Some("users/ada")),
            ("groups/{*}", SettingKind::Group, "groups/Dev Ops/EU", Some("dev ops/eu")),
            ("group/{*}", SettingKind::Group, "group//a/{}", Some("/a/{}")),
        ] {
            let route = Route::new(Verb::Write, pattern, kind);
            let parameter = route.parameter(path);
            assert!(parameter.is_none_or(|parameter| route.path(parameter) == path), "{path}");
            let found = parameter.and_then(|parameter| route.row_name(parameter).ok());
            assert_eq!(found.as_ref().map(AuthName::as_str), row, "{path}");
        }
    }
}
