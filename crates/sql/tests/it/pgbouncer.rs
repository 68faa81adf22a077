//! Runs PgBouncer in transaction mode, where session state carries over to the next client of the same role.

use std::fs::{self, Permissions};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use hyperion_vault_fixtures::postgres_server::{Identity, SUPERUSER, SUPERUSER_PASSWORD, Server};
use hyperion_vault_fixtures::prerequisite::require;
use tempfile::TempDir;

/// The path used by Debian's package.
const PROGRAM: &str = "/usr/sbin/pgbouncer";
/// The `nobody` user and group. PgBouncer refuses to run as root.
const UNPRIVILEGED_ID: u32 = 65_534;
/// Another process may take the chosen port before PgBouncer binds it.
const START_ATTEMPTS: u32 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Allows 30 seconds for startup on a busy machine.
const START_POLLS_MAX: u32 = 1_500;

/// Kills PgBouncer when standard input closes, so that it cannot outlive the test.
const LAUNCH_SCRIPT: &str = r#""$0" --quiet "$1" <&- & pool=$!
exec 3<&0
(read -r _ <&3; kill -KILL $pool) & exec 3<&-
exec 2>/dev/null
wait $pool"#;

/// Uses one server connection per role.
const SETTINGS: &str = "
[pgbouncer]
listen_addr = 127.0.0.1
unix_socket_dir =
pool_mode = transaction
default_pool_size = 1
auth_type = scram-sha-256
server_login_retry = 1
";

/// A PgBouncer process that is killed on drop.
pub(crate) struct Pool {
    pub(crate) port: u16,
    process: Child,
    _dir: TempDir,
}

impl Pool {
    /// Starts a pool in front of `server`. Clients must use TLS if `identity` is set.
    ///
    /// # Panics
    /// If PgBouncer fails to start.
    pub(crate) fn start(server: &Server, identity: Option<Identity<'_>>) -> Pool {
        Pool::with_users(server, identity, "")
    }

    /// `users` are lines of the pool's own user list, whose passwords it does not look up.
    pub(crate) fn with_users(server: &Server, identity: Option<Identity<'_>>, users: &str) -> Pool {
        require("PgBouncer", Path::new(PROGRAM).exists());
        (0..START_ATTEMPTS)
            .find_map(|_| Pool::try_start(server, identity.as_ref(), users))
            .expect("PgBouncer didn't start")
    }

    fn try_start(server: &Server, identity: Option<&Identity<'_>>, users: &str) -> Option<Pool> {
        let dir = tempfile::tempdir().unwrap();
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
            path.display().to_string()
        };
        let mut settings = format!("[databases]\n* = host=127.0.0.1 port={}\n{SETTINGS}", server.port());
        let users = file("users", &format!("\"{SUPERUSER}\" \"{SUPERUSER_PASSWORD}\"\n{users}"));
        settings += &format!("listen_port = {port}\nauth_user = {SUPERUSER}\nauth_file = {users}\n");
        if let Some(identity) = identity {
            let (key, certificate) = (file("key", identity.key), file("certificate", identity.certificate));
            settings += "client_tls_sslmode = require\n";
            settings += &format!("client_tls_key_file = {key}\nclient_tls_cert_file = {certificate}\n");
        }
        let settings = file("pool.ini", &settings);
        let mut command = Command::new("sh");
        command.args(["-c", LAUNCH_SCRIPT, PROGRAM, &settings]).stdin(Stdio::piped());
        if fs::metadata("/proc/self").unwrap().uid() == 0 {
            for owned in fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().path()) {
                chown(owned, Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID)).unwrap();
            }
            chown(dir.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID)).unwrap();
            command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
        }
        let process = command.current_dir("/").spawn().unwrap();
        let mut pool = Pool { port, process, _dir: dir };
        pool.is_up().then_some(pool)
    }

    #[expect(clippy::disallowed_methods, reason = "polls an external process")]
    fn is_up(&mut self) -> bool {
        for _ in 0..START_POLLS_MAX {
            if self.process.try_wait().unwrap().is_some() {
                return false;
            }
            if TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).is_ok() {
                return true;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        false
    }

    /// `host:port` of the target.
    pub(crate) fn host(&self) -> String {
        format!("localhost:{}", self.port)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        let _ = self.process.wait();
    }
}
