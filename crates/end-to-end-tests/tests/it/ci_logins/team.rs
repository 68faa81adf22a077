//! A project whose owner is no admin, and an issuer that stands in for GitHub and GitLab.

use reqwest::Method;
use serde_json::{Value, json};

use crate::agreement::caller::Caller;
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, Vault};

pub(super) const SHOP: &str = "/v1/admin/projects/shop";
const AUDIENCE: &str = "https://vault.example.com";

pub(super) struct Team {
    pub vault: Vault,
    pub admin: Caller,
    pub owner: Caller,
    issuer: JwtIssuer,
    issuer_url: String,
}

/// A login role.
pub(super) struct Login {
    pub provider: &'static str,
    pub role: String,
}

impl Team {
    pub(super) async fn start() -> Team {
        let vault = Vault::start(&[
            ("VAULT_READ_AUTH", "token"),
            ("VAULT_AUTH_MAX_FAILURES", "0"),
            ("VAULT_ROTATION_POLL_SECS", "1"),
        ]);
        let admin = Caller::sign_in(&vault, ADMIN).await;
        let password = json!({"password": "a-long-password"});
        admin.json(r#"POST /v1/sys/auth/userpass {"type": "userpass"}"#).await;
        admin.json(&format!("POST /v1/auth/userpass/users/ada {password}")).await;
        let login = admin.json(&format!("POST /v1/auth/userpass/login/ada {password}")).await;
        let owner = Caller::sign_in(&vault, login["auth"]["client_token"].as_str().unwrap()).await;
        let issuer = JwtIssuer::generate();
        let team = Team { vault, admin, owner, issuer_url: issuer.serve(), issuer };
        team.create_project(SHOP).await;
        for provider in ["github", "gitlab"] {
            team.set_up(provider, "first", json!({})).await;
        }
        team
    }

    pub(super) async fn create_project(&self, project: &str) {
        let body = json!({"environments": [{"name": "base"}, {"name": "preview"}, {"name": "prod"}]});
        self.admin.json(&format!("PUT {project} {body}")).await;
        self.admin.json(&format!("PATCH {project} {}", json!({"add_people": ["ada"]}))).await;
    }

    /// Runs the guided setup as the admin.
    pub(super) async fn set_up(&self, provider: &'static str, role: &str, mut answers: Value) -> Login {
        answers["role"] = json!(role);
        answers["issuer"] = json!(self.issuer_url);
        let body = json!({"answers": complete(provider, answers)});
        self.admin.json(&format!("POST /v1/admin/setup/{provider} {body}")).await;
        Login { provider, role: role.to_owned() }
    }

    pub(super) async fn add_login(
        &self,
        project: &str,
        provider: &'static str,
        terms: [&str; 3],
        answers: Value,
    ) -> Login {
        let report = self.owner.json(&login_request(project, provider, terms, answers)).await;
        let (_, role) = report["created"][0].as_str().unwrap().split_once('/').unwrap();
        Login { provider, role: role.to_owned() }
    }

    /// Returns the token of a job with these claims, unless it is refused.
    pub(super) async fn log_in(&self, login: &Login, mut claims: Value) -> Option<String> {
        claims["iss"] = json!(self.issuer_url);
        claims["aud"] = json!(AUDIENCE);
        claims["sub"] = json!("job");
        let request = self.vault.request(Method::POST, &format!("/v1/auth/{}/login", login.provider));
        let response =
            request.json(&json!({"role": login.role, "jwt": self.issuer.sign(claims)})).send().await.unwrap();
        assert!(!response.status().is_server_error());
        response.json::<Value>().await.unwrap()["auth"]["client_token"].as_str().map(str::to_owned)
    }

    pub(super) async fn job(&self, login: &Login, claims: Value) -> Caller {
        Caller::sign_in(&self.vault, &self.log_in(login, claims).await.unwrap()).await
    }
}

pub(super) fn login_request(
    project: &str,
    provider: &str,
    [name, environment, level]: [&str; 3],
    answers: Value,
) -> String {
    let answers = complete(provider, answers);
    let body = json!({"name": name, "environment": environment, "level": level, "provider": provider, "answers": answers});
    format!("POST {project}/logins {body}")
}

fn complete(provider: &str, mut answers: Value) -> Value {
    answers[if provider == "github" { "repository" } else { "project" }] = json!("org/shop");
    answers["vault_url"] = json!(AUDIENCE);
    answers
}

pub(super) fn at_github(event: &str, git_ref: &str, head_ref: &str) -> Value {
    json!({"repository": "org/shop", "event_name": event, "ref": git_ref, "head_ref": head_ref})
}

pub(super) fn at_gitlab(source: &str, kind: &str, name: &str, is_protected: bool) -> Value {
    json!({"project_path": "org/shop", "pipeline_source": source, "ref_type": kind, "ref": name,
        "ref_protected": is_protected.to_string()})
}
