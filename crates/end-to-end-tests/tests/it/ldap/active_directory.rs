//! Active Directory, as a Samba domain controller provides it.

use std::process::{Child, Stdio};

use hyperion_vault_fixtures::prerequisite::{command, require};
use hyperion_vault_fixtures::wait;
use serde_json::json;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

use super::slapd::{SERVICE_PASSWORD, succeed, write_certificate};
use super::{Mount, mentions};

/// Samba's ports are fixed, so it gets its own loopback address.
const ADDRESS: &str = "127.0.38.9";
const DOMAIN: &str = "DC=corp,DC=test";

struct Samba {
    process: Child,
    home: TempDir,
}

impl Samba {
    /// Returns the server and its certificate.
    async fn start() -> (Samba, String) {
        require("root", rustix::process::geteuid().is_root());
        drop(TcpListener::bind((ADDRESS, 389)).await.expect("another LDAP server is running"));
        let home = TempDir::new().unwrap();
        let (certificate, path) =
            (write_certificate(home.path(), ADDRESS), home.path().display().to_string());
        let options = format!(
            "server services=ldap;interfaces={ADDRESS}/8;bind interfaces only=yes;tls certfile={path}/server.pem;\
             tls keyfile={path}/server.key;tls cafile={path}/server.pem;pid directory={path};log file={path}/log;\
             ncalrpc dir={path}/rpc;vfs objects=dfs_samba4 acl_xattr xattr_tdb;xattr_tdb:file={path}/xattr.tdb"
        );
        let provision = "domain provision --realm=CORP.TEST --domain=CORP --host-name=dc --dns-backend=NONE";
        let mut tool = command("samba-tool");
        tool.args(provision.split(' ')).args([
            "--configfile=/dev/null",
            "--host-ip",
            ADDRESS,
            "--targetdir",
            &path,
        ]);
        succeed(tool.args(options.split(';').map(|option| format!("--option={option}"))));
        let mut server = command("/usr/sbin/samba");
        server.args([
            "--interactive",
            "--model=single",
            "--maximum-runtime=600",
            "-s",
            &format!("{path}/etc/smb.conf"),
        ]);
        let samba = Samba { process: server.stdin(Stdio::piped()).spawn().unwrap(), home };
        wait::until("Samba listens", async || TcpStream::connect((ADDRESS, 636)).await.ok()).await;
        (samba, certificate)
    }

    fn run(&self, line: &str) {
        succeed(
            command("samba-tool").args(line.split(' ')).arg("-s").arg(self.home.path().join("etc/smb.conf")),
        );
    }
}

impl Drop for Samba {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test]
#[ignore = "provisions a domain: run `cargo xtask soak active-directory`"]
async fn logins_groups_and_renewals_work() {
    let ((samba, certificate), mount) = (Samba::start().await, Mount::enable("100").await);
    for line in [
        "domain passwordsettings set --complexity=off --history-length=0",
        &format!("user add vault {SERVICE_PASSWORD}"),
        "user add ada password-of-ada --given-name=Ada --surname=(Example)",
        "group add Ops",
        "group add Staff",
        "group addmembers Ops ada",
        "group addmembers Staff Ops",
    ] {
        samba.run(line);
    }
    let answers = json!({"url": format!("ldap://{ADDRESS}"), "ca": certificate, "bind_dn": "vault@corp.test",
        "bind_password": SERVICE_PASSWORD, "user_base": DOMAIN, "user_attribute": "sAMAccountName", "group_base": DOMAIN,
        "sample_user": "ada", "group": "staff", "role": "shop"});
    mentions(
        &mount.admin("POST admin/setup/ldap", json!({"answers": answers}), 200).await,
        "Groups: Ops, Staff",
    );
    mount.try_password("ada", "wrong", 400).await;
    for (change, cause, undo) in [
        ("user disable ada", "disabled", "user enable ada"),
        ("user setexpiry ada --days=0", "expired", "user setexpiry ada --noexpiry"),
        ("group removemembers Staff Ops", "have changed", "group addmembers Staff Ops"),
        (
            "user setpassword ada --newpassword=another-one",
            "replaced",
            "user setpassword ada --newpassword=password-of-ada",
        ),
    ] {
        let login = mount.log_in("ada").await;
        mount.renew(&login, 200).await;
        samba.run(change);
        mentions(&mount.renew(&login, 400).await, cause);
        samba.run(undo);
    }
    lockouts_and_renames_are_seen(&samba, &mount).await;
    settings_from_vault_work(&mount).await;
}

async fn lockouts_and_renames_are_seen(samba: &Samba, mount: &Mount) {
    samba.run("user add bob password-of-bob");
    samba.run("domain passwordsettings set --account-lockout-threshold=2");
    let login = mount.log_in("bob").await;
    for _ in 0..3 {
        mount.try_password("bob", "wrong", 400).await;
    }
    mentions(&mount.renew(&login, 400).await, "locked");
    samba.run("user unlock bob");
    mount.renew(&login, 200).await;
    samba.run("user rename bob --samaccountname=robert --force-new-cn=Robert --upn=robert@corp.test");
    samba.run("user add bob password-of-bob");
    assert_eq!(mount.log_in_as("robert", "bob", 200).await["entity_id"], login["entity_id"]);
    assert_ne!(mount.log_in("bob").await["entity_id"], login["entity_id"]);
}

async fn settings_from_vault_work(mount: &Mount) {
    let entity = mount.log_in("ada").await["entity_id"].take();
    mount.configure(json!({"starttls": false})).await;
    mount.expect_outage("requires TLS").await;
    let in_chain = "(&(objectClass=group)(member:1.2.840.113556.1.4.1941:={{.UserDN}}))";
    mount
        .configure(
            json!({"url": format!("ldaps://{ADDRESS}"), "nested_groups": false, "groupfilter": in_chain}),
        )
        .await;
    assert_eq!(mount.groups("ada").await, json!(["Ops", "Staff"]));
    mount.configure(json!({"groupfilter": "(sAMAccountName={{.Username}})", "groupattr": "memberOf"})).await;
    assert_eq!(mount.groups("ada").await, json!(["Ops"]));
    mount.configure(json!({"use_token_groups": true, "upndomain": "corp.test"})).await;
    assert_eq!(mount.groups("ada").await, json!(["Domain Users", "Ops", "Staff", "Users"]));
    mount.configure(json!({"binddn": ""})).await;
    let login = mount.log_in("ada").await;
    assert_eq!(login["entity_id"], entity);
    mentions(&mount.renew(&login, 400).await, "set binddn and bindpass");
}
