//! The settings that each setup creates.

use std::collections::BTreeMap;

use hyperion_vault_core::auth::InertChange;
use hyperion_vault_core::time::Seconds;

use super::questions::{Answers, Provider};
use crate::error::AppError;
use crate::logins::{
    GroupInput, JwtConfigInput, JwtRoleInput, KeySource, KubernetesConfigInput, KubernetesRoleInput,
    TokenSettingsInput,
};

/// The audience of a pod's projected token.
pub(super) const POD_AUDIENCE: &str = "vault";
const CLI_REDIRECT_URI: &str = "http://localhost:8250/oidc/callback";
/// The login role for single sign-on.
const PEOPLE_ROLE: &str = "people";
const CI_TOKEN_TTL: Seconds = Seconds::new(15 * 60);
/// Excludes `pull_request_target`, whose runs for a fork's pull request have the default branch as their ref.
const GITHUB_EVENTS: [&str; 3] = ["push", "schedule", "workflow_dispatch"];

pub(super) enum Recipe {
    Jwt { config: JwtConfigInput, role: Box<JwtRoleInput>, group: Option<GroupInput> },
    Kubernetes { config: KubernetesConfigInput, role: Box<KubernetesRoleInput> },
}

impl Recipe {
    pub(super) fn new(answers: &Answers) -> Result<Recipe, AppError> {
        if !["https://", "http://"].iter().any(|scheme| answers.get("vault_url").starts_with(scheme)) {
            return Err(AppError::Invalid(
                "the vault address must begin with https:// or http://".to_owned(),
            ));
        }
        let (one, branch) = (|text: &str| vec![text.to_owned()], answers.get("branch"));
        let token =
            TokenSettingsInput { roles: Some(one(answers.get("role"))), ..TokenSettingsInput::default() };
        let claims = match answers.provider() {
            Provider::GitHub => vec![
                ("repository", one(answers.get("repository"))),
                ("ref", one(&format!("refs/heads/{branch}"))),
                ("event_name", GITHUB_EVENTS.map(str::to_owned).to_vec()),
            ],
            Provider::GitLab => vec![
                ("project_path", one(answers.get("project"))),
                ("ref", one(branch)),
                ("ref_type", one("branch")),
                ("ref_protected", one("true")),
            ],
            Provider::Kubernetes => return Ok(kubernetes(answers, token)),
            Provider::SingleSignOn => return single_sign_on(answers, token),
        };
        let role = JwtRoleInput {
            role_type: Some("jwt".to_owned()),
            user_claim: Some("sub".to_owned()),
            bound_audiences: Some(one(answers.get("vault_url"))),
            bound_claims: Some(
                claims.into_iter().map(|(claim, values)| (claim.to_owned(), values)).collect(),
            ),
            token: TokenSettingsInput { ttl: Some(CI_TOKEN_TTL), ..token },
            ..JwtRoleInput::default()
        };
        Ok(Recipe::Jwt { config: jwt_config(answers), role: Box::new(role), group: None })
    }
}

pub(super) fn redirect_uris(answers: &Answers) -> Vec<String> {
    vec![format!("{}/ui/signed-in", answers.get("vault_url")), CLI_REDIRECT_URI.to_owned()]
}

fn jwt_config(answers: &Answers) -> JwtConfigInput {
    JwtConfigInput {
        keys: KeySource::Discovery { url: answers.get("issuer").to_owned(), ca_pem: answers.optional("ca") },
        algorithms: Vec::new(),
        bound_issuer: None,
        default_role: None,
        client_id: answers.optional("client_id"),
        client_secret: answers.secret("client_secret"),
        inert: InertChange::default(),
    }
}

fn kubernetes(answers: &Answers, token: TokenSettingsInput) -> Recipe {
    let config = KubernetesConfigInput {
        host: answers.get("host").to_owned(),
        ca_pem: answers.optional("ca"),
        reviewer_jwt: answers.secret("reviewer_token"),
        ..KubernetesConfigInput::default()
    };
    let role = KubernetesRoleInput {
        service_accounts: Some(vec![answers.get("service_account").to_owned()]),
        namespaces: Some(vec![answers.get("namespace").to_owned()]),
        audience: Some(POD_AUDIENCE.to_owned()),
        token,
        inert: InertChange::default(),
    };
    Recipe::Kubernetes { config, role: Box::new(role) }
}

/// Grants the role through a group mapping, or to everyone with a claim.
fn single_sign_on(answers: &Answers, token: TokenSettingsInput) -> Result<Recipe, AppError> {
    let scopes = answers.get("scopes").split([',', ' ']).filter(|scope| !scope.is_empty());
    let mut role = JwtRoleInput {
        role_type: Some("oidc".to_owned()),
        user_claim: Some(answers.get("user_claim").to_owned()),
        allowed_redirect_uris: Some(redirect_uris(answers)),
        scopes: Some(scopes.map(str::to_owned).collect()),
        ..JwtRoleInput::default()
    };
    let mut group = None;
    match (answers.is_given("group"), answers.is_given("claim"), answers.get("claim").split_once('=')) {
        (true, false, _) => {
            role.groups_claim = Some("groups".to_owned());
            group = Some(GroupInput { roles: token.roles, policies: None });
        }
        (false, _, Some((claim, value))) if !claim.is_empty() && !value.is_empty() => {
            role.bound_claims =
                Some(BTreeMap::from([(claim.trim().to_owned(), vec![value.trim().to_owned()])]));
            role.token = token;
        }
        _ => {
            let message = "give either a group, or a claim in the form NAME=VALUE, to say who gets the role";
            return Err(AppError::Invalid(message.to_owned()));
        }
    }
    let config = JwtConfigInput { default_role: Some(PEOPLE_ROLE.to_owned()), ..jwt_config(answers) };
    Ok(Recipe::Jwt { config, role: Box::new(role), group })
}
