//! `hyperion-vault server`: runs a vault until it is told to stop.

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_server::adapters::entropy::OsEntropy;
use hyperion_vault_server::config::{
    Log, LogFormat, SecretText, SettingError, Settings, Warning, read_secret_file,
};
use hyperion_vault_server::dev::DevVault;
use hyperion_vault_server::hardening::harden_process;
use hyperion_vault_server::log_filter::ConsensusLogThrottle;
use hyperion_vault_server::server::Server;
use hyperion_vault_telemetry::log_format::WithRequestId;
use hyperion_vault_telemetry::output::{LogWriter, StderrThread, flush_log, say};
use hyperion_vault_telemetry::traces::Traces;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::filter::{FilterExt, LevelFilter, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};
use zeroize::Zeroizing;

use crate::output::written;

/// Exit status when the storage failed and the process had to go (`EX_SOFTWARE` of sysexits.h).
const EXIT_FAULT: i32 = 70;
/// How long the end waits for work that can't be cut short: by now all that matters is closed.
const LEFT_BEHIND_AFTER: Duration = Duration::from_secs(1);
/// What a development vault logs: it prints what to paste and nothing more.
const DEV_LOG: &str = "error";

/// For how long the link that signs in waits to be opened.
const DEV_LINK_SECS: u64 = 3_600;

/// Run a vault.
///
/// Without --dev it is configured by the environment alone; see docs/settings.md. With --dev only VAULT_LOG counts of that.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault server --dev
  VAULT_KMS_MODE=local VAULT_LOCAL_MASTER_KEY_FILE=key VAULT_DATA_DIR=data hyperion-vault server")]
pub(crate) struct ServerArgs {
    /// Start on an embedded default: own data directory and key, loopback only, an admin token
    #[arg(long)]
    dev: bool,
    /// Where a development vault keeps its data
    #[arg(long, value_name = "DIR", default_value = "vault-dev", requires = "dev")]
    data_dir: PathBuf,
    /// The port of a development vault
    #[arg(long, default_value_t = 8200, requires = "dev")]
    port: u16,
}

/// Runs until SIGTERM or SIGINT.
pub(crate) fn run(args: &ServerArgs) -> anyhow::Result<()> {
    // Before anything secret is in memory.
    harden_process()?;
    let _last_lines = StderrThread::start()?;
    std::panic::set_hook(Box::new(report_panic));
    let dev = if args.dev { Some(prepare_dev(args)?) } else { None };
    let (settings, warnings) = read_settings(dev.as_ref())?;
    let traces = start_log(&settings.log)?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let served = runtime.block_on(serve(settings, dev.as_ref().map(|dev| &dev.token)));
    // Dropped, it would wait for the look-up of an address, or for a disk that hangs.
    runtime.shutdown_timeout(LEFT_BEHIND_AFTER);
    if let Some(traces) = traces {
        traces.stop();
    }
    served
}

fn prepare_dev(args: &ServerArgs) -> anyhow::Result<DevVault> {
    let log = environment().find(|(name, _)| name == "VAULT_LOG").map(|(_, value)| value);
    let log = log.and_then(|value| value.into_string().ok());
    DevVault::prepare(&args.data_dir, args.port, log.as_deref().unwrap_or(DEV_LOG), &OsEntropy)
        .with_context(|| format!("data directory {}", args.data_dir.display()))
}

pub(crate) fn read_settings(dev: Option<&DevVault>) -> anyhow::Result<(Settings, Vec<Warning>)> {
    let read = match dev {
        Some(dev) => Settings::from_env(dev.vars.iter().cloned(), read_secret_file),
        None => Settings::from_env(environment(), read_secret_file),
    };
    read.map_err(|errors| invalid_settings(&errors))
}

pub(crate) fn invalid_settings(errors: &[SettingError]) -> anyhow::Error {
    let lines: Vec<_> = errors.iter().map(ToString::to_string).collect();
    anyhow::anyhow!("the settings are not valid:\n  {}", lines.join("\n  "))
}

#[expect(clippy::disallowed_methods, reason = "the one place from which the environment is handed on")]
pub(crate) fn environment() -> impl Iterator<Item = (OsString, OsString)> {
    std::env::vars_os()
}

/// Logs to standard error, and exports traces where that is wanted.
fn start_log(settings: &Log) -> anyhow::Result<Option<Traces>> {
    let filter: EnvFilter = settings.filter.parse()?;
    let is_coloured = std::io::stderr().is_terminal();
    let log = tracing_subscriber::fmt::layer()
        .with_writer(|| LogWriter)
        // It would be reported on the very stream that failed, by a panic.
        .log_internal_errors(false);
    let log = match settings.format {
        LogFormat::Text => log
            .map_event_format(|text| WithRequestId(text.with_ansi(is_coloured)))
            .map_event_format(ConsensusLogThrottle::new)
            .boxed(),
        LogFormat::Json => {
            log.json().map_event_format(WithRequestId).map_event_format(ConsensusLogThrottle::new).boxed()
        }
    };
    let traces = settings.otlp_endpoint.as_deref().map(Traces::start).transpose()?;
    // Without the hint, every line that isn't logged would be made up first.
    let is_for_the_log = filter_fn(is_for_the_log).with_max_level_hint(LevelFilter::TRACE);
    tracing_subscriber::registry()
        .with(log.with_filter(filter.and(is_for_the_log)))
        .with(traces.as_ref().map(Traces::layer))
        .try_init()
        .map_err(|error| anyhow::anyhow!("log: {error}"))?;
    Ok(traces)
}

/// Whoever exports traces logs at these levels what a collector answered, which may be what it was sent to let us in.
fn is_for_the_log(event: &tracing::Metadata<'_>) -> bool {
    *event.level() <= tracing::Level::WARN || !event.target().starts_with("opentelemetry")
}

async fn serve(settings: Settings, dev_token: Option<&SecretText>) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // From the start on: left to itself it would end the process.
    let mut hangup = signal(SignalKind::hangup())?;
    let scheme = if settings.tls.is_some() { "https" } else { "http" };
    let starting = Server::start(settings, Arc::new(|fault| end_process(fault)));
    let server = tokio::select! {
        started = starting => started?,
        _ = terminate.recv() => bail!("told to stop while starting"),
        _ = interrupt.recv() => bail!("told to stop while starting"),
    };
    tracing::info!(address = %server.address(), scheme, "serving");
    if let Some(token) = dev_token {
        let url = format!("{scheme}://{}", server.address());
        let link = sign_in_link(&url, token).await?;
        written(print_dev(&url, token, &link))?;
    }
    loop {
        tokio::select! {
            _ = terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = interrupt.recv() => tracing::info!("SIGINT: stopping"),
            Some(()) = hangup.recv() => {
                server.reload();
                continue;
            }
        }
        break;
    }
    server.stop().await?;
    tracing::info!("stopped");
    Ok(())
}

/// What the storage couldn't do it must not be asked again: the process goes, and the log is replayed by
/// the next.
#[expect(clippy::disallowed_methods, reason = "a failed sync must end the process, and at once")]
fn end_process(fault: &dyn std::fmt::Display) {
    complain(&format!("the storage failed, so this process ends: {fault}"));
    std::process::exit(EXIT_FAULT);
}

/// Signs in on the page, once: what stands behind the `#` is the code of a share that holds the token.
async fn sign_in_link(url: &str, token: &SecretText) -> anyhow::Result<Zeroizing<String>> {
    let client = Client::new(ClientConfig {
        addresses: vec![url.to_owned()],
        token: Some(SecretText::new(Zeroizing::new(token.expose().to_owned()))),
        authorities: None,
        identity: None,
        try_for: Duration::ZERO,
    })?;
    let share = client.share(token, Some(DEV_LINK_SECS)).await?;
    Ok(Zeroizing::new(format!("{url}/ui/sign-in#{}", share.code)))
}

fn print_dev(url: &str, token: &SecretText, link: &str) -> std::io::Result<()> {
    let mut random = [0; 3];
    hyperion_vault_core::ports::Entropy::fill(&OsEntropy, &mut random);
    let name = format!("demo/hello-{}", hex::encode(random));
    let token = token.expose();
    let body = format!(r#"{{"name":"{name}","kind":"manual","value":"world"}}"#);
    let mut out = std::io::stdout().lock();
    writeln!(out, "address  {url}")?;
    writeln!(out, "token    {token}")?;
    writeln!(
        out,
        "curl -sS {url}/v1/secrets -H 'Authorization: Bearer {token}' -H 'Content-Type: application/json' -d '{body}'"
    )?;
    writeln!(out, "curl -sS {url}/v1/secrets/{name}")?;
    writeln!(out, "page     {url}/ui/")?;
    writeln!(out, "sign in  {link}  (once)")?;
    out.flush()
}

/// Says where, and not what: the message of a panic could hold a value.
fn report_panic(panic: &std::panic::PanicHookInfo<'_>) {
    let place = panic.location().map_or_else(|| "an unknown place".to_owned(), ToString::to_string);
    // Not waited for: the process may well go on.
    say(&format!("hyperion-vault: a defect of this program: panic at {place}"));
}

/// Says on standard error why the process ends.
pub(crate) fn complain(what: &str) {
    say(&format!("hyperion-vault: {what}"));
    flush_log();
}
