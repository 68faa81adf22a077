//! Google Cloud and Azure, from the setup to a rebuild. Every endpoint is a stand-in on loopback.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hyperion_vault_fixtures::azure::{Azure, CLIENT_SECRET, TENANT};
use hyperion_vault_fixtures::azure_blob::BlobStorage;
use hyperion_vault_fixtures::gcp::{self, Google};
use hyperion_vault_fixtures::gcs::Gcs;
use hyperion_vault_fixtures::wait::until;
use serde_json::Value;

use super::growth::{INHERITED, join, kit_of, run, wait_for_voters};
use super::log_in;
use super::machine::{Machine, Server, line_with, outcome};

enum Cloud {
    Google(Google, Gcs),
    Azure(Azure, BlobStorage),
}

impl Cloud {
    async fn google() -> Cloud {
        let google = Google::start();
        let storage = Gcs::start(&google).await;
        Cloud::Google(google, storage)
    }

    async fn azure() -> Cloud {
        Cloud::Azure(Azure::start(), BlobStorage::start().await)
    }

    fn endpoints(&self) -> String {
        match self {
            Cloud::Google(google, storage) => endpoints([google.settings(), storage.settings()].concat()),
            Cloud::Azure(azure, _) => endpoints(azure.environment()),
        }
    }

    /// The options that put the master key and the backups there.
    fn options(&self) -> String {
        let (key, place) = match self {
            Cloud::Google(_, storage) => (gcp::KEY.to_owned(), storage.url()),
            Cloud::Azure(azure, storage) => (azure.key_url("master"), storage.url()),
        };
        format!("--master-key={} --kms-key={key} --backup-to={place}", self.mode())
    }

    fn mode(&self) -> &'static str {
        match self {
            Cloud::Google(..) => "gcp",
            Cloud::Azure(..) => "azure",
        }
    }

    fn key_setting(&self) -> &'static str {
        match self {
            Cloud::Google(..) => "VAULT_GCP_KMS_KEY",
            Cloud::Azure(..) => "VAULT_AZURE_KEY",
        }
    }

    /// Returns the ID of the new version.
    fn rotate(&self) -> String {
        match self {
            Cloud::Google(google, _) => {
                format!("gcp:{}/cryptoKeyVersions/{}", gcp::KEY, google.rotate(gcp::KEY))
            }
            Cloud::Azure(azure, _) => format!("azure:{}/{}", azure.key_url("master"), azure.rotate("master")),
        }
    }

    fn set_down(&self, is_down: bool) {
        match self {
            Cloud::Google(google, storage) => {
                google.fail_kms(is_down.then_some(503));
                storage.rules().is_down = is_down;
            }
            Cloud::Azure(azure, storage) => {
                azure.set_down(is_down);
                storage.rules().is_down = is_down;
            }
        }
    }

    async fn has_backup_with(&self, secret: &str) -> bool {
        let keys = match self {
            Cloud::Google(_, storage) => storage.keys(),
            Cloud::Azure(_, storage) => storage.keys().await,
        };
        // A name has the cluster's ID before the time, and a rebuild makes a new cluster.
        let dated = keys
            .iter()
            .filter_map(|key| Some((key.split_once("/hyperion-vault-")?.1.split_once('-')?.1, key)));
        let Some((_, newest)) = dated.max() else { return false };
        let content = match self {
            Cloud::Google(_, storage) => storage.object(newest),
            Cloud::Azure(_, storage) => storage.object(newest).await,
        };
        String::from_utf8_lossy(&content).contains(secret)
    }
}

/// The lines of `vault.env` that lead to the stand-ins. The options choose the key and the destination.
pub(super) fn endpoints(mut settings: Vec<(&str, String)>) -> String {
    settings.retain(|(name, _)| name.ends_with("_HOST") || name.ends_with("_ENDPOINT"));
    lines(&settings)
}

pub(super) fn lines(settings: &[(&str, String)]) -> String {
    Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}='{value}'\n"))).concat()
}

pub(super) fn settings_of(machine: &Machine) -> String {
    fs::read_to_string(machine.file("vault.env")).unwrap()
}

struct Cluster {
    nodes: Vec<(Server, Machine)>,
    admin: Machine,
    token: String,
    /// Each one's value is its name.
    secrets: Vec<String>,
}

impl Cluster {
    /// Waits for an election or the end of an outage, and reads every secret from every running node.
    async fn write_and_read(&mut self, name: &str) {
        let (server, _) = &self.nodes[0];
        // A write that got 503 during an election may have been committed.
        until("the secret exists", async || {
            [201, 409].contains(&server.create(&self.token, name).await).then_some(())
        })
        .await;
        self.secrets.push(name.to_owned());
        self.read().await;
    }

    async fn read(&self) {
        for (server, _) in &self.nodes {
            for name in &self.secrets {
                assert_eq!(server.value(&self.token, name).await, *name);
            }
        }
    }

    /// Returns the keys that are in use afterwards.
    fn rewrap(&self) -> Vec<String> {
        run(&self.admin, "kms rewrap");
        let status: Value = serde_json::from_str(&run(&self.admin, "kms status --json")).unwrap();
        assert_eq!(status["integrity_key_id"], status["key_id"]);
        status["versions_by_key"].as_object().unwrap().keys().cloned().collect()
    }

    /// Restarts one node at a time, and uses the other two meanwhile.
    async fn move_to(&mut self, cloud: &Cloud) {
        for step in 0..3 {
            let (server, machine) = self.nodes.remove(0);
            let printed = outcome(&mut machine.change(&cloud.options()), 0, "kms rewrap");
            server.stop();
            self.write_and_read(&format!("move/{step}")).await;
            self.nodes.push((machine.start(&printed, "ca.crt").await, machine));
        }
        wait_for_voters(&self.admin, 3).await;
    }
}

async fn whole_life(from: Cloud, to: Cloud) {
    let first = Machine::new();
    let own = "VAULT_BACKUP_INTERVAL_SECS=2\nVAULT_BACKUP_KEEP=0\nVAULT_SHUTDOWN_DELAY_SECS=0\n";
    first.write("vault.env", &[&from.endpoints(), &to.endpoints(), own].concat());
    let printed = outcome(&mut first.init(&from.options()), 0, "opened it with the recovery kit");
    assert!(!printed.contains("still on this machine") && !printed.contains("the kit alone"), "{printed}");
    let server = first.start(&printed, "ca.crt").await;
    let (token, factor) = server.enroll("ada", &printed).await;
    let admin = log_in(&printed, &token);
    let second = join(&admin, &first, 2).await;
    let third = join(&admin, &first, 3).await;
    let mut cluster =
        Cluster { nodes: vec![(server, first), second, third], admin, token, secrets: Vec::new() };
    cluster.write_and_read("before/rotation").await;

    let version = from.rotate();
    assert_eq!(cluster.rewrap(), [version]);
    cluster.write_and_read("after/rotation").await;

    from.set_down(true);
    assert_eq!(cluster.nodes[0].0.create(&cluster.token, "during/outage").await, 503);
    cluster.read().await;
    from.set_down(false);
    cluster.write_and_read("after/outage").await;

    cluster.move_to(&to).await;
    let keys = cluster.rewrap();
    assert!(matches!(keys.as_slice(), [key] if key.starts_with(to.mode())), "{keys:?}");
    from.set_down(true);
    cluster.write_and_read("after/move").await;
    until("a backup has the last secret", async || to.has_backup_with("after/move").await.then_some(()))
        .await;

    let empty = Machine::new();
    save_kit_without(from.key_setting(), &cluster.nodes[0].1, &kit_of(&empty));
    cluster.nodes.clear();
    let options = format!("{INHERITED} --kit=hyperion-vault-kit.txt --backup=latest");
    let printed = outcome(&mut empty.init(&options), 0, "Restored hyperion-vault-");
    let server = empty.start(&printed, "ca.crt").await;
    cluster.token = server.log_in_again("ada", &factor).await;
    cluster.nodes.push((server, empty));
    cluster.write_and_read("after/rebuild").await;
    until("backups resume", async || to.has_backup_with("after/rebuild").await.then_some(())).await;
}

fn save_kit_without(setting: &str, node: &Machine, path: &Path) {
    let settings = settings_of(node);
    node.write(
        "vault.env",
        &String::from_iter(settings.split_inclusive('\n').filter(|line| !line.starts_with(setting))),
    );
    let mut renew = node.cli("server init --identity hyperion-vault-kit.txt --save-kit");
    outcome(renew.arg(path).arg("--dir").arg(node.file("")), 0, "Move the recovery kit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak clouds"]
async fn cluster_moves_from_google_to_azure_and_is_rebuilt() {
    whole_life(Cloud::google().await, Cloud::azure().await).await;
}

/// Slow because it sets up four machines, and restarts three.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_moves_from_azure_to_google_and_is_rebuilt() {
    whole_life(Cloud::azure().await, Cloud::google().await).await;
}

/// Regression: some steps waited 1.5 s for a token, and one as long as a call may take. Slow because each process of the
/// setup gets its own token.
#[test]
fn setup_waits_for_slow_access_tokens() {
    let azure = Azure::start();
    let google = Google::start();
    azure.state().login_delay = Duration::from_secs(5);
    google.state().token_delay = Duration::from_secs(2);
    let machine = Machine::new();
    machine.write("vault.env", &endpoints([google.settings(), azure.environment()].concat()));
    let key = azure.key_url("master");
    let options =
        format!("--master-key=azure --kms-key={key} --set=VAULT_GCP_KMS_PREVIOUS_KEYS={}", gcp::KEY);
    outcome(&mut machine.init(&options), 0, "");
}

#[test]
fn moves_away_from_an_expired_key_that_only_unwraps() {
    let azure = Azure::start();
    azure.create_key("master2", "RSA");
    let machine = Machine::new();
    machine.write("vault.env", &endpoints(azure.environment()));
    let options = |name| format!("--master-key=azure --kms-key={}", azure.key_url(name));
    outcome(&mut machine.init(&options("master")), 0, "");
    azure.change_version("master", &azure.newest_version("master"), |version| version.expire_in(-60));
    outcome(&mut machine.change(&options("master2")), 0, "The change is made");
}

#[test]
fn node_and_kit_follow_a_key_that_is_restored_at_another_address() {
    let lost = Azure::start();
    let first = Machine::new();
    first.write("vault.env", &endpoints(lost.environment()));
    let options = |azure: &Azure| format!("--master-key=azure --kms-key={}", azure.key_url("master"));
    let backups = first.home.path().join("backups");
    outcome(&mut first.init(&format!("{} --backup-to={}", options(&lost), backups.display())), 0, "");
    let restored = lost.restore_elsewhere();
    lost.set_down(true);
    let identity =
        String::from_iter(restored.environment().iter().map(|(name, url)| format!(" --set={name}={url}")));
    let options = options(&restored) + &identity;

    let empty = Machine::new();
    fs::copy(kit_of(&first), kit_of(&empty)).unwrap();
    let rebuild = format!("{INHERITED} --kit=hyperion-vault-kit.txt --backup=latest {options}");
    outcome(&mut empty.init(&rebuild), 0, "Restored");

    outcome(&mut first.change(&options), 1, "--unset VAULT_AZURE_PREVIOUS_KEYS");
    outcome(
        &mut first.change(&format!("{options} --unset=VAULT_AZURE_PREVIOUS_KEYS")),
        0,
        "The change is made",
    );
    assert!(!settings_of(&first).contains(&lost.key_url("master")));
}

#[test]
fn refuses_pasted_text_with_the_right_form_and_without_its_secret() {
    let machine = Machine::new();
    machine
        .write("vault.env", &endpoints([Google::start().settings(), Azure::start().environment()].concat()));
    for (options, text) in [
        ("--master-key=gcp --kms-key=projects/p/locations/global/keyRings/r", "cryptoKeys/"),
        ("--master-key=azure --kms-key=https://127.0.0.1/secrets/master", "/keys/NAME"),
        ("--backup-to=https://127.0.0.1/account/backups?sig=hunter2", "leave out any SAS"),
        ("--backup-to=127.0.0.1/account/backups?sig=hunter2", "leave out any SAS"),
        ("--backup-to=gcs://bucket/vault", "gs://bucket/prefix"),
        ("--set=AZURE_CLIENT_SECRET=hunter2", "--kms-secret-file"),
    ] {
        machine.expect_unchanged(options, 1, text);
        assert!(
            !String::from_utf8(machine.init(options).output().unwrap().stderr).unwrap().contains("hunter2")
        );
    }
}

/// `other_identity` has the options that undo `identity`.
fn rebuild_with_credential(
    cloud: &Cloud,
    setting: &str,
    content: &str,
    identity: &str,
    other_identity: &str,
) {
    let first = Machine::new();
    first.write("vault.env", &cloud.endpoints());
    fs::write(first.home.path().join("credential"), format!("\u{feff}{content}\r\n")).unwrap();
    let options = format!("{} --kms-secret-file=credential {identity}", cloud.options());
    outcome(&mut first.init(&options), 0, "the kit alone reveals every secret");

    let empty = Machine::new();
    fs::copy(kit_of(&first), kit_of(&empty)).unwrap();
    drop(first);
    let options = format!("{INHERITED} --kit=hyperion-vault-kit.txt --backup=latest");
    assert!(!outcome(&mut empty.init(&options), 0, "Restored").contains(content.trim()));
    assert!(empty.contents().values().any(|file| String::from_utf8_lossy(file).trim() == content.trim()));

    let printed =
        outcome(&mut empty.change(&format!("--unset={setting} {other_identity}")), 0, "Delete that file");
    assert!(line_with(&printed, "kit is outdated").contains(setting), "{printed}");
    let mut renew = empty.cli("server init --identity hyperion-vault-kit.txt --save-kit new --dir");
    let printed = outcome(renew.arg(empty.file("")), 0, "");
    assert!(!printed.contains(setting) && !printed.contains("the kit alone"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kit_carries_a_service_accounts_key_until_the_machine_has_an_identity() {
    let google = Google::start();
    let storage = Gcs::start(&google).await;
    let key = google.key_file();
    rebuild_with_credential(&Cloud::Google(google, storage), "GOOGLE_APPLICATION_CREDENTIALS", &key, "", "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak clouds"]
async fn kit_carries_a_client_secret_until_the_machine_has_an_identity() {
    let azure = Azure::start();
    let client = azure.state().application.client_id.clone();
    rebuild_with_credential(
        &Cloud::Azure(azure, BlobStorage::start().await),
        "VAULT_AZURE_CLIENT_SECRET_FILE",
        CLIENT_SECRET,
        &format!("--set=AZURE_TENANT_ID={TENANT} --set=AZURE_CLIENT_ID={client}"),
        "--unset=AZURE_CLIENT_ID",
    );
}

/// An HSM's library may read the same variables.
#[test]
fn variables_of_an_unused_cloud_neither_outdate_the_kit_nor_enter_it_as_files() {
    let machine = Machine::new();
    machine.write("vault.env", "GOOGLE_APPLICATION_CREDENTIALS=absent.json\n");
    outcome(&mut machine.init(""), 0, "");
    let printed = outcome(&mut machine.change("--set=AZURE_CLIENT_ID=other"), 0, "The change is made");
    assert!(!printed.contains("outdated"), "{printed}");
}

/// A change that passes the checks, and with which the server does not start.
fn failing_change(machine: &Machine, options: &str) -> Command {
    let directory = machine.file("data/directory");
    fs::create_dir_all(&directory).unwrap();
    let mut command = machine.change(options);
    command.arg(format!("--set=VAULT_AUDIT_PATH={}", directory.display()));
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_move_does_not_mix_two_identities() {
    let google = Google::start();
    let storage = Gcs::start(&google).await;
    let account = google.state().machine.as_ref().unwrap().email.clone();
    for place in [storage.url(), "local".to_owned()] {
        let machine = Machine::new();
        machine.write("vault.env", &endpoints([google.settings(), storage.settings()].concat()));
        let options = format!("--backup-to={place} --set=VAULT_GCP_SERVICE_ACCOUNT={account}");
        outcome(&mut machine.init(&options), 0, "");
        fs::write(machine.home.path().join("key.json"), google.key_file()).unwrap();
        let options = format!(
            "--master-key=gcp --kms-key={} --kms-secret-file=key.json --unset=VAULT_GCP_SERVICE_ACCOUNT \
             --backup-to={}",
            gcp::KEY,
            storage.url()
        );
        outcome(&mut failing_change(&machine, &options), 1, "with the new master key added");
        let settings = settings_of(&machine);
        assert!(settings.contains(gcp::KEY), "{settings}");
        // The backups keep their identity.
        let identities =
            [account.as_str(), "GOOGLE_APPLICATION_CREDENTIALS"].map(|text| settings.contains(text));
        assert_eq!(identities, [place != "local", place == "local"], "{settings}");
        outcome(&mut machine.change(""), 0, "The change is made");
    }
}

#[test]
fn rebuild_names_a_former_key_that_is_gone_and_does_without_it() {
    let google = Google::start();
    let azure = Azure::start();
    let first = Machine::new();
    first.write("vault.env", &endpoints([google.settings(), azure.environment()].concat()));
    let backups = first.home.path().join("backups");
    let options = format!(
        "--master-key=gcp --kms-key={} --set=VAULT_AZURE_PREVIOUS_KEYS={} --backup-to={}",
        gcp::KEY,
        azure.key_url("master"),
        backups.display()
    );
    outcome(&mut first.init(&options), 0, "");
    azure.set_down(true);

    let empty = Machine::new();
    fs::copy(kit_of(&first), kit_of(&empty)).unwrap();
    let options = format!("{INHERITED} --kit=hyperion-vault-kit.txt --backup=latest");
    empty.expect_unchanged(&options, 1, "a former master key (azure) failed");
    outcome(&mut empty.init(&format!("{options} --unset=VAULT_AZURE_PREVIOUS_KEYS")), 0, "Restored");
}

#[tokio::test]
async fn failed_move_keeps_the_new_key_and_can_be_repeated() {
    let google = Google::start();
    let machine = Machine::new();
    machine.write("vault.env", &endpoints(google.settings()));
    outcome(&mut machine.init(""), 0, "");
    let options = format!("--master-key=gcp --kms-key={}", gcp::KEY);
    outcome(&mut failing_change(&machine, &options), 1, "with the new master key added");
    let settings = settings_of(&machine);
    assert!(settings.contains("VAULT_KMS_MODE=local") && settings.contains(gcp::KEY), "{settings}");

    let printed = outcome(&mut machine.change(&options), 0, "+ VAULT_LOCAL_PREVIOUS_KEYS_FILE=");
    assert!(!printed.contains("Delete that file"), "{printed}");
    machine.start(&printed, "ca.crt").await;
}
