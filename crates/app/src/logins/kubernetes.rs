//! The Kubernetes auth method, which verifies service account tokens with the `TokenReview` API.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, InertChange, KubernetesConfig, KubernetesRole};
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::state::Command;
use hyperion_vault_engine::glob;
use hyperion_vault_engine::secret_json;
use jsonwebtoken::dangerous::insecure_decode_claims;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::issue::LoginIdentity;
use super::jwt::{JWT_BYTES_MAX, checked_url};
use super::settings::{SettingInput, invalid};
use super::token_input::TokenSettingsInput;
use super::{KubernetesApi, LoginError, Logins, MountedAuthMethod, Origin, ProviderError};
use crate::error::AppError;
use crate::identity::LoginAlias;
use crate::quotas::meter;
use crate::service_tokens::IssuedServiceToken;

/// Maximum entries in each of a role's account and namespace lists.
const NAMES_MAX: usize = 256;
/// Maximum concurrent `TokenReview` requests.
pub(super) const CONCURRENT_REVIEWS_MAX: usize = 32;
/// The prefix of a service account's username.
const ACCOUNT_PREFIX: &str = "system:serviceaccount:";

/// The complete configuration of a Kubernetes auth method. Replaces the previous one.
#[derive(Default)]
pub struct KubernetesConfigInput {
    pub host: String,
    pub ca_pem: Option<String>,
    pub reviewer_jwt: Option<Zeroizing<String>>,
    /// Disables the fallback to the CA and token of the vault's pod.
    pub no_local_ca: bool,
    pub inert: InertChange,
}

/// An update to a role. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
pub struct KubernetesRoleInput {
    /// Allowed account names, with `*` as a wildcard.
    pub service_accounts: Option<Vec<String>>,
    /// Allowed namespaces, with `*` as a wildcard.
    pub namespaces: Option<Vec<String>>,
    pub audience: Option<String>,
    pub token: TokenSettingsInput,
    pub inert: InertChange,
}

impl SettingInput for KubernetesRoleInput {
    type Setting = KubernetesRole;

    fn apply(&self, old: Option<KubernetesRole>) -> Result<KubernetesRole, AppError> {
        let old = old.unwrap_or_default();
        let role = KubernetesRole {
            service_accounts: self.service_accounts.clone().unwrap_or(old.service_accounts),
            namespaces: self.namespaces.clone().unwrap_or(old.namespaces),
            token: self.token.apply(old.token)?,
            inert: self.inert.apply(old.inert),
            audience: match &self.audience {
                Some(audience) => Some(audience.clone()).filter(|audience| !audience.is_empty()),
                None => old.audience,
            },
        };
        for (field, names) in [
            ("bound_service_account_names", &role.service_accounts),
            ("bound_service_account_namespaces", &role.namespaces),
        ] {
            if names.is_empty() || names.len() > NAMES_MAX || names.iter().any(String::is_empty) {
                return Err(invalid(
                    field,
                    format_args!("must contain 1 to {NAMES_MAX} non-empty names; use * to match any"),
                ));
            }
        }
        let has_wildcard = |names: &[String]| names.iter().any(|name| name.chars().all(|ch| ch == '*'));
        if has_wildcard(&role.service_accounts) && has_wildcard(&role.namespaces) && role.audience.is_none() {
            let message = "a role that allows all service accounts in all namespaces requires an audience";
            return Err(AppError::Invalid(message.to_owned()));
        }
        Ok(role)
    }
}

/// A service account.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Account<'a> {
    namespace: &'a str,
    name: &'a str,
}

impl Account<'_> {
    /// Parses `system:serviceaccount:NAMESPACE:NAME`.
    fn parse(user: &str) -> Option<Account<'_>> {
        let (namespace, name) = user.strip_prefix(ACCOUNT_PREFIX)?.split_once(':')?;
        (!namespace.is_empty() && !name.is_empty()).then_some(Account { namespace, name })
    }

    fn check(&self, role: &KubernetesRole) -> Result<(), LoginError> {
        let matches_any = |names: &[String], own: &str| names.iter().any(|name| glob::matches(name, own));
        if !matches_any(&role.namespaces, self.namespace) {
            return Err(refused("service account namespace not allowed", "namespace not authorized"));
        }
        if !matches_any(&role.service_accounts, self.name) {
            return Err(refused("service account name not allowed", "service account name not authorized"));
        }
        Ok(())
    }
}

fn refused(detail: &'static str, reason: &str) -> LoginError {
    LoginError::not_admitted(detail, reason)
}

/// A `TokenReview` request in `authentication.k8s.io/v1`.
#[derive(Serialize)]
struct Review<'a> {
    #[serde(rename = "apiVersion")]
    api_version: &'static str,
    kind: &'static str,
    spec: Spec<'a>,
}

#[derive(Serialize)]
struct Spec<'a> {
    token: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    audiences: Option<[&'a str; 1]>,
}

#[derive(Deserialize)]
struct ReviewResponse {
    status: Status,
}

#[derive(Deserialize)]
struct Status {
    #[serde(default)]
    authenticated: bool,
    #[serde(default)]
    user: User,
    #[serde(default)]
    audiences: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct User {
    username: String,
    uid: String,
}

/// Claims read from a token without verifying its signature.
#[derive(Deserialize)]
struct UnverifiedClaims {
    sub: String,
}

impl Logins {
    /// Stores the API server's address and credentials.
    pub async fn write_kubernetes_config(
        &self,
        permit: &Permit<call::WriteSetting<KubernetesConfig>>,
        input: &KubernetesConfigInput,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.edit_kubernetes_config(permit, input, None, audit).await
    }

    /// Like [`Logins::write_kubernetes_config`], but keeps the inert fields of `old`, and its reviewer token unless the
    /// input has one.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the kept token would be sent to another host.
    pub async fn edit_kubernetes_config(
        &self,
        permit: &Permit<call::WriteSetting<KubernetesConfig>>,
        input: &KubernetesConfigInput,
        old: Option<KubernetesConfig>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let reviewer = input.reviewer_jwt.as_ref().filter(|jwt| !jwt.trim().is_empty());
        if reviewer.is_some_and(|jwt| jwt.len() > JWT_BYTES_MAX) {
            return Err(invalid(
                "token_reviewer_jwt",
                format_args!("must have at most {JWT_BYTES_MAX} bytes"),
            ));
        }
        let mut config = KubernetesConfig {
            host: checked_url("kubernetes_host", input.host.trim_end_matches('/'))?,
            no_local_ca: input.no_local_ca,
            inert: input.inert.apply(None),
            ca_pem: input.ca_pem.clone().filter(|pem| !pem.trim().is_empty()),
            reviewer_jwt: reviewer
                .map(|jwt| self.seal_text(permit.target().mount(), jwt.trim()))
                .transpose()?,
        };
        if let Some(old) = old {
            if config.reviewer_jwt.is_none() && old.reviewer_jwt.is_some() && config.host != old.host {
                return Err(invalid(
                    "the reviewer token",
                    "must be entered again when the API server changes",
                ));
            }
            (config.inert, config.reviewer_jwt) = (old.inert, config.reviewer_jwt.or(old.reviewer_jwt));
        }
        self.settings.write(permit, audit, |_| Ok(config.clone())).await
    }

    /// Exchanges a service account token for a vault token, if the API server and the role accept it.
    pub async fn log_in_by_kubernetes(
        &self,
        mounted: &MountedAuthMethod,
        (role, jwt): (&str, &str),
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let config: KubernetesConfig = self.config(mounted)?;
        let unknown = || LoginError::UnknownRole("invalid role name");
        let role_name = AuthName::parse(role).map_err(|_| unknown())?;
        let role: KubernetesRole = self.setting(mounted, &role_name)?.ok_or_else(unknown)?;
        meter::charge_login(origin.path, &role_name)?;
        let issued = match self.review(mounted, &config, &role, jwt).await {
            Ok(user) => self.issue_to_account(mounted, (&role_name, &role), &user, origin, audit).await,
            Err(error) => Err(error),
        };
        issued.inspect_err(|error| self.refused(mounted, Some(&role_name), error, audit))
    }

    async fn issue_to_account(
        &self,
        mounted: &MountedAuthMethod,
        (role_name, role): (&AuthName, &KubernetesRole),
        user: &User,
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let account = Account::parse(&user.username);
        let account = account.ok_or_else(|| {
            refused("not a service account token", "the token does not belong to a service account")
        })?;
        account.check(role)?;
        let metadata = [
            ("role", role_name.as_str()),
            ("service_account_name", account.name),
            ("service_account_namespace", account.namespace),
            ("service_account_uid", &user.uid),
        ];
        let qualified_name = format!("{}/{}", account.namespace, account.name);
        let source = role.inert.as_ref().and_then(|fields| fields.get("alias_name_source"));
        let by_name = source == Some("\"serviceaccount_name\"") || user.uid.is_empty();
        let alias_name = if by_name { &qualified_name } else { &user.uid };
        let identity = LoginIdentity {
            subject: &user.username,
            display_name: format!("{}-{}-{}", mounted.name(), account.namespace, account.name),
            metadata: metadata.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            settings: &role.token,
            groups: None,
            alias: LoginAlias { has_metadata: true, ..LoginAlias::machine(alias_name) },
        };
        self.issue(mounted, origin, identity, audit, Command::IssueServiceToken).await
    }

    /// Verifies the token with the API server and returns its user.
    async fn review(
        &self,
        mounted: &MountedAuthMethod,
        config: &KubernetesConfig,
        role: &KubernetesRole,
        jwt: &str,
    ) -> Result<User, LoginError> {
        let wrong =
            || refused("invalid service account token", "the token is invalid or has the wrong audience");
        // Input from a file or pipe often ends in a newline.
        let jwt = jwt.trim_ascii();
        if jwt.len() > JWT_BYTES_MAX {
            return Err(refused("service account token too long", "the service account token is too long"));
        }
        // Check the role first, to limit the load that unauthenticated clients can put on the API server.
        let claimed: UnverifiedClaims = insecure_decode_claims(jwt).map_err(|_| wrong())?;
        Account::parse(&claimed.sub).ok_or_else(wrong)?.check(role)?;
        let reviewer =
            config.reviewer_jwt.as_ref().map(|jwt| self.open_text(mounted.name(), jwt)).transpose()?;
        let api = KubernetesApi {
            host: &config.host,
            ca_pem: config.ca_pem.as_deref(),
            reviewer: reviewer.as_ref().map(|jwt| jwt.as_str()),
            uses_pod: !config.no_local_ca,
            own: jwt,
        };
        let audience = role.audience.as_deref();
        let request = Review {
            api_version: "authentication.k8s.io/v1",
            kind: "TokenReview",
            spec: Spec { token: jwt, audiences: audience.map(|audience| [audience]) },
        };
        let request = secret_json::to_vec(&request).map_err(AppError::internal)?;
        let _permit = self.reviews.acquire().await.map_err(AppError::internal)?;
        let response = match self.provider.review_token(api, request).await {
            Ok(response) => response,
            Err(ProviderError::Refused) => {
                tracing::warn!(
                    method = mounted.name().as_str(),
                    "Kubernetes rejected the credentials for the TokenReview request"
                );
                return Err(wrong());
            }
            Err(error) => {
                return Err(AppError::unavailable("the Kubernetes TokenReview request failed", error).into());
            }
        };
        let reviewed: ReviewResponse = serde_json::from_slice(&response).map_err(|_| {
            AppError::unavailable(
                "Kubernetes returned an invalid TokenReview response",
                "malformed TokenReview",
            )
        })?;
        let Status { authenticated, user, audiences } = reviewed.status;
        // An API server without audience support returns none, so check that it confirmed ours.
        let audience_matches = audience.is_none_or(|audience| audiences.iter().any(|own| own == audience));
        if authenticated && audience_matches { Ok(user) } else { Err(wrong()) }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn input(accounts: &[&str], namespaces: &[&str]) -> KubernetesRoleInput {
        let texts = |texts: &[&str]| Some(texts.iter().map(|text| (*text).to_owned()).collect());
        KubernetesRoleInput {
            service_accounts: texts(accounts),
            namespaces: texts(namespaces),
            ..KubernetesRoleInput::default()
        }
    }

    #[test]
    fn requires_accounts_and_namespaces() {
        assert!(input(&["app"], &["*"]).apply(None).is_ok());
        for bad in
            [input(&["app"], &[]), input(&[], &["prod"]), input(&["*"], &["a", "**"]), input(&[""], &["a"])]
        {
            assert!(bad.apply(None).is_err(), "{bad:?}");
        }
        let any = KubernetesRoleInput { audience: Some("vault".to_owned()), ..input(&["*"], &["*"]) };
        let any = any.apply(None).unwrap();
        assert!(
            KubernetesRoleInput { audience: Some(String::new()), ..Default::default() }
                .apply(Some(any))
                .is_err()
        );
    }

    #[test]
    fn matches_account_and_namespace() {
        let role = input(&["app", "ci-*"], &["prod"]).apply(None).unwrap();
        for (user, is_accepted) in [
            ("system:serviceaccount:prod:app", true),
            ("system:serviceaccount:prod:ci-1", true),
            ("system:serviceaccount:dev:app", false),
            ("system:serviceaccount:prod:other", false),
        ] {
            assert_eq!(Account::parse(user).unwrap().check(&role).is_ok(), is_accepted, "{user}");
        }
        for nobody in ["system:node:a", "system:serviceaccount:prod", "system:serviceaccount::app", "app"] {
            assert_eq!(Account::parse(nobody), None, "{nobody}");
        }
    }
}
