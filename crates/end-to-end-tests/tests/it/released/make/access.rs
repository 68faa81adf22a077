//! Records policies, token roles and the configuration of every auth method.

use reqwest::Method;
use serde_json::{Value, json};

use crate::jwt_issuer::JwtIssuer;
use crate::released::exchange::{Exchange, ReplayClient};
use crate::vault::Vault;

pub(super) const PASSWORD: &str = "a password for tests only";
const METHODS: [&str; 5] = ["userpass", "approle", "jwt", "kubernetes", "cert"];
const APP_POLICY: &str = r#"path "secret/data/app/*" { capabilities = ["read"] }
path "secret/data/app/copy" { capabilities = ["deny"] }
path "secret/metadata/+/config" { capabilities = ["read"] }"#;
const OPS_POLICY: &str = r#"{"path": {"secret/data/shop/*": {"capabilities": ["read"]},
"auth/token/create": {"capabilities": ["update"]}}}"#;

/// The settings that a vault was given, and the key of the JWT issuer that it trusts.
pub(super) struct Access {
    issuer: JwtIssuer,
    /// Paths below `/v1/`, with the body written to each.
    settings: Vec<(&'static str, Value)>,
}

impl Access {
    pub(super) async fn fill(vault: &Vault) -> Access {
        for method in METHODS {
            vault.expect(Method::POST, &format!("/v1/sys/auth/{method}"), json!({"type": method}), 204).await;
        }
        let issuer = JwtIssuer::generate();
        let certificate = rcgen::generate_simple_self_signed(["app.example".to_owned()]).unwrap().cert.pem();
        let settings = settings(&issuer.public_key_pem(), &certificate);
        for (path, body) in &settings {
            vault.expect(Method::POST, &format!("/v1/{path}"), body.clone(), 204).await;
        }
        Access { issuer, settings }
    }

    /// Returns a JWT that the role `app` accepts until 2100.
    pub(super) fn jwt(&self) -> String {
        self.issuer.sign(json!({"sub": "job", "aud": "vault", "ref": "main", "groups": ["ops"]}))
    }

    /// Reads back the fields that were written.
    pub(super) async fn record(&self, vault: &ReplayClient) -> Vec<Exchange> {
        let get =
            async |path: &str| Exchange::get(format!("/v1/{path}")).with_token("admin").record(vault).await;
        let mut recorded = Vec::new();
        for (path, body) in &self.settings {
            let fields: Vec<_> = body.as_object().unwrap().keys().map(String::as_str).collect();
            recorded.push(get(path).await.keep_data().keep("/data", &fields));
        }
        for method in METHODS {
            recorded.push(
                get(&format!("sys/auth/{method}")).await.keep_data().keep("/data", &["type", "accessor"]),
            );
        }
        for path in ["sys/policies/acl", "auth/token/roles", "auth/userpass/users", "auth/approle/role"] {
            recorded.push(get(&format!("{path}?list=true")).await.keep_data());
        }
        recorded
    }
}

fn settings(issuer_key: &str, certificate: &str) -> Vec<(&'static str, Value)> {
    vec![
        ("sys/policies/acl/app", json!({"policy": APP_POLICY})),
        ("sys/policies/acl/ops", json!({"policy": OPS_POLICY})),
        (
            "sys/auth/userpass/tune",
            json!({"default_lease_ttl": "12h", "max_lease_ttl": "240h", "description": "People"}),
        ),
        ("auth/token/roles/ci", json!({"allowed_policies": ["app"], "orphan": true, "token_period": "24h"})),
        (
            "auth/userpass/users/ada",
            json!({"password": PASSWORD, "token_policies": ["app"], "token_roles": ["team"]}),
        ),
        (
            "auth/approle/role/app",
            json!({"token_policies": ["app"], "token_ttl": "24h", "token_max_ttl": "48h", "secret_id_ttl": "72h",
                "secret_id_bound_cidrs": ["10.0.0.0/8"], "token_bound_cidrs": ["10.7.0.0/16"]}),
        ),
        ("auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer_key], "jwt_supported_algs": ["EdDSA"]})),
        (
            "auth/jwt/role/app",
            json!({"role_type": "jwt", "user_claim": "sub", "groups_claim": "groups", "bound_audiences": ["vault"],
                "bound_claims": {"ref": ["main"]}, "token_policies": ["app"], "token_ttl": "24h"}),
        ),
        ("auth/jwt/group/ops", json!({"token_policies": ["ops"]})),
        (
            "auth/kubernetes/config",
            json!({"kubernetes_host": "https://127.0.0.1:1", "kubernetes_ca_cert": certificate,
                "token_reviewer_jwt": "for.tests.only", "disable_local_ca_jwt": true}),
        ),
        (
            "auth/kubernetes/role/app",
            json!({"bound_service_account_names": ["app"], "bound_service_account_namespaces": ["prod"],
                "audience": "vault", "token_policies": ["app"]}),
        ),
        (
            "auth/cert/certs/app",
            json!({"certificate": certificate, "allowed_dns_sans": ["app.example"], "token_policies": ["app"]}),
        ),
    ]
}
