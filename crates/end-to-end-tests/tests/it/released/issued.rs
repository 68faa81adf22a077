//! Checks with OpenSSL, OpenSSH and oathtool that a release's certificate authorities and second factors still work.

use std::fs;
use std::path::Path;
use std::process::Output;

use hyperion_vault_fixtures::prerequisite;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::authenticator::answer;
use crate::engines::send;
use crate::vault::{ADMIN, Vault, expect};

/// Longer than a recording takes, so that the code of [`Issued::at`] is accepted in every replay.
pub(super) const CODE_PERIOD_SECS: u64 = 3_600;
pub(super) const TOTP_SEED: &str = "ORUGKIDTMVSWIIDPMYQGCIDSMVWGKYLT";
pub(super) const MFA_LOGIN: &str = "auth/guarded/login/mia";
pub(super) const MFA_PASSWORD: &str = "the password of mia, for tests only";

/// What a release handed to its clients.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Issued {
    /// Unix time at which it did so.
    pub(super) at: u64,
    pub(super) x509: Authority,
    pub(super) ssh: Authority,
    pub(super) factor: Factor,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Authority {
    /// The CA certificates in PEM, or the CA's public key.
    pub(super) trusted: String,
    pub(super) valid: Certificate,
    pub(super) revoked: Certificate,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Certificate {
    text: String,
    serial_number: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Factor {
    pub(super) seed: String,
    pub(super) used_recovery_code: String,
    pub(super) unused_recovery_code: String,
}

impl Issued {
    /// Uses up codes and revokes certificates, so it can run only once on a vault.
    pub(super) async fn assert_still_works(&self, vault: &Vault) {
        self.assert_x509(vault).await;
        self.assert_ssh(vault).await;
        self.assert_totp(vault).await;
        self.assert_mfa(vault).await;
    }

    async fn assert_x509(&self, vault: &Vault) {
        let Authority { trusted, valid, revoked } = &self.x509;
        fs::write(vault.home().join("trusted.pem"), trusted).unwrap();
        for certificate in [valid, &issue_x509(vault).await] {
            assert_eq!(self.verify_x509(vault, certificate).await.trim(), "leaf.pem: OK");
        }
        revoke(vault, "pki", valid).await;
        for certificate in [valid, revoked] {
            let verdict = self.verify_x509(vault, certificate).await;
            assert!(verdict.contains("certificate revoked"), "{verdict}");
        }
    }

    /// Verifies the certificate against the release's CAs and the vault's current CRL.
    async fn verify_x509(&self, vault: &Vault, certificate: &Certificate) -> String {
        download(vault, "/v1/pki/crl/pem", "crl.pem").await;
        fs::write(vault.home().join("leaf.pem"), &certificate.text).unwrap();
        let at = self.at + CODE_PERIOD_SECS;
        let line =
            format!("openssl verify -attime {at} -CAfile trusted.pem -CRLfile crl.pem -crl_check leaf.pem");
        printed(&run(vault.home(), &line))
    }

    async fn assert_ssh(&self, vault: &Vault) {
        let Authority { trusted, valid, revoked } = &self.ssh;
        fs::write(vault.home().join("ca.pub"), trusted).unwrap();
        let described = printed(&run(vault.home(), "ssh-keygen -l -f ca.pub"));
        let fingerprint = described.split(' ').find(|word| word.starts_with("SHA256:")).unwrap();
        for certificate in [valid, &issue_ssh(vault).await] {
            assert!(!is_in_krl(vault, certificate).await);
            // OpenSSH checks the signature when it loads a certificate.
            let shown = printed(&run(vault.home(), "ssh-keygen -L -f user-cert.pub"));
            assert!(shown.contains(fingerprint), "{shown}");
        }
        revoke(vault, "ssh", valid).await;
        assert!(is_in_krl(vault, valid).await && is_in_krl(vault, revoked).await);
    }

    async fn assert_totp(&self, vault: &Vault) {
        let [first, next] = [0, CODE_PERIOD_SECS].map(|later| code(TOTP_SEED, self.at + later));
        let generated = send(vault, ADMIN, "GET totp/code/unused", Value::Null, 200).await;
        assert!(generated["data"]["code"] == first || generated["data"]["code"] == next, "{generated}");
        let validated = send(vault, ADMIN, "POST totp/code/unused", json!({"code": first}), 200).await;
        assert_eq!(validated["data"]["valid"], true);
        send(vault, ADMIN, "POST totp/code/used", json!({"code": first}), 400).await;
    }

    async fn assert_mfa(&self, vault: &Vault) {
        let Factor { seed, used_recovery_code, unused_recovery_code } = &self.factor;
        log_in_with_code(vault, used_recovery_code, 403).await;
        for code in [&code(seed, self.at), unused_recovery_code] {
            let login = log_in_with_code(vault, code, 200).await;
            let token = login["auth"]["client_token"].as_str().unwrap();
            send(vault, token, "POST auth/token/revoke-self", Value::Null, 204).await;
        }
    }
}

pub(super) async fn issue_x509(vault: &Vault) -> Certificate {
    let issued =
        send(vault, ADMIN, "POST pki/issue/web", json!({"common_name": "shop.example.com"}), 200).await;
    Certificate::of(&issued, "certificate")
}

pub(super) async fn issue_ssh(vault: &Vault) -> Certificate {
    let request = json!({"key_type": "ed25519", "valid_principals": "deploy"});
    Certificate::of(&send(vault, ADMIN, "POST ssh/issue/people", request, 200).await, "signed_key")
}

impl Certificate {
    fn of(response: &Value, field: &str) -> Certificate {
        let text = |field: &str| response["data"][field].as_str().unwrap().to_owned();
        Certificate { text: text(field), serial_number: text("serial_number") }
    }
}

pub(super) async fn revoke(vault: &Vault, mount: &str, certificate: &Certificate) {
    let request = vault.admin(Method::POST, &format!("/v1/{mount}/revoke"));
    let response = request.json(&json!({"serial_number": certificate.serial_number})).send().await.unwrap();
    assert!(response.status().is_success(), "{}", response.text().await.unwrap());
}

async fn is_in_krl(vault: &Vault, certificate: &Certificate) -> bool {
    download(vault, "/v1/ssh/krl", "krl").await;
    fs::write(vault.home().join("user-cert.pub"), &certificate.text).unwrap();
    let verdict = printed(&run(vault.home(), "ssh-keygen -Q -f krl user-cert.pub"));
    assert!(verdict.ends_with(": ok\n") || verdict.ends_with(": REVOKED\n"), "{verdict}");
    verdict.contains("REVOKED")
}

/// Logs in with the password, and expects `status` for the second step.
pub(super) async fn log_in_with_code(vault: &Vault, code: &str, status: u16) -> Value {
    let post = |path: &str, body: Value| vault.request(Method::POST, &format!("/v1/{path}")).json(&body);
    let login = expect(post(MFA_LOGIN, json!({"password": MFA_PASSWORD})), 200).await;
    expect(post("sys/mfa/validate", answer(&login, code)), status).await
}

/// Returns the code that an authenticator app shows at the Unix time `at`.
pub(super) fn code(seed: &str, at: u64) -> String {
    let line = format!("oathtool --totp --base32 --time-step-size={CODE_PERIOD_SECS}s --now=@{at} {seed}");
    printed(&run(Path::new("/"), &line)).trim().to_owned()
}

async fn download(vault: &Vault, path: &str, file: &str) {
    let response = vault.request(Method::GET, path).send().await.unwrap();
    assert_eq!(response.status(), 200, "{path}");
    fs::write(vault.home().join(file), response.bytes().await.unwrap()).unwrap();
}

fn run(directory: &Path, line: &str) -> Output {
    let (program, arguments) = line.split_once(' ').unwrap();
    prerequisite::command(program).args(arguments.split(' ')).current_dir(directory).output().unwrap()
}

fn printed(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap()
}
