//! Every credential that the person has ever held, and the work through which they get more.

use fastrand::Rng;
use reqwest::{Client, Response, redirect};
use serde_json::{Value, json};

use super::company::Company;
use super::values::Values;
use crate::ldap::slapd::SERVICE_PASSWORD;
use crate::vault::ADMIN;

const LOOK_UP: &str = "GET auth/token/lookup-self";

#[derive(Debug, Clone)]
enum Credential {
    /// With its name, if it has one.
    Token(String, Option<String>),
    SecretId {
        secret_id: Value,
        accessor: String,
    },
    Password {
        user: String,
        password: String,
    },
    /// The directory accepts it throughout.
    BindPassword,
}

#[derive(Default)]
pub(super) struct Wallet {
    pub values: Values,
    theirs: Vec<Credential>,
    /// The names and values of tokens that another admin issued.
    others: Vec<(String, String)>,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

impl Credential {
    /// Returns a valid token, for which it may have to log in.
    async fn token(&self, company: &Company<'_>) -> Option<String> {
        let login = match self {
            Credential::Token(token, _) => {
                return company.call(token, LOOK_UP, Value::Null).await.ok().map(|_| token.clone());
            }
            Credential::SecretId { secret_id, .. } => company
                .call("", "POST auth/approle/login", json!({"role_id": "ci", "secret_id": secret_id}))
                .await
                .ok(),
            Credential::Password { user, password } => {
                company.begin_login(&format!("userpass/login/{user}"), password).await
            }
            Credential::BindPassword => None,
        };
        login.map(|login| text(&login["auth"]["client_token"]))
    }

    /// Returns the ID that a report must have, or `None` if the credential does not work.
    async fn id_if_working(&self, company: &Company<'_>) -> Option<String> {
        match self {
            Credential::Token(token, name) => {
                let found = company.call(token, LOOK_UP, Value::Null).await.ok()?;
                Some(format!("token:{}", name.clone().unwrap_or_else(|| text(&found["data"]["accessor"]))))
            }
            Credential::SecretId { accessor, .. } => {
                self.token(company).await.map(|_| format!("secret-id:{accessor}"))
            }
            Credential::Password { user, .. } => {
                self.token(company).await.map(|_| format!("/auth/userpass/users/{user}"))
            }
            Credential::BindPassword => Some("/auth/ldap/config".to_owned()),
        }
    }
}

impl Wallet {
    pub(super) fn add_token(&mut self, token: String, name: Option<String>) {
        self.theirs.push(Credential::Token(token, name));
    }

    /// Uses a credential, usually the newest, on a secret and to get another credential.
    pub(super) async fn work(&mut self, company: &mut Company<'_>, step: usize, rng: &mut Rng) {
        let position =
            if rng.usize(..3) == 0 { rng.usize(..self.theirs.len()) } else { self.theirs.len() - 1 };
        let used = self.theirs[position].clone();
        let (token, is_new) = match used.token(company).await {
            Some(token) => (Some(token), !matches!(used, Credential::Token(..))),
            None => (company.log_in().await, true),
        };
        let Some(token) = token else { return };
        if is_new {
            self.add_token(token.clone(), None);
        }
        assert!(
            company.is_admin(&token).await || matches!(used, Credential::Token(..)),
            "{used:?} is no admin's"
        );
        if rng.usize(..3) == 0 {
            self.values.work(company, &token, rng).await;
        }
        // A refusal, as for a name in use, is part of a career.
        self.theirs.extend(act(company, (&token, &used), step, rng).await.ok().flatten());
    }

    /// Another admin reuses a token's name, or resets a password.
    pub(super) async fn meddle(&mut self, company: &Company<'_>, rng: &mut Rng) {
        if rng.bool() {
            company.admin("POST auth/userpass/users/colleague/password", json!({"password": "own"})).await;
            return;
        }
        let name = token_name(rng);
        let _ = company.call(ADMIN, &format!("DELETE tokens/{name}"), Value::Null).await;
        let issued = company.admin("POST tokens", json!({"name": name, "role": "admin"})).await;
        self.others.push((name, text(&issued["token"])));
    }

    pub(super) async fn expect_named(&self, company: &Company<'_>, report: &Value) {
        self.values.expect_named(company, report).await;
        let items = report["exposure"]["items"].as_array().unwrap();
        for credential in &self.theirs {
            if let Some(id) = credential.id_if_working(company).await {
                assert!(items.iter().any(|item| item["id"] == id), "{id} works, but is not in {report:#}");
            }
        }
        // Only a name that they have used too may be in doubt, and a clean-up must leave it alone.
        for (name, token) in &self.others {
            let item = items.iter().find(|item| item["id"] == format!("token:{name}"));
            if company.call(token, LOOK_UP, Value::Null).await.is_ok() {
                let is_spared = |item: &Value| item["step"] == "manual" || item["step"] == "keep";
                assert!(item.is_none_or(is_spared), "{name} is not theirs: {report:#}");
            }
        }
    }
}

/// There are few names, so that they get reused.
fn token_name(rng: &mut Rng) -> String {
    format!("deploy-{}", rng.usize(..6))
}

async fn act(
    company: &Company<'_>,
    (token, used): (&str, &Credential),
    step: usize,
    rng: &mut Rng,
) -> Result<Option<Credential>, String> {
    let call = async |line: &str, body| company.call(token, line, body).await;
    let service = |created: Value| Credential::Token(text(&created["auth"]["client_token"]), None);
    let password = format!("password-{step}");
    Ok(Some(match (rng.usize(..12), used) {
        (0..=5, Credential::Password { user, password: old }) => {
            call("POST account/password", json!({"current_password": old, "new_password": password})).await?;
            Credential::Password { user: user.clone(), password }
        }
        (0..=2, _) => {
            let name = token_name(rng);
            let issued = call("POST tokens", json!({"name": name, "role": "admin"})).await?;
            Credential::Token(text(&issued["token"]), Some(name))
        }
        (3, _) => service(call("POST auth/token/create", json!({"roles": "admin"})).await?),
        (4, _) => service(call("POST auth/token/create-orphan", json!({"roles": "admin"})).await?),
        (5 | 6, _) => {
            let issued = call("POST auth/approle/role/ci/secret-id", json!({})).await?["data"].take();
            Credential::SecretId {
                secret_id: issued["secret_id"].clone(),
                accessor: text(&issued["secret_id_accessor"]),
            }
        }
        (7, _) => {
            let user = if rng.bool() { "colleague".to_owned() } else { format!("user{step}") };
            call(
                &format!("POST auth/userpass/users/{user}"),
                json!({"password": password, "token_roles": "admin"}),
            )
            .await?;
            Credential::Password { user, password }
        }
        (8, _) => {
            call("POST auth/ldap/config", json!({"bindpass": SERVICE_PASSWORD})).await?;
            Credential::BindPassword
        }
        (9, _) => return call("POST auth/token/renew-self", json!({})).await.map(|_| None),
        (10, _) => Credential::Token(sign_in(company, token).await?, None),
        _ => return issue_in_web_ui(company, token, format!("web-{step}")).await.map(Some),
    }))
}

/// Fails if the web UI refuses, as it does once it notices that the directory has renamed the account of a login.
async fn submit(company: &Company<'_>, session: &str, path: &str, form: String) -> Result<Response, String> {
    let client = Client::builder().redirect(redirect::Policy::none()).tls_certs_only([]).build().unwrap();
    let request = client
        .post(format!("http://{}/ui/{path}", company.vault.address()))
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded");
    let request = if session.is_empty() {
        request
    } else {
        request.header("cookie", format!("vault_session={session}"))
    };
    request.body(form).send().await.unwrap().error_for_status().map_err(|error| error.to_string())
}

/// Returns the token in the session cookie.
async fn sign_in(company: &Company<'_>, token: &str) -> Result<String, String> {
    let response = submit(company, "", "sign-in", format!("token={token}")).await?;
    let cookie = response.headers()["set-cookie"].to_str().unwrap();
    Ok(cookie.split(['=', ';']).nth(1).unwrap().to_owned())
}

async fn issue_in_web_ui(company: &Company<'_>, token: &str, name: String) -> Result<Credential, String> {
    let session = sign_in(company, token).await?;
    let form_token = submit(company, &session, "form-token", String::new()).await?.text().await.unwrap();
    let form = format!("form_token={form_token}&name={name}&role=admin");
    let page = submit(company, &session, "new-token", form).await?.text().await.unwrap();
    let start = page.find("hvt_").ok_or("the page has no token")?;
    let token =
        page[start..].chars().take_while(|letter| letter.is_ascii_alphanumeric() || "_-".contains(*letter));
    let token: String = token.collect();
    assert!(company.is_admin(&token).await, "the page has no valid token");
    Ok(Credential::Token(token, Some(name)))
}
