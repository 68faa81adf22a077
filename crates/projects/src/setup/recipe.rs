//! Translates a setup's answers into a [`Recipe`]: the auth method's configuration, the login role and the group
//! mapping that the setup creates.

use hyperion_vault_app::error::AppError;
use hyperion_vault_auth::form::Submission;
use hyperion_vault_core::auth::{ClusterSetting, JwtRole, KubernetesRole, TokenSettings};
use hyperion_vault_core::project_preview::{GITHUB_CLAIMS, GITLAB_CLAIMS};
use hyperion_vault_core::time::Seconds;
use serde_json::{Value, json};

use super::{Answers, Provider};

/// The audience of a pod's projected token.
pub(super) const POD_AUDIENCE: &str = "vault";
const CLI_REDIRECT_URI: &str = "http://localhost:8250/oidc/callback";
/// The login role for single sign-on.
pub(super) const PEOPLE_ROLE: &str = "people";
const CI_TOKEN_TTL: Seconds = Seconds::new(15 * 60);

/// The fields that setup writes to the routes of an auth method.
pub(super) struct Recipe {
    pub config: Submission,
    /// The fields that must match if the auth method is already configured, and the words for the error if they do not.
    pub provider_fields: (&'static [&'static str], &'static str),
    /// `None` for LDAP, which has no login roles.
    pub role: Option<Submission>,
    pub group: Option<Submission>,
}

impl Recipe {
    pub(super) fn new(answers: &Answers) -> Result<Recipe, AppError> {
        if answers.is_given("vault_url")
            && !["https://", "http://"].iter().any(|scheme| answers.get("vault_url").starts_with(scheme))
        {
            return Err(AppError::Invalid(
                "the vault address must begin with https:// or http://".to_owned(),
            ));
        }
        answers.check_jobs()?;
        let jobs = answers.jobs();
        let claims = match answers.provider() {
            Provider::GitHub => jobs.at_github(answers.get("repository"), answers.github_environment()),
            Provider::GitLab => jobs.at_gitlab(answers.get("project")),
            Provider::Kubernetes => return Ok(kubernetes(answers)),
            Provider::Ldap => return Ok(super::directory::recipe(answers)),
            Provider::SingleSignOn => return single_sign_on(answers),
        };
        let role = with_granted_role(Submission::default(), answers)
            .with("role_type", "jwt")
            .with("user_claim", "sub")
            .with("bound_audiences", vec![answers.get("vault_url")])
            .with("bound_claims", Value::from_iter(claims))
            .with("token_ttl", CI_TOKEN_TTL.get());
        Ok(jwt(answers, if jobs.is_pattern() { role.with("bound_claims_type", "glob") } else { role }))
    }
}

impl Answers {
    /// Returns the recipe's login role for a CI job or a pod as a row, with these token settings.
    pub fn workload_role(&self, token: TokenSettings) -> Result<ClusterSetting, AppError> {
        let fields = Recipe::new(self)?.role.unwrap_or_default();
        if self.provider() == Provider::Kubernetes {
            return Ok(ClusterSetting::KubernetesRole(KubernetesRole {
                service_accounts: field(&fields, "bound_service_account_names")?,
                namespaces: field(&fields, "bound_service_account_namespaces")?,
                audience: field(&fields, "audience")?,
                token,
                ..KubernetesRole::default()
            }));
        }
        Ok(ClusterSetting::JwtRole(JwtRole {
            user_claim: field(&fields, "user_claim")?,
            bound_audiences: field(&fields, "bound_audiences")?,
            bound_claims: field(&fields, "bound_claims")?,
            bound_claims_are_globs: self.jobs().is_pattern(),
            token: TokenSettings { ttl: Some(CI_TOKEN_TTL), ..token },
            ..JwtRole::default()
        }))
    }

    /// Like [`Answers::workload_role`], for jobs whose tokens record their pull request.
    pub fn preview_role(&self, token: TokenSettings) -> Result<ClusterSetting, AppError> {
        let ClusterSetting::JwtRole(role) = self.workload_role(token)? else {
            return Err(AppError::internal("a pod has no pull request"));
        };
        let claims: &[_] = if self.provider() == Provider::GitHub { &GITHUB_CLAIMS } else { &GITLAB_CLAIMS };
        let claim_mappings = claims.iter().map(|&(claim, key)| (claim.to_owned(), key.to_owned())).collect();
        Ok(ClusterSetting::JwtRole(JwtRole { claim_mappings, ..role }))
    }
}

fn field<T: serde::de::DeserializeOwned>(fields: &Submission, name: &str) -> Result<T, AppError> {
    serde_json::from_value(fields.get(name).cloned().unwrap_or_default()).map_err(AppError::internal)
}

pub(super) fn redirect_uris(answers: &Answers) -> Vec<String> {
    vec![format!("{}/ui/signed-in", answers.get("vault_url")), CLI_REDIRECT_URI.to_owned()]
}

pub(super) fn with_granted_role(fields: Submission, answers: &Answers) -> Submission {
    fields.with("token_roles", vec![answers.get("role")])
}

fn jwt(answers: &Answers, role: Submission) -> Recipe {
    let config = Submission::default()
        .with("oidc_discovery_url", answers.get("issuer"))
        .with("oidc_discovery_ca_pem", answers.optional("ca"))
        .with("oidc_client_id", answers.optional("client_id"))
        .with_secret("oidc_client_secret", answers.secret("client_secret"));
    Recipe {
        config,
        provider_fields: (&["oidc_discovery_url", "oidc_client_id"], "another issuer or client"),
        role: Some(role),
        group: None,
    }
}

fn kubernetes(answers: &Answers) -> Recipe {
    let config = Submission::default()
        .with("kubernetes_host", answers.get("host").trim_end_matches('/'))
        .with("kubernetes_ca_cert", answers.optional("ca"))
        .with_secret("token_reviewer_jwt", answers.secret("reviewer_token"));
    let role = with_granted_role(Submission::default(), answers)
        .with("bound_service_account_names", vec![answers.get("service_account")])
        .with("bound_service_account_namespaces", vec![answers.get("namespace")])
        .with("audience", POD_AUDIENCE);
    Recipe {
        config,
        provider_fields: (&["kubernetes_host"], "another API server"),
        role: Some(role),
        group: None,
    }
}

/// Grants the role through a group mapping, or to everyone with a claim.
fn single_sign_on(answers: &Answers) -> Result<Recipe, AppError> {
    let scopes = answers.get("scopes").split([',', ' ']).filter(|scope| !scope.is_empty());
    let role = Submission::default()
        .with("role_type", "oidc")
        .with("user_claim", answers.get("user_claim"))
        .with("allowed_redirect_uris", redirect_uris(answers))
        .with("oidc_scopes", Value::from_iter(scopes));
    let (role, group) =
        match (answers.is_given("group"), answers.is_given("claim"), answers.get("claim").split_once('=')) {
            (true, false, _) => {
                (role.with("groups_claim", "groups"), Some(with_granted_role(Submission::default(), answers)))
            }
            (false, _, Some((claim, value))) if !claim.is_empty() && !value.is_empty() => (
                with_granted_role(role, answers).with("bound_claims", json!({claim.trim(): [value.trim()]})),
                None,
            ),
            _ => {
                let message =
                    "give either a group, or a claim in the form NAME=VALUE, to say who gets the role";
                return Err(AppError::Invalid(message.to_owned()));
            }
        };
    let recipe = jwt(answers, role);
    Ok(Recipe { config: recipe.config.with("default_role", PEOPLE_ROLE), group, ..recipe })
}
