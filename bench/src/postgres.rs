//! Runs a temporary PostgreSQL server on loopback. It is not under test, so it does not sync, and logins are cheap.

use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use serde_json::json;
use tempfile::TempDir;

use crate::servers::free_port;
use crate::vault_api::VaultApi;

/// Location of the PostgreSQL binaries on Debian.
const BIN_DIR: &str = "/usr/lib/postgresql/15/bin";
/// The `nobody` user and group. PostgreSQL refuses to run as root.
const UNPRIVILEGED_ID: u32 = 65_534;
const SUPERUSER: &str = "postgres";
const PASSWORD: &str = "benchmark";
/// The verifier of [`PASSWORD`], with one iteration instead of 4,096.
const VERIFIER: &str = "SCRAM-SHA-256$1:YmVuY2htYXJrLXNhbHQwMA==$WTKP0OLJ0Nn8YQpsB2HRPMtEY27SUcKJeKWlcgkiKK8=:i3j25a5rnI1ByAzdvmeUnsiIPi3DqyuNRL47F1tVb6s=";

/// Stops on drop.
pub(crate) struct Postgres {
    port: u16,
    home: TempDir,
    is_root: bool,
}

impl Postgres {
    pub(crate) fn start() -> anyhow::Result<Postgres> {
        let home = tempfile::tempdir()?;
        let server = Postgres { port: free_port()?, is_root: home.path().metadata()?.uid() == 0, home };
        if server.is_root {
            chown(server.home.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID))?;
        }
        std::fs::write(server.home.path().join("verifier"), VERIFIER)?;
        server.run(
            "initdb",
            &["-U", SUPERUSER, "--auth=scram-sha-256", "--pwfile=verifier", "--no-sync", "--no-locale"],
        )?;
        let options = format!("-F -h 127.0.0.1 -p {} -k ''", server.port);
        server.run("pg_ctl", &["start", "--log", "log", "--options", &options])?;
        Ok(server)
    }

    /// Mounts the engine `database`, whose role `app` creates accounts with `statement`.
    pub(crate) async fn mount(&self, admin: &VaultApi, statement: &str) -> anyhow::Result<()> {
        let port = self.port;
        let connection = json!({
            "plugin_name": "postgresql-database-plugin",
            "connection_url": format!("postgresql://{{{{username}}}}:{{{{password}}}}@127.0.0.1:{port}/postgres?sslmode=disable"),
            "username": SUPERUSER,
            "password": PASSWORD,
            "allowed_roles": ["app"],
        });
        let role = json!({"db_name": "main", "creation_statements": [statement], "default_ttl": "12h"});
        admin.post("sys/mounts/database", &json!({"type": "database"})).await?;
        admin.post("database/config/main", &connection).await?;
        admin.post("database/roles/app", &role).await.map(drop)
    }

    fn run(&self, program: &str, arguments: &[&str]) -> anyhow::Result<()> {
        let mut command = Command::new(Path::new(BIN_DIR).join(program));
        command.args(arguments).args(["--pgdata", "data"]).current_dir(self.home.path()).stdin(Stdio::null());
        if self.is_root {
            command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
        }
        let output = command.output().context("cannot run PostgreSQL 15; run `cargo xtask setup`")?;
        ensure!(output.status.success(), "{program} failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Fails only if the server never started.
        drop(self.run("pg_ctl", &["stop", "--mode", "immediate"]));
    }
}
