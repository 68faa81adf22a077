//! The questions and checks for a certificate through ACME.

pub(super) mod addresses;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use hyperion_vault_commands::input::read_text;
use hyperion_vault_commands::remote::PEM_BYTES_MAX;
use hyperion_vault_server::certificate::acme::{AccountKey, Service, parse_url};
use hyperion_vault_server::config::settings_table::{
    ACME_ACCEPT_TERMS, ACME_ACCOUNT_KEY, ACME_CA_FILE, ACME_CONTACT, ACME_DIRECTORY, ACME_EAB_KEY,
    ACME_EAB_KEY_ID, ACME_LISTEN, TLS_NAMES,
};
use serde::{Deserialize, Serialize};

use super::draft::Draft;
use super::layout::Layout;
use super::questions::ask;

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
const PRIVATE_DOMAINS: [&str; 10] =
    ["arpa", "corp", "example", "home", "internal", "invalid", "lan", "local", "localhost", "test"];

#[derive(Args, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct AcmeArgs {
    /// Directory of the ACME service [default: Let's Encrypt]
    #[arg(long, value_name = "URL")]
    acme_directory: Option<String>,
    /// Accept the ACME service's terms
    #[arg(long)]
    acme_accept_terms: bool,
    /// Address at which the ACME service can reach you
    #[arg(long, value_name = "ADDRESS")]
    acme_email: Option<String>,
    /// PEM file with the CA of the ACME service's own HTTPS certificate, which is copied
    #[arg(long, value_name = "FILE")]
    acme_ca_file: Option<PathBuf>,
    /// Port or HOST:PORT for ACME challenges, to which port 80 of the name must lead [default: 80]
    #[arg(long, value_name = "PORT")]
    acme_listen: Option<String>,
    /// Key ID for an ACME service that requires external account binding
    #[arg(long, value_name = "ID")]
    acme_eab_key_id: Option<String>,
    /// File with its HMAC key, which is copied
    #[arg(long, value_name = "FILE")]
    acme_eab_key_file: Option<PathBuf>,
}

/// Adds the ACME settings that are missing. It reads the service's directory, but registers and orders nothing.
pub(crate) fn draft(args: &AcmeArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    apply_options(args, layout, draft)?;
    let directory = match draft.get(ACME_DIRECTORY.name) {
        Some(directory) => directory.to_owned(),
        None => ask("--acme-directory", "Which ACME service issues the certificate?", Some(LETS_ENCRYPT))?,
    };
    let directory = parse_url(&directory).map_err(|reason| anyhow!("--acme-directory {reason}"))?;
    let names = names(draft, &directory)?;
    let ca = draft.get(ACME_CA_FILE.name).map(|path| draft.read(layout, Path::new(path))).transpose()?;
    let service =
        Service::new(directory.clone(), ca.as_ref().map(|ca| ca.as_bytes())).context("--acme-ca-file")?;
    let (terms, needs_binding) = conditions(&service)?;
    let terms = terms.unwrap_or_else(|| directory.clone());
    if draft.flag(ACME_ACCEPT_TERMS.name) != Some(true) {
        let answer =
            ask("--acme-accept-terms", &format!("Do you accept the terms at {terms} (yes or no)?"), None)?;
        let is_accepted = matches!(answer.to_ascii_lowercase().as_str(), "y" | "yes");
        ensure!(
            is_accepted,
            "the ACME service can't be used without accepting its terms; choose another --tls"
        );
        draft.set(ACME_ACCEPT_TERMS.name, "true");
    }
    if !draft.has_secret(ACME_ACCOUNT_KEY.name) {
        ensure!(
            !needs_binding || draft.has_secret(ACME_EAB_KEY.name),
            "this ACME service requires an external account; add --acme-eab-key-id and --acme-eab-key-file"
        );
        draft.set_file(
            layout,
            "VAULT_ACME_ACCOUNT_KEY_FILE",
            "acme-account.key",
            AccountKey::generate_pem()?,
        );
    }
    draft
        .notes
        .push(format!("The ACME service must be able to reach port 80 of {names}, also for renewals."));
    draft.set_default(ACME_DIRECTORY.name, directory);
    draft.set(TLS_NAMES.name, names);
    Ok(())
}

/// If the options or `assignments` name another service, drops what applied only to the former one.
pub(super) fn leave_former_service(args: &AcmeArgs, assignments: &[String], draft: &mut Draft) {
    let assigned =
        assignments.iter().find_map(|text| text.strip_prefix(ACME_DIRECTORY.name)?.strip_prefix('='));
    let directories = draft.get(ACME_DIRECTORY.name).zip(args.acme_directory.as_deref().or(assigned));
    if directories.is_some_and(|(old, new)| parse_url(old).ok() != parse_url(new).ok()) {
        draft.remove(&[ACME_ACCEPT_TERMS.name, ACME_CA_FILE.name, ACME_EAB_KEY.name, ACME_EAB_KEY_ID.name]);
    }
}

/// The port for challenges, if ACME is used.
pub(crate) fn port(draft: &Draft) -> Option<u16> {
    draft.get(ACME_DIRECTORY.name)?;
    draft.get(ACME_LISTEN.name).unwrap_or("80").rsplit(':').next()?.parse().ok()
}

fn apply_options(args: &AcmeArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    for (setting, value) in [
        (ACME_DIRECTORY, args.acme_directory.as_deref()),
        (ACME_ACCEPT_TERMS, args.acme_accept_terms.then_some("true")),
        (ACME_CONTACT, args.acme_email.as_deref()),
        (ACME_LISTEN, args.acme_listen.as_deref()),
        (ACME_EAB_KEY_ID, args.acme_eab_key_id.as_deref()),
    ] {
        if let Some(value) = value {
            draft.set(setting.name, value);
        }
    }
    for (setting, name, path) in [
        (ACME_CA_FILE.name, "acme-ca.pem", &args.acme_ca_file),
        ("VAULT_ACME_EAB_KEY_FILE", "acme-eab.key", &args.acme_eab_key_file),
    ] {
        if let Some(path) = path {
            draft.set_file(layout, setting, name, read_text(path, PEM_BYTES_MAX)?);
        }
    }
    Ok(())
}

/// Returns the names that are already set, such as the one that a cluster shares, and this node's own.
fn names(draft: &Draft, directory: &str) -> anyhow::Result<String> {
    let mut names: Vec<_> =
        draft.get(TLS_NAMES.name).into_iter().flat_map(|set| set.split(',')).map(str::trim).collect();
    if !names.contains(&draft.name.as_str()) {
        names.push(&draft.name);
    }
    for name in &names {
        ensure!(
            can_order(name, directory),
            "{name} is not a public DNS name, which Let's Encrypt needs; choose another --name, or --tls private-ca"
        );
    }
    Ok(names.join(","))
}

pub(super) fn can_order(name: &str, directory: &str) -> bool {
    let is_public = name.rsplit_once('.').is_some_and(|(_, top)| !PRIVATE_DOMAINS.contains(&top));
    !addresses::is_lets_encrypt(directory) || (is_public && name.parse::<IpAddr>().is_err())
}

/// Uses a thread of its own, because the questions block the command's runtime.
fn conditions(service: &Service) -> anyhow::Result<(Option<String>, bool)> {
    let fetch = || -> anyhow::Result<_> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let conditions = runtime.block_on(service.conditions());
        conditions.map_err(|error| anyhow!("{error}; check --acme-directory, --acme-ca-file and the network"))
    };
    std::thread::scope(|scope| scope.spawn(fetch).join())
        .map_err(|_| anyhow!("failed to check the ACME service"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_service_inherits_no_binding_trust_or_consent() {
        let option = |url: &str| AcmeArgs { acme_directory: Some(url.to_owned()), ..AcmeArgs::default() };
        for (args, assignments, remaining) in [
            (option("https://old.example/dir"), vec![], 5),
            (option("https://new.example/dir"), vec![], 1),
            (AcmeArgs::default(), vec!["VAULT_ACME_DIRECTORY=https://new.example/dir".to_owned()], 1),
        ] {
            let mut draft = Draft::default();
            draft.set(ACME_DIRECTORY.name, "https://old.example/dir");
            for name in ["ACCEPT_TERMS", "CA_FILE", "EAB_KEY_FILE", "EAB_KEY_ID"] {
                draft.set(&format!("VAULT_ACME_{name}"), "value");
            }
            leave_former_service(&args, &assignments, &mut draft);
            assert_eq!(draft.settings.len(), remaining);
        }
    }

    #[test]
    fn only_a_private_service_gets_private_names() {
        for name in ["vault", "vault.internal", "10.0.0.1", "::1"] {
            let draft = Draft { name: name.to_owned(), ..Draft::default() };
            assert!(names(&draft, LETS_ENCRYPT).is_err(), "{name}");
            assert_eq!(names(&draft, "https://ca.internal/").unwrap(), name);
        }
    }

    #[test]
    fn a_node_adds_its_name_to_the_shared_one() {
        let mut draft = Draft { name: "b.example.com".to_owned(), ..Draft::default() };
        for set in ["example.com", "example.com, b.example.com"] {
            draft.set(TLS_NAMES.name, set);
            assert_eq!(names(&draft, LETS_ENCRYPT).unwrap(), "example.com,b.example.com");
        }
    }
}
