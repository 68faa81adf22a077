//! The `run` command: secret injection, signal forwarding, exit codes and rotation handling.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use hyperion_vault_fixtures::prerequisite::skip;
use hyperion_vault_fixtures::signal;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{VALUE, command, expect_code, run, run_in_pty, run_piped, shell_in_pty, shell_line};
use crate::vault::{ADMIN, Vault};

/// Waits until the file contains the given text.
pub(super) async fn wait_for_text(path: &Path, words: &str) -> String {
    for _ in 0..400 {
        let printed = fs::read_to_string(path).unwrap_or_default();
        if printed.contains(words) {
            return printed;
        }
        sleep(Duration::from_millis(25)).await;
    }
    panic!("timed out waiting for {words:?}: {:?}", fs::read_to_string(path));
}

/// Starts a shell script under `run`, with stdout redirected to the file `out`.
pub(super) fn start(vault: &Vault, options: &[&str], script: &str) -> Child {
    let words = [&["run", "--env", "KEY=a"], options, &["--", "sh", "-c", script]].concat();
    let out = fs::File::create(vault.home().join("out")).unwrap();
    command(vault, &words).stdout(out).stderr(Stdio::null()).spawn().unwrap()
}

pub(super) fn signal(child: &Child, name: &str) {
    signal::send(child.id(), name);
}

#[tokio::test]
async fn passes_secrets_only_in_environment() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    run_piped(&vault, &["secret", "put", "db", "--username", "app"], "of the app");
    let script = r#"echo "$KEY|$USERNAME|$PASSWORD|$VAULT_TOKEN|$OTHER"; tr '\0' ' ' < /proc/$PPID/cmdline; tr '\0' ' ' < /proc/$$/cmdline"#;
    let words = [
        "run",
        "--env",
        "KEY=a",
        "--env",
        "USERNAME=db#username",
        "--env",
        "PASSWORD=db",
        "--",
        "sh",
        "-c",
        script,
    ];
    let output = command(&vault, &words).env("OTHER", "inherited").output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let (first, lines) = printed.split_once('\n').unwrap();
    assert_eq!(first, format!("{VALUE}|app|of the app||inherited"));
    assert!(!lines.contains(VALUE) && !lines.contains("of the app") && !lines.contains(ADMIN), "{lines}");
    expect_code(&run(&vault, &["run", "--env", "KEY=no/such", "--", "true"]), 3, "no such secret");
    expect_code(&run(&vault, &["run", "--env", "KEY=a#username", "--", "true"]), 1, "no such field");
    expect_code(&run(&vault, &["run", "--env", "1=a", "--", "true"]), 2, "letters, digits");
    expect_code(&run(&vault, &["run", "--env", "KEY=a", "--", "/no/program"]), 127, "/no/program");
    expect_code(&run(&vault, &["run", "--env", "KEY=a", "--", "/etc/passwd"]), 126, "/etc/passwd");
}

#[tokio::test]
async fn propagates_exit_status_and_signals() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let out = vault.home().join("out");
    assert_eq!(start(&vault, &[], "exit 42").wait().unwrap().code(), Some(42));
    assert_eq!(start(&vault, &[], "kill -9 $$").wait().unwrap().code(), Some(137));
    for (name, code) in [("TERM", 15), ("USR1", 10), ("HUP", 1)] {
        let mut child = start(
            &vault,
            &[],
            &format!("trap 'echo got {name}; exit {code}' {name}; echo begun; while :; do sleep 0.05; done"),
        );
        wait_for_text(&out, "begun").await;
        signal(&child, name);
        assert_eq!(child.wait().unwrap().code(), Some(code), "{name}");
        assert!(fs::read_to_string(&out).unwrap().contains(&format!("got {name}")));
    }
}

/// Unless forwarded, these signals would terminate or stop `run` itself, or be lost.
#[tokio::test]
async fn forwards_uncommon_signals() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let names = ["WINCH", "ALRM", "IO", "TTIN", "TTOU", "CONT", "RTMIN", "RTMIN+3"];
    let traps: String = names.iter().map(|name| format!("trap 'echo \"got {name}.\"' {name}; ")).collect();
    let words = ["run", "--env", "KEY=a", "--", "bash", "-c"];
    let script = format!("{traps}trap 'exit 0' TERM; echo begun; while :; do sleep 0.02; done");
    let out = vault.home().join("out");
    let mut run = command(&vault, &[&words[..], &[&script]].concat());
    let mut child = run.stdout(fs::File::create(&out).unwrap()).spawn().unwrap();
    wait_for_text(&out, "begun").await;
    for name in names {
        signal(&child, name);
        wait_for_text(&out, &format!("got {name}.")).await;
    }
    signal(&child, "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

/// `run` must die from SIGINT. If it exits with 130 instead, the shell continues with the next command.
#[tokio::test]
async fn ctrl_c_stops_calling_script() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let run = shell_line(&["run", "--env", "KEY=a", "--", "sh", "-c", "echo migrating; exec sleep 20"]);
    // On a terminal, only the child receives Ctrl-C. In a pipeline, the script and `run` receive it.
    for (name, line) in [("plain", run.clone()), ("piped", format!("{run} | cat"))] {
        fs::write(vault.home().join(name), format!("{line}\necho DEPLOYING\n")).unwrap();
        let (_, transcript) =
            shell_in_pty(&vault, &format!("bash {name}; echo \"the script: $?\""), &[("migrating", "\u{3}")]);
        assert!(!transcript.contains("DEPLOYING"), "{name}: {transcript}");
    }
}

#[tokio::test]
async fn reacts_to_rotation_and_survives_outage() {
    let mut vault = Vault::start(&[]);
    let made = json!({"name": "a", "kind": "automatic", "rotation_interval_secs": 86_400});
    let first = vault.expect(Method::POST, "/v1/secrets", made, 201).await;
    let out = vault.home().join("out");
    let script = "trap 'echo told' HUP; echo \"begun with $KEY\"; while :; do sleep 0.05; done";
    let options = ["--on-rotate", "restart", "--poll", "1s", "--stop-timeout", "2s"];
    let mut child = start(&vault, &options, script);
    wait_for_text(&out, &format!("begun with {}", first["value"].as_str().unwrap())).await;
    let second = vault.expect(Method::POST, "/v1/secrets/a/rotate", Value::Null, 200).await;
    wait_for_text(&out, &format!("begun with {}", second["value"].as_str().unwrap())).await;
    vault.kill();
    sleep(Duration::from_secs(3)).await;
    assert!(child.try_wait().unwrap().is_none(), "the child must survive a server outage");
    assert_eq!(fs::read_to_string(&out).unwrap().matches("begun").count(), 2);
    signal(&child, "TERM");
    child.wait().unwrap();

    vault.resume();
    let mut child = start(&vault, &["--on-rotate", "signal:HUP", "--poll", "1s"], script);
    wait_for_text(&out, "begun").await;
    vault.expect(Method::POST, "/v1/secrets/a/rotate", Value::Null, 200).await;
    let printed = wait_for_text(&out, "told").await;
    assert_eq!(printed.matches("begun").count(), 1);
    signal(&child, "TERM");
    child.wait().unwrap();
}

/// Signaling only the direct child would leave its descendants running next to the new process.
#[tokio::test]
async fn restart_terminates_descendants() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let script = r#"sh -c 'echo "service $$ has $KEY"; while :; do sleep 0.05; done' | cat"#;
    let mut child = start(&vault, &["--on-rotate", "restart", "--poll", "1s"], script);
    let out = vault.home().join("out");
    let printed = wait_for_text(&out, VALUE).await;
    let first = printed.split(' ').nth(1).unwrap();
    run_piped(&vault, &["secret", "put", "a"], "the second value");
    wait_for_text(&out, "has the second value").await;
    assert!(!Path::new("/proc").join(first).exists(), "{printed}");
    signal(&child, "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(143));
}

/// SIGINT must arrive only once, because a second one could abort the child's graceful shutdown.
#[tokio::test]
async fn hands_terminal_to_child_and_back() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let words = |script| ["run", "--env", "KEY=a", "--", "sh", "-c", script];
    let counts = "trap \"echo interrupted\" INT; echo ready; for i in $(seq 50); do sleep 0.05; done; exit 3";
    let (code, transcript) = run_in_pty(&vault, &words(counts), &[("ready", "\u{3}")]);
    assert_eq!((code, transcript.matches("interrupted").count()), (Some(3), 1), "{transcript}");

    let line = format!(
        "{}; read last; echo \"the shell has $last\"",
        shell_line(&words("echo ready; read key; echo \"has $key\""))
    );
    let (code, transcript) = shell_in_pty(&vault, &line, &[("ready", "one"), ("has one", "two")]);
    assert!(
        code == Some(0) && transcript.contains("has one") && transcript.contains("the shell has two"),
        "{transcript}"
    );
}

/// Installing a handler in `run` would reset an ignored signal to its default action in the child.
#[tokio::test]
async fn child_inherits_ignored_signals() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let line = format!(
        "trap '' HUP; {}",
        shell_line(&["run", "--env", "KEY=a", "--", "grep", "SigIgn", "/proc/self/status"])
    );
    let mut shell = std::process::Command::new("sh");
    let environment = command(&vault, &[]);
    let environment = environment.get_envs().map(|(name, value)| (name, value.unwrap()));
    let output = shell.args(["-c", &line]).env_clear().envs(environment).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let ignored = u64::from_str_radix(printed.trim().rsplit('\t').next().unwrap(), 16).unwrap();
    assert_eq!(ignored & 1, 1, "{printed}");
}

/// A recreated secret starts at version 1 again, so comparing version numbers is not enough.
#[tokio::test]
async fn detects_recreated_secret() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let script = "trap 'exit 0' TERM; echo \"has $KEY\"; while :; do sleep 0.05; done";
    let child = start(&vault, &["--on-rotate", "restart", "--poll", "1s"], script);
    let out = vault.home().join("out");
    wait_for_text(&out, &format!("has {VALUE}")).await;
    vault.expect(Method::DELETE, "/v1/secrets/a", Value::Null, 204).await;
    run_piped(&vault, &["secret", "put", "a"], "recreated");
    wait_for_text(&out, "has recreated").await;
    signal(&child, "TERM");
    let mut child = child;
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

/// A stalled poll must not delay signal forwarding or exit.
#[tokio::test]
async fn hung_server_does_not_delay_exit() {
    let mut vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let out = vault.home().join("out");
    for (script, ends) in [
        ("trap 'exit 7' TERM; echo begun; while :; do sleep 0.05; done", false),
        ("echo begun; sleep 3; exit 7", true),
    ] {
        let mut child = start(&vault, &["--on-rotate", "restart", "--poll", "1s"], script);
        wait_for_text(&out, "begun").await;
        vault.signal("STOP");
        // Wait for a poll to start.
        sleep(Duration::from_millis(1_500)).await;
        if !ends {
            signal(&child, "TERM");
        }
        let started = tokio::time::Instant::now();
        assert_eq!(child.wait().unwrap().code(), Some(7));
        assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
        vault.signal("CONT");
    }
    vault.kill();
}

/// Starts `run` as PID 1 of a new namespace, as in a container. Returns the `unshare` process and the host PID of
/// `run`, or `None` if namespaces are not permitted.
async fn start_as_process_1(vault: &Vault, script: &str) -> Option<(Child, String)> {
    let mut container = std::process::Command::new("unshare");
    container.args(["--pid", "--mount-proc", "--fork", "--kill-child"]);
    if !container.arg("true").output().is_ok_and(|output| output.status.success()) {
        skip("permission to create PID namespaces");
        return None;
    }
    let run = command(vault, &["run", "--env", "KEY=a", "--", "sh", "-c", script]);
    let mut container = std::process::Command::new("unshare");
    container.args(["--pid", "--mount-proc", "--fork", "--kill-child"]).arg(run.get_program());
    container.args(run.get_args()).env_clear();
    container.envs(run.get_envs().map(|(name, value)| (name, value.unwrap())));
    let out = fs::File::create(vault.home().join("out")).unwrap();
    let outside = container.stdin(Stdio::null()).stdout(out).spawn().unwrap();
    let children = format!("/proc/{0}/task/{0}/children", outside.id());
    let run = wait_for_text(Path::new(&children), " ").await;
    wait_for_text(&Path::new("/proc").join(run.trim()).join("comm"), "hyperion-vault").await;
    Some((outside, run.trim().to_owned()))
}

/// PID 1 only receives signals that it handles, so `run` must install its handlers before it fetches secrets.
#[tokio::test]
async fn pid_1_handles_sigterm_before_spawn() {
    let mut vault = Vault::start(&[]);
    vault.signal("STOP");
    if let Some((mut outside, run)) = start_as_process_1(&vault, "true").await {
        // Wait for the SIGTERM (15) handler to be installed.
        let listens = async || {
            let status = fs::read_to_string(format!("/proc/{run}/status")).unwrap();
            let caught =
                status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap().trim().to_owned();
            u64::from_str_radix(&caught, 16).unwrap() >> 14 & 1 == 1
        };
        while !listens().await {
            sleep(Duration::from_millis(5)).await;
        }
        signal::send(run.parse().unwrap(), "TERM");
        assert_eq!(outside.wait().unwrap().code(), Some(143));
    }
    vault.kill();
}

/// Unreaped orphans would fill the process table.
#[tokio::test]
async fn pid_1_reaps_orphans() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], VALUE);
    let script = "for i in 1 2 3; do (sleep 0.1 &); done; sleep 0.5
        while cat /proc/[0-9]*/status | grep -q '^State:.*zombie'; do sleep 0.05; done; echo buried";
    if let Some((mut outside, _)) = start_as_process_1(&vault, script).await {
        wait_for_text(&vault.home().join("out"), "buried").await;
        assert!(outside.wait().unwrap().success());
    }
}
