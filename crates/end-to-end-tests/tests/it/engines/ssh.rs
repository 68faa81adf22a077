//! `setup ssh` and `hyperion-vault ssh` with a real `sshd`, which runs as the `ProxyCommand` or on loopback.

use std::fs;
use std::process::{Command, Output, Stdio};

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{prerequisite, tools};
use reqwest::Method;
use serde_json::{Value, json};

use super::send;
use crate::backup::{backup, restore};
use crate::terminal::{command, expect_code, run, shell_in_pty, shell_line};
use crate::vault::{ADMIN, Vault, expect};

const HOST: &str = "web.example.test";

/// A server that is configured as the setup prints it, and a person who has the name of the test's account.
struct Site {
    vault: Vault,
    user: String,
    token: String,
}

impl Site {
    async fn start() -> Site {
        let user = String::from_utf8(prerequisite::command("id").arg("-un").output().unwrap().stdout)
            .unwrap()
            .trim()
            .to_owned();
        let (vault, password) = (Vault::start(&[]), "correct horse battery");
        send(&vault, ADMIN, "POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
        let output = run(&vault, &["setup", "ssh", "--names-from", "userpass", "--json"]);
        expect_code(&output, 0, "");
        let setup: Value = serde_json::from_slice(&output.stdout).unwrap();
        let person = json!({"password": password, "token_policies": setup["policy"]});
        send(&vault, ADMIN, &format!("POST auth/userpass/users/{user}"), person, 204).await;
        let login = vault.request(Method::POST, &format!("/v1/auth/userpass/login/{user}"));
        let login = expect(login.json(&json!({"password": password})), 200).await;
        let site = Site { vault, user, token: login["auth"]["client_token"].as_str().unwrap().to_owned() };
        site.configure(&setup["files"]).await;
        site
    }

    fn sshd_command(&self) -> String {
        let program = tools::installed("openssh").join("bin/sshd").display().to_string();
        if self.user != "root" {
            return program;
        }
        // Only root separates privileges, with a directory and an account that the system may lack.
        prerequisite::require("/var/empty", fs::create_dir_all("/var/empty").is_ok());
        prerequisite::require(
            "libnss-wrapper",
            fs::exists("/usr/share/doc/libnss-wrapper/copyright").unwrap(),
        );
        self.save("passwd", "root:*:0:0::/:/bin/sh\nsshd:*:65534:65534::/:/bin/false\n");
        let home = self.vault.home().display();
        format!(
            "env LD_PRELOAD=libnss_wrapper.so NSS_WRAPPER_PASSWD={home}/passwd NSS_WRAPPER_GROUP=/etc/group {program}"
        )
    }

    async fn configure(&self, files: &Value) {
        let sshd = self.sshd_command();
        let role = json!({"key_type": "ca", "allow_host_certificates": true, "allowed_domains": "example.test", "allow_subdomains": true});
        send(&self.vault, ADMIN, "POST ssh/roles/hosts", role, 204).await;
        self.issue(ADMIN, "hosts", "host", HOST).await;
        let ca = send(&self.vault, ADMIN, "GET ssh/config/ca", Value::Null, 200).await;
        let home = self.vault.home().to_str().unwrap();
        let printed = files[2]["content"].as_str().unwrap().replace("/etc/ssh", home);
        self.save("vault-sync", files[0]["content"].as_str().unwrap());
        self.save(
            "known_hosts",
            &format!("@cert-authority *.example.test {}", ca["data"]["public_key"].as_str().unwrap()),
        );
        self.save("sshd_config", &format!("{printed}HostKey {home}/host\nHostCertificate {home}/host-cert.pub\nAuthorizedKeysFile none\n"));
        self.save("ssh_config", &format!(
            "ProxyCommand {sshd} -i -e -f {home}/sshd_config\nUserKnownHostsFile {home}/known_hosts\nBatchMode yes\n\
             StrictHostKeyChecking yes\nIdentityAgent none\nKexAlgorithms curve25519-sha256\n"
        ));
        expect_code(&self.sync(), 0, "");
    }

    fn save(&self, name: &str, text: &str) {
        hyperion_vault_platform::private::replace(&self.vault.home().join(name), text.as_bytes()).unwrap();
    }

    /// Saves a key and its certificate under the name of their kind, and returns the serial number.
    async fn issue(&self, token: &str, role: &str, kind: &str, principal: &str) -> Value {
        let key = hyperion_vault_ssh::PrivateKey::ed25519(&hyperion_vault_platform::OsEntropy).unwrap();
        let request = json!({"public_key": key.public_key().unwrap().to_string(), "cert_type": kind, "valid_principals": principal});
        let mut signed = send(&self.vault, token, &format!("POST ssh/sign/{role}"), request, 200).await;
        self.save(kind, &key.to_openssh().unwrap());
        self.save(&format!("{kind}-cert.pub"), signed["data"]["signed_key"].as_str().unwrap());
        signed["data"]["serial_number"].take()
    }

    fn sync(&self) -> Output {
        script(&self.vault, "vault-sync").output().unwrap()
    }

    /// Starts a server on loopback that runs until it is dropped, and returns its port.
    async fn listen(&self) -> (tokio::process::Child, u16) {
        let port = free_port();
        let home = self.vault.home().display();
        let options =
            format!("-D -e -f {home}/sshd_config -oListenAddress=127.0.0.1:{port} -oPidFile={home}/sshd.pid");
        let mut sshd = tokio::process::Command::new("sh");
        sshd.args(["-c", &format!("exec {} {options}", self.sshd_command())]);
        let sshd = sshd.stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        until("sshd listens", async || fs::metadata(self.vault.home().join("sshd.pid")).ok()).await;
        (sshd, port)
    }

    /// Logs in with the saved certificate, after the server has fetched its files.
    #[track_caller]
    fn expect_login(&self, code: i32, log: &str) {
        expect_code(&self.sync(), 0, "");
        let mut ssh = prerequisite::command("ssh");
        ssh.args(["-F", "ssh_config", "-i", "user", HOST, "true"]).current_dir(self.vault.home());
        expect_code(&ssh.output().unwrap(), code, log);
    }

    fn cli(&self, arguments: &[&str]) -> Output {
        command(&self.vault, &["ssh", "-F", "ssh_config"])
            .args(arguments)
            .env("VAULT_TOKEN", &self.token)
            .output()
            .unwrap()
    }
}

fn script(vault: &Vault, name: &str) -> Command {
    let mut sh = Command::new("sh");
    sh.arg(vault.home().join(name)).env("no_proxy", "*").env_remove("VAULT_CACERT");
    sh
}

/// Saves the files that `setup ssh --json` printed in the vault's directory, instead of at the system's paths.
fn install(vault: &Vault, output: &Output) {
    expect_code(output, 0, "");
    let home = vault.home().to_str().unwrap();
    let setup: Value = serde_json::from_slice(&output.stdout).unwrap();
    for file in setup["files"].as_array().unwrap() {
        let name = file["path"].as_str().unwrap().rsplit('/').next().unwrap();
        let content = file["content"].as_str().unwrap().replace("/etc/ssh", home);
        fs::write(vault.home().join(name), content.replace("/run/sshd.pid", &format!("{home}/sshd.pid")))
            .unwrap();
    }
}

#[tokio::test]
async fn command_logs_in_and_leaves_no_key() {
    let site = Site::start().await;
    let output = site.cli(&["-v", HOST, "expr", "6000", "+", "54321", ";", "exit", "7"]);
    expect_code(&output, 7, "60321\n");
    let log = String::from_utf8(output.stderr).unwrap();
    assert!(!fs::exists(log.split_whitespace().find(|word| word.ends_with("/key")).unwrap()).unwrap());
    expect_code(&site.cli(&["-l", "stranger", HOST]), 1, "stranger is not a valid value");
    expect_code(&site.cli(&["other.example.test", "true"]), 255, "not a listed principal");

    let setup = ["setup", "ssh", "--role", "shared", "--users", &site.user];
    expect_code(&run(&site.vault, &setup), 0, "created role /ssh/roles/shared");
    expect_code(&run(&site.vault, &setup), 0, "RevokedKeys");
    expect_code(
        &run(&site.vault, &["setup", "ssh", "--users", "root"]),
        1,
        "already exists with other settings",
    );
    let line = shell_line(&[
        "ssh",
        "--role",
        "shared",
        "-F",
        "ssh_config",
        HOST,
        "echo ready; read code; exit $code",
    ]);
    let (code, screen) = shell_in_pty(&site.vault, &line, &[("ready", "9")]);
    assert_eq!(code, Some(9), "{screen}");
}

#[tokio::test]
async fn sshd_refuses_revoked_certificates_even_after_a_restore() {
    let site = Site::start().await;
    let (vault, file) = (&site.vault, backup(&site.vault).await);
    let serial = site.issue(&site.token, "default", "user", &site.user).await;
    site.expect_login(0, "Accepted publickey");
    send(vault, ADMIN, "POST ssh/revoke", json!({"serial_number": serial}), 200).await;
    site.expect_login(255, "revoked by file");

    site.issue(&site.token, "default", "user", &site.user).await;
    site.expect_login(0, "Accepted publickey");
    expect_code(&run(vault, &["user", "offboard", &site.user, "--yes"]), 0, "SSH certificates revoked: 1");
    site.expect_login(255, "revoked by file");
    assert_eq!(restore(vault, "", file).await.status(), 204);
    site.expect_login(255, "revoked by file");

    let list = || fs::read(vault.home().join("vault-krl")).unwrap();
    let before = list();
    send(vault, ADMIN, "DELETE sys/mounts/ssh", Value::Null, 204).await;
    expect_code(&site.sync(), 1, "failed to fetch krl");
    assert_eq!(list(), before);
}

#[tokio::test]
async fn sshd_follows_a_rotation_of_the_ca() {
    let site = Site::start().await;
    let vault = &site.vault;
    site.issue(&site.token, "default", "user", &site.user).await;
    send(vault, ADMIN, "POST ssh/issuer/default", json!({"issuer_name": "old"}), 200).await;
    let file = backup(vault).await;
    send(vault, ADMIN, "POST ssh/issuers/import/new", json!({"key_type": "rsa", "key_bits": 2_048}), 200)
        .await;
    send(vault, ADMIN, "POST ssh/config/issuers", json!({"default": "new"}), 200).await;
    site.expect_login(0, "CA ED25519");
    send(vault, ADMIN, "DELETE ssh/issuer/old", Value::Null, 204).await;
    assert_eq!(restore(vault, "", file).await.status(), 204);
    site.expect_login(255, "Permission denied");
    // The restore has ended the person's login.
    expect_code(&run(vault, &["setup", "ssh", "--role", "shared", "--users", &site.user]), 0, "");
    site.issue(ADMIN, "shared", "user", &site.user).await;
    site.expect_login(0, "CA RSA");
}

/// The command always asked for five minutes, which such a role refuses.
#[tokio::test]
async fn command_works_with_a_short_maximum_ttl() {
    let site = Site::start().await;
    let setup = ["setup", "ssh", "--role", "brief", "--users", &site.user, "--max-ttl", "1m"];
    expect_code(&run(&site.vault, &setup), 0, "");
    let login = |options: &[&str]| {
        run(
            &site.vault,
            &[&["ssh", "--role", "brief"], options, &["-F", "ssh_config", HOST, "true"]].concat(),
        )
    };
    expect_code(&login(&[]), 0, "Accepted publickey");
    expect_code(&login(&["--ttl", "2m"]), 1, "larger than maximum allowed 60");
}

/// The `ssh` that connects to a jump host inherits no options, so it had no certificate.
#[tokio::test]
async fn command_logs_in_through_jump_hosts() {
    let site = Site::start().await;
    let (_sshd, port) = site.listen().await;
    let home = site.vault.home().display();
    site.save("ssh_config", &format!(
        "Host inner\nProxyJump %r@middle\nHost middle\nProxyJump %h\nHost *\nHostName 127.0.0.1\nPort {port}\nHostKeyAlias {HOST}\n\
         UserKnownHostsFile {home}/known_hosts\nBatchMode yes\nIdentityAgent none\nKexAlgorithms curve25519-sha256\n"
    ));
    expect_code(&site.cli(&["inner", "expr", "6000", "+", "54321"]), 0, "60321");
    let route = format!("{}@gate:{port}", site.user);
    expect_code(&site.cli(&["-J", &route, "web", "true"]), 0, "");
    expect_code(&site.cli(&["-J", "stranger@gate", "web", "true"]), 255, "your own keys for gate");
}

/// Nothing renewed a host certificate, so clients stopped trusting each server after a month.
#[tokio::test]
async fn a_host_renews_its_own_certificate_and_no_other() {
    let site = Site::start().await;
    let vault = &site.vault;
    let home = vault.home();
    install(vault, &run(vault, &["setup", "ssh", "--host", HOST, "--json"]));
    let key = home.join("ssh_host_ed25519_key");
    let mut keygen = prerequisite::command("ssh-keygen");
    expect_code(&keygen.args(["-t", "ed25519", "-N", "", "-f"]).arg(&key).output().unwrap(), 0, "");
    let renew = || script(vault, "vault-renew").output().unwrap();
    let certificate = || fs::read_to_string(home.join("ssh_host_ed25519_key-cert.pub")).unwrap();
    expect_code(&renew(), 0, "");
    let printed = fs::read_to_string(home.join("vault.conf")).unwrap();
    site.save("sshd_config", &format!("{printed}HostKey {}\n", key.display()));
    expect_code(&site.cli(&[HOST, "true"]), 0, "Accepted publickey");

    let (_sshd, port) = site.listen().await;
    let first = certificate();
    let file = backup(vault).await;
    assert_eq!(restore(vault, "", file).await.status(), 204);
    expect_code(&renew(), 0, "");
    let second = certificate();
    assert_ne!(first, second);
    until("sshd presents the new certificate", async || {
        let mut scan = prerequisite::command("ssh-keyscan");
        let found =
            scan.args(["-c", "-t", "ed25519", "-p", &port.to_string(), "127.0.0.1"]).output().unwrap();
        String::from_utf8(found.stdout).unwrap().contains(second.trim()).then_some(())
    })
    .await;

    for offset in ["-7d", "+400d"] {
        let clock = hyperion_vault_fixtures::faketime::environment(offset).expect("faketime is installed");
        expect_code(&script(vault, "vault-renew").envs(clock).output().unwrap(), 1, "check the clocks");
    }
    let text = fs::read_to_string(home.join("vault-renew")).unwrap();
    site.save("vault-other", &text.replace(HOST, "db.example.test"));
    expect_code(&script(vault, "vault-other").output().unwrap(), 1, "db.example.test is not a valid value");
    send(vault, ADMIN, &format!("DELETE auth/ssh-host/role/{HOST}"), Value::Null, 204).await;
    expect_code(&renew(), 1, "failed to renew");
    assert_eq!(certificate(), second);
    expect_code(&run(vault, &["setup", "ssh", "--host", "*.example.test"]), 1, "must be a DNS name");
}

/// `curl` trusted only the system's CAs, so the script could not reach a vault with a private one.
#[test]
fn sync_trusts_the_ca_of_the_vault() {
    prerequisite::require_program("curl");
    let mut vault = Vault::prepare(&[]);
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let combined = vault.home().join("tls.pem");
    fs::write(&combined, identity.cert.pem() + &identity.signing_key.serialize_pem()).unwrap();
    for setting in ["VAULT_TLS_CERT", "VAULT_TLS_KEY"] {
        vault.set(setting, combined.to_str().unwrap());
    }
    vault.resume();
    let mut setup = command(&vault, &["setup", "ssh", "--users", "deploy", "--json"]);
    setup.env("VAULT_ADDR", format!("https://{}", vault.address())).env("VAULT_CACERT", &combined);
    install(&vault, &setup.output().unwrap());
    let installed = vault.home().join("vault-ca.pem");
    assert!(!fs::read_to_string(&installed).unwrap().contains("PRIVATE"));
    expect_code(&script(&vault, "vault-sync").output().unwrap(), 0, "");

    fs::remove_file(installed).unwrap();
    expect_code(&script(&vault, "vault-sync").output().unwrap(), 1, "certificate");
    expect_code(&script(&vault, "vault-sync").env("VAULT_CACERT", &combined).output().unwrap(), 0, "");
}

#[test]
fn setup_gives_servers_plain_http_only_when_asked() {
    let vault = Vault::start(&[]);
    let plain = "http://vault.invalid:8200";
    let setup = ["setup", "ssh", "--users", "deploy"];
    expect_code(&command(&vault, &setup).env("VAULT_ADDR", plain).output().unwrap(), 1, "without HTTPS");
    expect_code(&command(&vault, &setup).args(["--vault-url", plain]).output().unwrap(), 0, plain);
}
