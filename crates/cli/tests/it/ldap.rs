//! The LDAP auth method, against real directories.

mod active_directory;
mod connections;
mod logins;
mod rights;
pub(crate) mod slapd;

use reqwest::Method;
use serde_json::{Value, json};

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

    async fn groups(&self, name: &str) -> Value {
        self.admin(&format!("GET auth/ldap/check/{name}"), NONE, 200).await["data"]["groups"].take()
    }
}

#[track_caller]
fn mentions(response: &Value, text: &str) {
    assert!(response.to_string().contains(text), "expected {text:?} in {response}");
}
