//! Other answers for a node that is set up, or whose setup is unfinished.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::wait::until;

use super::machine::{Machine, outcome};
use super::{expect_healthy_without_tokens, log_in};

/// Passes the checks, but no server starts with it.
const FATAL: &str = "--set=VAULT_TLS_CLIENT_CA=/dev/null";

fn settings(machine: &Machine) -> String {
    fs::read_to_string(machine.file("vault.env")).unwrap()
}

/// Kills a change during its trial. It also sets `VAULT_TLS_CLIENT_CA` to `clients.pem`, which is then missing.
fn interrupt(machine: &Machine, options: &str) {
    // The server waits for a writer of this pipe, so the kill comes during the trial.
    let pipe = machine.home.path().join("clients.pem");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let options = format!("{options} --set=VAULT_TLS_CLIENT_CA={}", pipe.display());
    let mut child = machine.change(&options).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("] Start the server")));
    let writer = fs::File::create(&pipe).unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    fs::remove_file(&pipe).unwrap();
    drop(writer);
}

#[tokio::test]
async fn changes_a_running_node_and_undoes_it() {
    let machine = Machine::new();
    machine.write("vault.env", "# ours\nOUR_PIN='1234-5678'\n");
    let printed = outcome(&mut machine.init(""), 0, "");
    let first = settings(&machine);
    assert!(!first.contains("VAULT_AUDIT_ARCHIVE"), "beside local backups, it would fill the data disk");
    let server = machine.start(&printed, "ca.crt").await;
    let ada = log_in(&printed, &server.accept("ada", &printed).await);
    outcome(&mut ada.cli("secret get absent"), 3, "");
    let plan = outcome(&mut machine.change("--allow=10.0.0.0/8 --unset=OUR_PIN --dry-run"), 0, "");
    assert!(
        plan.contains("- VAULT_ALLOWED_IPS=0.0.0.0/0,::/0\n       + VAULT_ALLOWED_IPS=10.0.0.0/8\n"),
        "{plan}"
    );
    assert!(plan.contains("- OUR_PIN") && !plan.contains("1234-5678"), "{plan}");
    assert!(plan.contains("What OUR_PIN held stays in") && plan.contains("vault.env.previous"), "{plan}");
    let port = free_port();
    let listener = format!("+ VAULT_API_LISTEN=127.0.0.1:{port}");
    outcome(&mut machine.change(&format!("--listen={port} --dry-run")), 0, &listener);
    for (option, text) in [
        ("--master-key=aws", "kms rewrap"),
        ("--kms-secret-file=pin", "does not apply to this kind of master key"),
        ("--set=VAULT_KMS_MODE=aws", "kms rewrap"),
        ("--node-address=127.0.0.1:1", "cluster add"),
        ("--name=vault.example", "--new-ca"),
        ("--backup-to=/dev/null/backups", "not a directory"),
        ("--unset=VAULT_READ_AUTH", "must have a value"),
        ("--unset=VAULT_BACKUP_DIRR", "is not a setting"),
    ] {
        outcome(&mut machine.change(&format!("--allow=10.0.0.0/8 {option}")), 1, text);
    }
    assert_eq!(settings(&machine), first);

    let options = "--allow=10.0.0.0/8 --backup-to=./nas";
    outcome(&mut machine.change(options), 0, "Restart the server");
    outcome(&mut machine.change(options), 0, "already has these settings");
    outcome(&mut machine.init(options), 0, "already set up");
    let respelled = format!("{options}/");
    outcome(&mut machine.change(&respelled), 0, "already has these settings");
    outcome(&mut machine.init(&respelled), 0, "already set up");
    drop(server);
    let server = machine.start(&printed, "ca.crt").await;
    outcome(&mut ada.cli("secret get absent"), 4, "");
    let backups = || fs::read_dir(machine.home.path().join("nas")).unwrap().flatten();
    until("the new place has a backup", async || {
        backups().find(|file| file.path().extension().is_some_and(|it| it == "jsonl"))
    })
    .await;
    drop(server);
    outcome(&mut machine.change("--allow=any --backup-to=local"), 0, "for a trial");
    assert_eq!(settings(&machine), first);
}

#[test]
fn goes_back_if_the_node_does_not_start_even_after_a_kill() {
    let machine = Machine::new();
    outcome(&mut machine.init(""), 0, "");
    let files = || ["vault.env", "ca.crt", "ca.key"].map(|name| fs::read(machine.file(name)).unwrap());
    let first = files();
    outcome(&mut machine.change(&format!("{FATAL} --new-ca")), 1, "the former settings are back");
    assert!(files() == first);

    interrupt(&machine, "--new-ca");
    outcome(&mut machine.init(""), 0, "A change was interrupted");
    outcome(&mut machine.change(""), 1, "the former settings are back");
    assert!(files() == first);

    outcome(&mut machine.change("--new-ca --name=192.0.2.1"), 0, "new fingerprint");
    assert_eq!(fs::read(machine.file("ca.key.previous")).unwrap(), first[2]);
    assert!(files()[2] != first[2] && !machine.file("change.json").exists());
}

/// Regression test: the failure brought back the CA and the allowlist from before the interrupted change.
#[tokio::test]
async fn keeps_an_interrupted_change_with_which_the_server_has_run() {
    let machine = Machine::new();
    let printed = outcome(&mut machine.init(""), 0, "");
    let files = || ["vault.env", "ca.crt", "ca.key"].map(|name| fs::read(machine.file(name)).unwrap());
    let first = files();
    // As after a kill between the CA's two files.
    interrupt(&machine, "--new-ca");
    fs::write(machine.file("ca.key"), &first[2]).unwrap();
    outcome(&mut machine.change("--allow=any"), 0, "Put back: VAULT_TLS_CLIENT_CA, ca.crt.");
    assert!(files() == first);

    interrupt(&machine, "--new-ca --allow=127.0.0.1 --set=VAULT_TLS_CLIENT_AUTH=optional");
    // This waits until the server of the trial has ended.
    outcome(&mut machine.init(""), 0, "already set up");
    fs::write(machine.home.path().join("clients.pem"), &first[1]).unwrap();
    let server = machine.start(&printed, "ca.crt").await;
    until("the server has noted its start", async || {
        (!machine.file("data/vault.untried").exists()).then_some(())
    })
    .await;
    drop(server);
    let used = files();
    let failing = format!("{FATAL} --set=VAULT_TLS_CLIENT_AUTH=required --new-ca");
    outcome(&mut machine.change(&failing), 1, "the former settings are back");
    assert!(files() == used);
    assert_eq!(fs::read(machine.file("ca.key.previous")).unwrap(), first[2]);
}

#[test]
fn node_that_was_set_up_by_hand_keeps_its_lines_and_its_read_rule() {
    let machine = Machine::new();
    outcome(&mut machine.change("--allow=any"), 1, "there is no vault");
    outcome(&mut machine.init("--allow=127.0.0.1"), 0, "");
    machine.write("vault.env", &settings(&machine).replace("VAULT_READ_AUTH=token\n", ""));
    outcome(&mut machine.init("--allow=127.0.0.1"), 0, "--change --set VAULT_READ_AUTH=token");
    fs::remove_file(machine.file("init.json")).unwrap();
    let text = settings(&machine);
    let lines = text
        .lines()
        .filter(|line| !["READ_AUTH", "TLS_", "BACKUP_DIR"].iter().any(|part| line.contains(part)));
    let text =
        Vec::from_iter(lines).join("\n").replace("MODE=local", "MODE=file") + "\nVAULT_BACKUP_DIR=local\n";
    machine.write("vault.env", &text);
    outcome(&mut machine.change("--allow=any"), 1, "would publish its secrets");
    outcome(&mut machine.change("--tls=private-ca"), 1, "add --name");
    outcome(&mut machine.change(""), 0, "without a token");
    assert_eq!(settings(&machine), text + "VAULT_READ_AUTH=protected\n");
    outcome(&mut machine.change("--tls=private-ca --name=localhost"), 0, "stops serving plain HTTP");
    assert!(!machine.file("init.json").exists());
    machine.write("vault.env", &settings(&machine).replace("IPS=127.0.0.1", "IPS=any"));
    outcome(&mut machine.change(""), 1, "would publish its secrets");
    outcome(&mut machine.change("--set=VAULT_READ_AUTH=none --dry-run"), 0, "for a trial");
}

#[test]
fn respelled_network_keeps_the_kit_current_and_a_linked_key_is_not_replaced() {
    let machine = Machine::new();
    outcome(&mut machine.init("--allow=127.0.0.1,::1"), 0, "");
    let printed = outcome(&mut machine.change("--allow=::1/128,127.0.0.1/32"), 0, "The change is made");
    assert!(!printed.contains("outdated"), "{printed}");
    let target = machine.home.path().join("shared.key");
    fs::rename(machine.file("ca.key"), &target).unwrap();
    std::os::unix::fs::symlink(&target, machine.file("ca.key")).unwrap();
    outcome(&mut machine.change("--new-ca"), 1, "is a link");
}

#[tokio::test]
async fn unfinished_setup_takes_corrected_answers() {
    let machine = Machine::new();
    // The first run fails at the temporary server, which cannot open this audit log.
    machine.write("blocked/audit/file", "");
    let audit = format!("--set=VAULT_AUDIT_PATH={}", machine.file("blocked/audit").display());
    let wrong = format!(
        "--name=192.0.2.1 --admin=adda --allow=10.0.0.0/8 --backup-to=./typo --listen=127.0.0.1:{}",
        free_port()
    );
    outcome(machine.init(&wrong).arg(audit), 1, "unfinished");
    outcome(&mut machine.change("--new-ca"), 1, "without --new-ca");
    let master_key = fs::read(machine.file("master.key")).unwrap();
    fs::remove_dir_all(machine.file("blocked/audit")).unwrap();

    let printed = outcome(&mut machine.init(""), 0, "");
    assert_eq!(fs::read(machine.file("master.key")).unwrap(), master_key);
    let written =
        settings(&machine) + &fs::read_to_string(machine.file("../hyperion-vault-kit.txt")).unwrap();
    assert!(["192.0.2.1", "/typo", "10.0.0.0"].iter().all(|answer| !written.contains(answer)));
    let server = machine.start(&printed, "ca.crt").await;
    expect_healthy_without_tokens(&log_in(&printed, &server.accept("ada", &printed).await));
}

#[tokio::test]
async fn sole_admin_gets_a_new_password_and_second_factor() {
    let machine = Machine::new();
    let printed = outcome(&mut machine.init(""), 0, "");
    let (_, lost) = machine.start(&printed, "ca.crt").await.enroll("ada", &printed).await;
    outcome(&mut machine.init("--new-link"), 1, "--new-link --reset-login --admin ada");
    let printed = outcome(&mut machine.init("--new-link --reset-login"), 0, "");
    let server = machine.start(&printed, "ca.crt").await;
    assert!(!server.accepts_password("ada").await);
    let (token, factor) = server.enroll("ada", &printed).await;
    assert_ne!(factor, lost);
    expect_healthy_without_tokens(&log_in(&printed, &token));
}
