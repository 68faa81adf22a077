//! `hyperion-vault setup pki`: creates two CAs, a role and a policy, and prints the root certificate.

use std::io::{self, IsTerminal};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use hyperion_vault_admin::{Admin, PkiSetup};
use hyperion_vault_core::server_url::{self, Url};
use hyperion_vault_core::setup::{Question, Style};
use hyperion_vault_core::shell::ShellCommand;
use serde_json::json;

use crate::admin::{administer, warn};
use crate::duration::parse_secs;
use crate::output::{self, Format, printable, report_error};
use crate::remote::Remote;

const DOMAINS: Question = Question {
    key: "domains",
    label: "Domains",
    hint: "The role issues certificates for these domains and their subdomains. Separate them with commas",
    style: Style::Line,
    default: None,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum KeyType {
    /// ECDSA P-256
    Ec,
    /// RSA with 3072 bits for the CAs, and at least 2048 for the role
    Rsa,
}

/// Set up a root CA, an intermediate CA and a role, and print the root certificate.
///
/// The root lasts ten years and the intermediate five. Existing CAs are kept, so running it again
/// with another --role adds only that role and its policy.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault setup pki --domains example.com --role web > root.pem")]
pub(super) struct PkiSetupArgs {
    /// The domains that the role allows, with their subdomains; a terminal asks for them
    #[arg(long, value_name = "DOMAIN,...")]
    domains: Option<String>,
    /// The name of the role
    #[arg(long, value_name = "NAME", default_value = "default")]
    role: String,
    /// The lifetime of a certificate, unless a request asks for less
    #[arg(long, value_name = "TIME", value_parser = parse_secs, default_value = "30d")]
    ttl: u64,
    /// The start of the CAs' common names [default: the first domain]
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The mount of the intermediate CA and the role
    #[arg(long, value_name = "PATH", default_value = "pki")]
    mount: String,
    /// The mount of the root CA
    #[arg(long, value_name = "PATH", default_value = "pki-root")]
    root_mount: String,
    /// The type of all keys
    #[arg(long, value_name = "TYPE", value_enum, default_value = "ec")]
    key_type: KeyType,
    /// The address at which clients use the API and ACME [default: the one that this command uses]
    #[arg(long, value_name = "URL")]
    vault_url: Option<String>,
    /// The http:// address at which clients fetch CRLs and use OCSP [default: the vault's plain HTTP listener, or else its API]
    #[arg(long, value_name = "URL")]
    ca_url: Option<String>,
    #[command(flatten)]
    format: Format,
}

pub(super) fn run(args: &PkiSetupArgs, remote: &Remote) -> anyhow::Result<()> {
    ensure!(args.domains.is_some() || io::stdin().is_terminal(), "--domains is required: {}", DOMAINS.hint);
    let domains = args.domains.clone().map_or_else(|| super::ask(&DOMAINS, ""), Ok)?;
    let domains = Vec::from_iter(domains.split(',').map(|domain| domain.trim().to_lowercase()));
    let first = domains.first().map_or("", String::as_str);
    let mount = args.mount.trim_matches('/');
    let role = &args.role;
    let setup = PkiSetup {
        mount,
        root_mount: args.root_mount.trim_matches('/'),
        name: args.name.as_deref().unwrap_or(first),
        role,
        domains: &domains,
        ttl_secs: args.ttl,
        is_rsa: args.key_type == KeyType::Rsa,
        ca_url: args.ca_url.as_deref(),
        vault_url: &args.vault_url.clone().or(remote.addresses().into_iter().next()).unwrap_or_default(),
    };
    let mut created = Vec::new();
    let root = administer(remote, async |admin| {
        let listener = if setup.ca_url.is_some() { None } else { find_listener(admin, &setup).await? };
        let setup = PkiSetup { ca_url: setup.ca_url.or(listener.as_deref()), ..setup };
        let root = admin.set_up_pki(&setup, &mut created).await?;
        check_urls(admin, &setup).await;
        Ok(root)
    });
    if !args.format.json || root.is_err() {
        created.iter().for_each(|item| report_error(&printable(&format!("created {item}"))));
    }
    let root = root?;
    let policy = setup.policy_name();
    if !args.format.json {
        report_error(&format!(
            "make clients trust this root certificate, and give services the policy {policy}"
        ));
        let command = ShellCommand::new("run")
            .option("--certificate", format_args!("TLS=/{mount}/issue/{role}:app.{first}"))
            .literal("-- ./app");
        report_error(&format!("then run: {command}"));
    }
    output::print(
        &args.format,
        &json!({"created": created, "policy": policy, "root_certificate": root}),
        |_| Vec::from_iter(root.lines().map(printable)).join("\n"),
    )
}

/// Returns the address of the plain HTTP listener, assuming that it has the host of the API. A load balancer may not
/// forward its port, and a CA's certificate keeps a wrong address for years, so this tries to connect.
async fn find_listener(admin: &Admin, setup: &PkiSetup<'_>) -> anyhow::Result<Option<String>> {
    let Some(port) = admin.ca_listener_port().await? else { return Ok(None) };
    let url = Url::parse(setup.vault_url).context("the vault address is not a URL")?;
    let address = format!("{}:{port}", url.host_str().unwrap_or_default());
    let resolved = hyperion_vault_dns::resolve(server_url::host(&url), port, CONNECT_TIMEOUT).await;
    if resolved.iter().flatten().any(|socket| TcpStream::connect_timeout(socket, CONNECT_TIMEOUT).is_ok()) {
        return Ok(Some(format!("http://{address}")));
    }
    ensure!(
        admin.certificate_url_base(setup.mount).await?.is_some(),
        "the vault serves CRLs and OCSP on port {port}, but {address} accepts no connection; forward that port, or \
         give the address at which clients reach it with --ca-url"
    );
    Ok(None)
}

/// Warns if new certificates name an address that verifiers won't use, or another one than was asked for.
async fn check_urls(admin: &Admin, setup: &PkiSetup<'_>) {
    let mount = setup.mount;
    // A caller that may only add roles can't read the settings.
    let Ok(Some(base)) = admin.certificate_url_base(mount).await else { return };
    if base.split_once("/v1/").is_some_and(|(_, path)| path.trim_end_matches('/') != mount) {
        warn(&format!("certificates name {base}, which is another mount; correct /{mount}/config/cluster"));
    } else if setup.ca_url.is_some_and(|url| !base.starts_with(url)) {
        warn(&format!(
            "{mount} keeps its address {base}; to change it, write aia_path to /{mount}/config/cluster"
        ));
    } else if base.starts_with("https://") {
        warn(&format!(
            "certificates name {base} for CRLs and OCSP, but nginx and OpenSSL fetch only http:// addresses; set \
             VAULT_CA_LISTEN on every node, make that port reachable, and run this command again"
        ));
    }
}
