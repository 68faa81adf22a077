//! The recovery kit after the settings have changed.

use std::fs;
use std::path::Path;
use std::process::Command;

use hyperion_vault_backup_format::bundle::Bundle;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{executable, faketime};

use super::growth::{INHERITED, kit_of};
use super::log_in;
use super::machine::{Machine, line_with, outcome};

const CREDENTIALS: &str = "VAULT_TOKEN=canary-1\nCLOUDHSM_PIN=canary-2\nAWS_SECRET_ACCESS_KEY=canary-3\n\
                           HTTPS_PROXY=http://ada:canary-4@proxy.invalid\n";

fn read_kit(path: &Path) -> Bundle {
    Bundle::parse(&fs::read_to_string(path).unwrap()).unwrap()
}

fn rebuild_from(kit: &Path) -> String {
    format!("{INHERITED} --kit={} --backup=latest", kit.display())
}

/// Regression test: the old kit restored an abandoned backup and the old networks, and nothing said so.
#[tokio::test]
async fn moved_backups_outdate_the_kit_until_it_is_renewed() {
    let first = Machine::new();
    let printed = outcome(&mut first.init("--backup-to=./old"), 0, "");
    assert_eq!(read_kit(&kit_of(&first)).settings["VAULT_AUDIT_ARCHIVE"], "true");
    let moved = first.home.path().join("moved");
    first.append_settings(&format!(
        "VAULT_BACKUP_DIR={}\nVAULT_ALLOWED_IPS=127.0.0.1\n{CREDENTIALS}",
        moved.display()
    ));
    let server = first.start(&printed, "ca.crt").await;
    let ada = log_in(&printed, &server.accept("ada", &printed).await);
    let status = outcome(&mut ada.cli("status --check"), 1, "The recovery kit is outdated");
    for name in ["VAULT_BACKUP_DIR", "VAULT_ALLOWED_IPS", "HTTPS_PROXY"] {
        assert!(status.contains(name), "{status}");
    }

    // Without `init.json`, it is a node that was set up by hand.
    fs::remove_file(first.file("init.json")).unwrap();
    let (_, arguments) = line_with(&status, "--save-kit").split_once("hyperion-vault ").unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("\"$0\" {arguments}"), executable::path()]);
    let renewed = outcome(shell.env_clear().current_dir(&first.home), 0, "VAULT_ALLOWED_IPS=127.0.0.1");
    assert!(!renewed.contains("kit alone"), "{renewed}");
    assert!(!outcome(&mut ada.cli("status --json"), 0, "").contains("kit_"));
    let has_backup = async || outcome(&mut ada.cli("restore --list"), 0, "").contains(".jsonl").then_some(());
    until("the new place has a backup", has_backup).await;
    drop(server);

    let empty = Machine { port: first.port, ..Machine::new() };
    let new_kit = first.home.path().join("new-kit.txt");
    assert!(!read_kit(&new_kit).settings.contains_key("VAULT_TOKEN"));
    let plan = empty.expect_unchanged(&format!("{} --dry-run", rebuild_from(&new_kit)), 0, "minutes old");
    assert!(plan.contains("CLOUDHSM_PIN") && !plan.contains("Warning: this backup"), "{plan}");
    for text in [status, renewed, plan, fs::read_to_string(first.file("data/vault.kit")).unwrap()] {
        assert!(!text.contains("canary"), "{text}");
    }

    let old_kit = rebuild_from(&kit_of(&first));
    let later = faketime::environment("+200d").unwrap();
    outcome(
        empty.init(&format!("{old_kit} --dry-run")).envs(later),
        0,
        "Warning: this backup is about 200 days old",
    );
    let corrected = format!("{old_kit} --allow=127.0.0.1 --backup-to={}", moved.display());
    outcome(&mut empty.init(&corrected), 0, "outdated in VAULT_ALLOWED_IPS, VAULT_BACKUP_DIR.");
}

#[test]
fn a_resumed_setup_puts_the_corrected_settings_in_the_kit() {
    let machine = Machine::new();
    // A directory in the place of the record fails the last step.
    fs::create_dir_all(machine.file("data/vault.kit")).unwrap();
    outcome(&mut machine.init(""), 1, "the setup is unfinished");
    let early = read_kit(&kit_of(&machine));
    fs::remove_dir(machine.file("data/vault.kit")).unwrap();
    outcome(&mut machine.init("--save-kit=other --dry-run"), 0, "hyperion-vault-kit.txt yourself");
    machine.append_settings("VAULT_BACKUP_KEEP=30\n");
    outcome(&mut machine.init(""), 0, "discard any earlier copy");
    let kit = read_kit(&kit_of(&machine));
    assert_eq!(kit.settings["VAULT_BACKUP_KEEP"], "30");
    assert_eq!(kit.recovery_key.unwrap().expose(), early.recovery_key.unwrap().expose());
}
