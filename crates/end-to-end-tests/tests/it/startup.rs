//! Startup errors and warnings.

use std::os::unix::fs::PermissionsExt;
use std::process::{Output, Stdio};

use reqwest::Method;
use serde_json::json;

use crate::leak::{Canaries, canary};
use crate::vault::{ADMIN, MASTER_KEY, Vault, expect};

/// Asserts exit code 1 and returns stderr without the leading JSON log lines.
fn error_output(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(output.stdout.is_empty(), "{output:?}");
    let message = String::from_utf8(output.stderr.clone()).unwrap();
    let log_lines = message.lines().take_while(|line| line.starts_with('{')).count();
    let error_output: Vec<_> = message.lines().skip(log_lines).collect();
    error_output.join("\n")
}

fn startup_error(vault: &Vault) -> String {
    let mut command = vault.command();
    error_output(&command.stdout(Stdio::piped()).stderr(Stdio::piped()).output().unwrap())
}

#[tokio::test]
async fn rejects_data_directory_in_use() {
    let vault = Vault::start(&[]);
    let message = startup_error(&vault);
    let directory = vault.data_dir();
    let expected =
        format!("hyperion-vault: the data in {} is in use by another process", directory.display());
    assert_eq!(message, expected);
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "x"}), 201)
        .await;
}

#[tokio::test]
async fn reports_port_in_use() {
    let vault = Vault::start(&[]);
    let address = vault.address();
    let other = Vault::prepare(&[("VAULT_API_LISTEN", address)]);
    let reason = "the port is in use by another process: Address already in use (os error 98)";
    assert_eq!(startup_error(&other), format!("hyperion-vault: can't listen on {address}: {reason}"));
    assert!(!other.data_dir().exists(), "a failed start must not create the data directory");
}

#[test]
fn reports_all_invalid_settings_without_secrets() {
    let key = canary("a key that is") + &canary("too long");
    let token = format!("{} {}", canary("two"), canary("words"));
    let vault = Vault::prepare(&[
        ("VAULT_API_LISTEN", "nowhere"),
        ("VAULT_TLS_CERT", "/no/such/certificate"),
        ("VAULT_KMS_MODE", "paper"),
        ("VAULT_LOCAL_MASTER_KEY", &key),
        ("VAULT_DEK_CACHE_TTL_SECS", "-1"),
        ("VAULT_ALLOWED_IPS", "10.0.0.0/8,10.0.0.0/33"),
        ("VAULT_TRUST_PROXY", "maybe"),
        ("VAULT_READ_AUTH", ""),
        ("VAULT_BOOTSTRAP_TOKEN", &token),
        ("VAULT_AUDIT_SYNC", "sometimes"),
        ("VAULT_ROTATION_POLL_SECS", "0"),
        ("NODE_ID", "one"),
        ("VAULT_PEERS", "1=a:1,1=b:2"),
        ("VAULT_CLUSTER_SECRET", "too short"),
        ("VAULT_RAFT_TLS", "perhaps"),
        ("VAULT_RAFT_TLS_KEY", "/no/such/key"),
        ("VAULT_READ_CONSISTENCY", "eventual"),
        ("VAULT_LOG", "hyperion_vault=loud"),
        ("VAULT_LOG_FORMAT", "xml"),
    ]);
    let message = startup_error(&vault);
    let named: Vec<_> =
        message.lines().skip(1).map(|line| line.trim_start().split(':').next().unwrap()).collect();
    assert_eq!(
        named,
        [
            "VAULT_API_LISTEN",
            "VAULT_TLS_KEY",
            "VAULT_KMS_MODE",
            "VAULT_LOCAL_MASTER_KEY",
            "VAULT_DEK_CACHE_TTL_SECS",
            "VAULT_ALLOWED_IPS",
            "VAULT_TRUST_PROXY",
            "VAULT_READ_AUTH",
            "VAULT_BOOTSTRAP_TOKEN",
            "VAULT_AUDIT_SYNC",
            "VAULT_ROTATION_POLL_SECS",
            "NODE_ID",
            "VAULT_PEERS",
            "VAULT_CLUSTER_SECRET",
            "VAULT_RAFT_TLS",
            "VAULT_RAFT_TLS_CERT",
            "VAULT_RAFT_TLS_CA",
            "VAULT_READ_CONSISTENCY",
            "VAULT_LOG",
            "VAULT_LOG_FORMAT",
        ],
        "{message}"
    );
    assert_eq!(message.lines().next(), Some("hyperion-vault: invalid settings:"));
    let mut secrets = Canaries::default();
    secrets.add("key", &key);
    secrets.add("token", &token);
    secrets.searcher().expect_none("the error output", message.as_bytes());
    assert!(!vault.data_dir().exists());
}

/// Tested separately because the key is validated by different code than the other settings.
#[test]
fn rejects_invalid_master_key_without_echo() {
    for (key, reason) in [
        ("not base64, but secret all the same", "is not base64"),
        ("c2hvcnQ=", "must decode to 32 bytes, but decodes to 5"),
        ("", "is empty; give it a value or unset it"),
    ] {
        let vault = Vault::prepare(&[("VAULT_LOCAL_MASTER_KEY", key)]);
        let expected = "hyperion-vault: invalid settings:\n  VAULT_LOCAL_MASTER_KEY: ".to_owned();
        assert_eq!(startup_error(&vault), expected + reason);
    }
}

#[tokio::test]
async fn reads_secrets_from_files() {
    let mut vault = Vault::prepare(&[]);
    for (name, secret) in [("VAULT_LOCAL_MASTER_KEY", MASTER_KEY), ("VAULT_BOOTSTRAP_TOKEN", ADMIN)] {
        let path = vault.home().join(name);
        std::fs::write(&path, format!("{secret}\n")).unwrap();
        vault.unset(name);
        vault.set(&format!("{name}_FILE"), path.to_str().unwrap());
    }
    vault.resume();
    let body = json!({"name": "a", "kind": "manual", "value": "x"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    assert_eq!(vault.terminate().code(), Some(0));
    let own_warning = |line: &&str| line.contains("WARN") && line.contains("\"target\":\"hyperion_vault");
    let is_about_host = |line: &str| line.contains("open-file limit");
    let log = vault.log();
    let is_about_setup = |line: &str| line.contains("no_recovery_key") || line.contains("no_backup");
    let warnings =
        log.lines().filter(own_warning).filter(|line| !is_about_host(line) && !is_about_setup(line));
    let (about_build, others): (Vec<_>, Vec<_>) =
        warnings.partition(|line| line.contains("this build is unoptimized"));
    assert_eq!((about_build.len(), others), (usize::from(cfg!(debug_assertions)), vec![]));

    // The same key, passed directly, decrypts the secret.
    vault.unset("VAULT_LOCAL_MASTER_KEY_FILE");
    vault.set("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    vault.resume();
    assert_eq!(expect(vault.request(Method::GET, "/v1/secrets/a"), 200).await["value"], "x");
}

#[test]
fn reports_unusable_secret_file() {
    let mut vault = Vault::prepare(&[]);
    vault.set("VAULT_LOCAL_MASTER_KEY_FILE", "/no/such/file");
    vault.unset("VAULT_BOOTSTRAP_TOKEN");
    vault.set("VAULT_BOOTSTRAP_TOKEN_FILE", "/no/such/file");
    let message = startup_error(&vault);
    assert_eq!(
        message.lines().skip(1).map(str::trim_start).collect::<Vec<_>>(),
        [
            "VAULT_LOCAL_MASTER_KEY_FILE: set together with VAULT_LOCAL_MASTER_KEY; set only one of them",
            "VAULT_BOOTSTRAP_TOKEN_FILE: can't read \"/no/such/file\": No such file or directory (os error 2)",
        ]
    );
}

#[test]
fn suggests_nearest_setting_name() {
    let vault = Vault::start(&[("VAULT_ALOWED_IPS", "10.0.0.0/8")]);
    let warning = "VAULT_ALOWED_IPS: unknown setting, ignored; did you mean VAULT_ALLOWED_IPS?";
    assert!(vault.log().contains(warning), "{}", vault.log());
}

#[test]
fn data_files_are_owner_only() {
    let vault = Vault::start(&[]);
    let mode = |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&vault.data_dir()), 0o700);
    for file in crate::leak::files_under(&vault.data_dir()) {
        assert_eq!(mode(&file), 0o600, "{}", file.display());
    }
}
