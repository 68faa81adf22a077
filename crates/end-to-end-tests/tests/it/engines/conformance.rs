//! Holds every registered secrets engine to the guarantees of the host. A new engine needs only a [`Sample`].

mod declarations;
mod expiry;
mod restore;
mod routes;
mod rows;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_engine::Engine;
use hyperion_vault_fixtures::iam::{IamServer, ROOT_SECRET};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::identity_tokens;
use crate::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use crate::vault::{ADMIN, Vault};

/// The name of every resource that a sample creates.
const NAME: &str = "sample";

/// A mount with typical contents, including each kind of lease or deadline, due within 25 hours.
struct Sample {
    engine: Arc<dyn Engine>,
    mount: String,
    /// A request that succeeds only if the stored secrets are intact: its method, path below the mount and body.
    probe: (&'static str, String, Value),
    /// Values that the engine stores, as its API shows them.
    secrets: Vec<String>,
    /// For each of its leases and deadlines, a value that changes only when the engine has done the work.
    on_expiry: Vec<Observation>,
}

#[derive(Debug)]
enum Observation {
    /// A path below the mount, and a field of its data.
    Field(String, &'static str),
    /// The body of a public path below the mount.
    Body(String),
    /// The status of reading a path below the mount.
    Status(String),
    /// A query on the PostgreSQL server.
    Query(String),
    /// The users in an AWS account.
    IamUsers(IamServer),
}

pub(crate) fn registered() -> Vec<Arc<dyn Engine>> {
    hyperion_vault_server::engines()
}

/// Mounts each registered engine at `KIND{suffix}` and fills it. A fixed mount has no twin with a suffix.
async fn samples(vault: &Vault, postgres: &Server, suffix: &str) -> Vec<Sample> {
    let mut samples = Vec::new();
    for engine in registered() {
        if let Some(fixed) = FixedMount::of_kind(engine.kind()) {
            if suffix.is_empty() {
                samples.push(match fixed {
                    FixedMount::IDENTITY_TOKENS => identity_token(vault, engine, fixed.path.to_owned()).await,
                    other => panic!("{other:?} has no conformance sample"),
                });
            }
            continue;
        }
        let mount = format!("{}{suffix}", engine.kind());
        call(vault, "POST", &format!("sys/mounts/{mount}"), json!({"type": engine.kind()})).await;
        samples.push(match engine.kind() {
            "transit" => transit(vault, engine, mount).await,
            "database" => database(vault, postgres, engine, mount).await,
            "totp" => totp(vault, engine, mount).await,
            "pki" => pki(vault, engine, mount).await,
            "aws" => aws(vault, engine, mount).await,
            "ssh" => ssh(vault, engine, mount).await,
            other => panic!("the {other} engine has no conformance sample"),
        });
    }
    samples
}

async fn transit(vault: &Vault, engine: Arc<dyn Engine>, mount: String) -> Sample {
    let settings = json!({"exportable": true, "auto_rotate_period": "1h"});
    call(vault, "POST", &format!("{mount}/keys/{NAME}"), settings).await;
    let plaintext = STANDARD.encode("a plaintext that is never stored");
    let encrypted =
        call(vault, "POST", &format!("{mount}/encrypt/{NAME}"), json!({"plaintext": plaintext})).await;
    let mut secrets = vec![plaintext];
    for kind in ["encryption-key", "hmac-key"] {
        let exported = call(vault, "GET", &format!("{mount}/export/{kind}/{NAME}"), Value::Null).await;
        secrets.push(exported["data"]["keys"]["1"].as_str().unwrap().to_owned());
    }
    let probe = ("POST", format!("decrypt/{NAME}"), json!({"ciphertext": encrypted["data"]["ciphertext"]}));
    let on_expiry = vec![Observation::Field(format!("keys/{NAME}"), "latest_version")];
    Sample { engine, mount, probe, secrets, on_expiry }
}

async fn totp(vault: &Vault, engine: Arc<dyn Engine>, mount: String) -> Sample {
    const SEED: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";
    call(vault, "POST", &format!("{mount}/keys/{NAME}"), json!({"key": SEED})).await;
    let probe = ("GET", format!("code/{NAME}"), Value::Null);
    Sample {
        engine,
        mount,
        probe,
        secrets: vec![SEED.to_owned(), "1234567890".repeat(2)],
        on_expiry: Vec::new(),
    }
}

async fn pki(vault: &Vault, engine: Arc<dyn Engine>, mount: String) -> Sample {
    let root = json!({"common_name": "Root", "key_type": "ed25519", "issuer_name": NAME, "key_name": NAME, "private_key_format": "pkcs8"});
    let root = call(vault, "POST", &format!("{mount}/root/generate/exported"), root).await;
    let secrets = vec![root["data"]["private_key"].as_str().unwrap().lines().nth(1).unwrap().to_owned()];
    call(vault, "POST", &format!("{mount}/config/crl"), json!({"expiry": "1h"})).await;
    call(vault, "POST", &format!("{mount}/roles/{NAME}"), json!({"key_type": "ec"})).await;
    let on_expiry = vec![
        Observation::Field("cert/crl".to_owned(), "certificate"),
        Observation::Field("tidy-status".to_owned(), "time_finished"),
    ];
    let probe = ("POST", format!("issue/{NAME}"), json!({"common_name": "localhost"}));
    Sample { engine, mount, probe, secrets, on_expiry }
}

async fn ssh(vault: &Vault, engine: Arc<dyn Engine>, mount: String) -> Sample {
    call(vault, "POST", &format!("{mount}/config/ca"), json!({"key_type": "ed25519"})).await;
    let role = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*", "default_extensions": "permit-pty"});
    call(vault, "POST", &format!("{mount}/roles/{NAME}"), role).await;
    let body = json!({"key_type": "ed25519", "valid_principals": "deploy"});
    let issued = call(vault, "POST", &format!("{mount}/issue/{NAME}"), body.clone()).await["data"].take();
    let on_expiry = vec![Observation::Status(format!("cert/{}", issued["serial_number"].as_str().unwrap()))];
    // The start of every Ed25519 key in PKCS #8, and the line of the issued key that has its seed.
    let secrets = ["MC4CAQAwBQYDK2VwBCIE", issued["private_key"].as_str().unwrap().lines().nth(4).unwrap()]
        .map(str::to_owned)
        .into();
    Sample { engine, mount, probe: ("POST", format!("issue/{NAME}"), body), secrets, on_expiry }
}

async fn identity_token(vault: &Vault, engine: Arc<dyn Engine>, mount: String) -> Sample {
    identity_tokens::configure(vault, NAME).await;
    // The start of every P-256 key in PKCS #8.
    let secrets = vec!["MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg".to_owned()];
    // The key rotates, and the publication of both of its versions ends.
    let on_expiry = Vec::from([(); 3].map(|()| Observation::Body(".well-known/keys".to_owned())));
    Sample { engine, mount, probe: ("GET", format!("token/{NAME}"), Value::Null), secrets, on_expiry }
}

async fn aws(vault: &Vault, engine: Arc<dyn Engine>, mount: String) -> Sample {
    let server = IamServer::start();
    call(vault, "POST", &format!("{mount}/config/root"), server.config()).await;
    call(vault, "POST", &format!("{mount}/config/lease"), json!({"lease": "1h", "lease_max": "2h"})).await;
    call(vault, "POST", &format!("{mount}/roles/{NAME}"), json!({"credential_type": "iam_user"})).await;
    let issued = call(vault, "GET", &format!("{mount}/creds/{NAME}"), Value::Null).await;
    let secrets = vec![ROOT_SECRET.to_owned(), issued["data"]["secret_key"].as_str().unwrap().to_owned()];
    let probe = ("GET", format!("creds/{NAME}"), Value::Null);
    Sample { engine, mount, probe, secrets, on_expiry: vec![Observation::IamUsers(server)] }
}

async fn database(vault: &Vault, postgres: &Server, engine: Arc<dyn Engine>, mount: String) -> Sample {
    let connection = json!({
        "plugin_name": "postgresql-database-plugin",
        "connection_url": format!("postgresql://{{{{username}}}}:{{{{password}}}}@{}/postgres?sslmode=disable", postgres.host()),
        "username": SUPERUSER,
        "password": SUPERUSER_PASSWORD,
        "allowed_roles": "*",
    });
    call(vault, "POST", &format!("{mount}/config/{NAME}"), connection).await;
    let statement = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
    call(
        vault,
        "POST",
        &format!("{mount}/roles/{NAME}"),
        json!({"db_name": NAME, "creation_statements": statement, "default_ttl": "1h"}),
    )
    .await;
    let issued = call(vault, "GET", &format!("{mount}/creds/{NAME}"), Value::Null).await;
    let secrets =
        vec![SUPERUSER_PASSWORD.to_owned(), issued["data"]["password"].as_str().unwrap().to_owned()];
    let account = format!("static-{mount}");
    postgres.sql(&format!(r#"CREATE ROLE "{account}" LOGIN"#));
    let role = json!({"db_name": NAME, "username": account, "rotation_period": "1h"});
    call(vault, "POST", &format!("{mount}/static-roles/static"), role).await;
    let password_of = |name: &str| {
        Observation::Query(format!("SELECT rolpassword FROM pg_authid WHERE rolname = '{name}'"))
    };
    let on_expiry = vec![password_of(issued["data"]["username"].as_str().unwrap()), password_of(&account)];
    Sample { engine, mount, probe: ("GET", format!("creds/{NAME}"), Value::Null), secrets, on_expiry }
}

impl Sample {
    /// Returns the status of the probe.
    async fn probe(&self, vault: &Vault) -> u16 {
        let (method, path, body) = &self.probe;
        let request = request(vault, method, &format!("{}/{path}", self.mount), body);
        // An identity token needs an entity, and a restore ends every login.
        let token = match self.mount == FixedMount::IDENTITY_TOKENS.path {
            true => {
                static LOGINS: AtomicU32 = AtomicU32::new(0);
                let name = format!("holder{}", LOGINS.fetch_add(1, Ordering::Relaxed));
                identity_tokens::log_in(vault, &name, &[("identity/oidc/token/*", "read")]).await
            }
            false => ADMIN.to_owned(),
        };
        request.header("x-vault-token", token).send().await.unwrap().status().as_u16()
    }

    /// Returns the other mount of the engine, or this one if it is fixed.
    fn twin_in<'a>(&'a self, twins: &'a [Sample]) -> &'a Sample {
        twins.iter().find(|twin| twin.engine.kind() == self.engine.kind()).unwrap_or(self)
    }
}

async fn assert_intact(vault: &Vault, samples: &[Sample], when: &str) {
    for sample in samples {
        assert_eq!(sample.probe(vault).await, 200, "{} {when}: {}", sample.mount, vault.log());
    }
}

fn request(vault: &Vault, method: &str, path: &str, body: &Value) -> RequestBuilder {
    let request = vault.request(method.parse::<Method>().unwrap(), &format!("/v1/{path}"));
    if body.is_null() { request } else { request.json(body) }
}

async fn call(vault: &Vault, method: &str, path: &str, body: Value) -> Value {
    call_as(vault, ADMIN, method, path, body).await
}

/// Sends a request that must succeed.
async fn call_as(vault: &Vault, token: &str, method: &str, path: &str, body: Value) -> Value {
    let response = request(vault, method, path, &body).header("x-vault-token", token).send().await.unwrap();
    let (status, text) = (response.status(), response.text().await.unwrap());
    assert!(status.is_success(), "{method} {path}: {status} {text}");
    serde_json::from_str(&text).unwrap_or(Value::Null)
}
