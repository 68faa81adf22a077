//! Changes and new links on a node that already has a fault.

use std::fs;
use std::net::TcpListener;

use hyperion_vault_fixtures::s3_store::{Faults, S3Store};
use hyperion_vault_fixtures::webhook::Receiver;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use super::machine::{Machine, outcome};

const REMAINS: &str = "this fault is there already";

fn certificate(last_year: i32) -> String {
    let key = KeyPair::generate().unwrap();
    let mut fields = CertificateParams::new(["localhost".to_owned()]).unwrap();
    fields.not_after = date_time_ymd(last_year, 1, 1);
    fields.self_signed(&key).unwrap().pem() + &key.serialize_pem()
}

/// Regression test: a failing bucket refused `--reset-login` and every change.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_is_refused_only_for_what_it_makes_worse() {
    let s3 = S3Store::start(Faults::default()).await;
    let machine = Machine::new();
    let aws = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\nAWS_REGION=us-east-1\n";
    machine.write("vault.env", &format!("{aws}AWS_ENDPOINT_URL_S3={}\n", s3.url));
    fs::write(machine.home.path().join("own.pem"), certificate(4000)).unwrap();
    let init = |more: &str| {
        let own = "--tls=own --tls-cert=own.pem --tls-key=own.pem";
        machine.init(&format!("{own} --backup-to=s3://bucket/vault {more}"))
    };
    outcome(&mut init(""), 0, "");
    let refusing = Receiver::start();
    refusing.respond_with(403);
    let nowhere = format!("AWS_ENDPOINT_URL_S3={}", refusing.url());
    outcome(&mut machine.change(&format!("--set={nowhere}")), 1, "cannot list the backup bucket");

    machine.append_settings(&format!("{nowhere}\n"));
    outcome(&mut machine.change("--dry-run"), 0, REMAINS);
    outcome(&mut machine.change("--set=AWS_REGION=eu-west-1 --dry-run"), 0, REMAINS);
    outcome(&mut machine.change("--backup-to=s3://bucket/other"), 1, "cannot list the backup bucket");
    machine.append_settings("VAULT_BACKUP_KEPP=1\n");
    outcome(&mut machine.change(""), 1, "did you mean");
    let expired = certificate(2001);
    for name in ["tls.crt", "tls.key"] {
        machine.write(name, &expired);
    }
    for mut command in [machine.change("--allow=10.0.0.0/8"), init("--allow= --new-link --reset-login")] {
        let printed = outcome(&mut command, 0, "cannot list the backup bucket");
        assert_eq!(printed.matches(REMAINS).count(), 3, "{printed}");
    }
    fs::write(machine.home.path().join("old.pem"), certificate(2002)).unwrap();
    outcome(&mut machine.change("--tls-cert=old.pem --tls-key=old.pem"), 1, "valid only from");

    // Nor does a server start halfway through a renewal.
    machine.write("tls.key", &certificate(4000));
    outcome(&mut machine.change("--tls-cert=old.pem --tls-key=own.pem"), 1, "the key does not fit");
    outcome(&mut machine.change("--allow=10.0.0.0/9"), 0, "the change is not tried");
    machine.write("tls.key", &expired);

    // No trial can succeed while another program has the port.
    let _taken = TcpListener::bind(("127.0.0.1", machine.port)).unwrap();
    outcome(&mut machine.change(&format!("--listen=localhost:{}", machine.node_port)), 1, "port of its own");
    let printed = outcome(&mut machine.change("--backup-to=local"), 0, "the change is not tried");
    assert!(!printed.contains("backup bucket"), "{printed}");

    machine.append_settings("VAULT_BACKUP_DIR=/dev/null/backups\n");
    outcome(&mut machine.change("--allow=127.0.0.1"), 0, "The change is made");
}

#[test]
fn a_stopped_node_takes_a_change_without_a_trial_while_its_kms_is_down() {
    let machine = Machine::new();
    outcome(&mut machine.init(""), 0, "");
    let kms = Receiver::start();
    kms.respond_with(503);
    let transit = "VAULT_KMS_MODE=transit\nVAULT_TRANSIT_KEY=transit/master\nVAULT_TRANSIT_TOKEN=token\n";
    machine.append_settings(&format!("{transit}VAULT_TRANSIT_ADDR={}\n", kms.url()));
    for mut command in [machine.change(""), machine.init("--new-link")] {
        outcome(&mut command, 1, "could not work with these settings");
    }
    let printed = outcome(&mut machine.change("--allow=10.0.0.0/8"), 0, "the change is not tried");
    assert!(printed.contains(REMAINS) && printed.contains("It applies at the next start"), "{printed}");
    assert!(fs::read_to_string(machine.file("vault.env")).unwrap().contains("=10.0.0.0/8"));
}
