//! An SSH mount for one test, with the role `r` and a folder for `ssh-keygen`.

use std::fs;
use std::process::Output;
use std::sync::Arc;

use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::Verb;
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_fixtures::prerequisite::command;
use hyperion_vault_ssh::Ssh;
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) struct Mount {
    pub(crate) host: MemoryHost,
    folder: TempDir,
}

pub(crate) fn merged(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

impl Mount {
    /// The time is 2027-01-15T08:00:00Z.
    pub(crate) fn empty() -> Mount {
        let host = MemoryHost::new(Arc::new(TestEntropy), Timestamp::from_unix_ms(1_800_000_000_000));
        Mount { host, folder: TempDir::new().unwrap() }
    }

    /// Has the default issuer `first`.
    pub(crate) async fn start() -> Mount {
        let mount = Mount::empty();
        mount.rotate("first").await;
        mount.role(json!({})).await.unwrap();
        mount
    }

    pub(crate) async fn rotate(&self, name: &str) -> Value {
        self.write(&format!("issuers/import/{name}"), json!({"key_type": "ed25519", "set_default": true}))
            .await
            .unwrap()
    }

    pub(crate) async fn role(&self, fields: Value) -> Result<Value, String> {
        let base = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*", "default_user": "ops"});
        self.write("roles/r", merged(base, fields)).await
    }

    pub(crate) async fn write(&self, path: &str, body: Value) -> Result<Value, String> {
        let response = self
            .host
            .call(&Ssh, Verb::Write, path, &body.to_string())
            .await
            .map_err(|error| format!("{error:?}"))?;
        Ok(response.data.map_or(json!(response.warnings), |data| serde_json::from_slice(&data).unwrap()))
    }

    pub(crate) async fn read(&self, path: &str) -> Vec<u8> {
        self.host.call(&Ssh, Verb::Read, path, "").await.unwrap().data.unwrap().to_vec()
    }

    pub(crate) async fn delete(&self, path: &str) {
        self.host.call(&Ssh, Verb::Delete, path, "").await.unwrap();
    }

    pub(crate) async fn issue(&self, fields: Value) -> Result<Value, String> {
        self.write("issue/r", merged(json!({"key_type": "ed25519"}), fields)).await
    }

    /// Overwrites a file, which keeps its permissions.
    pub(crate) fn save(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.folder.path().join(name), content).unwrap();
    }

    pub(crate) fn file(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap()
    }

    /// Two spaces in a row give an empty argument.
    pub(crate) fn keygen(&self, arguments: &str) -> String {
        let mut keygen = command("ssh-keygen");
        let Output { stdout, stderr, .. } =
            keygen.args(arguments.split(' ')).env("TZ", "UTC").current_dir(&self.folder).output().unwrap();
        assert_eq!(String::from_utf8(stderr).unwrap(), "", "{arguments}");
        Vec::from_iter(String::from_utf8(stdout).unwrap().split_whitespace()).join(" ")
    }

    /// `ssh-keygen` also verifies the signature.
    pub(crate) fn describe(&self, signed: &Value) -> String {
        self.save("cert", signed["signed_key"].as_str().unwrap());
        self.keygen("-L -f cert")
    }

    pub(crate) async fn is_revoked(&self, signed: &Value) -> bool {
        self.save("cert", signed["signed_key"].as_str().unwrap());
        self.save("krl", self.read("krl").await);
        self.keygen("-Q -f krl cert").ends_with("REVOKED")
    }
}

#[track_caller]
pub(crate) fn assert_invalid(result: Result<Value, String>, cause: &str) {
    let is_invalid = |error: &str| error.starts_with("Invalid") || error.starts_with("Rejected");
    assert!(
        result.as_ref().is_err_and(|error| is_invalid(error) && error.contains(cause)),
        "{cause}: {result:?}"
    );
}
