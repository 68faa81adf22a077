//! `run --cache`.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use hyperion_vault_fixtures::wait;
use serde_json::json;
use tokio::time::Instant;

use super::layers::{cli, cli_as, create, stdout};
use super::running::Running;
use super::{command, expect_code, run_piped, run_with_input};
use crate::callers::{revoke_token, token_with_permissions};
use crate::vault::{ADMIN, Vault};

const CACHE: &str = "--cache-dir cache --cache 1h";

fn entries(vault: &Vault) -> Vec<Vec<u8>> {
    let files = fs::read_dir(vault.home().join("cache")).unwrap();
    files.filter_map(|file| fs::read(file.unwrap().path()).ok()).collect()
}

/// Takes 10 s, for which `run` waits for a server if it has no usable entry.
#[tokio::test]
async fn starts_during_an_outage_and_catches_up() {
    let mut vault = Vault::start(&[]);
    create(&vault, "a", json!("walnut")).await;
    stdout(cli(&vault, &format!("run {CACHE} --env A=a --file B=a -- true")));
    assert!(!String::from_utf8_lossy(&entries(&vault)[0]).contains("walnut"));
    stdout(run_piped(&vault, &["secret", "put", "a"], "hazel"));
    let (address, other) =
        (vault.address().to_owned(), token_with_permissions(&vault, "app", &[("read", "a")]).await);
    let unusable = [
        (ADMIN, "--cache 1s --env A=a --file B=a", "older than 1s"),
        (ADMIN, "--cache 1h --env A=a", "no entry"),
        (other.as_str(), "--cache 1h --env A=a --file B=a", "no entry"),
    ];
    let attempts = unusable.map(|(token, options, reason)| {
        let mut run = command(&vault, &["run", "--cache-dir", "cache"]);
        run.args(options.split(' ')).args(["--", "true"]).env("VAULT_TOKEN", token);
        run.stderr(Stdio::piped());
        (run, reason)
    });
    let mut run = command(&vault, &["run"]);
    vault.kill();

    let options = format!("{CACHE} --env A=a --file B=a --on-rotate restart --poll 1s --settle 0");
    let program = Running::spawn(&mut run, &options, "$A $(cat $B)").await;
    program.wait_for("starting with values that were cached").await;
    for (run, reason) in attempts.map(|(mut run, reason)| (run.spawn().unwrap(), reason)) {
        expect_code(&run.wait_with_output().unwrap(), 5, reason);
    }
    vault.set("VAULT_API_LISTEN", &address);
    vault.resume();
    assert_eq!(program.states(2).await, ["walnut walnut", "hazel hazel"]);
}

#[tokio::test]
async fn project_caches_chosen_environments_with_and_without_overrides() {
    let mut vault = Vault::start(&[]);
    create(&vault, "wiki/dev", json!({"A": "shared"})).await;
    create(&vault, "wiki/prod", json!({"A": "live"})).await;
    let project = "project = 'wiki'\nenvironment = 'dev'\n[cache]\ndev = '1h'";
    fs::write(vault.home().join(".hyperion-vault.toml"), project).unwrap();
    stdout(run_piped(&vault, &["env", "set", "A", "--personal"], "own"));
    let run = |options: &[&str]| {
        let mut run = command(&vault, &["run"]);
        run.args(options).args(["--", "printenv", "A"]);
        run.env("XDG_CACHE_HOME", vault.home().join("cache"));
        run
    };
    assert_eq!(stdout(run(&["-e", "prod"]).output().unwrap()), "live\n");
    assert_eq!(stdout(run(&["--no-cache"]).output().unwrap()), "own\n");
    assert!(!vault.home().join("cache").exists());
    expect_code(&run(&["-e", "prod", "--cache-dir", "a"]).output().unwrap(), 2, "need --cache");
    let unusable = run(&[]).env("XDG_CACHE_HOME", vault.log_path()).output().unwrap();
    expect_code(&unusable, 0, "not using the project's cache");

    let mut runs = [(run(&[]), "own\n"), (run(&["--no-personal"]), "shared\n")];
    for (run, value) in &mut runs {
        assert_eq!(stdout(run.output().unwrap()), *value);
    }
    vault.kill();
    for (run, value) in runs.map(|(mut run, value)| (run.stdout(Stdio::piped()).spawn().unwrap(), value)) {
        assert_eq!(stdout(run.wait_with_output().unwrap()), value);
    }
}

#[tokio::test]
async fn refusal_erases_entries() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let token = token_with_permissions(&vault, "app", &[("read", "*")]).await;
    let start = |name: &str| cli_as(&vault, &token, &format!("run {CACHE} --env A={name} -- true"));
    for name in ["a", "b", "c", "d"] {
        create(&vault, name, json!("value")).await;
        stdout(start(name));
    }
    stdout(cli(&vault, "secret delete a --yes"));
    assert_eq!((start("a").status.code(), entries(&vault).len()), (Some(3), 3));
    stdout(cli(&vault, "role set app --allow read:c"));
    assert_eq!((start("b").status.code(), entries(&vault).len()), (Some(4), 2));
    let _program =
        Running::start(&vault, &token, &format!("{CACHE} --env A=c --no-watch --poll 1s"), "$A").await;
    revoke_token(&vault, "app").await;
    wait::until("the cache is empty", async || entries(&vault).is_empty().then_some(())).await;
}

#[tokio::test]
async fn needs_a_separate_key_and_holds_no_leases() {
    let mut vault = Vault::start(&[]);
    create(&vault, "a", json!("value")).await;
    let tokenless = |options: &str| {
        let line = format!("run {CACHE} --env A=a {options} -- printenv A");
        let mut run = command(&vault, &line.split_whitespace().collect::<Vec<_>>());
        run.env_remove("VAULT_TOKEN");
        run
    };
    for (file, bytes) in [("short", 31), ("cache/key", 32), ("key", 32)] {
        fs::create_dir_all(vault.home().join("cache")).unwrap();
        fs::write(vault.home().join(file), "k".repeat(bytes)).unwrap();
    }
    for (options, code, text) in [
        ("", 2, "pass --cache-key-file"),
        ("--lease DB=database/creds/app", 2, "never cached"),
        ("--cache-key-file short", 1, "at least 32"),
        ("--cache-key-file cache/key", 1, "must not be in"),
        ("--cache-key-file key", 0, "value"),
    ] {
        expect_code(&tokenless(options).output().unwrap(), code, text);
    }
    // Missing credentials are no refusal, so the entry stays.
    let output = tokenless("--cache-key-file key").env("VAULT_JWT_FILE", "missing").output().unwrap();
    expect_code(&output, 1, "failed to read login credentials");
    let mut offline = tokenless("--cache-key-file key");
    vault.kill();
    assert_eq!(stdout(offline.output().unwrap()), "value\n");
}

/// Regression: a new override or a full path in `--in` made the cache useless, and a silent server cost 10 s.
#[test]
fn applies_current_overrides_while_the_server_hangs() {
    let vault = Vault::start(&[]);
    stdout(cli(&vault, "mount create team/kv"));
    for (map, variables) in [("base", "URL='${WHO}@${/team/kv/shop/dev#WHO}'"), ("dev", "WHO=team")] {
        let map = format!("/team/kv/shop/{map}");
        stdout(run_piped(&vault, &["secret", "import", "-", "--into", &map, "--yes"], variables));
    }
    stdout(cli(&vault, "project create /team/kv/shop"));
    stdout(cli(&vault, "project layer /team/kv/shop -e dev --add base --yes"));
    stdout(cli(&vault, "project edit /team/kv/shop --expand true"));
    let line = |option: &str| format!("run {CACHE} --in /team/kv/shop -e dev{option} -- printenv URL");
    assert_eq!(stdout(cli(&vault, &line(""))), "team@team\n");
    let set = ["env", "set", "WHO", "--personal", "--in", "/team/kv/shop", "-e", "dev"];
    stdout(run_piped(&vault, &set, "mine"));

    vault.signal("STOP");
    let started = Instant::now();
    let runs = ["", " --no-personal"].map(|option| {
        let mut run = command(&vault, &Vec::from_iter(line(option).split_whitespace()));
        run.stdout(Stdio::piped()).spawn().unwrap()
    });
    let outputs = runs.map(|run| run.wait_with_output().unwrap());
    let waited = started.elapsed();
    vault.signal("CONT");
    assert_eq!(outputs.map(stdout), ["mine@team\n", "team@team\n"]);
    assert!(waited < Duration::from_secs(8), "{waited:?}");
}

/// Regression: a user's first override was ignored if they set it during the outage.
#[test]
fn applies_an_override_that_was_set_offline() {
    let mut vault = Vault::start(&[]);
    stdout(run_piped(&vault, &["secret", "import", "-", "--into", "shop/dev", "--yes"], "WHO=team"));
    stdout(cli(&vault, "project create shop"));
    let start = format!("run {CACHE} --in shop -e dev -- printenv WHO");
    assert_eq!(stdout(cli(&vault, &start)), "team\n");
    let commands = [start.as_str(), "env unset WHO --personal --in shop -e dev", start.as_str()];
    let commands = commands.map(|line| command(&vault, &Vec::from_iter(line.split(' '))));
    let mut set = command(&vault, &["env", "set", "WHO", "--personal", "--in", "shop", "-e", "dev"]);
    vault.kill();
    stdout(run_with_input(&mut set, b"mine"));
    let [with, _, without] = commands.map(|mut command| stdout(command.output().unwrap()));
    assert_eq!([with, without], ["mine\n", "team\n"]);
}
