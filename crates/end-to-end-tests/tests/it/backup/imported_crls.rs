//! Importing the CRLs of outside CAs, and what a restore does to them.

use rcgen::{
    CertificateParams, CertificateRevocationListParams, CertifiedIssuer, KeyIdMethod, KeyPair,
    RevokedCertParams, date_time_ymd,
};
use reqwest::Method;
use serde_json::{Value, json};

use super::{backup, restore};
use crate::vault::Vault;

/// Returns a CRL of that day, which revokes the serial number `day`.
fn crl(authority: &CertifiedIssuer<'_, KeyPair>, day: u8) -> String {
    let this_update = date_time_ymd(2026, 1, day);
    let revoked = RevokedCertParams {
        serial_number: u64::from(day).into(),
        revocation_time: this_update,
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update,
        next_update: date_time_ymd(2090, 1, 1),
        crl_number: u64::from(day).into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(authority).unwrap().pem().unwrap()
}

async fn import(vault: &Vault, authority: &CertifiedIssuer<'_, KeyPair>, name: &str, day: u8) {
    let crl = crl(authority, day);
    vault.expect(Method::POST, &format!("/v1/auth/cert/crls/{name}"), json!({"crl": crl}), 204).await;
}

async fn serials(vault: &Vault, name: &str) -> Vec<String> {
    let read = vault.expect(Method::GET, &format!("/v1/auth/cert/crls/{name}"), Value::Null, 200).await;
    read["data"]["serials"].as_object().unwrap().keys().cloned().collect()
}

#[tokio::test]
async fn imports_every_crl_of_files_with_byte_order_marks() {
    let vault = Vault::start(&[]);
    let authority =
        CertifiedIssuer::self_signed(CertificateParams::default(), KeyPair::generate().unwrap()).unwrap();
    vault.expect(Method::POST, "/v1/sys/auth/cert", json!({"type": "cert"}), 204).await;
    let joined = [1, 2].map(|day| format!("\u{feff}{}", crl(&authority, day))).concat();
    vault.expect(Method::POST, "/v1/auth/cert/crls/joined", json!({"crl": joined}), 204).await;
    assert_eq!(serials(&vault, "joined").await, ["1", "2"]);
}

/// Regression: a certificate that was revoked after the backup could log in again.
#[tokio::test]
async fn restore_keeps_the_newest_crls() {
    let vault = Vault::start(&[]);
    let authority =
        CertifiedIssuer::self_signed(CertificateParams::default(), KeyPair::generate().unwrap()).unwrap();
    vault.expect(Method::POST, "/v1/sys/auth/cert", json!({"type": "cert"}), 204).await;
    import(&vault, &authority, "updated", 1).await;
    let older = backup(&vault).await;
    import(&vault, &authority, "updated", 2).await;
    import(&vault, &authority, "added", 3).await;
    let newer = backup(&vault).await;

    let preview = restore(&vault, "?dry_run=true", older.clone()).await;
    assert_eq!(preview.status(), 200);
    assert!(!preview.text().await.unwrap().contains("crls/"));
    assert_eq!(restore(&vault, "", older.clone()).await.status(), 204);
    assert_eq!(serials(&vault, "updated").await, ["2"]);
    assert_eq!(serials(&vault, "added").await, ["3"]);

    assert_eq!(restore(&vault, "?revive_tokens=true", older).await.status(), 204);
    assert_eq!(serials(&vault, "updated").await, ["1"]);
    assert_eq!(restore(&vault, "", newer.clone()).await.status(), 204);
    assert_eq!(serials(&vault, "updated").await, ["2"]);

    // They come back from wherever the method has moved.
    import(&vault, &authority, "updated", 4).await;
    import(&vault, &authority, "latest", 5).await;
    vault.expect(Method::POST, "/v1/sys/remount", json!({"from": "auth/cert", "to": "auth/tls"}), 200).await;
    assert_eq!(restore(&vault, "", newer).await.status(), 204);
    assert_eq!([serials(&vault, "updated").await, serials(&vault, "latest").await], [["4"], ["5"]]);
}
