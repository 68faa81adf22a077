//! Runs the key management examples and IAM policy against an AWS KMS emulator.

use reqwest::Method;
use serde_json::{Value, json};

use super::{block, document, free_port, has, path, run_in_demo_directory};
use crate::emulator::{Emulator, REGION};
use crate::kms::kms_settings;
use crate::vault::Vault;

const PAGE: &str = "docs/operations/key-management.md";

/// Returns an example block that points the `aws` CLI and the vault at the emulator.
pub(super) fn aws_setup(emulator: &Emulator) -> String {
    // AWS CLI version 1, from PyPI, ignores `AWS_REGION`.
    let variables = emulator.env().into_iter().chain([("AWS_DEFAULT_REGION", REGION.to_owned())]);
    let exports: String = variables.map(|(name, value)| format!("export {name}='{value}'\n")).collect();
    let tools = Emulator::tools().canonicalize().unwrap();
    format!("```sh\n{exports}PATH='{}:{}'\n```\n", tools.display(), path())
}

#[test]
fn examples_work() {
    if !has("curl") {
        return;
    }
    let emulator = Emulator::start();
    let page = aws_setup(&emulator) + &document(PAGE);
    let address = format!("127.0.0.1:{}", free_port());
    run_in_demo_directory(&page, "", &[("VAULT_API_LISTEN", &address)]);
}

fn policy() -> Value {
    let mut policy: Value = serde_json::from_str(&block(&document(PAGE), "json policy")).unwrap();
    for statement in policy["Statement"].as_array_mut().unwrap() {
        // The documented policy names an example key.
        statement["Resource"] = json!("*");
    }
    policy
}

#[tokio::test]
async fn documented_policy_suffices_and_only_rewrap_needs_second_statement() {
    for rewraps in [true, false] {
        let emulator = Emulator::start();
        let key = emulator.create_key();
        let mut policy = policy();
        assert_eq!(policy["Statement"].as_array().unwrap().len(), 2);
        if !rewraps {
            policy["Statement"].as_array_mut().unwrap().pop();
        }
        emulator.allow_policy(&policy);
        let mut vault = Vault::prepare(&[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
        vault.unset("VAULT_LOCAL_MASTER_KEY");
        for (name, value) in kms_settings(&emulator, &key) {
            vault.set(name, &value);
        }
        vault.resume();
        let body = json!({"name": "a", "kind": "manual", "value": "v"});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
        vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 200).await;
        let rewrapped = if rewraps { 200 } else { 503 };
        vault.expect(Method::POST, "/v1/admin/kms/rewrap", Value::Null, rewrapped).await;
        vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 200).await;
    }
}
