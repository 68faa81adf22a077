//! OpenLDAP with the settings and entries in `vault-client-tests/slapd`.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::{command, require_program};
use hyperion_vault_fixtures::{signal, wait};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::validators::{root, run_captured};

pub(crate) const PEOPLE: &str = "ou=people,dc=example,dc=org";
pub(crate) const GROUPS: &str = "ou=groups,dc=example,dc=org";
pub(crate) const SERVICE: &str = "cn=vault,dc=example,dc=org";
pub(crate) const SERVICE_PASSWORD: &str = "service-password";

/// Stops on drop.
pub(crate) struct Slapd {
    pub url: String,
    pub tls_url: String,
    pub certificate: String,
    process: Child,
    home: TempDir,
}

impl Slapd {
    pub(crate) async fn start() -> Slapd {
        Slapd::with_settings("").await
    }

    /// `global` comes between the schemas and the database.
    pub(super) async fn with_settings(global: &str) -> Slapd {
        require_program("ldapmodify");
        let (home, files) = (TempDir::new().unwrap(), root().join("vault-client-tests/slapd"));
        let certificate = write_certificate(home.path(), "127.0.0.1");
        let settings = fs::read_to_string(files.join("slapd.conf")).unwrap();
        fs::write(
            home.path().join("slapd.conf"),
            settings.replacen("modulepath", &format!("{global}\nmodulepath"), 1),
        )
        .unwrap();
        let slapd = || command("/usr/sbin/slapd");
        succeed(
            slapd()
                .current_dir(&home)
                .args(["-T", "add", "-f", "slapd.conf", "-l"])
                .arg(files.join("entries.ldif")),
        );
        let (port, tls_port) = (free_port(), free_port());
        let (url, tls_url) = (format!("ldap://127.0.0.1:{port}"), format!("ldaps://127.0.0.1:{tls_port}"));
        let mut server = slapd();
        server.current_dir(&home).args(["-f", "slapd.conf", "-d", "0", "-h", &format!("{url} {tls_url}")]);
        let started =
            Slapd { process: server.stdout(Stdio::null()).spawn().unwrap(), url, tls_url, certificate, home };
        wait::until("slapd listens", async || TcpStream::connect(("127.0.0.1", tls_port)).await.ok()).await;
        started
    }

    pub(crate) fn config(&self) -> Value {
        json!({"url": self.url, "binddn": SERVICE, "bindpass": SERVICE_PASSWORD, "userdn": PEOPLE, "userattr": "uid",
            "groupdn": GROUPS})
    }

    /// Applies one LDIF record.
    pub(crate) fn change(&self, dn: &str, change_type: &str, lines: &str) {
        let file = self.home.path().join("change.ldif");
        fs::write(&file, format!("dn: {dn}\nchangetype: {change_type}\n{lines}\n")).unwrap();
        let options =
            ["-x", "-H", &self.url, "-D", "cn=admin,dc=example,dc=org", "-w", "admin-password", "-f"];
        succeed(command("ldapmodify").args(options).arg(file));
    }

    pub(crate) fn add_user(&self, name: &str, password: &str) {
        let lines = format!("objectClass: inetOrgPerson\ncn: {name}\nsn: Example\nuserPassword: {password}");
        self.change(&format!("uid={},{PEOPLE}", name.replace(',', r"\,")), "add", &lines);
    }

    pub(crate) fn rename(&self, old: &str, new: &str) {
        self.change(&format!("uid={old},{PEOPLE}"), "modrdn", &format!("newrdn: uid={new}\ndeleteoldrdn: 1"));
    }

    pub(crate) fn delete_user(&self, name: &str) {
        self.change(&format!("uid={name},{PEOPLE}"), "delete", "");
    }

    /// Deletes all users and their folder, and creates these again with new IDs.
    pub(crate) fn rebuild(&self, users: &[&str]) {
        users.iter().for_each(|name| self.delete_user(name));
        self.change(PEOPLE, "delete", "");
        self.change(PEOPLE, "add", "objectClass: organizationalUnit");
        users.iter().for_each(|name| self.add_user(name, &format!("password-of-{name}")));
    }

    pub(super) fn modify(&self, user: &str, lines: &str) {
        self.change(&format!("uid={user},{PEOPLE}"), "modify", lines);
    }

    pub(crate) fn add_group(&self, name: &str, member: &str) {
        let lines = format!("objectClass: groupOfNames\nmember: uid={member},{PEOPLE}");
        self.change(&format!("cn={name},{GROUPS}"), "add", &lines);
    }

    pub(super) fn key(&self) -> String {
        fs::read_to_string(self.home.path().join("server.key")).unwrap()
    }

    /// A paused server accepts connections and never answers.
    pub(super) fn set_paused(&self, is_paused: bool) {
        signal::send(self.process.id(), if is_paused { "STOP" } else { "CONT" });
    }
}

impl Drop for Slapd {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Writes `server.pem` and `server.key`, and returns the certificate.
pub(super) fn write_certificate(home: &Path, address: &str) -> String {
    let generated = rcgen::generate_simple_self_signed([address.to_owned()]).unwrap();
    fs::write(home.join("server.pem"), generated.cert.pem()).unwrap();
    let key = generated.signing_key.serialize_pem();
    hyperion_vault_platform::private::replace(&home.join("server.key"), key.as_bytes()).unwrap();
    generated.cert.pem()
}

#[track_caller]
pub(super) fn succeed(command: &mut Command) {
    let (succeeded, output) = run_captured(command);
    assert!(succeeded, "{output}");
}
