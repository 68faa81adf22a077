//! A Transit mount for one test.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::memory::{MemoryHost, check_declared};
use hyperion_vault_engine::{Engine, EngineError, Host, Request, Response, Table, Verb, resolve};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_transit::Transit;
use serde_json::{Value, json};

/// Base64 of "hello".
pub(crate) const HELLO: &str = "aGVsbG8=";

pub(crate) struct Mount {
    pub(crate) host: MemoryHost,
    pub(crate) engine: Transit,
}

pub(crate) fn encode(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

pub(crate) fn decode(text: &Value) -> Vec<u8> {
    STANDARD.decode(text.as_str().unwrap()).unwrap()
}

pub(crate) fn data(response: &Response) -> Value {
    response.data.as_ref().map_or(Value::Null, |json| serde_json::from_slice(json).unwrap())
}

impl Mount {
    pub(crate) fn new() -> Mount {
        let host = MemoryHost::new(Arc::new(TestEntropy), Timestamp::from_unix_ms(1_800_000_000_000));
        Mount { host, engine: Transit::new() }
    }

    /// `line` is a path, with `GET`, `LIST` or `DELETE` before it unless the request is a write.
    pub(crate) async fn send_to(
        &self,
        host: &dyn Host,
        line: &str,
        body: &str,
    ) -> Result<Response, EngineError> {
        let (verb, path) = match line.split_once(' ') {
            None => (Verb::Write, line),
            Some(("GET", path)) => (Verb::Read, path),
            Some(("LIST", path)) => (Verb::List, path),
            Some(("DELETE", path)) => (Verb::Delete, path),
            Some((method, _)) => panic!("unknown method {method}"),
        };
        let (route, parameters) = resolve(self.engine.routes(), verb, path).expect(line);
        let fields = Fields::parse(body.as_bytes()).unwrap();
        let request = Request {
            route,
            parameters: &parameters,
            fields: &fields,
            raw_body: &[],
            display_name: "",
            client: None,
        };
        let response = self.engine.handle(host, &request).await?;
        check_declared(route, &fields).map(|()| response)
    }

    pub(crate) async fn send(&self, line: &str, body: Value) -> Result<Response, EngineError> {
        self.send_to(&self.host, line, &body.to_string()).await
    }

    pub(crate) async fn call(&self, line: &str, body: Value) -> Value {
        data(&self.send(line, body).await.unwrap_or_else(|error| panic!("{line}: {error:?}")))
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.call(&format!("GET {path}"), Value::Null).await
    }

    /// Checks that the request is rejected with a message that contains `reason`.
    pub(crate) async fn refuses(&self, line: &str, body: Value, reason: &str) {
        match self.send(line, body.clone()).await {
            Err(EngineError::Invalid(message) | EngineError::Rejected(_, message)) => {
                assert!(message.contains(reason), "{line} {body}: {message}")
            }
            other => panic!("{line} {body}: {:?}", other.map(|response| data(&response))),
        }
    }

    /// Creates a key that can be backed up and deleted.
    pub(crate) async fn create(&self, name: &str, kind: &str, versions: u32) {
        self.call(&format!("keys/{name}"), json!({"type": kind})).await;
        for _ in 1..versions {
            self.send(&format!("keys/{name}/rotate"), Value::Null).await.unwrap();
        }
        let settings = json!({"exportable": true, "allow_plaintext_backup": true, "deletion_allowed": true});
        self.call(&format!("keys/{name}/config"), settings).await;
    }

    /// Returns the body of a request to decrypt [`HELLO`].
    pub(crate) async fn encrypt(&self, name: &str, version: u32) -> Value {
        let body = json!({"plaintext": HELLO, "key_version": version});
        json!({"ciphertext": self.call(&format!("encrypt/{name}"), body).await["ciphertext"]})
    }

    pub(crate) async fn assert_decrypts(&self, name: &str, body: &Value) {
        assert_eq!(self.call(&format!("decrypt/{name}"), body.clone()).await["plaintext"], HELLO);
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.host.advance(&self.engine, Seconds::new(seconds)).await.unwrap();
    }

    pub(crate) fn table(&self, name: &str) -> &'static Table {
        self.engine.tables().iter().find(|table| table.name == name).unwrap()
    }

    pub(crate) fn rows(&self, table: &str) -> Vec<String> {
        self.host.list(self.table(table), "", None, usize::MAX).unwrap()
    }
}
