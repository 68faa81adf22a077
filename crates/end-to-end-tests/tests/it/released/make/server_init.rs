//! Records nodes that `server init` set up, each with its kit, a backup, and the join file of a node that has yet to join.
//! The node with a local master key then moves from its private CA to another issuer.

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::prerequisite;

use super::{empty_manifest, time_in};
use crate::released::clouds::{AZURE_KEY_FILE, Cloud};
use crate::released::fixed_address;
use crate::released::server_init::{
    BACKUP, FIRST_HOST, JOIN_FILE, KIT, LOCK_ADDRESS, Machine, SECOND_HOST, VALUE, assert_joins_and_rebuilds,
};
use crate::released::stored::{Manifest, pack};
use crate::vault::ADMIN;

const ANSWERS: &str = "--tls private-ca --allow any --backup-to local --admin ada";

pub(super) async fn record(release: &Path) {
    let manifest = record_node(release, "init", empty_manifest(), "--master-key file").await;
    assert_joins_and_rebuilds(release, "init", &manifest).await;

    let mut openssl = prerequisite::command("openssl");
    openssl.args(["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-out"]);
    assert!(openssl.arg(release.join(AZURE_KEY_FILE)).output().unwrap().status.success());
    for cloud in Cloud::ALL {
        let stand_in = cloud.start(release);
        let manifest = Manifest { settings: cloud.endpoints(), ..empty_manifest() };
        let manifest = record_node(release, cloud.name(), manifest, &cloud.master_key_options()).await;
        drop(stand_in);
        cloud.assert_joins_and_rebuilds(release, &manifest).await;
    }
}

async fn record_node(release: &Path, recording: &str, mut manifest: Manifest, master_key: &str) -> Manifest {
    let _addresses = fixed_address::claim(LOCK_ADDRESS);
    manifest.tokens.insert("admin".to_owned(), ADMIN.to_owned());
    let mut machine = Machine::new(&manifest, FIRST_HOST, "+0");
    machine.init(&format!(
        "--name {FIRST_HOST} --ca-scope {SECOND_HOST} --save-kit {KIT} {master_key} {ANSWERS}"
    ));
    machine.server.set("VAULT_BOOTSTRAP_TOKEN", ADMIN);
    machine.start().await;
    // A rebuild replaces the bootstrap token with its own.
    manifest.tokens.insert("admin".to_owned(), machine.run("token create operator --role admin"));
    let home = machine.server.home().to_owned();
    fs::write(home.join("value"), VALUE).unwrap();
    machine.run("secret put greeting --value-file value");
    machine.run(&format!("backup {BACKUP}"));
    machine.run(&format!("cluster add 2 {SECOND_HOST}:8300 --join-file {JOIN_FILE} --dir data"));
    assert_eq!(machine.server.terminate().code(), Some(0));
    if recording == "init" {
        let own = rcgen::generate_simple_self_signed([FIRST_HOST.to_owned()]).unwrap();
        fs::write(home.join("own.pem"), own.cert.pem() + &own.signing_key.serialize_pem()).unwrap();
        machine.run("server init --yes --dir data --change --tls own --tls-cert own.pem --tls-key own.pem");
    }
    pack(release, recording, &machine.server);
    for file in [KIT, BACKUP, JOIN_FILE] {
        fs::copy(home.join(file), release.join(format!("{recording}-{file}"))).unwrap();
    }
    manifest.home = Some(home.to_str().unwrap().to_owned());
    manifest.clock = Some(time_in("1 second"));
    manifest.write(release, recording);
    manifest
}
