//! Clients keep working while a node changes the source of its certificate.

use std::fs;

use hyperion_vault_fixtures::pebble::Pebble;
use hyperion_vault_fixtures::port::free_port;
use reqwest::{Certificate, Client};
use serde_json::json;

use super::log_in;
use super::machine::{Machine, line_with, outcome};
use crate::jwt_issuer::JwtIssuer;

fn trusting(pem: &[u8]) -> Client {
    Client::builder().no_proxy().tls_certs_only([Certificate::from_pem(pem).unwrap()]).build().unwrap()
}

/// The root of the certificates that Pebble issues.
pub(super) async fn root_of(pebble: &Pebble) -> String {
    let root = trusting(&fs::read(&pebble.ca_file).unwrap()).get(&pebble.root_url).send().await.unwrap();
    root.text().await.unwrap()
}

#[tokio::test]
async fn pinned_clients_outlast_a_move_to_acme_and_back() {
    let pebble = Pebble::start(json!({})).await;
    let machine = Machine::new();
    machine.write("public.crt", &root_of(&pebble).await);
    let printed = outcome(&mut machine.init(""), 0, "");
    let server = machine.start(&printed, "ca.crt").await;
    let token = server.accept("ada", &printed).await;
    let ada = log_in(&printed, &token);
    let ssh = || ada.cli("setup ssh --users deploy");
    outcome(&mut ssh(), 0, "BEGIN CERTIFICATE");
    drop(server);

    let acme = |listen: &str| {
        let Pebble { directory, ca_file, .. } = &pebble;
        machine.change(&format!(
            "--acme-directory={directory} --acme-ca-file={ca_file} --acme-accept-terms --acme-listen={listen}"
        ))
    };
    outcome(&mut acme(&format!("127.0.0.1:{}", free_port())), 1, "are back: the server got no certificate");
    let moved = outcome(&mut acme(&pebble.challenge_address), 0, "CI jobs that are pinned");
    assert!(!moved.contains("--ca-fingerprint"), "{moved}");
    outcome(&mut acme(&pebble.challenge_address), 0, "already has");
    let server = machine.start(&printed, "public.crt").await;
    outcome(&mut ada.cli("role list"), 0, "");
    let setup =
        format!("setup github --repository org/shop --role shop --issuer {}", JwtIssuer::generate().serve());
    outcome(&mut ada.cli(&setup), 0, "its former private CA");
    outcome(ada.cli(&setup).arg("--ca-file").arg(machine.file("public.crt")), 0, "set VAULT_CACERT");
    assert!(!outcome(&mut ssh(), 0, "its former private CA").contains("BEGIN CERTIFICATE"));
    outcome(ssh().arg("--ca-file").arg(machine.file("public.crt")), 0, "BEGIN CERTIFICATE");
    // A CI job has only the fingerprint.
    log_in(&printed, &token);
    drop(server);

    outcome(&mut machine.change("--unset=VAULT_TLS_CA_NAMES"), 0, "stop working");
    let server = machine.start(&printed, "public.crt").await;
    outcome(&mut ada.cli("role list"), 5, "login --forget");
    drop(server);

    outcome(&mut machine.change("--tls=private-ca"), 0, line_with(&printed, "--ca-fingerprint"));
    let _server = machine.start(&printed, "ca.crt").await;
    outcome(&mut ada.cli("role list"), 0, "");
}

#[tokio::test]
async fn former_name_keeps_the_private_ca_for_any_client() {
    let machine = Machine::new();
    let printed = outcome(&mut machine.init(""), 0, "");
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(machine.home.path().join("own.pem"), own.cert.pem() + &own.signing_key.serialize_pem())
        .unwrap();
    let options = "--tls-cert=own.pem --tls-key=own.pem";
    outcome(&mut machine.change(options), 1, "do not include localhost");
    outcome(
        &mut machine.change(&format!("{options} --name=127.0.0.1")),
        0,
        "keep working at https://localhost",
    );
    let _server = machine.start(&printed, "ca.crt").await;
    let request =
        trusting(own.cert.pem().as_bytes()).get(format!("https://127.0.0.1:{}/readyz", machine.port));
    assert_eq!(request.send().await.unwrap().status(), 200);
}
