//! A PKI mount for one test.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_engine::{EngineError, Host, Verb};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_pki::Pki;
use serde_json::{Value, json};

pub(crate) const HOUR: u64 = 3_600;

pub(crate) struct Mount {
    pub(crate) host: MemoryHost,
    pub(crate) engine: Pki,
}

#[derive(Debug)]
pub(crate) struct Crl {
    pub(crate) number: u128,
    pub(crate) next_update: u64,
    pub(crate) serials: Vec<String>,
}

impl Mount {
    /// Has no issuer, and the role `any`, which allows every host name.
    pub(crate) async fn new() -> Mount {
        #[expect(clippy::disallowed_methods, reason = "openssl and OpenBao use the real time")]
        let now = Seconds::new(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs());
        let mount = Mount {
            host: MemoryHost::new(Arc::new(TestEntropy), Timestamp::EPOCH.plus(now)),
            engine: Pki::new(),
        };
        mount
            .post("roles/any", json!({"allow_any_name": true, "allowed_uri_sans": "*", "key_type": "ec"}))
            .await;
        mount
    }

    pub(crate) async fn with_root(fields: Value) -> Mount {
        let mount = Mount::new().await;
        mount
            .post("root/generate/internal", merged(json!({"common_name": "Root", "key_type": "ec"}), fields))
            .await;
        mount
    }

    /// Has `parent` sign an intermediate for this mount, and returns the response.
    pub(crate) async fn add_intermediate(&self, parent: &Mount, fields: Value) -> Value {
        let request = self
            .post("intermediate/generate/internal", json!({"common_name": "Sub", "key_type": "ec"}))
            .await;
        let fields = merged(json!({"csr": request["csr"], "format": "pem_bundle"}), fields);
        let signed = parent.post("root/sign-intermediate", fields).await;
        let imported =
            self.post("intermediate/set-signed", json!({"certificate": signed["certificate"]})).await;
        self.post("config/issuers", json!({"default": imported["imported_issuers"][0]})).await;
        signed
    }

    pub(crate) async fn send(&self, verb: Verb, path: &str, body: Value) -> Result<Value, EngineError> {
        let response = self.host.call(&self.engine, verb, path, &body.to_string()).await?;
        Ok(response.data.map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap()))
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> Value {
        self.send(Verb::Write, path, body.clone())
            .await
            .unwrap_or_else(|error| panic!("{path} {body}: {error}"))
    }

    pub(crate) async fn refuse(&self, path: &str, body: Value, reason: &str) {
        let result = self.send(Verb::Write, path, body).await;
        assert!(
            matches!(&result, Err(EngineError::Invalid(text) | EngineError::Rejected(_, text)) if text.contains(reason)),
            "{path}, {reason}: {result:?}"
        );
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.send(Verb::Read, path, Value::Null).await.unwrap()
    }

    pub(crate) async fn raw(&self, path: &str) -> Vec<u8> {
        self.host.call(&self.engine, Verb::Read, path, "").await.unwrap().data.unwrap().to_vec()
    }

    pub(crate) async fn count(&self, path: &str) -> usize {
        match self.send(Verb::List, path, Value::Null).await {
            Err(EngineError::NotFound) => 0,
            listed => listed.unwrap()["keys"].as_array().unwrap().len(),
        }
    }

    pub(crate) async fn issue(&self, fields: Value) -> Value {
        self.post("issue/any", leaf(fields)).await
    }

    pub(crate) async fn revoke(&self, issued: &Value) -> Value {
        self.post("revoke", json!({"serial_number": issued["serial_number"]})).await
    }

    pub(crate) async fn crl(&self, issuer: &str) -> Crl {
        let der = self.raw(&format!("issuer/{issuer}/crl/der")).await;
        let (_, crl) = x509_parser::parse_x509_crl(&der).unwrap();
        Crl {
            number: crl.crl_number().unwrap().to_string().parse().unwrap(),
            next_update: crl.next_update().unwrap().timestamp().unsigned_abs(),
            serials: crl.iter_revoked_certificates().map(|entry| entry.raw_serial_as_string()).collect(),
        }
    }

    pub(crate) fn now(&self) -> u64 {
        self.host.now().as_unix_ms() / 1_000
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.host.advance(&self.engine, Seconds::new(seconds)).await.unwrap();
    }
}

pub(crate) fn merged(mut base: Value, mut fields: Value) -> Value {
    base.as_object_mut().unwrap().append(fields.as_object_mut().unwrap());
    base
}

pub(crate) fn leaf(fields: Value) -> Value {
    merged(json!({"common_name": "www.example.com"}), fields)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
