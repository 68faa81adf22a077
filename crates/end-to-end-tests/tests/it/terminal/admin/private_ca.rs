//! New clients of a vault with a private CA and an allowlist.

use std::fs;
use std::process::Command;

use hyperion_vault_core::ports::Clock;
use hyperion_vault_fixtures::prerequisite::{self, require_program};
use hyperion_vault_platform::SystemClock;
use hyperion_vault_server::private_ca::PrivateCa;
use serde_json::json;

use super::ci_jobs::{Runner, yaml};
use super::{Cli, command, expect_code, run_with_input};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, Vault};

struct Site {
    vault: Vault,
    ca: PrivateCa,
    url: String,
}

impl Site {
    fn start(readers: &str) -> Site {
        let ca = PrivateCa::generate(&["vault.example".to_owned()], SystemClock.now()).unwrap();
        let mut vault = Vault::prepare(&[
            ("VAULT_TLS_NAMES", "vault.example"),
            ("VAULT_READ_AUTH", "token"),
            ("VAULT_ALLOWED_IPS", readers),
            ("VAULT_SERVE_CLIENT", "true"),
        ]);
        for (setting, pem) in
            [("VAULT_TLS_CA_CERT", ca.certificate_pem()), ("VAULT_TLS_CA_KEY", ca.key_pem().as_str())]
        {
            let path = vault.home().join(setting);
            fs::write(&path, pem).unwrap();
            vault.set(setting, path.to_str().unwrap());
        }
        vault.resume();
        Site { url: format!("https://{}", vault.address()), vault, ca }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = command(&self.vault, &Vec::from_iter(line.split(' ')));
        command.env("VAULT_ADDR", &self.url);
        command
    }

    /// Runs an admin's command with the fingerprint in the environment. Returns standard output and standard error.
    #[track_caller]
    fn pinned(&self, line: &str) -> [String; 2] {
        let output = self
            .command(line)
            .env("VAULT_CA_FINGERPRINT", self.ca.fingerprint().to_string())
            .output()
            .unwrap();
        expect_code(&output, 0, "");
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
    }
}

#[test]
fn fingerprint_from_an_invitation_is_needed_once() {
    ["curl", "openssl"].into_iter().for_each(require_program);
    let site = Site::start("0.0.0.0/0");
    let fingerprint = site.ca.fingerprint();
    let login = format!("login --address {} --ca-fingerprint {fingerprint}", site.url);
    let [_, notes] = site.pinned("user invite ada");
    assert!(notes.contains(&login), "{notes}");
    let log_in = |line: &str| run_with_input(site.command(line).env_remove("VAULT_TOKEN"), ADMIN.as_bytes());
    expect_code(&log_in(&format!("login --ca-fingerprint {}", "0".repeat(64))), 5, "no credential was sent");
    expect_code(&log_in(&login.replace("https", "http")), 1, "needs an https:// address");
    assert!(!site.vault.home().join("config").exists());
    expect_code(&log_in(&login), 0, "CA certificate saved to");
    let mut later = site.command("role list");
    expect_code(&later.env_remove("VAULT_TOKEN").env_remove("VAULT_ADDR").output().unwrap(), 0, "admin");
    expect_code(&later.env("VAULT_CA_FINGERPRINT", "abc").output().unwrap(), 1, "64 hexadecimal digits");

    let saved = site.vault.home().join(format!("config/hyperion-vault/ca-{fingerprint}.crt"));
    let download = prerequisite::command("curl")
        .args(["--noproxy", "*", "--cacert"])
        .arg(&saved)
        .arg(format!("{}/ui/ca.crt", site.url))
        .output();
    expect_code(&download.unwrap(), 0, site.ca.certificate_pem());
    // Python verifies in this mode since version 3.13.
    let strict = format!(
        "s_client -x509_strict -verify_return_error -verify_hostname vault.example -connect {} -CAfile",
        site.vault.address()
    );
    expect_code(
        &prerequisite::command("openssl").args(strict.split(' ')).arg(&saved).output().unwrap(),
        0,
        "Verification: OK",
    );
    assert!(site.pinned("setup ssh --users deploy")[0].contains(site.ca.certificate_pem()));
}

#[test]
fn printed_job_needs_nothing_but_the_vault() {
    let site = Site::start("0.0.0.0/0");
    let github = JwtIssuer::generate();
    let issuer = github.serve();
    site.pinned("secret put shop/key --kind automatic --rotate-every 30d");
    let [job, notes] =
        site.pinned(&format!("setup github --repository org/shop --role shop --issuer {issuer}"));
    assert!(
        ["Warning", "RELEASE", "VAULT_CACERT"]
            .iter()
            .all(|word| !notes.contains(word) && !job.contains(word)),
        "{notes}"
    );
    let job = &yaml(&job)["jobs"]["deploy"];
    assert!(job["runs-on"].as_str().unwrap().starts_with("ubuntu-"));
    let runner = Runner::start(github, issuer);
    let step = &job["steps"][1];
    expect_code(&runner.step(&step["run"], &step["env"]).output().unwrap(), 0, "deployed with ");
    let elsewhere = json!(step["run"].as_str().unwrap().replace("$(uname -s)", "Darwin"));
    expect_code(&runner.step(&elsewhere, &step["env"]).output().unwrap(), 1, "a client only for Linux-");
}

#[test]
fn job_outside_the_allowlist_is_warned_about_and_learns_its_address() {
    let site = Site::start("192.0.2.0/24");
    let gitlab = JwtIssuer::generate();
    let issuer = gitlab.serve();
    let [job, notes] = site.pinned(&format!("setup gitlab --project org/shop --role shop --issuer {issuer}"));
    assert!(notes.contains("will refuse them"), "{notes}");
    let job = &yaml(&job)["deploy"];
    assert_eq!(job["variables"]["VAULT_CA_FINGERPRINT"], site.ca.fingerprint().to_string());
    let runner = Runner::start(gitlab, issuer);
    expect_code(
        &runner.step(&job["script"][0], &job["variables"]).output().unwrap(),
        1,
        "the server saw 127.0.0.1",
    );
}

#[tokio::test]
async fn allowlists_name_the_address_that_they_refuse() {
    const SEEN: &str = "the server saw 127.0.0.1";
    let vault = Vault::start(&[("VAULT_ALLOWED_IPS", "192.0.2.0/24")]);
    let admin = Cli::admin(&vault);
    admin.piped("secret put key", "value", 0, "");
    let token = admin.ok("token create bound --role admin --allow-ip 192.0.2.1");
    let bound = Cli { token: token.trim().to_owned(), ..admin.clone() };
    for line in ["secret get key", "read secret/data/key"] {
        admin.expect(line, 4, SEEN);
    }
    for line in ["role list", "read sys/mounts"] {
        bound.expect(line, 4, SEEN);
    }
    admin.ok("write sys/auth/userpass type=userpass");
    admin.piped(
        "write auth/userpass/users/ada token_bound_cidrs=192.0.2.1 password=-",
        "a long password",
        0,
        "",
    );
    admin.piped("login --method userpass --username ada", "a long password", 1, SEEN);
    for (path, status, words) in [
        ("v1/secrets/key", 403, SEEN),
        ("ui/client/Linux-x86_64", 404, "offers no client"),
        ("ui/ca.crt", 404, "Not found"),
    ] {
        let response = reqwest::get(format!("http://{}/{path}", vault.address())).await.unwrap();
        assert_eq!(response.status().as_u16(), status);
        assert!(response.text().await.unwrap().contains(words), "{path}");
    }
}
