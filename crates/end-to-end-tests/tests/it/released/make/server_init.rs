//! Records a node that `server init` set up, with its kit, a backup, and the join file of a node that has yet to join.
//! The node then moves from its private CA to another issuer.

use std::fs;
use std::path::Path;

use super::{empty_manifest, time_in};
use crate::released::fixed_address;
use crate::released::server_init::{
    BACKUP, FIRST_HOST, JOIN_FILE, KIT, LOCK_ADDRESS, Machine, SECOND_HOST, VALUE, assert_joins_and_rebuilds,
};
use crate::released::stored::pack;
use crate::vault::ADMIN;

const ANSWERS: &str = "--master-key file --tls private-ca --allow any --backup-to local --admin ada";

pub(super) async fn record(release: &Path) {
    let addresses = fixed_address::claim(LOCK_ADDRESS);
    let mut manifest = empty_manifest();
    manifest.tokens.insert("admin".to_owned(), ADMIN.to_owned());
    let mut machine = Machine::new(&manifest, FIRST_HOST, "+0");
    machine.init(&format!("--name {FIRST_HOST} --ca-scope {SECOND_HOST} --save-kit {KIT} {ANSWERS}"));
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
    let own = rcgen::generate_simple_self_signed([FIRST_HOST.to_owned()]).unwrap();
    fs::write(home.join("own.pem"), own.cert.pem() + &own.signing_key.serialize_pem()).unwrap();
    machine.run("server init --yes --dir data --change --tls own --tls-cert own.pem --tls-key own.pem");
    pack(release, "init", &machine.server);
    for name in [KIT, BACKUP, JOIN_FILE] {
        fs::copy(home.join(name), release.join(name)).unwrap();
    }
    manifest.home = Some(home.to_str().unwrap().to_owned());
    manifest.clock = Some(time_in("1 second"));
    manifest.write(release, "init");
    drop(addresses);

    assert_joins_and_rebuilds(release, &manifest).await;
}
