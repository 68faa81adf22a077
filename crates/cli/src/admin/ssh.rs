//! `hyperion-vault ssh`: runs `ssh` with a new key and certificate, and wipes both when it ends.

use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, ensure};
use clap::Args;
use hyperion_vault_admin::SshRequest;
use hyperion_vault_platform::process::{self, ForwardedSignals, Program, Termination};
use hyperion_vault_platform::{OsEntropy, WipedFolder, dirs, private};
use hyperion_vault_ssh::PrivateKey;

use super::administer;
use crate::duration::parse_secs;
use crate::output::printable;
use crate::remote::{CREDENTIAL_VARIABLES, Remote, block_on};

const NO_SSH: &str = "failed to run ssh; install the OpenSSH client";

/// Log in to a server with a short-lived SSH certificate.
///
/// The options of this command come first. All other arguments go to `ssh`, whose exit code is returned.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault ssh deploy@web1.example.com
  hyperion-vault ssh --role admins -p 2222 root@db1.example.com uptime")]
pub(crate) struct SshArgs {
    /// The role that signs the certificate, by name or as /MOUNT/roles/NAME
    #[arg(long, value_name = "NAME", default_value = "default")]
    role: String,
    /// The mount of the SSH engine
    #[arg(long, value_name = "PATH", default_value = "ssh")]
    mount: String,
    /// The name in the certificate [default: the user that `ssh` logs in as]
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// How long the certificate can open connections. An open connection outlasts it
    #[arg(long, value_name = "DURATION", value_parser = parse_secs, default_value = "5m")]
    ttl: u64,
    /// Extensions to request instead of the role's defaults, such as permit-pty
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    extensions: Vec<String>,
    #[command(flatten)]
    remote: Remote,
    /// The arguments of `ssh`: any options, then HOST or USER@HOST, then any command
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

pub(super) fn run(args: &SshArgs) -> anyhow::Result<ExitCode> {
    let principal = args.principal.clone().map_or_else(|| remote_user(&args.arguments), Ok)?;
    let key = PrivateKey::ed25519(&OsEntropy)?;
    let request = SshRequest {
        mount: &args.mount,
        role: &args.role,
        public_key: &key.public_key()?.to_string(),
        principal: &principal,
        ttl_secs: args.ttl,
        extensions: &args.extensions,
    };
    let certificate = administer(&args.remote, async |admin| Ok(admin.sign_ssh_key(&request).await?))
        .with_context(|| {
            printable(&format!("role {} gave no certificate for the user {principal}", args.role))
        })?;
    Ok(block_on(connect(&key, &certificate, &args.arguments))?.propagate())
}

fn ssh() -> Command {
    let mut command = process::command(OsStr::new("ssh"));
    for name in CREDENTIAL_VARIABLES {
        command.env_remove(name);
    }
    command
}

/// Asks `ssh`, which knows its options and the user's configuration. `-G` does not connect.
fn remote_user(arguments: &[OsString]) -> anyhow::Result<String> {
    let output = ssh().arg("-G").args(arguments).stdin(Stdio::null()).output().context(NO_SSH)?;
    ensure!(
        output.status.success(),
        "ssh refused its arguments: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    let settings = String::from_utf8_lossy(&output.stdout);
    let user = settings.lines().find_map(|line| line.strip_prefix("user "));
    user.map(str::to_owned).context("ssh did not name the remote user; pass --principal")
}

async fn connect(key: &PrivateKey, certificate: &str, arguments: &[OsString]) -> anyhow::Result<Termination> {
    // An unhandled signal would leave the key behind.
    let mut signals = ForwardedSignals::listen().context("failed to install signal handlers")?;
    // The key is worthless once its certificate expires, so a disk will do.
    let parent = dirs::memory().unwrap_or_else(|_| std::env::temp_dir());
    let folder = WipedFolder::create_in(&parent)
        .with_context(|| format!("failed to create a folder in {}", parent.display()))?;
    let mut command = ssh();
    for (option, name, text) in [
        ("IdentityFile", "key", key.to_openssh()?.as_str()),
        ("CertificateFile", "key-cert.pub", certificate),
    ] {
        let path = folder.path().join(name);
        let written = private::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.with_context(|| format!("failed to write {}", path.display()))?;
        command.arg(format!("-o{option}={}", quoted(&path)));
    }
    command.args(["-oIdentitiesOnly=yes", "-oAddKeysToAgent=no"]).args(arguments);
    let mut program = Program::spawn(&mut command.into()).context(NO_SSH)?;
    loop {
        tokio::select! {
            biased;
            status = program.ended() => {
                let status = status.context("failed to wait for ssh")?;
                return Ok(Termination::from_status(status, program.had_terminal()));
            }
            signal = signals.next() => program.signal(signal).context("failed to pass a signal to ssh")?,
        }
    }
}

/// Formats a path for `ssh_config`, which expands `%`.
fn quoted(path: &Path) -> String {
    format!("\"{}\"", path.to_string_lossy().replace('%', "%%"))
}
