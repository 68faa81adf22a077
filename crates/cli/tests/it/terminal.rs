//! CLI behavior on a terminal, in scripts and as a process wrapper.

mod check_and_set;
mod compose;
mod consistency;
mod credential;
mod edit;
mod files;
mod history;
mod import;
mod login;
mod output;
mod program;
mod program_of_all;
mod put;
mod relocate;
mod restart;
mod share;
mod shell;
mod typo;
mod vault_api;
mod vaults;

use std::fs;
use std::io::{Read, Write};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::vault::{ADMIN, NO_AUTHORITIES, Vault, expect};

const VALUE: &str = "the value that nobody is to see";

/// Builds a CLI command that runs in the server's directory, with its address and the admin token.
pub(crate) fn command(vault: &Vault, words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hyperion-vault"));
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

fn run(vault: &Vault, words: &[&str]) -> Output {
    command(vault, words).output().unwrap()
}

/// Runs the CLI with `input` on stdin.
fn piped(vault: &Vault, words: &[&str], input: impl AsRef<[u8]>) -> Output {
    fed(&mut command(vault, words), input.as_ref())
}

/// Runs `command` with `input` on stdin.
fn fed(command: &mut Command, input: &[u8]) -> Output {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

/// Formats a shell command line. Arguments must not contain `'`.
fn line_of(words: &[&str]) -> String {
    let words: Vec<_> = words.iter().map(|word| format!("'{word}'")).collect();
    format!("{} {}", env!("CARGO_BIN_EXE_hyperion-vault"), words.join(" "))
}

/// Runs the CLI on a pseudo-terminal, typing each line once its prompt appears. Returns the exit code and the output.
fn typed(vault: &Vault, words: &[&str], answers: &[(&str, &str)]) -> (Option<i32>, String) {
    typed_line(vault, &line_of(words), answers)
}

/// The same for a line of shell.
fn typed_line(vault: &Vault, line: &str, answers: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut script = command(vault, &[]);
    let environment: Vec<_> =
        script.get_envs().map(|(name, value)| (name.to_owned(), value.unwrap().to_owned())).collect();
    script = Command::new("script");
    script
        .args(["--quiet", "--return", "--flush", "--command", line, "/dev/null"])
        .env_clear()
        .envs(environment);
    script.current_dir(vault.home()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = script.spawn().unwrap();
    let (mut keys, mut screen) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut shown = Vec::new();
    for (prompt, line) in answers {
        read_until(&mut screen, prompt, &mut shown);
        // A password prompt discards input typed before it disables echo.
        #[expect(clippy::disallowed_methods, reason = "somebody who types takes a while")]
        std::thread::sleep(Duration::from_millis(200));
        let _ = keys.write_all(format!("{line}\n").as_bytes());
    }
    screen.read_to_end(&mut shown).unwrap();
    let code = child.wait().unwrap().code();
    drop(keys);
    (code, String::from_utf8_lossy(&shown).into_owned())
}

/// Appends to `shown` until what is new in it holds `prompt`, or nothing more comes.
fn read_until(screen: &mut impl Read, prompt: &str, shown: &mut Vec<u8>) {
    let (begin, mut chunk) = (shown.len(), [0; 1_024]);
    while !String::from_utf8_lossy(&shown[begin..]).contains(prompt) {
        match screen.read(&mut chunk).unwrap() {
            0 => return,
            count => shown.extend_from_slice(&chunk[..count]),
        }
    }
}

#[track_caller]
fn expect_code(output: &Output, code: i32, words: &str) {
    let said =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.code() == Some(code) && said.contains(words), "{:?}: {said}", output.status);
}

/// Creates a token that is governed by `policy`. The server must require tokens for reads.
async fn policy_token(vault: &Vault, policy: &str) -> String {
    vault.expect(Method::POST, "/v1/sys/policies/acl/test", json!({"policy": policy}), 204).await;
    let response =
        vault.expect(Method::POST, "/v1/auth/token/create", json!({"policies": ["test"]}), 200).await;
    response["auth"]["client_token"].as_str().unwrap().to_owned()
}

async fn value_of(vault: &Vault, name: &str) -> Value {
    expect(vault.request(Method::GET, &format!("/v1/secrets/{name}")), 200).await["value"].clone()
}

#[tokio::test]
async fn a_value_is_put_from_a_pipe_a_file_and_a_prompt() {
    let vault = Vault::start(&[]);
    expect_code(&piped(&vault, &["secret", "put", "a"], "from a pipe\n"), 0, "a is created");
    assert_eq!(value_of(&vault, "a").await, "from a pipe");
    fs::write(vault.home().join("value"), "two\nlines\n").unwrap();
    expect_code(&run(&vault, &["secret", "put", "a", "--value-file", "value"]), 0, "version 2");
    assert_eq!(value_of(&vault, "a").await, "two\nlines");
    expect_code(&piped(&vault, &["secret", "put", "a", "--value-file", "-"], "windows\r\n"), 0, "version 3");
    assert_eq!(value_of(&vault, "a").await, "windows");

    let (code, shown) = typed(&vault, &["secret", "put", "a"], &[(": ", VALUE), ("once more: ", VALUE)]);
    assert_eq!((code, shown.contains(VALUE)), (Some(0), false), "{shown}");
    assert_eq!(value_of(&vault, "a").await, VALUE);
    let (code, shown) = typed(&vault, &["secret", "put", "a"], &[(": ", "one"), ("once more: ", "another")]);
    assert!(code == Some(1) && shown.contains("not the same"), "{shown}");
    assert_eq!(value_of(&vault, "a").await, VALUE);
}

#[tokio::test]
async fn on_a_terminal_a_value_is_shown_only_when_it_is_asked_for() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a"], VALUE);
    let (code, shown) = typed(&vault, &["secret", "get", "a"], &[]);
    assert!(
        code == Some(0) && shown.contains("(hidden; --reveal shows it)") && !shown.contains(VALUE),
        "{shown}"
    );
    let (code, shown) = typed(&vault, &["secret", "get", "a", "--json"], &[]);
    assert!(code == Some(1) && !shown.contains(VALUE), "{shown}");
    for words in [["secret", "get", "a", "--reveal"].as_slice(), &["secret", "get", "a", "--field", "value"]]
    {
        let (code, shown) = typed(&vault, words, &[]);
        assert!(code == Some(0) && shown.contains(VALUE), "{shown}");
    }
    // Piped output has no trailing newline, which would become part of the value.
    for words in [["secret", "get", "a"].as_slice(), &["secret", "get", "a", "--field", "value"]] {
        assert_eq!(String::from_utf8(run(&vault, words).stdout).unwrap(), VALUE);
    }
    let output = run(&vault, &["secret", "get", "a", "--json"]);
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["value"], VALUE);
}

#[tokio::test]
async fn what_can_not_be_taken_back_is_asked_about() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a"], VALUE);
    expect_code(&run(&vault, &["secret", "delete", "a"]), 1, "nobody to ask");
    let (code, shown) = typed(&vault, &["secret", "delete", "a"], &[("to go on: ", "no")]);
    assert!(code == Some(1) && shown.contains("nothing was changed"), "{shown}");
    assert_eq!(value_of(&vault, "a").await, VALUE);
    let (code, _) = typed(&vault, &["secret", "delete", "a"], &[("to go on: ", "a")]);
    assert_eq!(code, Some(0));
    expect(vault.request(Method::GET, "/v1/secrets/a"), 404).await;

    let allows = ["role", "create", "shop", "--allow", "read:shop/*"];
    expect_code(&run(&vault, &allows), 0, "created");
    expect_code(&run(&vault, &["role", "set", "shop"]), 2, "--allow");
    expect_code(&run(&vault, &["role", "show", "shop"]), 0, "read:shop/*");
    // Regression test: this path traversal used to delete the role.
    expect_code(&run(&vault, &["secret", "delete", "../roles/shop", "--yes"]), 1, "name must not contain");
    expect_code(&run(&vault, &["role", "show", "shop"]), 0, "read:shop/*");
    expect_code(&run(&vault, &["role", "set", "shop", "--nothing"]), 0, "changed");
    expect_code(&run(&vault, &["token", "create", "t", "--role", "shop"]), 0, "hvt_");
    expect_code(&run(&vault, &["token", "revoke", "t"]), 1, "nobody to ask");
    expect_code(&run(&vault, &["token", "revoke", "t", "--yes"]), 0, "revoked");
}

/// Minimal systems have no CA certificates, and plain HTTP must work without them.
#[test]
fn a_system_without_authorities_reaches_a_vault_without_tls() {
    let vault = Vault::start(&[]);
    let (name, folder) = NO_AUTHORITIES;
    let output = command(&vault, &["status"]).env(name, folder).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let with_tls = format!("https://{}", vault.address());
    let output = command(&vault, &["status"]).env(name, folder).env("VAULT_ADDR", with_tls).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("No CA certificates"), "{said}");
}

#[tokio::test]
async fn whoever_revokes_the_last_admin_token_is_told_how_to_have_one_again() {
    let vault = Vault::start(&[]);
    let (revoke, warning) =
        (["token", "revoke", "bootstrap-admin"], "no admin token is left after bootstrap-admin");
    let (code, shown) = typed(&vault, &revoke, &[("to go on: ", "no")]);
    assert!(code == Some(1) && shown.contains(warning) && shown.contains("VAULT_BOOTSTRAP_TOKEN"), "{shown}");
    expect_code(&run(&vault, &["token", "create", "other", "--role", "admin"]), 0, "hvt_");
    let (code, shown) = typed(&vault, &revoke, &[("to go on: ", "no")]);
    assert!(code == Some(1) && !shown.contains(warning), "{shown}");
}

#[tokio::test]
async fn a_token_is_kept_by_a_login_that_the_vault_takes_and_forgotten() {
    let vault = Vault::start(&[]);
    let without = |words: &[&str]| {
        let mut command = command(&vault, words);
        command.env_remove("VAULT_TOKEN");
        command
    };
    expect_code(&without(&["secret", "list"]).output().unwrap(), 4, "hyperion-vault login");
    expect_code(&piped(&vault, &["login"], "hvt_wrong\n"), 4, "authentication required");
    let (code, shown) = typed(&vault, &["login"], &[(": ", ADMIN)]);
    assert_eq!((code, shown.contains(ADMIN)), (Some(0), false), "{shown}");
    let kept = vault.home().join("config/hyperion-vault/token");
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(&kept).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    expect_code(&without(&["secret", "list"]).output().unwrap(), 0, "NAME");
    // Without `VAULT_ADDR`, the saved address is used instead of the default.
    let mut no_address = without(&["secret", "list"]);
    expect_code(&no_address.env_remove("VAULT_ADDR").output().unwrap(), 0, "NAME");
    expect_code(&run(&vault, &["login", "--forget"]), 0, "forgotten");
    expect_code(&without(&["secret", "list"]).output().unwrap(), 4, "");
}

#[tokio::test]
async fn exit_codes_tell_a_script_why() {
    let mut vault = Vault::start(&[]);
    expect_code(&run(&vault, &["secret", "get", "no/such"]), 3, "no such secret");
    expect_code(&run(&vault, &["secret", "put", "a", "--grace", "soon"]), 2, "must be a time");
    expect_code(&run(&vault, &["role", "create", "r", "--allow", "read"]), 2, "an action and a path");
    let mut stranger = command(&vault, &["role", "list"]);
    expect_code(&stranger.env("VAULT_TOKEN", "hvt_wrong").output().unwrap(), 4, "set VAULT_TOKEN");
    let mut gone = command(&vault, &["role", "list"]);
    vault.kill();
    let begun = Instant::now();
    expect_code(&gone.output().unwrap(), 5, "no node could be asked");
    // An unreachable address must fail quickly.
    assert!(begun.elapsed() < Duration::from_secs(6), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn json_is_what_the_api_answers() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a", "--grace", "1h"], "v");
    for (words, path) in [
        (["secret", "list", "--json"].as_slice(), "/v1/secrets"),
        (&["secret", "versions", "a", "--json"], "/v1/versions/a"),
        (&["role", "list", "--json"], "/v1/roles"),
        (&["lockout", "list", "--json"], "/v1/admin/lockouts"),
        (&["kms", "rewrap-status", "--json"], "/v1/admin/kms/rewrap/status"),
        (&["role", "create", "r", "--json"], "/v1/roles/r"),
        (&["role", "set", "r", "--allow", "read:x", "--json"], "/v1/roles/r"),
    ] {
        let said: Value = serde_json::from_slice(&run(&vault, words).stdout).unwrap();
        assert_eq!(said, vault.expect(Method::GET, path, Value::Null, 200).await, "{words:?}");
    }
    let said: Value =
        serde_json::from_slice(&piped(&vault, &["secret", "put", "b", "--json"], "v").stdout).unwrap();
    assert_eq!((&said["name"], &said["version"]), (&json!("b"), &json!(1)));
    let json = |output: Output| serde_json::from_slice::<Value>(&output.stdout).unwrap();
    let verdict = json(piped(&vault, &["secret", "verify", "b", "--json"], "v"));
    assert_eq!(verdict, json!({"valid": true, "version": 1}));
    let token = json(run(&vault, &["token", "create", "t", "--role", "r", "--json"]));
    assert!(token["token"].as_str().unwrap().starts_with("hvt_"));
    let status = json(run(&vault, &["status", "--json"]));
    assert_eq!((&status[0]["ready"], &status[0]["leader"]), (&json!(true), &json!(1)));
    run(&vault, &["secret", "put", "c", "--kind", "automatic", "--rotate-every", "1d"]);
    let rotated = json(run(&vault, &["secret", "rotate", "c", "--json"]));
    assert_eq!((&rotated["version"], rotated.get("value")), (&json!(2), None));
}

/// Man pages and completions are generated from the command definitions.
#[tokio::test]
async fn manual_pages_and_completions_know_every_command() {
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
