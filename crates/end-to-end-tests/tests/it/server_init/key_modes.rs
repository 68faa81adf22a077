//! The choice of branch keys, and what keeps it.

use std::fs;

use hyperion_vault_fixtures::azure::Azure;
use hyperion_vault_fixtures::gcp::{self, Google};
use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::softhsm::SoftHsm;
use hyperion_vault_fixtures::wait::until;
use serde_json::Value;

use super::clouds::{endpoints, lines, settings_of};
use super::growth::{INHERITED, join, kit_of, run};
use super::log_in;
use super::machine::{Machine, outcome};
use crate::emulator::Emulator;
use crate::kms::kms_settings;
use crate::terminal::{in_pty, shell_line};

const ON: &str = "VAULT_KMS_BRANCH_KEYS=true";
const OFF: &str = "VAULT_KMS_BRANCH_KEYS=false";
const COSTS: [&str; 2] = ["waits for the KMS or HSM", "a node's memory holds a key to every secret"];

/// Enters a complete command line on a terminal.
fn enter(machine: &Machine, options: &str, replies: &[(&str, &str)]) -> String {
    let init = machine.init(options);
    let words = init.get_args().map(|word| word.to_str().unwrap());
    // The usual directory's name has a quote, and --yes comes first.
    let words = Vec::from_iter(["server", "init"].into_iter().chain(words.skip(5)));
    let line = format!("{} --dir \"$DIR\"", shell_line(&words));
    in_pty(machine.cli("").env("DIR", machine.file("")), &line, replies).1
}

/// `settings` are the lines of `vault.env` that select a master key.
fn expect_offer(settings: &str) {
    let machine = Machine::new();
    machine.write("vault.env", settings);
    let plan = machine.expect_unchanged("--master-key= --dry-run", 0, "The key mode is direct");
    assert!(
        COSTS.iter().all(|cost| plan.contains(cost)) && plan.contains("With --key-mode branch"),
        "{plan}"
    );
    assert!(!plan.contains("BRANCH_KEYS"), "{plan}");
    let screen = enter(&machine, "--master-key=", &[("--key-mode: ", "branch"), ("to continue: ", "no")]);
    let (question, plan) = screen.split_once("--key-mode: ").unwrap();
    assert!(COSTS.iter().all(|cost| question.contains(cost)) && plan.contains(ON), "{screen}");
}

#[test]
fn offered_for_aws() {
    let aws = Emulator::start();
    expect_offer(&lines(&kms_settings(&aws, &aws.create_key())));
}

#[test]
fn offered_for_google_cloud() {
    let google = Google::start();
    expect_offer(&lines(&google.settings()));
}

#[test]
fn offered_for_an_hsm() {
    let hsm = SoftHsm::create();
    expect_offer(&format!("VAULT_KMS_MODE=pkcs11\n{}", lines(&hsm.settings())));
}

#[test]
fn offered_for_transit() {
    let bao = OpenBao::start();
    expect_offer(&format!("VAULT_KMS_MODE=transit\n{}", lines(&bao.settings("1h"))));
}

#[test]
fn offered_for_azure_and_the_default_for_a_key_in_its_hsm() {
    let azure = Azure::start();
    let endpoints = endpoints(azure.environment());
    expect_offer(&format!("{endpoints}VAULT_KMS_MODE=azure\nVAULT_AZURE_KEY={}\n", azure.key_url("master")));

    let version = azure.create_key("hardware", "RSA-HSM");
    let machine = Machine::new();
    machine.write("vault.env", &endpoints);
    let key = azure.key_url("hardware");
    let options = format!("--master-key=azure --kms-key={}/{version}", key.to_uppercase());
    let plan = machine.expect_unchanged(&format!("{options} --dry-run"), 0, ON);
    for part in [&format!("{key}\n"), "allows few calls", "The key mode is branch", "not tied to one version"]
    {
        assert!(plan.contains(part), "{part}: {plan}");
    }
    for direct in ["--key-mode=direct".to_owned(), format!("--set={OFF}")] {
        machine.expect_unchanged(&format!("{options} --dry-run {direct}"), 0, "The key mode is direct");
    }
    let screen = enter(&machine, &options, &[("--key-mode: ", ""), ("to continue: ", "no")]);
    assert!(screen.contains("[branch]") && screen.contains(ON), "{screen}");
}

#[test]
fn not_offered_for_a_key_file() {
    let machine = Machine::new();
    assert!(!machine.expect_unchanged("--dry-run", 0, "").contains("key mode"));
    machine.expect_unchanged("--key-mode=branch", 1, "does not apply to a key file");
    let help = outcome(&mut machine.cli("server init --help"), 0, "--key-mode");
    let help = Vec::from_iter(help.split_whitespace()).join(" ");
    assert!(COSTS.iter().all(|cost| help.contains(cost)), "{help}");
}

fn at_google(google: &Google) -> (Machine, String) {
    let machine = Machine::new();
    machine.write("vault.env", &endpoints(google.settings()));
    (machine, format!("--master-key=gcp --kms-key={}", gcp::KEY))
}

#[test]
fn a_script_on_a_terminal_is_not_asked_and_can_change_the_mode_later() {
    let google = Google::start();
    let (machine, key) = at_google(&google);
    machine.expect_unchanged(&format!("{key} --key-mode=branch --set={OFF}"), 1, "conflicts");
    for flag in ["--dry-run", "--yes"] {
        // The reply ends a question that must not come.
        let screen = enter(&machine, &format!("{key} {flag}"), &[("--key-mode: ", "branch")]);
        assert!(screen.contains("The key mode is direct") && !screen.contains("--key-mode: "), "{screen}");
    }
    outcome(&mut machine.change("--allow=10.0.0.0/8"), 0, "");
    assert!(!settings_of(&machine).contains("BRANCH_KEYS"));
    machine.expect_unchanged(&format!("{key} --allow= --key-mode=branch"), 1, "add --change");
    outcome(&mut machine.change("--key-mode=branch"), 0, COSTS[1]);
    assert!(settings_of(&machine).contains(ON));
    outcome(&mut machine.change("--key-mode=direct"), 0, "The key mode is direct");
    assert!(!settings_of(&machine).contains(ON));
}

async fn wait_for_branch_keys(admin: &Machine) {
    until("a branch key wraps every version", async || {
        let status: Value = serde_json::from_str(&run(admin, "kms status --json")).unwrap();
        (status["branch_keys"]["active_key_id"].is_string()
            && status["branch_keys"]["versions_to_convert"] == 0)
            .then_some(())
    })
    .await;
}

/// Slow because it sets up three machines.
#[tokio::test]
async fn an_answer_outlasts_reruns_and_reaches_joined_and_rebuilt_nodes() {
    let google = Google::start();
    let (first, key) = at_google(&google);
    // A directory in the place of the kit's record fails the last step.
    fs::create_dir_all(first.file("data/vault.kit")).unwrap();
    let screen = enter(&first, &key, &[("--key-mode: ", "branch"), ("to continue: ", "yes")]);
    assert!(screen.contains("the setup is unfinished"), "{screen}");
    fs::remove_dir(first.file("data/vault.kit")).unwrap();
    let printed = outcome(&mut first.init(&key), 0, "The key mode is branch");
    first.expect_unchanged(&format!("{key} --key-mode=branch"), 0, "already set up");
    let server = first.start(&printed, "ca.crt").await;
    let (token, factor) = server.enroll("ada", &printed).await;
    let ada = log_in(&printed, &token);
    assert_eq!(server.create(&token, "kept").await, 201);
    wait_for_branch_keys(&ada).await;

    let second = join(&ada, &first, 2).await;
    assert!(settings_of(&second.1).contains(ON));
    run(&ada, "backup vault.jsonl");
    drop((server, second));

    let empty = Machine::new();
    let backup = ada.home.path().join("vault.jsonl");
    let options = format!("{INHERITED} --kit={} --backup={}", kit_of(&first).display(), backup.display());
    empty.expect_unchanged(&format!("{options} --key-mode=direct --dry-run"), 0, OFF);
    let printed = outcome(&mut empty.init(&options), 0, "The key mode is branch");
    let server = empty.start(&printed, "ca.crt").await;
    let token = server.log_in_again("ada", &factor).await;
    assert_eq!(server.value(&token, "kept").await, "kept");
    wait_for_branch_keys(&log_in(&printed, &token)).await;
}
