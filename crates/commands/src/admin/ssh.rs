//! `hyperion-vault ssh`: runs `ssh` with a new key and certificate, and wipes both when it ends.

mod jump;
mod openssh;

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use hyperion_vault_admin::{Admin, SshRequest};
use hyperion_vault_platform::process::{ForwardedSignals, Program, Termination};
use hyperion_vault_platform::{OsEntropy, WipedFolder, dirs, private};
use hyperion_vault_ssh::PrivateKey;

use self::jump::{Jump, Options};
use self::openssh::{NO_SSH, Settings, quoted, ssh};
use super::{administer, warn};
use crate::duration::parse_secs;
use crate::output::printable;
use crate::remote::{Remote, block_on};

/// Log in to a server with a short-lived SSH certificate.
///
/// The options of this command come first. All other arguments go to `ssh`, whose exit code is returned.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault ssh deploy@web1.example.com
  hyperion-vault ssh -J deploy@gate.example.com deploy@web1.example.com
  hyperion-vault ssh --role admins -p 2222 root@db1.example.com uptime")]
pub struct SshArgs {
    /// The role that signs the certificate, by name or as /MOUNT/roles/NAME
    #[arg(long, value_name = "NAME", default_value = "default")]
    role: String,
    /// The mount of the SSH engine
    #[arg(long, value_name = "PATH", default_value = "ssh")]
    mount: String,
    /// The name in the certificate [default: the user that `ssh` logs in as]
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// How long the certificate can open connections. An open connection outlasts it. The default is shortened if the role requires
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

/// One key, with a certificate for the destination and for each jump host that the role allows.
struct Credentials {
    key: PrivateKey,
    certificate: String,
    jumps: Vec<(Jump, String)>,
}

pub(super) fn run(args: &SshArgs) -> anyhow::Result<ExitCode> {
    let destination = Settings::of(&args.arguments)?;
    let jumps = Options::find(&args.arguments).jumps(&destination)?;
    let key = PrivateKey::ed25519(&OsEntropy)?;
    let credentials = administer(&args.remote, async |admin| {
        let certificate = args.sign(admin, &key, &destination, &args.extensions).await?;
        let mut certified = Vec::new();
        for jump in jumps {
            // `--extensions` might lack the port forwarding that a jump needs.
            match args.sign(admin, &key, &jump.settings, &[]).await {
                Ok(certificate) => certified.push((jump, certificate)),
                Err(error) => warn(&format!("ssh will use your own keys for {}: {error:#}", jump.host)),
            }
        }
        Ok(Credentials { key, certificate, jumps: certified })
    })?;
    Ok(block_on(connect(&credentials, &args.arguments))?.propagate())
}

impl SshArgs {
    async fn sign(
        &self,
        admin: &Admin,
        key: &PrivateKey,
        host: &Settings,
        extensions: &[String],
    ) -> anyhow::Result<String> {
        let principal = self.principal.as_deref().map_or_else(|| host.user(), Ok)?;
        let request = SshRequest {
            mount: &self.mount,
            role: &self.role,
            public_key: &key.public_key()?.to_string(),
            principal,
            ttl_secs: self.ttl,
            extensions,
        };
        let refused =
            || printable(&format!("role {} gave no certificate for the user {principal}", self.role));
        admin.sign_ssh_key(&request).await.with_context(refused)
    }
}

impl Credentials {
    /// Writes the files, and returns the arguments with which `ssh` uses them.
    fn install(&self, folder: &Path, arguments: &[OsString]) -> anyhow::Result<Vec<OsString>> {
        let key = self.key.to_openssh()?;
        let write_pair = |name: &str, certificate: &str| -> anyhow::Result<[PathBuf; 2]> {
            Ok([
                write(folder, name, key.as_bytes())?,
                write(folder, &format!("{name}-cert.pub"), certificate.as_bytes())?,
            ])
        };
        let [key_file, certificate_file] = write_pair("key", &self.certificate)?;
        let mut all: Vec<OsString> = vec![
            format!("-oIdentityFile={}", quoted(&key_file)).into(),
            format!("-oCertificateFile={}", quoted(&certificate_file)).into(),
            "-oIdentitiesOnly=yes".into(),
            "-oAddKeysToAgent=no".into(),
        ];
        if self.jumps.is_empty() {
            all.extend_from_slice(arguments);
            return Ok(all);
        }
        let mut sections = String::new();
        for (number, (jump, certificate)) in self.jumps.iter().enumerate() {
            let [key_file, certificate_file] = write_pair(&format!("jump{number}"), certificate)?;
            sections += &jump.section(&key_file, &certificate_file);
        }
        let options = Options::find(arguments);
        let config = [sections.into_bytes(), b"Host *\n".to_vec(), options.own_config()?].concat();
        all.extend(options.with_config(arguments, write(folder, "config", &config)?));
        Ok(all)
    }
}

fn write(folder: &Path, name: &str, content: &[u8]) -> anyhow::Result<PathBuf> {
    let path = folder.join(name);
    let written = private::create_new(&path).and_then(|mut file| file.write_all(content));
    written.with_context(|| format!("failed to write {}", path.display()))?;
    Ok(path)
}

async fn connect(credentials: &Credentials, arguments: &[OsString]) -> anyhow::Result<Termination> {
    // An unhandled signal would leave the key behind.
    let mut signals = ForwardedSignals::listen().context("failed to install signal handlers")?;
    // The key is worthless once its certificate expires, so a disk will do.
    let parent = dirs::memory().unwrap_or_else(|_| std::env::temp_dir());
    let folder = WipedFolder::create_in(&parent)
        .with_context(|| format!("failed to create a folder in {}", parent.display()))?;
    let mut command = ssh();
    command.args(credentials.install(folder.path(), arguments)?);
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
