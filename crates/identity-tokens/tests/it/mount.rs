//! A mount with the key `k`, the role `r` and a caller named `ada`.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_core::identity::{Identity, IdentityId, IdentityKind, IdentityName, ResolvedEntity};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_engine::{EngineError, Verb};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_identity_tokens::IdentityTokens;
use serde_json::{Value, json};

pub(crate) const NOW: u64 = 1_800_000_000;
pub(crate) const HOUR: u64 = 3_600;

pub(crate) struct Mount(pub(crate) MemoryHost);

pub(crate) fn identity(kind: IdentityKind, number: u8, name: &str) -> Identity {
    let name = IdentityName::parse(name).unwrap();
    Identity::new(kind, IdentityId::from_bytes([number; 16]), name, Timestamp::EPOCH)
}

pub(crate) fn ada() -> ResolvedEntity {
    ResolvedEntity { entity: identity(IdentityKind::Entity, 1, "ada"), groups: Vec::new() }
}

/// Decodes the header or the claims.
pub(crate) fn part(token: &str, index: usize) -> Value {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(index).unwrap()).unwrap()).unwrap()
}

pub(crate) fn key_id(token: &str) -> String {
    part(token, 0)["kid"].as_str().unwrap().to_owned()
}

impl Mount {
    pub(crate) fn empty() -> Mount {
        let host = MemoryHost::new(Arc::new(TestEntropy), Timestamp::from_unix_ms(NOW * 1_000));
        host.set_entity(Some(ada()));
        Mount(host)
    }

    /// The key rotates every two hours, and its tokens last for one.
    pub(crate) async fn new() -> Mount {
        let mount = Mount::empty();
        let key = json!({"algorithm": "EdDSA", "rotation_period": "2h", "verification_ttl": "1h", "allowed_client_ids": "*"});
        mount.write("key/k", key).await;
        mount.write("role/r", json!({"key": "k", "ttl": "1h", "client_id": "shop"})).await;
        mount
    }

    pub(crate) async fn send(&self, verb: Verb, path: &str, body: Value) -> Result<Value, EngineError> {
        let response = self.0.call(&IdentityTokens::default(), verb, path, &body.to_string()).await?;
        Ok(response.data.map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap()))
    }

    pub(crate) async fn write(&self, path: &str, body: Value) -> Value {
        self.send(Verb::Write, path, body).await.unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.send(Verb::Read, path, Value::Null).await.unwrap()
    }

    pub(crate) async fn delete(&self, path: &str) {
        self.send(Verb::Delete, path, Value::Null).await.unwrap();
    }

    pub(crate) async fn refuses(&self, verb: Verb, path: &str, body: Value, cause: &str) {
        let error = self.send(verb, path, body.clone()).await.expect_err(&format!("{path} {body}"));
        let is_callers_fault = matches!(error, EngineError::Invalid(_) | EngineError::Rejected(..));
        assert!(is_callers_fault && error.to_string().contains(cause), "{path} {body}: {error:?}");
    }

    pub(crate) async fn token(&self) -> String {
        self.get("token/r").await["token"].as_str().unwrap().to_owned()
    }

    /// Returns why the token is not active, or an empty text.
    pub(crate) async fn objection(&self, token: &str) -> String {
        let answer = self.write("introspect", json!({"token": token})).await;
        assert_eq!(answer["active"], answer["error"].is_null(), "{answer}");
        answer["error"].as_str().unwrap_or_default().to_owned()
    }

    pub(crate) async fn published(&self) -> BTreeSet<String> {
        let set = self.get(".well-known/keys").await;
        set["keys"].as_array().unwrap().iter().map(|key| key["kid"].as_str().unwrap().to_owned()).collect()
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.0.advance(&IdentityTokens::default(), Seconds::new(seconds)).await.unwrap();
    }
}
