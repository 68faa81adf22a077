//! Prepares the data directory, master key and settings for `server --dev`.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hyperion_vault_core::host_port::HostPort;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_http::listen::Listen;
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::config::{SecretText, is_loopback, read_secret_file};

/// Contains the base64-encoded master key. Only the owner can read it.
const KEY_FILE: &str = "master.key";
/// What a node keeps in its data directory, as Git patterns.
const DATA_PATTERNS: &str = "/audit/\n/vault.lock\n/vault.raft.*\n/vault.redb*\n/vault.snapshots/\n";
/// Domain separator for deriving the token from the master key.
const TOKEN_DOMAIN: &[u8] = b"hyperion-vault development token\0";
const LOOPBACK: &str = "127.0.0.0/8,::1";
const EVERY_ADDRESS: &str = "0.0.0.0/0,::/0";
/// What the client that sets up the server may request.
const SETUP_PATHS: [&str; 2] = ["/healthz", "/v1/sys/mounts/secret/tune"];

/// Delays requests to a development server until its options are applied, so that no client sees the wrong KV version.
#[derive(Debug, Clone, Default)]
pub struct DevSetup(CancellationToken);

impl DevSetup {
    /// Admits all waiting and future requests.
    pub fn finish(&self) {
        self.0.cancel();
    }

    pub(crate) async fn admit(&self, path: &str) {
        if !SETUP_PATHS.contains(&path) {
            self.0.cancelled().await;
        }
    }
}

/// What the user of a development vault chooses.
pub struct DevOptions<'a> {
    pub listen: HostPort,
    /// If `None`, the admin token is derived from the master key, so it survives restarts without being stored.
    pub token: Option<SecretText>,
    pub log: &'a str,
}

/// A development vault's environment.
pub struct DevVault {
    /// Variables to use instead of the process environment.
    pub vars: Vec<(OsString, OsString)>,
    /// The admin token.
    pub token: SecretText,
    /// The absolute path of the directory with the data and the master key.
    pub dir: PathBuf,
    /// Whether it listens beyond loopback. Every read then needs a token.
    pub is_exposed: bool,
}

impl DevVault {
    /// Creates the directory and master key if they do not exist.
    ///
    /// # Errors
    /// Fails if the directory or key file cannot be created or read.
    pub fn prepare(dir: &Path, options: DevOptions<'_>, entropy: &dyn Entropy) -> io::Result<DevVault> {
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        ignore_in_git(dir)?;
        let key_file = dir.join(KEY_FILE);
        if !key_file.try_exists()? {
            write_key(&key_file, entropy)?;
        }
        let DevOptions { listen, token, log } = options;
        let key = read_secret_file(&key_file)?;
        let token = token.unwrap_or_else(|| derive_token(&key));
        let is_exposed = !is_loopback(&Listen::Address { host: listen.host.clone(), port: listen.port });
        let text = |text: &str| OsString::from(text);
        let vars = vec![
            (text("VAULT_DATA_DIR"), dir.as_os_str().to_owned()),
            (text("VAULT_KMS_MODE"), text("local")),
            (text("VAULT_LOCAL_MASTER_KEY_FILE"), key_file.into_os_string()),
            (text("VAULT_ALLOWED_IPS"), text(if is_exposed { EVERY_ADDRESS } else { LOOPBACK })),
            (text("VAULT_READ_AUTH"), text(if is_exposed { "token" } else { "protected" })),
            (text("VAULT_API_LISTEN"), text(&listen.to_string())),
            (text("VAULT_BOOTSTRAP_TOKEN"), text(token.expose())),
            (text("VAULT_LOG"), text(log)),
            // No load balancer is in front of it, even if a client has asked for its health.
            (text("VAULT_SHUTDOWN_DELAY_SECS"), text("0")),
            // Disable lockout: a few typos, or a suite that tests wrong tokens, would lock the user out.
            (text("VAULT_AUTH_MAX_FAILURES"), text("0")),
        ];
        Ok(DevVault { vars, token, dir: dir.canonicalize()?, is_exposed })
    }
}

/// Keeps `git add` from staging the key and the data. In a directory that has other uses, only those are ignored.
fn ignore_in_git(dir: &Path) -> io::Result<()> {
    let is_new = dir.read_dir()?.next().is_none();
    let mut file = std::fs::OpenOptions::new()
        .read(true)
        .append(true)
        .create(true)
        .mode(0o600)
        .open(dir.join(".gitignore"))?;
    let mut old = Vec::new();
    file.read_to_end(&mut old)?;
    if is_new {
        return file.write_all(b"*\n");
    }
    if String::from_utf8_lossy(&old)
        .lines()
        .any(|line| line == "*" || line.strip_prefix('/') == Some(KEY_FILE))
    {
        return Ok(());
    }
    write!(file, "\n/{KEY_FILE}\n{DATA_PATTERNS}")
}

fn write_key(path: &Path, entropy: &dyn Entropy) -> io::Result<()> {
    let mut key = Zeroizing::new([0; 32]);
    entropy.fill(key.as_mut_slice());
    let text = Zeroizing::new(STANDARD.encode(key.as_slice()));
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn derive_token(key: &[u8]) -> SecretText {
    let digest = Sha256::new().chain_update(TOKEN_DOMAIN).chain_update(key.trim_ascii()).finalize();
    SecretText::new(Zeroizing::new(format!("hvt_{}", URL_SAFE_NO_PAD.encode(digest))))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::DevSetup;

    #[test]
    fn health_checks_wait_for_the_setup() {
        let setup = DevSetup::default();
        assert!(setup.admit("/v1/sys/health").now_or_never().is_none());
        setup.finish();
        assert!(setup.admit("/v1/sys/health").now_or_never().is_some());
    }
}
