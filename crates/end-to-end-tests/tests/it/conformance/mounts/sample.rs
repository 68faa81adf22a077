//! A mount at `team/`, with the requests that create, disclose and remove one of its secrets.

use hyperion_vault_fixtures::iam::IamServer;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::engines::send;
use crate::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use crate::vault::{ADMIN, Vault};

/// Each path is a folder below the mount.
pub(super) struct Paths {
    create: &'static str,
    disclose: &'static str,
    /// The field of the disclosure that has the secret.
    field: &'static str,
    remove: &'static str,
    /// The step that offboarding must propose.
    pub remedy: &'static str,
}

pub(super) fn paths(kind: &str) -> Option<Paths> {
    let (create, disclose, field, remove, remedy) = match kind {
        "kv" => ("data", "data", "data", "metadata", "manual"),
        "transit" => ("keys", "export/encryption-key", "keys", "keys", "rotate"),
        "database" => ("static-roles", "static-creds", "password", "static-roles", "rotate"),
        "aws" => ("roles", "creds", "arn", "roles", "manual"),
        "totp" => ("keys", "code", "code", "keys", "manual"),
        _ => return None,
    };
    Some(Paths { create, disclose, field, remove, remedy })
}

pub(super) struct Sample {
    pub vault: Vault,
    pub postgres: Option<Server>,
    pub aws: Option<IamServer>,
    pub paths: Paths,
    kind: &'static str,
}

impl Sample {
    pub(super) async fn start(kind: &'static str, names: &[&str]) -> Sample {
        Sample::mount(Vault::start(&[]), kind, names).await
    }

    pub(super) async fn mount(vault: Vault, kind: &'static str, names: &[&str]) -> Sample {
        crate::engines::mount(&vault, "team", if kind == "kv" { "kv-v2" } else { kind }).await;
        let postgres = (kind == "database").then(Server::start);
        let aws = (kind == "aws").then(IamServer::start);
        let sample = Sample { vault, postgres, aws, paths: paths(kind).unwrap(), kind };
        if let Some(postgres) = &sample.postgres {
            let url = format!("postgresql://{}/postgres?sslmode=disable", postgres.host());
            let connection = json!({"plugin_name": "postgresql-database-plugin", "connection_url": url,
                "username": SUPERUSER, "password": SUPERUSER_PASSWORD, "allowed_roles": "*"});
            assert!(sample.post(ADMIN, "config/pg", connection).await.is_success());
        }
        if let Some(server) = &sample.aws {
            // The ARN of a session then stays the same.
            let mut config = server.config();
            config["username_template"] = json!("{{.PolicyName}}");
            assert!(sample.post(ADMIN, "config/root", config).await.is_success());
        }
        for name in names {
            assert!(sample.create(ADMIN, name).await.is_success(), "{kind} {name}");
        }
        sample
    }

    pub(super) async fn post(&self, token: &str, path: &str, body: Value) -> StatusCode {
        let request = self.vault.request(Method::POST, &format!("/v1/team/{path}"));
        request.header("x-vault-token", token).json(&body).send().await.unwrap().status()
    }

    pub(super) async fn create(&self, token: &str, name: &str) -> StatusCode {
        if let Some(postgres) = &self.postgres {
            postgres.sql(&format!("CREATE ROLE {name}_account LOGIN"));
        }
        let body = match self.kind {
            "kv" => json!({"data": {"password": name}}),
            "transit" => json!({"exportable": true, "auto_rotate_period": "1h"}),
            "database" => {
                json!({"db_name": "pg", "username": format!("{name}_account"), "rotation_period": "1h"})
            }
            "aws" => {
                json!({"credential_type": "assumed_role", "role_arns": "arn:aws:iam::123456789012:role/a"})
            }
            // The code stays the same during a test.
            "totp" => json!({"key": "JBSWY3DPEHPK3PXP", "period": 1_000_000_000}),
            other => panic!("{other} has no sample"),
        };
        let status = self.post(token, &format!("{}/{name}", self.paths.create), body).await;
        if self.kind == "transit" && status.is_success() {
            return self.post(token, &format!("keys/{name}/config"), json!({"deletion_allowed": true})).await;
        }
        status
    }

    pub(super) fn secret_path(&self, name: &str) -> String {
        format!("team/{}/{name}", self.paths.disclose)
    }

    /// Returns `None` if the secret is missing or denied.
    pub(super) async fn secret(&self, token: &str, name: &str) -> Option<Value> {
        let request = self.vault.request(Method::GET, &format!("/v1/{}", self.secret_path(name)));
        let response = request.header("x-vault-token", token).send().await.unwrap();
        assert!(!response.status().is_server_error(), "{} {name}: {}", self.kind, response.status());
        response.json::<Value>().await.unwrap()["data"].get(self.paths.field).cloned()
    }

    pub(super) async fn remove(&self, name: &str) {
        send(&self.vault, ADMIN, &format!("DELETE team/{}/{name}", self.paths.remove), Value::Null, 204)
            .await;
    }
}
