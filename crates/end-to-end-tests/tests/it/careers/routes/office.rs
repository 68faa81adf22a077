//! A vault with two projects, and a person whose password login is linked to one at a directory.

use std::fmt;

use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::credentials::Credential;
use crate::jwt_issuer::JwtIssuer;
use crate::ldap::slapd::{GROUPS, PEOPLE, SERVICE, Slapd};
use crate::vault::{ADMIN, Vault};

pub(super) const PASSWORD: &str = "a-long-password";
pub(super) const USER: &str = "userpass/ada";
/// The other two are its layers.
pub(super) const PROD: Environment = Environment { project: "shop", name: "prod" };
pub(super) const BASE: Environment = Environment { project: "shop", name: "base" };
pub(super) const COMMON: Environment = Environment { project: "platform", name: "common" };

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Environment {
    pub project: &'static str,
    pub name: &'static str,
}

impl fmt::Display for Environment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.project, self.name)
    }
}

impl Environment {
    pub(super) fn role(self) -> String {
        format!("{}-{}-read", self.project, self.name)
    }

    pub(super) fn value(self) -> String {
        format!("value-of-{}", self.name)
    }

    pub(super) fn path(self) -> String {
        format!("admin/projects/{}", self.project)
    }

    pub(super) fn post(self, route: &str) -> String {
        format!("POST {}/{route}", self.path())
    }
}

pub(super) struct Office<'a> {
    pub vault: Vault,
    slapd: &'a Slapd,
    pub ci_issuer: JwtIssuer,
    /// Is told of emergencies.
    pub chat: Receiver,
    /// Their username in the directory, which is also the name of their group there.
    pub account: String,
    pub entity: Value,
    /// The secret that the reports are about.
    pub target: Environment,
    pub is_disabled: bool,
    /// Whether `shop` may use [`COMMON`] as a layer.
    pub is_shared: bool,
    /// The token of the person who decides on their requests.
    pub approver: String,
    /// Until then, no token needs to be checked for that route.
    pub was_on_call: bool,
    /// The tokens of their logins since the last all-clear.
    pub tokens: Vec<String>,
    /// Everything else that they have created since then.
    pub issued: Vec<Credential>,
    /// All that they held or created before it.
    pub earlier: Vec<Credential>,
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string")).to_owned()
}

impl<'a> Office<'a> {
    pub(super) async fn open(slapd: &'a Slapd, seed: u64, target: Environment) -> Office<'a> {
        let account = format!("king{seed}");
        slapd.add_user(&account, PASSWORD);
        slapd.change(
            &format!("cn={account},{GROUPS}"),
            "add",
            &format!("objectClass: groupOfNames\nmember: {SERVICE}"),
        );
        let mut office = Office {
            // A lockout would hide a credential that still works.
            vault: Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_AUTH_MAX_FAILURES", "0")]),
            slapd,
            ci_issuer: JwtIssuer::generate(),
            chat: Receiver::start(),
            account,
            entity: Value::Null,
            target,
            is_disabled: false,
            is_shared: true,
            approver: String::new(),
            was_on_call: false,
            tokens: Vec::new(),
            issued: Vec::new(),
            earlier: Vec::new(),
        };
        office.set_up_logins().await;
        office.set_up_projects().await;
        for login in office.logins() {
            office.log_in(&login).await.unwrap();
        }
        office.admin("POST admin/people/link", json!({"name": USER, "other": office.logins()[1]})).await;
        let own = office.call(&office.tokens[0], "GET auth/token/lookup-self", Value::Null).await;
        office.entity = own.unwrap()["data"]["entity_id"].take();
        office.set_up_requests().await;
        office
    }

    async fn set_up_logins(&self) {
        for (path, kind) in
            [("userpass", "userpass"), ("ldap", "ldap"), ("github", "jwt"), ("approle", "approle")]
        {
            self.admin(&format!("POST sys/auth/{path}"), json!({"type": kind})).await;
        }
        self.admin("POST auth/userpass/users/ada", json!({"password": PASSWORD})).await;
        self.admin("POST auth/ldap/config", self.slapd.config()).await;
        let keys = json!({"jwt_validation_pubkeys": [self.ci_issuer.public_key_pem()], "jwt_supported_algs": "EdDSA"});
        self.admin("POST auth/github/config", keys).await;
        let group = self.admin("POST identity/group", json!({"name": "ops", "type": "external"})).await;
        let method = self.admin("GET sys/auth/ldap", Value::Null).await;
        let alias = json!({"name": self.account, "mount_accessor": method["data"]["accessor"], "canonical_id": group["data"]["id"]});
        self.admin("POST identity/group-alias", alias).await;
    }

    async fn set_up_projects(&self) {
        self.admin("POST identity/group", json!({"name": "leads"})).await;
        for environments in [&[PROD, BASE][..], &[COMMON]] {
            let path = environments[0].path();
            let names = Vec::from_iter(environments.iter().map(|it| json!({"name": it.name})));
            self.admin(&format!("PUT {path}"), json!({"environments": names})).await;
            self.admin(&format!("PATCH {path}"), json!({"owners_may_invite": true})).await;
            for environment in environments {
                let map = json!({"data": {"KEY": environment.value()}});
                self.admin(&format!("POST secret/data/{environment}"), map).await;
            }
        }
        self.change_layers(COMMON, json!({"share_with": ["shop"]})).await;
        self.change_layers(PROD, json!({"add": [COMMON.to_string(), BASE.name]})).await;
    }

    pub(super) async fn change_layers(&self, environment: Environment, mut change: Value) {
        change["environments"] = json!([environment.name]);
        self.admin(&environment.post("layers"), change).await;
    }

    pub(super) fn logins(&self) -> [String; 2] {
        [USER.to_owned(), format!("ldap/{}", self.account)]
    }

    /// Returns the token, and keeps it.
    pub(super) async fn log_in(&mut self, login: &str) -> Option<String> {
        let line = format!("POST auth/{}", login.replace('/', "/login/"));
        let login = self.call("", &line, json!({"password": PASSWORD})).await.ok()?;
        self.tokens.push(text(&login["auth"]["client_token"]));
        self.tokens.last().cloned()
    }

    /// The directory's login is the cheaper one.
    pub(super) async fn new_token(&mut self) -> String {
        let [_, directory] = self.logins();
        self.log_in(&directory).await.expect("they cannot log in")
    }

    pub(super) async fn set_disabled(&mut self, is_disabled: bool) {
        if self.is_disabled != is_disabled {
            let line = if is_disabled { "POST admin/people/disable" } else { "POST admin/people/enable" };
            self.admin(line, json!({"name": USER})).await;
            self.is_disabled = is_disabled;
        }
    }

    /// The vault learns of it at their next login.
    pub(super) fn set_directory_membership(&self, is_member: bool) {
        let own = if is_member { format!("\nmember: uid={},{PEOPLE}", self.account) } else { String::new() };
        let members = format!("replace: member\nmember: {SERVICE}{own}");
        self.slapd.change(&format!("cn={},{GROUPS}", self.account), "modify", &members);
    }

    /// Ends the routes that only a change to the directory or its mappings can end.
    pub(super) async fn end_in_directory(&mut self) {
        println!("leaving the directory's group, and deleting the user mapping");
        self.set_directory_membership(false);
        self.admin(&format!("DELETE auth/ldap/users/{}", self.account), Value::Null).await;
        self.set_disabled(false).await;
        self.new_token().await;
    }

    /// The body of a request that takes the target away from them, or asks what they keep of it.
    pub(super) fn removal(&self, login: &str) -> Value {
        json!({"kind": "person", "name": login, "access": {self.target.name: "none"}})
    }

    pub(super) fn request(&self, token: &str, line: &str, body: &Value) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.vault.request(method.parse().unwrap(), &format!("/v1/{path}"));
        let request = if token.is_empty() { request } else { request.bearer_auth(token) };
        if body.is_null() { request } else { request.json(body) }
    }

    /// Returns the response if the request succeeds.
    pub(super) async fn call(&self, token: &str, line: &str, body: Value) -> Result<Value, String> {
        let response = self.request(token, line, &body).send().await.unwrap();
        let status = response.status();
        let text = response.text().await.unwrap();
        // Neither says whether the credential works.
        assert!(!status.is_server_error() && status != 429, "{line}: {status} {text}");
        if status.is_success() {
            Ok(serde_json::from_str(&text).unwrap_or_default())
        } else {
            Err(format!("{line}: {text}"))
        }
    }

    pub(super) async fn admin(&self, line: &str, body: Value) -> Value {
        self.call(ADMIN, line, body).await.unwrap()
    }

    /// Makes a change as an admin, and returns its notices.
    pub(super) async fn notices(&self, line: &str, body: Value) -> String {
        let response = self.request(ADMIN, line, &body).send().await.unwrap();
        assert!(response.status().is_success(), "{line}: {}", response.text().await.unwrap());
        crate::vault::notices(response).await
    }
}
