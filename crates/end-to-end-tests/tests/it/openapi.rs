//! Checks the served OpenAPI document against the checked-in copy, a validator and the server's behavior.

use std::path::Path;
use std::process::Command;

use hyperion_vault_fixtures::tools::python_environment;
use hyperion_vault_native::endpoints::ROUTES;
use reqwest::Method;
use serde_json::Value;

use crate::test_env;
use crate::vault::{ADMIN, Vault, expect};

/// Returns a command from the Python environment created by `cargo xtask setup`.
fn tool(name: &str) -> Command {
    Command::new(python_environment().join("bin").join(name))
}

fn checked_in() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json")
}

#[tokio::test]
async fn served_document_is_current_and_complete() {
    let vault = Vault::start(&[]);
    let served = expect(vault.request(Method::GET, "/v1/openapi.json"), 200).await;
    let written: Value = serde_json::from_slice(&std::fs::read(checked_in()).unwrap()).unwrap();
    assert!(served == written, "docs/openapi.json is out of date: run `cargo xtask fix`");
    assert_eq!(served["openapi"], "3.1.0");
    let paths = served["paths"].as_object().unwrap();
    let operations: usize = paths.values().map(|path| path.as_object().unwrap().len()).sum();
    assert_eq!(operations, ROUTES.len());
}

/// The 404 for an unknown role or policy was undocumented, because the name is not in the path.
#[tokio::test]
async fn documents_404_for_unknown_names_in_queries() {
    let vault = Vault::start(&[]);
    let served = expect(vault.request(Method::GET, "/v1/openapi.json"), 200).await;
    for (path, query) in [
        ("/v1/admin/access", "who=unknown&name=a"),
        ("/v1/admin/access/holders", "role=unknown"),
        ("/v1/admin/access/holders", "policy=unknown"),
        ("/v1/secrets", "mount=unknown"),
    ] {
        vault.expect(Method::GET, &format!("{path}?{query}"), Value::Null, 404).await;
        assert!(served["paths"][path]["get"]["responses"]["404"].is_object(), "{path}");
    }
}

#[test]
fn document_passes_validator() {
    let mut validator = tool("python");
    validator.args(["-m", "openapi_spec_validator"]).arg(checked_in());
    let output = validator.output().expect("the tools are not set up: run `cargo xtask setup`");
    let diagnostics =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && diagnostics.contains("OK"), "{diagnostics}");
}

/// The API viewer loads its assets and the OpenAPI document from the server itself.
#[tokio::test]
async fn viewer_uses_no_external_assets() {
    let vault = Vault::start(&[]);
    let response = vault.request(Method::GET, "/docs").send().await.unwrap();
    let policy = response.headers()["content-security-policy"].to_str().unwrap().to_owned();
    assert!(policy.starts_with("default-src 'self'"), "{policy}");
    let page = response.text().await.unwrap();
    let named = page.split(['"', '\'']).filter(|name| name.ends_with(".css") || name.ends_with(".js"));
    let named: Vec<_> = named.map(|name| name.trim_start_matches("./").to_owned()).collect();
    assert!(named.len() >= 4 && page.contains(r#"<base href="/docs/">"#), "{page}");
    let mut scripts = String::new();
    for name in named {
        let file = vault.request(Method::GET, &format!("/docs/{name}")).send().await.unwrap();
        assert_eq!(file.status(), 200, "{name}");
        scripts += &file.text().await.unwrap();
    }
    assert!(scripts.contains("/v1/openapi.json"));
    let none = vault.request(Method::GET, "/docs/none.js").send().await.unwrap();
    assert_eq!(none.status(), 404);
}

/// Schemathesis generates valid and invalid requests. Every response must match the schema and none may be a 5xx. It
/// reuses response data and could revoke its own token, so `RevokeToken` runs last. It cannot generate backups, which
/// `backup/damage.rs` covers. `cargo xtask soak schema` generates more.
#[test]
fn responses_match_schema() {
    let vault = Vault::start(&[]);
    let hooks = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/schemathesis_hooks.py");
    for which in ["--exclude-operation-id", "--include-operation-id"] {
        let mut schemathesis = tool("schemathesis");
        schemathesis
            .args(["run", &format!("http://{}/v1/openapi.json", vault.address())])
            .args(["--header", &format!("Authorization: Bearer {ADMIN}")])
            // A cursor of no cluster, so that a watch gets 410 instead of an endless response.
            .args(["--header", &format!("Last-Event-ID: {}", "0".repeat(40))])
            .args([which, "RevokeToken"])
            .args([
                "--phases",
                "examples,coverage,fuzzing",
                "--max-examples",
                &test_env::rounds(5).to_string(),
            ])
            .args(["--checks", CHECKS, "--generation-deterministic", "--request-timeout", "20"])
            .env("SCHEMATHESIS_HOOKS", &hooks)
            .current_dir(vault.home());
        let output = schemathesis.output().expect("the tools are not set up: run `cargo xtask setup`");
        let diagnostics = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success() && diagnostics.contains("passed"), "{diagnostics}");
    }
}

const CHECKS: &str =
    "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance";
