//! Verifiers keep the right time while the vault's clock is wrong.

use std::time::Duration;

use super::*;
use crate::usage::free;

async fn set_up_ssh(vault: &Vault) {
    mount(vault, "ssh", "ssh").await;
    post(vault, "ssh/config/ca", json!({"key_type": "ed25519"})).await;
    let role = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*", "ttl": "1h"});
    post(vault, "ssh/roles/ops", role).await;
}

/// Returns the serial number.
async fn issue_ssh(vault: &Vault, token: &str) -> String {
    let request = json!({"key_type": "ed25519", "valid_principals": "ops"});
    let issued = send(vault, token, "POST ssh/issue/ops", request, 200).await;
    issued["data"]["serial_number"].as_str().unwrap().to_owned()
}

async fn crl_number(vault: &Vault) -> u128 {
    let file = vault.home().join("crl");
    std::fs::write(&file, get(vault, "pki/cert/crl").await["data"]["certificate"].as_str().unwrap()).unwrap();
    let output = command("openssl").args(["crl", "-noout", "-crlnumber", "-in"]).arg(file).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    u128::from_str_radix(text.trim().trim_start_matches("crlNumber=0x"), 16).unwrap()
}

#[tokio::test]
async fn offboarding_and_freeing_find_what_only_the_jump_has_expired() {
    let mut vault = start();
    set_up_pki(&vault).await;
    set_up_ssh(&vault).await;
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    post(
        &vault,
        "sys/policies/acl/issue",
        json!({"policy": r#"path "+/issue/*" { capabilities = ["update"] }"#}),
    )
    .await;
    let password = "correct horse battery";
    post(&vault, "auth/userpass/users/ada", json!({"password": password, "token_policies": "issue"})).await;
    let login = post(&vault, "auth/userpass/login/ada", json!({"password": password})).await;
    let token = login["auth"]["client_token"].as_str().unwrap();
    let listed =
        send(&vault, token, "POST pki/issue/web", json!({"common_name": "a.example.com"}), 200).await;
    let serials = [issue_ssh(&vault, token).await, issue_ssh(&vault, ADMIN).await];
    let freed = issue(&vault).await;

    reboot(&mut vault, "+7d");
    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await.to_string();
    assert!(report.contains(listed["data"]["serial_number"].as_str().unwrap()), "{report}");
    free(&vault, "certificates", "token:bootstrap-admin", 200).await;
    let early_ssh = issue_ssh(&vault, ADMIN).await;
    let early = issue(&vault).await;
    let started = run(&vault, &["run", "--certificate", "TLS=/pki/issue/web:a.example.com", "--", "true"]);
    assert!(String::from_utf8_lossy(&started.stderr).contains("not valid until"), "{started:?}");

    reboot(&mut vault, RIGHT);
    let list = vault.request(Method::GET, "/v1/ssh/krl").send().await.unwrap().bytes().await.unwrap();
    assert!(serials.iter().all(|serial| hex::encode(&list).contains(serial)));
    wait_until("the CRL lists it", async || verdict(&vault, &freed).await.contains("certificate revoked"))
        .await;
    assert_eq!(get(&vault, &format!("ssh/cert/{early_ssh}")).await["data"]["status"], "not yet valid");
    let details = get(&vault, "pki/certs/detailed?list=true").await;
    assert_eq!(
        details["data"]["key_info"][early["serial_number"].as_str().unwrap()]["status"],
        "not yet valid"
    );
}

#[tokio::test]
async fn a_jump_neither_revokes_leased_certificates_nor_inflates_crl_numbers() {
    let mut vault = start();
    set_up_pki(&vault).await;
    let role = json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h", "generate_lease": true});
    post(&vault, "pki/roles/web", role).await;
    let kept = issue(&vault).await;
    let revoked = post(&vault, "pki/issue/web", json!({"common_name": "web.example.com"})).await;
    post(&vault, "sys/leases/revoke", json!({"lease_id": revoked["lease_id"], "sync": false})).await;
    let file = backup(&vault).await;
    reboot(&mut vault, "+7d");
    wait_until("the leases are gone", async || {
        let request = vault.admin(Method::GET, "/v1/sys/leases/lookup/pki/issue/web?list=true");
        request.send().await.unwrap().status() == 404
    })
    .await;
    get(&vault, "pki/crl/rotate").await;
    reboot(&mut vault, RIGHT);
    wait_until("the certificate is valid", async || verdict(&vault, &kept).await == "leaf: OK\n").await;
    assert!(verdict(&vault, &revoked["data"]).await.contains("certificate revoked"));

    let last = crl_number(&vault).await;
    let other = start();
    assert_eq!(restore(&other, "", file).await.status(), 204);
    wait_until("the new cluster's CRL supersedes it", async || crl_number(&other).await > last).await;
}

#[tokio::test]
async fn a_clock_that_is_behind_keeps_the_valid_crl() {
    let mut vault = start();
    set_up_pki(&vault).await;
    let issued = issue(&vault).await;
    reboot(&mut vault, "-5d");
    // Deadlines are corrected once a second.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    assert_eq!(verdict(&vault, &issued).await, "leaf: OK\n");
}
