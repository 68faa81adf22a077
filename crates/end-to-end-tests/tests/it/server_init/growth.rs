//! Join files and the recovery kit.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use hyperion_vault_fixtures::s3_store::{Faults, S3Store};
use hyperion_vault_fixtures::softhsm::SoftHsm;
use hyperion_vault_fixtures::wait::until;
use serde_json::Value;

use super::machine::{Machine, Server, outcome};
use super::{expect_healthy_without_tokens, log_in};

/// Omits the options that a join file or kit answers.
pub(super) const INHERITED: &str = "--name= --master-key= --tls= --allow= --backup-to= --admin=";
/// Starting the CLI more often would compete with the nodes.
const STATUS_INTERVAL: Duration = Duration::from_millis(300);

pub(super) fn run(machine: &Machine, line: &str) -> String {
    outcome(&mut machine.cli(line), 0, "")
}

pub(super) fn kit_of(machine: &Machine) -> PathBuf {
    machine.home.path().join("hyperion-vault-kit.txt")
}

fn add(admin: &Machine, source: &Machine, id: u64, new: &Machine, code: i32, text: &str) {
    let mut add = admin.cli(&format!("cluster add {id} 127.0.0.1:{} --join-file", new.node_port));
    outcome(add.arg(new.home.path().join("join")).arg("--dir").arg(source.file("")), code, text);
}

pub(super) async fn join(admin: &Machine, source: &Machine, id: u64) -> (Server, Machine) {
    let new = Machine::new();
    add(admin, source, id, &new, 0, "server init --join");
    let file = File::open(new.home.path().join("join")).unwrap();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
    let printed = outcome(new.init(&format!("{INHERITED} --node-address= --join=-")).stdin(file), 0, "");
    let archives = |machine: &Machine| {
        fs::read_to_string(machine.file("vault.env")).unwrap().contains("VAULT_AUDIT_ARCHIVE=true")
    };
    assert_eq!(archives(&new), archives(source));
    let server = new.start(&printed, "ca.crt").await;
    wait_for_voters(admin, id).await;
    (server, new)
}

pub(super) async fn wait_for_voters(admin: &Machine, count: u64) {
    until("every node votes", async || {
        tokio::time::sleep(STATUS_INTERVAL).await;
        let status: Value = serde_json::from_str(&run(admin, "cluster status --json")).unwrap();
        let voters =
            status["nodes"].as_array()?.iter().filter(|node| node["voter"] == true && node["lag"] == 0);
        (voters.count() as u64 == count).then_some(())
    })
    .await;
}

/// Slow because it sets up five machines, and waits for an election.
#[tokio::test]
async fn grows_to_three_loses_all_and_rebuilds() {
    let first = Machine::new();
    let printed = outcome(&mut first.init(""), 0, "opened it with the recovery kit");
    let server = first.start(&printed, "ca.crt").await;
    let (token, factor) = server.enroll("ada", &printed).await;
    let ada = log_in(&printed, &token);

    let abandoned = Machine::new();
    add(&ada, &abandoned, 2, &abandoned, 1, "run it on a node");
    add(&ada, &first, 1, &abandoned, 1, "already a member");
    let settings = fs::read_to_string(first.file("vault.env")).unwrap();
    fs::write(first.file("vault.env"), settings.replace("FORM_CLUSTER=false", "FORM_CLUSTER=true")).unwrap();
    add(&ada, &first, 2, &abandoned, 1, "would form a second cluster");
    fs::write(first.file("vault.env"), settings).unwrap();
    add(&ada, &first, 2, &abandoned, 0, "");
    assert!(run(&ada, "cluster status").contains("has not joined yet"));
    fs::write(ada.home.path().join(".env"), "API_KEY=for-the-team\n").unwrap();
    fs::write(ada.home.path().join("plain"), "card").unwrap();
    for line in ["init --name shop --yes", "mount create transit --type transit", "transit key create orders"]
    {
        run(&ada, line);
    }
    fs::write(ada.home.path().join("sealed"), run(&ada, "transit encrypt orders plain")).unwrap();
    // Regression test: the node that never ran made these reports incomplete.
    for line in ["user clean-up ada --dry-run", "access uses --in shop", "audit search --all"] {
        run(&ada, line);
    }
    run(&ada, "cluster remove 2 --yes");

    let second = join(&ada, &first, 2).await;
    let third = join(&ada, &second.1, 3).await;
    expect_healthy_without_tokens(&ada);

    // The first node's VAULT_PEERS lists only itself.
    let members = first.file("data/vault.members");
    until("the members are saved", async || {
        fs::read_to_string(&members).ok().filter(|text| text.contains("\"3\""))
    })
    .await;
    drop(server);
    fs::remove_file(first.file("data/vault.raft.log")).unwrap();
    let server = first.start(&printed, "ca.crt").await;
    wait_for_voters(&ada, 3).await;
    drop(server);
    fs::remove_dir_all(first.file("data")).unwrap();
    let server = first.start(&printed, "ca.crt").await;
    wait_for_voters(&ada, 3).await;

    until("the node has the record of the kit again", async || {
        first.file("data/vault.kit").exists().then_some(())
    })
    .await;

    let empty = Machine { port: first.port, ..Machine::new() };
    outcome(ada.cli("backup").arg(empty.home.path().join("backup")), 0, "");
    let pasted = format!("\u{feff}{}", fs::read_to_string(kit_of(&first)).unwrap().replace('\n', "\r\n"));
    fs::write(empty.home.path().join("kit"), pasted).unwrap();
    drop((server, first, second, third));

    outcome(&mut empty.cli("backup verify backup -i kit"), 0, "without the KMS");
    abandoned.expect_unchanged(&format!("{INHERITED} --node-address= --join=join"), 1, "cannot connect");
    abandoned.expect_unchanged(&format!("{INHERITED} --kit=join --backup=latest"), 1, "is a join file");
    empty.expect_unchanged(&format!("{INHERITED} --kit=kit --backup=latest"), 1, "cannot rebuild");
    let rebuilt = outcome(&mut empty.init(&format!("{INHERITED} --kit=kit --backup=backup")), 0, "Restored");
    let server = empty.start(&rebuilt, "ca.crt").await;
    // The old login command pins the old CA.
    let again = log_in(&printed, &server.log_in_again("ada", &factor).await);
    expect_healthy_without_tokens(&again);
    outcome(again.cli("run -- printenv API_KEY").current_dir(&ada.home), 0, "for-the-team");
    outcome(again.cli("transit decrypt orders sealed").current_dir(&ada.home), 0, "card");
    run(&again, "project show shop");
    join(&again, &empty, 2).await;
}

#[test]
fn updates_the_kit_and_rebuilds_under_another_name() {
    let first = Machine::new();
    outcome(&mut first.init(""), 0, "");
    let (key, recipient) = hyperion_vault_kms::generate_recovery_key();
    fs::write(first.home.path().join("key"), key.as_bytes()).unwrap();
    let update = |options: &str, code, text| {
        outcome(first.cli(&format!("server init {options} --dir")).arg(first.file("")), code, text)
    };
    update("--identity key --save-kit new", 1, "would not open new backups");
    let settings = fs::read_to_string(first.file("vault.env")).unwrap();
    first.write("vault.env", &settings.replace("RECIPIENTS=", &format!("RECIPIENTS={recipient},")));
    update("--identity key", 1, "exists");
    update("--identity key --save-kit new", 0, "Move the recovery kit");

    let empty = Machine::new();
    let mut stored = fs::read_dir(first.file("data/backups")).unwrap().map(|entry| entry.unwrap().path());
    let backup = stored.find(|path| path.is_file()).unwrap();
    fs::copy(backup, empty.home.path().join("backup")).unwrap();
    let options = format!("{INHERITED} --kit={}/new --backup=backup --dry-run", first.home.path().display());
    empty.expect_unchanged(&options, 1, "made for other recipients");
    let options = format!("{options} --identity={} --name=127.0.0.1", kit_of(&first).display());
    assert!(empty.expect_unchanged(&options, 0, &recipient).contains("VAULT_TLS_NAMES=127.0.0.1\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rebuilds_from_the_bucket_after_the_hsm_is_lost() {
    let hsm = SoftHsm::create();
    let s3 = S3Store::start(Faults::default()).await;
    let first = Machine::new();
    fs::write(
        first.home.path().join("aws"),
        "[default]\naws_access_key_id=id\naws_secret_access_key=secret\n",
    )
    .unwrap();
    let mut settings = Vec::from_iter(hsm.settings().iter().map(|(name, value)| format!("{name}='{value}'")));
    settings.push(format!("AWS_SHARED_CREDENTIALS_FILE={}/aws", first.home.path().display()));
    settings.push(format!("AWS_ENDPOINT_URL_S3={}\nAWS_REGION=us-east-1\n", s3.url));
    first.write("vault.env", &settings.join("\n"));
    let printed = outcome(&mut first.init("--master-key=pkcs11 --backup-to=s3://bucket/vault"), 0, "");
    assert!(!printed.contains("still on this machine"), "{printed}");
    assert!(printed.contains("the kit alone reveals every secret"), "{printed}");
    let empty = Machine::new();
    fs::copy(kit_of(&first), kit_of(&empty)).unwrap();
    drop((first, hsm));

    empty.expect_unchanged("", 1, "another vault's recovery kit");
    let options = format!("{INHERITED} --kit=hyperion-vault-kit.txt --backup=latest");
    empty.expect_unchanged(&options, 1, "failed the check");
    // The bucket's credentials have changed since the kit was written.
    fs::write(
        empty.home.path().join("aws"),
        "[default]\naws_access_key_id=rotated\naws_secret_access_key=new\n",
    )
    .unwrap();
    empty.write("vault.env", &format!("AWS_SHARED_CREDENTIALS_FILE={}/aws\n", empty.home.path().display()));
    s3.content().access_keys.clear();
    let options = format!("{options} --unset=SOFTHSM2_CONF");
    outcome(
        &mut empty.init(&format!("{options} --master-key=file --save-kit=new")),
        0,
        "Restored hyperion-vault-",
    );
    let settings = fs::read_to_string(empty.file("vault.env")).unwrap();
    assert!(!settings.contains("PKCS11") && !settings.contains("SOFTHSM"), "{settings}");
    assert!(s3.content().access_keys.iter().all(|key| key == "rotated"));
}
