//! `hyperion-vault setup pki`: creates two CAs, a role and a policy, and prints the root certificate.

use std::io::{self, IsTerminal};

use anyhow::ensure;
use clap::Args;
use hyperion_vault_admin::PkiSetup;
use hyperion_vault_core::setup::{Question, Style};
use serde_json::json;

use crate::admin::administer;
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

/// Set up a root CA, an intermediate CA and a role, and print the root certificate.
///
/// The root lasts ten years and the intermediate five. All keys are ECDSA P-256. Existing CAs are kept, so running it again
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
    /// The address at which clients fetch CRLs and use OCSP and ACME [default: the one that this command uses]
    #[arg(long, value_name = "URL")]
    vault_url: Option<String>,
    #[command(flatten)]
    format: Format,
}

pub(super) fn run(args: &PkiSetupArgs, remote: &Remote) -> anyhow::Result<()> {
    ensure!(args.domains.is_some() || io::stdin().is_terminal(), "--domains is required: {}", DOMAINS.hint);
    let domains = args.domains.clone().map_or_else(|| super::ask(&DOMAINS, ""), Ok)?;
    let domains = Vec::from_iter(domains.split(',').map(|domain| domain.trim().to_lowercase()));
    let (first, mount, role) =
        (domains.first().map_or("", String::as_str), args.mount.trim_matches('/'), &args.role);
    let setup = PkiSetup {
        mount,
        root_mount: args.root_mount.trim_matches('/'),
        name: args.name.as_deref().unwrap_or(first),
        role,
        domains: &domains,
        ttl_secs: args.ttl,
        vault_url: &args.vault_url.clone().or(remote.addresses().into_iter().next()).unwrap_or_default(),
    };
    let mut created = Vec::new();
    let root = administer(remote, async |admin| Ok(admin.set_up_pki(&setup, &mut created).await?));
    if !args.format.json || root.is_err() {
        created.iter().for_each(|item| report_error(&printable(&format!("created {item}"))));
    }
    let (root, policy) = (root?, setup.policy_name());
    if !args.format.json {
        report_error(&format!(
            "make clients trust this root certificate, and give services the policy {policy}"
        ));
        report_error(&format!(
            "then run: hyperion-vault run --certificate TLS=/{mount}/issue/{role}:app.{first} -- ./app"
        ));
    }
    output::print(
        &args.format,
        &json!({"created": created, "policy": policy, "root_certificate": root}),
        |_| Vec::from_iter(root.lines().map(printable)).join("\n"),
    )
}
