//! An encrypted copy of the program's secrets, for starting while the vault is unreachable.
//!
//! Each entry is a file named after its sources and its key. The key is derived from the token or a key file.

mod format;

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use format::{HEADER_BYTES, Header, Key};
use hyperion_vault_api::client::ClientError;
use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::{KEY_BYTES, NONCE_BYTES};
use hyperion_vault_platform::{OsEntropy, SystemClock, dirs, private};
use serde_json::json;
use sha2::{Digest, Sha256};

pub(super) use self::format::Contents;
use super::{bounded, files, report_from_background};
use crate::duration::{format_secs, parse_secs};
use crate::failure::UsageError;
use crate::input::{TOKEN_FILE_BYTES_MAX, read_bytes};
use crate::remote::{MountRemote, Remote};
use crate::sources::{Snapshot, Sources};

const ENTRY_BYTES_MAX: u64 = 64 << 20;
const SUFFIX: &str = ".run-cache";

#[derive(Args)]
pub(super) struct CacheArgs {
    /// Keep an encrypted copy of the values, and start with it if the vault is unreachable and it is at most this old
    /// [default: that of the environment in the project file]
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    cache: Option<u64>,
    /// Neither read nor write the cache that the project file turns on
    #[arg(long, conflicts_with_all = ["cache", "cache_dir", "cache_key_file"])]
    no_cache: bool,
    /// Directory of the cache [default: the user's cache directory]
    #[arg(long, value_name = "DIR")]
    cache_dir: Option<PathBuf>,
    /// File of at least 32 random bytes from which the cache's key is derived [default: derived from the token]
    #[arg(long, value_name = "FILE")]
    cache_key_file: Option<PathBuf>,
}

pub(super) struct Cache {
    directory: PathBuf,
    /// A digest of the vault and the sources.
    identity: String,
    key: Key,
    /// Set if the key follows the configured token.
    remote: Option<Remote>,
    age_max: Seconds,
    /// Whether the last values were not stored, which has been reported.
    is_suspended: bool,
}

impl Cache {
    /// Returns `None` unless `--cache` or the project file asks for a cache.
    pub(super) fn open(
        args: &CacheArgs,
        remote: &Remote,
        mount: &str,
        sources: &Sources,
    ) -> anyhow::Result<Option<Cache>> {
        let is_requested = args.cache.is_some() || args.cache_dir.is_some() || args.cache_key_file.is_some();
        let Some(age_secs_max) = args.cache.or(sources.cache_secs).filter(|_| !args.no_cache) else {
            let message = "--cache-dir and --cache-key-file need --cache, or this environment in the project file's [cache]";
            ensure!(!is_requested, UsageError(message.to_owned()));
            return Ok(None);
        };
        match Cache::new(args, age_secs_max, remote, mount, sources) {
            // The same project file serves CI jobs, which may have no stored token or cache directory.
            Err(error) if !is_requested => {
                report_from_background(&format!("warning: not using the project's cache: {error:#}"));
                Ok(None)
            }
            opened => opened.map(Some),
        }
    }

    /// Whether `--cache` has stored anything for these sources.
    pub(super) fn has_entry(args: &CacheArgs, remote: &MountRemote, sources: &Sources) -> bool {
        let open = |secs| Cache::new(args, secs, &remote.connection, remote.mount(), sources).ok();
        args.cache.and_then(open).is_some_and(|cache| cache.path().exists())
    }

    fn new(
        args: &CacheArgs,
        age_secs_max: u64,
        remote: &Remote,
        mount: &str,
        sources: &Sources,
    ) -> anyhow::Result<Cache> {
        let usage = |message: &str| UsageError(message.to_owned());
        ensure!(age_secs_max > 0, usage("--cache must be at least 1s"));
        ensure!(
            sources.leases.is_empty() && sources.certificates.is_empty(),
            usage(
                "leases and certificates are never cached, so this program cannot start without the vault; omit --cache or pass --no-cache"
            )
        );
        let directory = args.cache_dir.clone().or_else(dirs::cache);
        let directory =
            directory.ok_or_else(|| usage("this user has no cache directory; pass --cache-dir"))?;
        private::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
        let key = match &args.cache_key_file {
            Some(path) => key_from_file(path, &directory).context("--cache-key-file")?,
            None => key_from_token(remote)?.ok_or_else(|| {
                usage("there is no stored token to derive the cache's key from; pass --cache-key-file")
            })?,
        };
        let identity = json!([remote.addresses(), mount, sources.identity()]).to_string();
        Ok(Cache {
            directory,
            identity: hex::encode(Sha256::digest(identity)),
            key,
            remote: args.cache_key_file.is_none().then(|| remote.clone()),
            age_max: Seconds::new(bounded(age_secs_max).as_secs()),
            is_suspended: false,
        })
    }

    /// The longest time between reads, so that an outage finds at least half of the maximum age left.
    pub(super) fn refresh_interval(&self) -> Duration {
        Duration::from_secs(self.age_max.get()) / 2
    }

    /// Returns the entry and its age.
    pub(super) fn load(&self) -> anyhow::Result<(Contents, Seconds)> {
        ensure!(self.path().exists(), "it has no entry for these sources and this token or key");
        let opened = self.key.open(&self.identity, &read_bytes(&self.path(), ENTRY_BYTES_MAX)?);
        let (Header { stored_at, expires_at }, contents) = opened.context("its entry is damaged")?;
        let now = SystemClock.now();
        let expires_at = expires_at.min(stored_at.plus(self.age_max));
        self.erase(is_expired);
        ensure!(stored_at <= now, "its entry is from the future; check the clock");
        ensure!(
            now < expires_at,
            "its entry is older than {}",
            format_secs(expires_at.since(stored_at).get())
        );
        Ok((contents, now.since(stored_at)))
    }

    /// A failure is only reported, because the program has its values.
    pub(super) fn store(&mut self, read: &Snapshot) {
        self.erase(is_expired);
        if read.is_temporary && !self.is_suspended {
            report_from_background(
                "warning: not caching these values, because some were read through temporary access",
            );
        }
        self.is_suspended = read.is_temporary;
        if read.is_temporary {
            // An earlier entry comes from lasting access that has since been taken away.
            self.erase_entry();
        } else if let Err(error) = self.write(read) {
            report_from_background(&format!("warning: failed to update the cache: {error:#}"));
        }
    }

    fn write(&mut self, read: &Snapshot) -> anyhow::Result<()> {
        if let Some(remote) = &self.remote {
            self.key = key_from_token(remote)?.context("the token was removed")?;
        }
        let stored_at = SystemClock.now();
        let mut nonce = [0; NONCE_BYTES];
        OsEntropy.fill(&mut nonce);
        let header = Header { stored_at, expires_at: stored_at.plus(self.age_max) };
        let sealed = self.key.seal(&self.identity, header, nonce, &read.to_parts()?);
        let sealed = sealed
            .filter(|sealed| sealed.len() as u64 <= ENTRY_BYTES_MAX)
            .context("the values are too large")?;
        private::replace(&self.path(), &sealed).with_context(|| self.path().display().to_string())
    }

    /// Erases the entries for these sources if the vault refused them, and all of the token's entries if it is invalid. A
    /// failed login has status 400.
    pub(super) fn erase_if_refused(&self, error: &ClientError) {
        let was_not_sent = error.lacks_login_credentials();
        if matches!(error.status(), Some(400 | 401 | 403 | 404)) && !is_outage(error) && !was_not_sent {
            self.erase_entry();
        }
        if error.status() == Some(401) {
            self.erase(|path| path.to_string_lossy().ends_with(&format!("-{}{SUFFIX}", self.key.id)));
        }
    }

    /// Erases the values of these sources, under every key.
    fn erase_entry(&self) {
        self.erase(|path| {
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&self.identity))
        });
    }

    fn erase(&self, is_selected: impl Fn(&Path) -> bool) {
        let paths = fs::read_dir(&self.directory).into_iter().flatten().flatten().map(|entry| entry.path());
        for path in paths.filter(|path| path.to_string_lossy().ends_with(SUFFIX) && is_selected(path)) {
            if let Err(error) = files::remove(&path) {
                report_from_background(&format!("warning: failed to erase {}: {error}", path.display()));
            }
        }
    }

    fn path(&self) -> PathBuf {
        self.directory.join(format!("{}-{}{SUFFIX}", self.identity, self.key.id))
    }
}

/// Whether the vault made no decision. A lockout is a decision.
pub(super) fn is_outage(error: &ClientError) -> bool {
    error.is_gateway_not_found() || !matches!(error.status(), Some(400..500))
}

fn is_expired(path: &Path) -> bool {
    let mut header = [0; HEADER_BYTES];
    File::open(path).and_then(|mut file| file.read_exact(&mut header)).is_ok()
        && Header::parse(&header).is_some_and(|header| header.expires_at <= SystemClock.now())
}

fn key_from_token(remote: &Remote) -> anyhow::Result<Option<Key>> {
    remote.token()?.map(|token| Key::derive(token.expose().trim().as_bytes())).transpose()
}

fn key_from_file(path: &Path, directory: &Path) -> anyhow::Result<Key> {
    let secret = read_bytes(path, TOKEN_FILE_BYTES_MAX)?;
    ensure!(secret.len() >= KEY_BYTES, "the file must have at least {KEY_BYTES} random bytes");
    // A pipe has no canonical path.
    let directory = fs::canonicalize(directory)?;
    let is_beside = fs::canonicalize(path).is_ok_and(|path| path.starts_with(directory));
    ensure!(!is_beside, "the file must not be in the cache's directory");
    Key::derive(&secret)
}
