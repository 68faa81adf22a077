//! A TOTP mount for one test, whose key is named `k`.

use std::process::Command;
use std::sync::Arc;

use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_engine::{EngineError, Verb};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_totp::Totp;
use serde_json::{Value, json};

pub(crate) const SEED: &str = "JBSWY3DPEHPK3PXP";
pub(crate) const NOW: u64 = 1_800_000_000;

pub(crate) struct Mount(pub(crate) MemoryHost);

impl Mount {
    pub(crate) fn at(unix_seconds: u64) -> Mount {
        Mount(MemoryHost::new(Arc::new(TestEntropy), Timestamp::from_unix_ms(unix_seconds * 1_000)))
    }

    pub(crate) async fn send(&self, verb: Verb, path: &str, body: Value) -> Result<Value, EngineError> {
        let response = self.0.call(&Totp, verb, path, &body.to_string()).await?;
        Ok(response.data.map_or(Value::Null, |json| serde_json::from_slice(&json).unwrap()))
    }

    pub(crate) async fn write(&self, body: Value) -> Value {
        self.send(Verb::Write, "keys/k", body).await.unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.send(Verb::Read, path, Value::Null).await.unwrap()
    }

    pub(crate) async fn code(&self) -> String {
        self.get("code/k").await["code"].as_str().unwrap().to_owned()
    }

    pub(crate) async fn validate(&self, code: &str) -> Result<bool, String> {
        let result = self.send(Verb::Write, "code/k", json!({"code": code})).await;
        result.map(|data| data["valid"].as_bool().unwrap()).map_err(|error| error.to_string())
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.0.advance(&Totp, Seconds::new(seconds)).await.unwrap();
    }
}

pub(crate) fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
}
