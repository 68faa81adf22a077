//! `server --dev`: its options, its data directory and what it prints.
//!
//! Only the option selects a development server. Without it, nothing reads the `VAULT_DEV_` variables.

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_app::access::authentication::BOOTSTRAP_TOKEN_BYTES_MAX;
use hyperion_vault_commands::output::ignore_broken_pipe;
use hyperion_vault_core::host_port::HostPort;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_platform::OsEntropy;
use hyperion_vault_platform::environment::variable;
use hyperion_vault_server::config::SecretText;
use hyperion_vault_server::dev::{DevOptions, DevSetup, DevVault};
use tempfile::TempDir;
use zeroize::Zeroizing;

use crate::report_error;

const DATA_DIR: &str = "vault-dev";
const PORT: u16 = 8200;
/// Keeps the server quiet so that its connection details stay visible.
const LOG: &str = "error";
/// For scripts that parse a key and send it to `sys/unseal`, which ignores it.
const UNSEAL_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// Lifetime of the one-time sign-in link.
const LINK_SECS: u64 = 3_600;

#[derive(Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a command-line flag")]
pub(super) struct DevArgs {
    /// Run a development server, by default on loopback, with a generated key and admin token
    #[arg(long)]
    dev: bool,
    // These two are `None` unless the option is on the command line.
    #[command(flatten)]
    data: Option<DataDirArg>,
    #[command(flatten)]
    loopback: Option<PortArg>,
    /// Admin token for --dev, instead of VAULT_DEV_ROOT_TOKEN_ID
    #[arg(long, value_name = "TOKEN", requires = "dev")]
    dev_root_token_id: Option<String>,
    /// Listen address for --dev, instead of VAULT_DEV_LISTEN_ADDRESS
    #[arg(long, value_name = "HOST:PORT", requires = "dev", conflicts_with = "port")]
    dev_listen_address: Option<String>,
    /// Start --dev empty and delete its data on exit. This is the default with a chosen token or listen address
    #[arg(long, requires = "dev", conflicts_with = "data_dir")]
    ephemeral: bool,
    /// Serve secret/ as KV version 1 with --dev
    #[arg(long = "dev-kv-v1", requires = "dev")]
    kv_v1: bool,
    /// Read only by the development image's `vault` script
    #[arg(long = "dev-no-store-token", requires = "dev", hide = true)]
    _no_store_token: bool,
    /// Ignored; set VAULT_LOG instead
    #[arg(long = "log-level", value_name = "LEVEL", requires = "dev", hide = true)]
    _log_level: Option<String>,
    /// Ignored
    #[arg(long = "log-format", value_name = "FORMAT", requires = "dev", hide = true)]
    _log_format: Option<String>,
}

#[derive(Args)]
struct DataDirArg {
    /// Data directory for --dev
    #[arg(long, value_name = "DIR", default_value = DATA_DIR, requires = "dev")]
    data_dir: PathBuf,
}

#[derive(Args)]
struct PortArg {
    /// Port for --dev
    #[arg(long, default_value_t = PORT, requires = "dev")]
    port: u16,
}

pub(super) struct DevServer {
    pub vault: DevVault,
    pub setup: DevSetup,
    /// Deletes the data of an ephemeral server when dropped.
    temporary: Option<TempDir>,
    /// Whether it was started as Vault would be, by a caller that may wait for Vault's output.
    replaces_vault: bool,
    kv_v1: bool,
}

impl DevArgs {
    /// Returns `None` without `--dev`.
    pub(super) fn prepare(&self) -> anyhow::Result<Option<DevServer>> {
        if !self.dev {
            return Ok(None);
        }
        let token = self.token()?;
        let listen = self.listen_address()?;
        let replaces_vault = self.ephemeral || token.is_some() || listen.is_some();
        let temporary = (replaces_vault && self.data.is_none()).then(temporary_dir).transpose()?;
        let dir = match (&self.data, &temporary) {
            (Some(data), _) => data.data_dir.clone(),
            // A subdirectory, because `DevVault` makes only a new directory private.
            (None, Some(temporary)) => temporary.path().join(DATA_DIR),
            (None, None) => PathBuf::from(DATA_DIR),
        };
        let port = self.loopback.as_ref().map_or(PORT, |loopback| loopback.port);
        let listen = listen.unwrap_or_else(|| HostPort { host: Ipv4Addr::LOCALHOST.to_string(), port });
        let log = variable("VAULT_LOG").and_then(|value| value.into_string().ok());
        let options = DevOptions { listen, token, log: log.as_deref().unwrap_or(LOG) };
        let vault = DevVault::prepare(&dir, options, &OsEntropy)
            .with_context(|| format!("data directory {}", dir.display()))?;
        Ok(Some(DevServer {
            vault,
            setup: DevSetup::default(),
            temporary,
            replaces_vault,
            kv_v1: self.kv_v1,
        }))
    }

    fn token(&self) -> anyhow::Result<Option<SecretText>> {
        let Some(token) = chosen(self.dev_root_token_id.as_deref(), "ROOT_TOKEN_ID") else { return Ok(None) };
        ensure!(
            token.len() <= BOOTSTRAP_TOKEN_BYTES_MAX && token.bytes().all(|byte| byte.is_ascii_graphic()),
            "--dev-root-token-id or VAULT_DEV_ROOT_TOKEN_ID must be at most {BOOTSTRAP_TOKEN_BYTES_MAX} printable ASCII \
             characters without spaces"
        );
        Ok(Some(SecretText::new(Zeroizing::new(token))))
    }

    /// `--port` overrides the variable. As in Vault, `:PORT` means every interface.
    fn listen_address(&self) -> anyhow::Result<Option<HostPort>> {
        let text = chosen(self.dev_listen_address.as_deref(), "LISTEN_ADDRESS");
        let Some(text) = text.filter(|_| self.loopback.is_none()) else { return Ok(None) };
        let host = if text.starts_with(':') { "0.0.0.0" } else { "" };
        format!("{host}{text}")
            .parse::<HostPort>()
            .map(Some)
            .map_err(|error| anyhow!("--dev-listen-address or VAULT_DEV_LISTEN_ADDRESS: {text:?} {error}"))
    }
}

/// Returns the option, or else OpenBao's or Vault's variable. Compose passes on an unset variable as an empty value.
fn chosen(option: Option<&str>, name: &str) -> Option<String> {
    let variables =
        ["BAO", "VAULT"].into_iter().filter_map(|prefix| variable(&format!("{prefix}_DEV_{name}")));
    let variables = variables.map(|value| value.to_string_lossy().into_owned());
    option.map(str::to_owned).into_iter().chain(variables).find(|value| !value.is_empty())
}

/// In a container, the data volume may be the only writable place.
fn temporary_dir() -> anyhow::Result<TempDir> {
    const PREFIX: &str = "hyperion-vault-";
    TempDir::with_prefix(PREFIX)
        .or_else(|error| TempDir::with_prefix_in(PREFIX, variable("VAULT_DATA_DIR").ok_or(error)?))
        .context("failed to create a temporary data directory; set TMPDIR or pass --data-dir")
}

impl DevServer {
    /// Applies the KV version, checks that the token works, and prints how to connect.
    pub(super) async fn announce(&self, address: SocketAddr) -> anyhow::Result<()> {
        let url = format!("http://{}", reachable(address));
        if self.kv_v1 {
            let body = serde_json::json!({"options": {"version": "1"}});
            let client = admin_client(&url, &self.vault.token)?;
            let tuned = client.write_path::<serde_json::Value>("sys/mounts/secret/tune", &body).await;
            tuned.context("failed to apply --dev-kv-v1")?;
        }
        self.setup.finish();
        let link = sign_in_link(&url, &self.vault.token).await.with_context(|| {
            let dir = self.vault.dir.display();
            format!("failed to use the admin token; {dir} keeps the token of its first start")
        })?;
        if self.vault.is_exposed {
            report_error(&format!(
                "this development server exposes its APIs and web UI on {address}, without TLS or a lockout. Every read \
                 needs a token, but anyone who sees or guesses the admin token has full access. Store no real secrets in it"
            ));
        }
        ignore_broken_pipe(self.print(&url, &link))?;
        Ok(())
    }

    fn print(&self, url: &str, link: &str) -> std::io::Result<()> {
        let token = self.vault.token.expose();
        let mut out = std::io::stdout().lock();
        writeln!(out, "address  {url}")?;
        writeln!(out, "token    {token}")?;
        if !self.replaces_vault {
            print_examples(&mut out, url, token)?;
        }
        writeln!(out, "web UI   {url}/ui/")?;
        writeln!(out, "sign in  {link}  (single use)")?;
        let note = if self.temporary.is_some() { "deleted on exit" } else { "ignored by Git" };
        writeln!(out, "data     {}  (with the master key; {note})", self.vault.dir.display())?;
        if self.replaces_vault {
            // Scripts and the wait strategies of Testcontainers match these lines.
            writeln!(out, "\n==> Vault server configuration:\n\n             Api Address: {url}")?;
            writeln!(out, "\n==> Vault server started! Log data will stream in below:")?;
            writeln!(out, "==> OpenBao server started!")?;
            writeln!(out, "\n    $ export VAULT_ADDR='{url}'\n    $ export BAO_ADDR='{url}'")?;
            writeln!(out, "\nUnseal Key: {UNSEAL_KEY}\nRoot Token: {token}\n")?;
            writeln!(out, "Development mode should NOT be used in production installations!")?;
        }
        out.flush()
    }
}

fn print_examples(out: &mut impl Write, url: &str, token: &str) -> std::io::Result<()> {
    let mut random = [0; 3];
    hyperion_vault_core::ports::Entropy::fill(&OsEntropy, &mut random);
    let name = format!("demo/hello-{}", hex::encode(random));
    let body = format!(r#"{{"name":"{name}","kind":"manual","value":"world"}}"#);
    let curl = |path: &str| ShellCommand::program("curl -sS").arg(format_args!("{url}/v1/{path}"));
    let headers = [format!("Authorization: Bearer {token}"), "Content-Type: application/json".to_owned()];
    writeln!(out, "{}", curl("secrets").options("-H", headers).option("-d", body))?;
    writeln!(out, "{}", curl(&format!("secrets/{name}")))
}

/// Replaces a wildcard address, which browsers refuse, with loopback.
fn reachable(address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => (Ipv4Addr::LOCALHOST, address.port()).into(),
        IpAddr::V6(ip) if ip.is_unspecified() => (Ipv6Addr::LOCALHOST, address.port()).into(),
        _ => address,
    }
}

fn admin_client(url: &str, token: &SecretText) -> anyhow::Result<Client> {
    Ok(Client::new(ClientConfig {
        addresses: vec![url.to_owned()],
        token: Some(SecretText::new(Zeroizing::new(token.expose().to_owned()))),
        authorities: None,
        identity: None,
        try_for: Duration::ZERO,
    })?)
}

/// Creates a one-time web UI sign-in link. Its fragment is the code of a share that contains the token.
async fn sign_in_link(url: &str, token: &SecretText) -> anyhow::Result<Zeroizing<String>> {
    let share = admin_client(url, token)?.share(token, Some(LINK_SECS), None).await?;
    Ok(Zeroizing::new(format!("{url}/ui/sign-in#{}", share.code)))
}
