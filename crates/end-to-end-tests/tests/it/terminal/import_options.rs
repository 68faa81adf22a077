//! `secret import` with everyday files, and the agreement between its preview and its result.

use std::fs;
use std::io::Write;
use std::process::{Output, Stdio};

use hyperion_vault_fixtures::prerequisite;
use serde_json::{Value, json};

use super::{command, expect_code, policy_token, read_until, run, run_piped, run_with_input, shell_line};
use crate::vault::Vault;

/// Imports `input` from a pipe without a prompt. `flags` are separated by spaces.
fn import(vault: &Vault, flags: &str, input: impl AsRef<[u8]>) -> Output {
    let words: Vec<_> = ["secret", "import", "-", "--yes"].into_iter().chain(flags.split(' ')).collect();
    run_piped(vault, &words, input)
}

fn exported(vault: &Vault, name: &str) -> Value {
    serde_json::from_slice(&run(vault, &["secret", "export", name, "--format", "json"]).stdout).unwrap()
}

#[tokio::test]
async fn preview_names_the_flag_that_changes_the_result() {
    let vault = Vault::start(&[]);
    let profiles = "a: 1\n---\nspring.profiles: prod\na: 2\n";
    for (text, flag, default, with_flag) in [
        ("A=a#b\n", "--dialect node", json!({"A": "a#b"}), json!({"A": "a"})),
        ("A=a$$7\n", "--dialect compose", json!({"A": "a$$7"}), json!({"A": "a$7"})),
        ("db:\n  id: 52e8190\n", "--flatten", json!({"db": {"id": "52e8190"}}), json!({"db.id": "52e8190"})),
        (profiles, "--document 1,2", json!({"a": 1}), json!({"a": 2})),
    ] {
        expect_code(&import(&vault, "--into app", text), 0, flag);
        assert_eq!(exported(&vault, "app"), default);
        expect_code(&import(&vault, &format!("--into app {flag}"), text), 0, "imported");
        assert_eq!(exported(&vault, "app"), with_flag);
    }
    let only_profiles = "spring.profiles: a\n---\nspring.profiles: b\n";
    expect_code(&import(&vault, "--into app", only_profiles), 1, "--document");
    let encrypted = "A=ENC[AES256_GCM,data:aGk=,type:str]\n";
    expect_code(&import(&vault, "--into app", encrypted), 1, "--allow-encrypted");
    expect_code(&import(&vault, "--into app --allow-encrypted", encrypted), 0, "imported");
}

#[tokio::test]
async fn keep_case_preserves_variable_names() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let text = "TF_VAR_zone=eu\nPORT=1\n";
    expect_code(&import(&vault, "--into tf --each", text), 0, "TF_VAR_ZONE unless you pass --keep-case");
    assert_eq!(run(&vault, &["secret", "export", "tf"]).stdout, b"PORT=1\nTF_VAR_ZONE=eu\n");
    run(&vault, &["secret", "set", "tf/TF_VAR_zone", "--metadata", "owner=ops"]);
    expect_code(&import(&vault, "--into tf --each --keep-case", text), 0, "imported 1 secret");
    expect_code(&import(&vault, "--into tf --each --keep-case", text), 0, "already up to date");
    expect_code(&import(&vault, "--into tf --each --keep-case", "http_proxy=p"), 0, "imported 1 secret");
    let metadata =
        vault.expect(reqwest::Method::GET, "/v1/secret/metadata/tf/TF_VAR_zone", Value::Null, 200).await;
    assert_eq!(metadata["data"]["custom_metadata"], json!({"owner": "ops", "variable_case": "keep"}));

    let policy = r#"
        path "secret/data/tf/*" { capabilities = ["read"] }
        path "secret/metadata/tf/*" { capabilities = ["list"] }"#;
    let mut child = command(&vault, &["run", "--all", "tf/", "--", "printenv", "TF_VAR_zone", "http_proxy"]);
    expect_code(
        &child.env("VAULT_TOKEN", policy_token(&vault, policy).await).output().unwrap(),
        0,
        "eu\np\n",
    );
    expect_code(&import(&vault, "--into tf", text), 0, "tf names both a secret and a folder");
}

#[tokio::test]
async fn exports_come_back_with_their_keys() {
    let vault = Vault::start(&[]);
    let doppler = json!({"DB": "x", "DOPPLER_PROJECT": "shop", "DOPPLER_CONFIG": "stg"}).to_string();
    expect_code(&import(&vault, "--from doppler --into staging", &doppler), 0, "imported");
    assert_eq!(exported(&vault, "staging"), json!({"DB": "x"}));
    expect_code(&import(&vault, "--from doppler --into team/", &doppler), 0, "team/shop/stg");
    expect_code(&import(&vault, "--from doppler --into team", &doppler), 0, "already up to date");

    run_piped(&vault, &["secret", "put", "a/store", "--binary"], [0, 0xff]);
    run_piped(&vault, &["secret", "put", "a/password"], "p");
    let manifest =
        |name| run(&vault, &["secret", "export", name, "--format", "k8s-secret", "--as", "x"]).stdout;
    expect_code(&import(&vault, "--into b", manifest("a")), 0, "imported 2 secrets");
    assert_eq!(manifest("b"), manifest("a"));

    expect_code(&import(&vault, "--into tls", r#"{"tls.crt": "c", "tls.key": "k"}"#), 0, "imported");
    let export = |options: &[&str]| run(&vault, &[&["secret", "export", "tls"], options].concat());
    expect_code(&export(&["--format", "k8s-secret"]), 0, "type: kubernetes.io/tls");
    expect_code(&export(&["--format", "k8s-secret", "--type", "Opaque"]), 0, "type: Opaque");
    expect_code(&export(&["--type", "Opaque"]), 1, "needs --format k8s-secret");
}

#[tokio::test]
async fn merge_keeps_other_keys_without_list_capability() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let policy = r#"path "secret/data/app" { capabilities = ["create", "read", "update"] }"#;
    let token = policy_token(&vault, policy).await;
    for (text, expected) in [
        (r#"{"A": 1, "B": {"x": 1}, "C": "3"}"#, "imported"),
        (r#"{"B": {"y": null}, "D": null}"#, "imported"),
        // Only the type differs.
        (r#"{"C": 3}"#, "imported"),
        (r#"{"A": 1}"#, "already up to date"),
    ] {
        let mut cli = command(&vault, &["secret", "import", "-", "--into", "app", "--merge", "--yes"]);
        expect_code(&run_with_input(cli.env("VAULT_TOKEN", &token), text.as_bytes()), 0, expected);
    }
    assert_eq!(exported(&vault, "app"), json!({"A": 1, "B": {"y": null}, "C": 3, "D": null}));
}

#[tokio::test]
async fn invalid_values_fail_before_any_write() {
    let vault = Vault::start(&[]);
    let (large, control) = ("x".repeat((1 << 20) + 1), "\u{1}".repeat(400_000));
    for (flags, text, expected) in [
        ("--into a --each", format!("A=1\nB={large}\n"), "a/B would have 1048577 bytes"),
        ("--into a --dry-run", format!("B={large}\n"), "the limit is 1048576"),
        ("--into a --each", format!("A=1\nB='{control}'\n"), "too many control characters"),
        ("--into a --dry-run", r#"{"A": 1e999}"#.to_owned(), "invalid number"),
    ] {
        expect_code(&import(&vault, flags, text), 1, expected);
    }
    assert_eq!(run(&vault, &["secret", "list", "--json"]).stdout, b"[]\n");
}

#[tokio::test]
async fn change_during_prompt_stops_the_whole_import() {
    let vault = Vault::start(&[]);
    fs::write(vault.home().join(".env"), "A=new\nB=new\n").unwrap();
    for (name, flags, change) in
        [("map", &[][..], &["map", "--field", "B"][..]), ("each", &["--each"], &["each/B"])]
    {
        expect_code(&import(&vault, &[&["--into", name], flags].concat().join(" "), "A=old"), 0, "imported");
        let line = shell_line(&[&["secret", "import", ".env", "--into", name], flags].concat());
        let mut script = prerequisite::command("script");
        script.args(["--quiet", "--return", "--flush", "--command", &line, "/dev/null"]).env_clear();
        script.envs(command(&vault, &[]).get_envs().map(|(name, value)| (name, value.unwrap())));
        let mut child =
            script.current_dir(vault.home()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        read_until(child.stdout.as_mut().unwrap(), "Type 'yes'", &mut Vec::new());
        run_piped(&vault, &[&["secret", "put"], change].concat(), "added");
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(b"yes\n").unwrap();
        expect_code(&child.wait_with_output().unwrap(), 1, "changed after the preview");
        assert_eq!(exported(&vault, name), json!({"A": "old", "B": "added"}));
    }
}
