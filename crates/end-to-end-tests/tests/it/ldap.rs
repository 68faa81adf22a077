//! The LDAP auth method, against real directories.

mod accounts;
mod active_directory;
mod connections;
mod linked;
mod logins;
mod namesakes;
mod renewals;
mod rights;
pub(crate) mod slapd;

use reqwest::Method;
use serde_json::{Value, json};

use crate::authenticator::{answer, code};
use crate::engines::send;
use crate::vault::{ADMIN, Vault, expect};
use slapd::{SERVICE_PASSWORD, Slapd};

const NONE: Value = Value::Null;

/// A server with the method at `auth/ldap`.
struct Mount {
    vault: Vault,
}

/// Each group of the directory is mapped to a policy.
async fn start() -> (Slapd, Mount) {
    let slapd = Slapd::start().await;
    let mount = Mount::enable("100").await;
    mount.configure(slapd.config()).await;
    for (group, policy) in [("DEV%20ops", "ops"), ("staff", "staff"), ("unix", "unix")] {
        mount.admin(&format!("POST auth/ldap/groups/{group}"), json!({"policies": policy}), 204).await;
    }
    (slapd, mount)
}

impl Mount {
    async fn enable(failures_max: &str) -> Mount {
        let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_AUTH_MAX_FAILURES", failures_max)]);
        send(&vault, ADMIN, "POST sys/auth/ldap", json!({"type": "ldap"}), 204).await;
        Mount { vault }
    }

    async fn admin(&self, line: &str, body: Value, status: u16) -> Value {
        let (method, path) = line.split_once(' ').unwrap();
        self.vault.expect(method.parse().unwrap(), &format!("/v1/{path}"), body, status).await
    }

    async fn configure(&self, mut fields: Value) {
        if fields.get("url").is_some() {
            fields["bindpass"] = json!(SERVICE_PASSWORD);
        }
        self.admin("POST auth/ldap/config", fields, 204).await;
    }

    async fn try_password(&self, name: &str, password: &str, status: u16) -> Value {
        let request = self.vault.request(Method::POST, &format!("/v1/auth/ldap/login/{name}"));
        expect(request.json(&json!({"password": password})), status).await
    }

    /// Returns the `auth` object.
    async fn log_in(&self, name: &str) -> Value {
        self.try_password(name, &format!("password-of-{name}"), 200).await["auth"].take()
    }

    async fn expect_outage(&self, cause: &str) {
        mentions(&self.try_password("ada", "password-of-ada", 503).await, cause);
    }

    async fn with_login(&self, login: &Value, line: &str, status: u16) -> Value {
        send(&self.vault, login["client_token"].as_str().unwrap(), line, NONE, status).await
    }

    async fn renew(&self, login: &Value, status: u16) -> Value {
        self.with_login(login, "POST auth/token/renew-self", status).await
    }

    /// Logs in after a rename, with the password of the account's first name.
    async fn log_in_as(&self, name: &str, first_name: &str, status: u16) -> Value {
        self.try_password(name, &format!("password-of-{first_name}"), status).await["auth"].take()
    }

    async fn accessor(&self) -> Value {
        self.admin("GET sys/auth/ldap", NONE, 200).await["data"]["accessor"].take()
    }

    /// Returns the ID of the new group.
    async fn external_group(&self, name: &str, policies: &str) -> Value {
        let group = json!({"type": "external", "policies": policies});
        let id = self.admin("POST identity/group", group, 200).await["data"]["id"].take();
        let alias = json!({"name": name, "mount_accessor": self.accessor().await, "canonical_id": id});
        self.admin("POST identity/group-alias", alias, 200).await;
        id
    }

    async fn require_mfa(&self, mut rule: Value) {
        let method = json!({"method_name": "app", "issuer": "Shop", "enable_self_enrollment": true});
        self.admin("POST identity/mfa/method/totp", method, 200).await;
        rule["mfa_method_ids"] = json!("app");
        self.admin("POST identity/mfa/login-enforcement/rule", rule, 204).await;
    }

    /// Asks for a new key during a pending login, and returns its URL.
    async fn self_enroll(&self, auth: &Value, status: u16) -> Value {
        let body = answer(&json!({"auth": auth}), "");
        send(&self.vault, "", "POST identity/mfa/method/totp/self-enroll", body, status).await["data"]["url"]
            .take()
    }

    async fn validate(&self, auth: &Value, url: &Value, status: u16) -> Value {
        let body = answer(&json!({"auth": auth}), code(url.as_str().unwrap(), 0));
        send(&self.vault, "", "POST sys/mfa/validate", body, status).await
    }

    async fn groups(&self, name: &str) -> Value {
        self.admin(&format!("GET auth/ldap/check/{name}"), NONE, 200).await["data"]["groups"].take()
    }
}

#[track_caller]
fn mentions(response: &Value, text: &str) {
    assert!(response.to_string().contains(text), "expected {text:?} in {response}");
}
