//! `server init` without systemd. `soak systemd` covers the service.

mod change;
mod clouds;
mod growth;
mod issuers;
mod key_modes;
mod kit;
mod machine;
mod refusals;
mod repairs;
mod task_pages;
mod team_page;

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use hyperion_vault_fixtures::softhsm::SoftHsm;
use serde_json::Value;

use self::machine::{Machine, line_with, outcome};
use crate::terminal::{shell_in_pty, shell_line};
use crate::vault::Vault;

/// Uses the printed login command on another computer, with a token in place of a terminal.
fn log_in(printed: &str, token: &str) -> Machine {
    let laptop = Machine::new();
    laptop.write("token", token);
    let login = line_with(printed, "hyperion-vault login").replace("hyperion-vault", "");
    outcome(laptop.cli(&login).stdin(File::open(laptop.file("token")).unwrap()), 0, "");
    laptop
}

fn expect_healthy_without_tokens(admin: &Machine) {
    outcome(&mut admin.cli("status --check"), 0, "");
    let tokens: Vec<Value> =
        serde_json::from_str(&outcome(&mut admin.cli("token list --json"), 0, "")).unwrap();
    assert!(tokens.iter().all(|token| token["revoked_at"].is_string()), "{tokens:?}");
}

#[tokio::test]
async fn leads_to_a_colleagues_run_over_https() {
    let machine = Machine::new();
    let own_lines = "# ours\nVAULT_BACKUP_KEEP='30'";
    machine.write("vault.env", own_lines);
    let plan = machine.expect_unchanged("--dry-run", 0, "can read every secret");
    let printed = outcome(&mut machine.init(""), 0, "still on this machine");
    let differences = plan.lines().zip(printed.lines()).filter(|(planned, done)| planned != done);
    assert_eq!(differences.count(), 2, "only the recovery key and the last line differ: {plan}{printed}");
    assert!(fs::read_to_string(machine.file("vault.env")).unwrap().starts_with(&format!("{own_lines}\n")));
    let master_key = fs::read_to_string(machine.file("master.key")).unwrap();
    for (path, content) in machine.contents().into_iter().filter(|(path, _)| path.is_file()) {
        let text = String::from_utf8_lossy(&content) + printed.as_str();
        assert!(!text.contains("hvt_"), "{path:?}");
        assert_eq!(text.contains(&master_key), path.ends_with("master.key"), "{path:?}");
        assert!(!text.contains("AGE-SECRET-KEY"), "{path:?}");
        assert_eq!(
            text.contains("BEGIN_HYPERION_VAULT_DATA"),
            path.ends_with("hyperion-vault-kit.txt"),
            "{path:?}"
        );
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{path:?}");
    }
    machine.expect_unchanged("", 0, "already set up");
    machine.expect_unchanged("--allow=10.0.0.0/8", 1, "--allow differs");

    let server = machine.start(&printed, "ca.crt").await;
    let ada = log_in(&printed, &server.accept("ada", &printed).await);
    fs::write(ada.home.path().join(".env"), "API_KEY=for-the-team\n").unwrap();
    outcome(&mut ada.cli("init --name shop --yes"), 0, "");
    expect_healthy_without_tokens(&ada);
    let link = outcome(&mut ada.cli("user invite bob --in shop --read dev"), 0, &server.url);
    let bob = log_in(&printed, &server.accept("bob", &link).await);
    outcome(bob.cli("run -- printenv API_KEY").current_dir(&ada.home), 0, "for-the-team");
    assert_eq!(server.status_of("/v1/secrets/shop/dev").await, Some(401));
}

/// Each run is killed in the first step that no earlier run began.
#[tokio::test]
async fn continues_after_a_kill_in_each_step() {
    let machine = Machine::new();
    let mut begun = Vec::new();
    let mut kept = Vec::new();
    while !begun.iter().any(|step: &String| step.starts_with("Revoke")) {
        let mut child = machine.init("").stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let mut steps = lines.filter_map(|line| Some(line.strip_prefix('[')?.split_once("] ")?.1.to_owned()));
        let step = steps.find(|step| !begun.contains(step));
        child.kill().unwrap();
        child.wait().unwrap();
        begun.push(step.unwrap());
        let names = ["master.key", "cluster.secret", "ca.key", "vault.env", "../hyperion-vault-kit.txt"];
        kept.extend(names.into_iter().filter_map(|name| Some((name, fs::read(machine.file(name)).ok()?))));
    }
    let mut printed = outcome(&mut machine.init(""), 0, "");
    // On a busy machine, the last kill can come too late.
    if printed.contains("already set up") {
        printed = outcome(&mut machine.init("--new-link"), 0, "");
    }
    assert!(
        kept.len() >= 5
            && kept.iter().all(|(name, content)| fs::read(machine.file(name)).unwrap() == *content)
    );
    let server = machine.start(&printed, "ca.crt").await;
    expect_healthy_without_tokens(&log_in(&printed, &server.accept("ada", &printed).await));
}

#[tokio::test]
async fn replaces_a_link_only_until_it_is_used() {
    let machine = Machine::new();
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    fs::write(machine.home.path().join("own.pem"), own.cert.pem() + &own.signing_key.serialize_pem())
        .unwrap();
    let init = |more| {
        machine.init(&format!("--tls=own --tls-cert=own.pem --tls-key=own.pem --allow=10.0.0.0/8 {more}"))
    };
    let lost = outcome(&mut init(""), 0, "");
    let printed = outcome(&mut init("--new-link"), 0, "");
    let server = machine.start(&printed, "tls.crt").await;
    assert_eq!(server.open_link(&lost).await, 404);
    assert_eq!(server.open_link(&printed).await, 200);
    outcome(&mut init("--new-link"), 1, "stop it first");
    drop(server);
    outcome(&mut init("--new-link"), 1, "has a password");
    fs::remove_dir_all(machine.file("data")).unwrap();
    outcome(&mut init(""), 1, "is missing");
    machine.write("vault.env", "# as the package installs it");
    outcome(&mut init(""), 1, "has lost its settings");
}

#[test]
fn checks_and_uses_an_hsm() {
    let machine = Machine::new();
    let hsm = SoftHsm::create();
    let [config, module, token, pin, key] =
        <[_; 5]>::try_from(hsm.settings()).unwrap().map(|(_, value)| value);
    fs::write(machine.home.path().join("pin"), pin).unwrap();
    let options = format!(
        "--master-key=pkcs11 --set=SOFTHSM2_CONF={config} --hsm-module={module} --hsm-token-label={token} --kms-secret-file=pin"
    );
    machine.expect_unchanged(&format!("{options} --kms-key=absent"), 1, "failed the check");
    outcome(machine.init(&options).args(["--kms-key", &key]), 0, "/ui/invitation#");
    assert!(!machine.file("master.key").exists());
}

#[test]
fn asks_on_a_terminal() {
    let machine = Machine::new();
    let options =
        format!("--listen 127.0.0.1:{} --node-address 127.0.0.1:{}", machine.port, machine.node_port);
    let line = format!("{} {options}", shell_line(&["server", "init", "--dir", "new"]));
    let replies = [
        ("--name: ", "localhost"),
        ("--master-key: ", ""),
        ("--master-key: ", "file"),
        ("--tls: ", "private-ca"),
        ("--allow: ", "any"),
        ("--backup-to: ", "local"),
        ("--admin: ", "Ada"),
        ("to continue: ", "no"),
    ];
    let vault = Vault::start(&[]);
    let (code, screen) = shell_in_pty(&vault, &line, &replies);
    let parts =
        ["can read every secret", "must be one of", "hosted CI runners", "Invite ada", "nothing was changed"];
    assert!(code == Some(1) && parts.iter().all(|part| screen.contains(part)), "{screen}");
    assert!(!vault.home().join("new").exists());
}
