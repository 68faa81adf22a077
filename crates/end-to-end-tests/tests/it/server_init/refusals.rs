//! What the checks refuse. No refusal changes a file.

use std::fs;

use hyperion_vault_fixtures::port::bind_free_port;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use super::machine::Machine;

#[test]
fn names_the_missing_option() {
    let machine = Machine::new();
    for option in ["--name", "--master-key", "--tls", "--allow", "--backup-to", "--admin"] {
        machine.expect_unchanged(&format!("{option}="), 1, &format!("pass {option} "));
    }
}

#[test]
fn refuses_answers_that_cannot_work() {
    let machine = Machine::new();
    let taken = bind_free_port();
    for (changes, code, text) in [
        (format!("--listen={}", taken.local_addr().unwrap()).as_str(), 1, "in use"),
        (&format!("--listen=127.0.0.1:{}", machine.node_port), 1, "port of its own"),
        ("--name=https://localhost", 2, "without a scheme"),
        ("--allow=office", 2, "separated by commas"),
        ("--backup-to=/dev/null/backups", 1, "not a directory"),
        ("--backup-to=nas:/export", 2, "starts with /"),
        ("--backup-to=./", 1, "beside the backups"),
        (&format!("--node-address=0.0.0.0:{}", machine.node_port), 1, "can connect to"),
        ("--kms-key=alias/vault", 1, "does not apply"),
        ("--tls-cert=own.pem", 1, "do not apply"),
        ("--set=VAULT_CLUSTER_SECRET=visible", 1, "is secret"),
        ("--set=VAULT_READ_AUTH=none", 1, "conflicts"),
        ("--set=VAULT_BACKUP_KEPP=1", 1, "did you mean"),
        ("--new-link", 1, "no vault"),
    ] {
        machine.expect_unchanged(changes, code, text);
    }
}

#[test]
fn refuses_an_unfit_certificate() {
    let machine = Machine::new();
    let key = KeyPair::generate().unwrap();
    let other = KeyPair::generate().unwrap();
    for (name, year, signer, text) in [
        ("other.example", 4000, &key, "do not include localhost"),
        ("localhost", 2001, &key, "valid only from"),
        ("localhost", 4000, &other, "does not fit"),
    ] {
        let mut fields = CertificateParams::new([name.to_owned()]).unwrap();
        fields.not_after = date_time_ymd(year, 1, 1);
        let pem = fields.self_signed(signer).unwrap().pem() + &key.serialize_pem();
        fs::write(machine.home.path().join("own.pem"), pem).unwrap();
        machine.expect_unchanged("--tls=own --tls-cert=own.pem --tls-key=own.pem", 1, text);
    }
}

#[test]
fn leaves_an_operators_files_alone() {
    for (name, content, text) in [
        ("data/vault.redb", "data", "already a vault"),
        ("vault.raft.log", "data", "already a vault"),
        ("master.key", "another key", "master.key already exists"),
        ("vault.env", "VAULT_ALLOWED_IPS=10.0.0.0/8", "conflicts with this setup"),
        ("vault.env", "VAULT_BOOTSTRAP_TOKEN=a-token-that-would-stay", "remove VAULT_BOOTSTRAP_TOKEN"),
        ("vault.env", "\nVAULT_LOG=$LEVEL", "line 2"),
    ] {
        let machine = Machine::new();
        machine.write(name, content);
        machine.expect_unchanged("", 1, text);
    }
}
