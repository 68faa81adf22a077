//! CLI behavior on a terminal, in scripts and as a process wrapper.

pub(crate) mod admin;
mod check_and_set;
mod compose;
mod consistency;
mod credential;
mod denials;
mod edit;
mod endless_line;
mod expiry;
mod fields;
mod files;
mod gateway;
mod history;
mod import;
mod import_options;
mod inner_run;
mod installed;
mod key_history;
mod layers;
mod login;
mod logout;
mod migrate;
mod output;
mod paste;
mod program;
mod project;
mod push;
mod put;
mod references;
mod relocate;
mod remembered_login;
mod restart;
mod run_all;
mod run_cache;
mod run_certificates;
mod run_changes;
mod run_files;
mod run_logins;
mod run_mask;
mod run_watch;
mod running;
mod share;
mod shell;
mod typo;
mod vault_api;
mod vaults;
mod watch;

use std::fs;
use std::io::{Read, Write};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use hyperion_vault_fixtures::{executable, prerequisite};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::vault::{ADMIN, NO_SYSTEM_CAS, Vault, expect};

const VALUE: &str = "the value that nobody is to see";

/// Builds a CLI command that runs in the server's directory, with its address and the admin token.
pub(crate) fn command(vault: &Vault, words: &[&str]) -> Command {
    let mut command = installed::client(vault).unwrap_or_else(|| Command::new(executable::path()));
    command
        .args(words)
        .env_clear()
        .env("PATH", "/usr/local/bin:/usr/bin:/bin")
        .env("VAULT_ADDR", format!("http://{}", vault.address()))
        .env("VAULT_TOKEN", ADMIN)
        .env("XDG_CONFIG_HOME", vault.home().join("config"))
        .current_dir(vault.home())
        .stdin(Stdio::null());
    command
}

pub(crate) fn run(vault: &Vault, words: &[&str]) -> Output {
    command(vault, words).output().unwrap()
}

/// Runs the CLI with `input` on stdin.
pub(crate) fn run_piped(vault: &Vault, words: &[&str], input: impl AsRef<[u8]>) -> Output {
    run_with_input(&mut command(vault, words), input.as_ref())
}

/// Runs `command` with `input` on stdin.
fn run_with_input(command: &mut Command, input: &[u8]) -> Output {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

/// Formats a shell command line. Arguments must not contain `'`.
pub(crate) fn shell_line(words: &[&str]) -> String {
    let words: Vec<_> = words.iter().map(|word| format!("'{word}'")).collect();
    format!("{} {}", executable::path(), words.join(" "))
}

/// Runs the CLI on a pseudo-terminal, typing each line once its prompt appears. Returns the exit code and the output.
fn run_in_pty(vault: &Vault, words: &[&str], replies: &[(&str, &str)]) -> (Option<i32>, String) {
    shell_in_pty(vault, &shell_line(words), replies)
}

/// Runs a shell command line on a pseudo-terminal.
pub(crate) fn shell_in_pty(vault: &Vault, line: &str, replies: &[(&str, &str)]) -> (Option<i32>, String) {
    in_pty(&command(vault, &[]), line, replies)
}

/// Like [`shell_in_pty`], with the variables and the directory of `like`.
pub(crate) fn in_pty(like: &Command, line: &str, replies: &[(&str, &str)]) -> (Option<i32>, String) {
    let environment = like.get_envs().map(|(name, value)| (name, value.unwrap()));
    let mut script = prerequisite::command("script");
    script
        .args(["--quiet", "--return", "--flush", "--command", line, "/dev/null"])
        .env_clear()
        .envs(environment);
    script
        .current_dir(like.get_current_dir().unwrap())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = script.spawn().unwrap();
    let (mut keys, mut screen) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut transcript = Vec::new();
    for (prompt, line) in replies {
        read_until(&mut screen, prompt, &mut transcript);
        // A password prompt discards input typed before it disables echo.
        #[expect(clippy::disallowed_methods, reason = "simulates typing delay")]
        std::thread::sleep(Duration::from_millis(200));
        let _ = keys.write_all(format!("{line}\n").as_bytes());
    }
    screen.read_to_end(&mut transcript).unwrap();
    let code = child.wait().unwrap().code();
    drop(keys);
    (code, String::from_utf8_lossy(&transcript).into_owned())
}

/// Reads until the new output contains `prompt`, or until EOF.
fn read_until(screen: &mut impl Read, prompt: &str, transcript: &mut Vec<u8>) {
    let (begin, mut chunk) = (transcript.len(), [0; 1_024]);
    while !String::from_utf8_lossy(&transcript[begin..]).contains(prompt) {
        match screen.read(&mut chunk).unwrap() {
            0 => return,
            count => transcript.extend_from_slice(&chunk[..count]),
        }
    }
}

#[track_caller]
pub(crate) fn expect_code(output: &Output, code: i32, words: &str) {
    let printed =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.code() == Some(code) && printed.contains(words), "{:?}: {printed}", output.status);
}

/// Creates a token that is governed by `policy`. The server must require tokens for reads.
pub(crate) async fn policy_token(vault: &Vault, policy: &str) -> String {
    vault.expect(Method::POST, "/v1/sys/policies/acl/test", json!({"policy": policy}), 204).await;
    let response =
        vault.expect(Method::POST, "/v1/auth/token/create", json!({"policies": ["test"]}), 200).await;
    response["auth"]["client_token"].as_str().unwrap().to_owned()
}

async fn read_value(vault: &Vault, name: &str) -> Value {
    expect(vault.request(Method::GET, &format!("/v1/secrets/{name}")), 200).await["value"].clone()
}

#[tokio::test]
async fn put_reads_pipe_file_and_prompt() {
    let vault = Vault::start(&[]);
    expect_code(&run_piped(&vault, &["secret", "put", "a"], "from a pipe\n"), 0, "created a");
    assert_eq!(read_value(&vault, "a").await, "from a pipe");
    fs::write(vault.home().join("value"), "two\nlines\n").unwrap();
    expect_code(&run(&vault, &["secret", "put", "a", "--value-file", "value"]), 0, "version 2");
    assert_eq!(read_value(&vault, "a").await, "two\nlines\n");
    expect_code(
        &run_piped(&vault, &["secret", "put", "a", "--value-file", "-"], "windows\r\n"),
        0,
        "version 3",
    );
    assert_eq!(read_value(&vault, "a").await, "windows");

    let (code, transcript) =
        run_in_pty(&vault, &["secret", "put", "a"], &[(": ", VALUE), ("(again): ", VALUE)]);
    assert_eq!((code, transcript.contains(VALUE)), (Some(0), false), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, VALUE);
    let (code, transcript) =
        run_in_pty(&vault, &["secret", "put", "a"], &[(": ", "one"), ("(again): ", "another")]);
    assert!(code == Some(1) && transcript.contains("do not match"), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, VALUE);
}

#[tokio::test]
async fn get_hides_value_on_terminal() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let (code, transcript) = run_in_pty(&vault, &["secret", "get", "a"], &[]);
    assert!(
        code == Some(0) && transcript.contains("(hidden; --reveal shows it)") && !transcript.contains(VALUE),
        "{transcript}"
    );
    let (code, transcript) = run_in_pty(&vault, &["secret", "get", "a", "--json"], &[]);
    assert!(code == Some(1) && !transcript.contains(VALUE), "{transcript}");
    for words in [["secret", "get", "a", "--reveal"].as_slice(), &["secret", "get", "a", "--field", "value"]]
    {
        let (code, transcript) = run_in_pty(&vault, words, &[]);
        assert!(code == Some(0) && transcript.contains(VALUE), "{transcript}");
    }
    // Piped output has no trailing newline, which would become part of the value.
    for words in [["secret", "get", "a"].as_slice(), &["secret", "get", "a", "--field", "value"]] {
        assert_eq!(String::from_utf8(run(&vault, words).stdout).unwrap(), VALUE);
    }
    let output = run(&vault, &["secret", "get", "a", "--json"]);
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["value"], VALUE);
}

#[tokio::test]
async fn destructive_commands_require_confirmation() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    expect_code(&run(&vault, &["secret", "delete", "a"]), 1, "confirmation required");
    let (code, transcript) = run_in_pty(&vault, &["secret", "delete", "a"], &[("to continue: ", "no")]);
    assert!(code == Some(1) && transcript.contains("nothing was changed"), "{transcript}");
    assert_eq!(read_value(&vault, "a").await, VALUE);
    let (code, _) = run_in_pty(&vault, &["secret", "delete", "a"], &[("to continue: ", "a")]);
    assert_eq!(code, Some(0));
    expect(vault.request(Method::GET, "/v1/secrets/a"), 404).await;

    let allows = ["role", "create", "shop", "--allow", "read:shop/*"];
    expect_code(&run(&vault, &allows), 0, "created");
    expect_code(&run(&vault, &["role", "set", "shop"]), 2, "--allow");
    expect_code(&run(&vault, &["role", "show", "shop"]), 0, "read:shop/*");
    // Regression test: this path traversal used to delete the role.
    expect_code(&run(&vault, &["secret", "delete", "../roles/shop", "--yes"]), 1, "name must not contain");
    expect_code(&run(&vault, &["role", "show", "shop"]), 0, "read:shop/*");
    expect_code(&run(&vault, &["role", "set", "shop", "--nothing"]), 0, "updated role shop");
    expect_code(&run(&vault, &["token", "create", "t", "--role", "shop"]), 0, "hvt_");
    expect_code(&run(&vault, &["token", "revoke", "t"]), 1, "confirmation required");
    expect_code(&run(&vault, &["token", "revoke", "t", "--yes"]), 0, "revoked");
}

/// Minimal systems have no CA certificates, and plain HTTP must work without them.
#[test]
fn plain_http_works_without_ca_store() {
    let vault = Vault::start(&[]);
    let (name, folder) = NO_SYSTEM_CAS;
    let output = command(&vault, &["status"]).env(name, folder).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let with_tls = format!("https://{}", vault.address());
    let output = command(&vault, &["status"]).env(name, folder).env("VAULT_ADDR", with_tls).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && printed.contains("No CA certificates"), "{printed}");
}

#[tokio::test]
async fn warns_before_revoking_last_admin_token() {
    let vault = Vault::start(&[]);
    let (revoke, warning) =
        (["token", "revoke", "bootstrap-admin"], "bootstrap-admin is the last admin token");
    let (code, transcript) = run_in_pty(&vault, &revoke, &[("to continue: ", "no")]);
    assert!(
        code == Some(1) && transcript.contains(warning) && transcript.contains("VAULT_BOOTSTRAP_TOKEN"),
        "{transcript}"
    );
    expect_code(&run(&vault, &["token", "create", "other", "--role", "admin"]), 0, "hvt_");
    let (code, transcript) = run_in_pty(&vault, &revoke, &[("to continue: ", "no")]);
    assert!(code == Some(1) && !transcript.contains(warning), "{transcript}");
}

#[tokio::test]
async fn login_saves_and_removes_token() {
    let vault = Vault::start(&[]);
    let without = |words: &[&str]| {
        let mut command = command(&vault, words);
        command.env_remove("VAULT_TOKEN");
        command
    };
    expect_code(&without(&["secret", "list"]).output().unwrap(), 4, "hyperion-vault login");
    expect_code(&run_piped(&vault, &["login"], "hvt_wrong\n"), 4, "authentication required");
    let (code, transcript) = run_in_pty(&vault, &["login"], &[(": ", ADMIN)]);
    assert_eq!((code, transcript.contains(ADMIN)), (Some(0), false), "{transcript}");
    let saved = vault.home().join("config/hyperion-vault/token");
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(&saved).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    expect_code(&without(&["secret", "list"]).output().unwrap(), 0, "NAME");
    // Without `VAULT_ADDR`, the saved address is used instead of the default.
    let mut no_address = without(&["secret", "list"]);
    expect_code(&no_address.env_remove("VAULT_ADDR").output().unwrap(), 0, "NAME");
    expect_code(&run(&vault, &["login", "--forget"]), 0, "saved token removed");
    expect_code(&without(&["secret", "list"]).output().unwrap(), 4, "");
}

#[tokio::test]
async fn exit_codes_identify_failure() {
    let mut vault = Vault::start(&[]);
    expect_code(&run(&vault, &["secret", "get", "no/such"]), 3, "no such secret");
    expect_code(&run(&vault, &["secret", "put", "a", "--grace", "soon"]), 2, "must be seconds or a duration");
    expect_code(&run(&vault, &["role", "create", "r", "--allow", "read"]), 2, "an action and a path");
    let mut unauthenticated = command(&vault, &["role", "list"]);
    expect_code(&unauthenticated.env("VAULT_TOKEN", "hvt_wrong").output().unwrap(), 4, "set VAULT_TOKEN");
    let mut gone = command(&vault, &["role", "list"]);
    vault.kill();
    let started = Instant::now();
    expect_code(&gone.output().unwrap(), 5, "no node could be reached");
    // An unreachable address must fail quickly.
    assert!(started.elapsed() < Duration::from_secs(6), "{:?}", started.elapsed());
}

#[tokio::test]
async fn json_output_matches_api() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a", "--grace", "1h"], "v");
    for (words, path) in [
        (["secret", "list", "--json"].as_slice(), "/v1/secrets"),
        (&["secret", "versions", "a", "--json"], "/v1/versions/a"),
        (&["role", "list", "--json"], "/v1/roles"),
        (&["lockout", "list", "--json"], "/v1/admin/lockouts"),
        (&["kms", "rewrap-status", "--json"], "/v1/admin/kms/rewrap/status"),
        (&["role", "create", "r", "--json"], "/v1/roles/r"),
        (&["role", "set", "r", "--allow", "read:x", "--json"], "/v1/roles/r"),
    ] {
        let printed: Value = serde_json::from_slice(&run(&vault, words).stdout).unwrap();
        assert_eq!(printed, vault.expect(Method::GET, path, Value::Null, 200).await, "{words:?}");
    }
    let printed: Value =
        serde_json::from_slice(&run_piped(&vault, &["secret", "put", "b", "--json"], "v").stdout).unwrap();
    assert_eq!((&printed["name"], &printed["version"]), (&json!("b"), &json!(1)));
    let json = |output: Output| serde_json::from_slice::<Value>(&output.stdout).unwrap();
    let verdict = json(run_piped(&vault, &["secret", "verify", "b", "--json"], "v"));
    assert_eq!(verdict, json!({"valid": true, "version": 1}));
    let token = json(run(&vault, &["token", "create", "t", "--role", "r", "--json"]));
    assert!(token["token"].as_str().unwrap().starts_with("hvt_"));
    let status = json(run(&vault, &["status", "--json"]));
    assert_eq!((&status[0]["ready"], &status[0]["leader"]), (&json!(true), &json!(1)));
    assert_eq!(status[0]["version"], env!("CARGO_PKG_VERSION"));
    // Only an optimized build records its commit.
    let help = String::from_utf8(run(&vault, &["--help"]).stdout).unwrap();
    let commit = help.lines().find_map(|line| line.strip_prefix("Commit: "));
    assert_eq!(status[0].get("commit"), Some(&json!(commit)));
    run(&vault, &["secret", "put", "c", "--kind", "automatic", "--rotate-every", "1d"]);
    let rotated = json(run(&vault, &["secret", "rotate", "c", "--json"]));
    assert_eq!((&rotated["version"], rotated.get("value")), (&json!(2), None));
}

/// Man pages and completions are generated from the command definitions.
#[tokio::test]
async fn generates_man_pages_and_completions() {
    let vault = Vault::start(&[]);
    assert!(run(&vault, &["man", "pages"]).status.success());
    let pages: Vec<_> =
        fs::read_dir(vault.home().join("pages")).unwrap().map(|page| page.unwrap().file_name()).collect();
    for page in ["hyperion-vault.1", "hyperion-vault-secret-put.1", "hyperion-vault-cluster-recover.1"] {
        assert!(pages.iter().any(|found| found == page), "{page} in {pages:?}");
    }
    let page = fs::read_to_string(vault.home().join("pages/hyperion-vault-secret-put.1")).unwrap();
    assert!(page.contains("shop/api\\-key") || page.contains("shop/api-key"), "{page}");
    for shell in ["bash", "zsh", "fish"] {
        let completions = String::from_utf8(run(&vault, &["completions", shell]).stdout).unwrap();
        assert!(completions.contains("step-down"), "{shell}");
    }
}
