//! The choice of where the API's certificate comes from.

use std::path::PathBuf;

use anyhow::ensure;
use hyperion_vault_commands::input::read_text;
use hyperion_vault_commands::remote::PEM_BYTES_MAX;
use hyperion_vault_server::config::settings_table::{TLS_CA_NAMES, TLS_CERT, TLS_KEY};

use super::args::{InitArgs, Tls};
use super::draft::Draft;
use super::layout::Layout;
use super::questions::{ask, choose};
use super::{acme, private_ca};

/// The prefixes of each kind's settings and options. The private CA is last, because it can stay beside another kind.
const KINDS: [(Tls, &[&str], &str); 3] = [
    (Tls::Acme, &["VAULT_ACME_"], "acme-"),
    (Tls::Own, &[TLS_CERT.name, TLS_KEY.name], "tls-"),
    (Tls::PrivateCa, &[private_ca::SETTINGS], "ca-"),
];

/// Where the settings take the certificate from, unless they serve plain HTTP.
pub(super) fn source(draft: &Draft) -> Option<Tls> {
    let is_set = |prefix: &&str| draft.settings.keys().any(|name| name.starts_with(prefix));
    KINDS.iter().find(|(_, settings, _)| settings.iter().any(is_set)).map(|(kind, ..)| *kind)
}

pub(super) fn choose_kind(args: &InitArgs, draft: &Draft) -> anyhow::Result<Tls> {
    let options = args.given()?;
    let implied = KINDS.iter().find(|(.., prefix)| options.keys().any(|option| option.starts_with(prefix)));
    match args.tls.or(implied.map(|(kind, ..)| *kind)).or(source(draft)) {
        Some(kind) => Ok(kind),
        None => choose("--tls", "Where should the HTTPS certificate come from?"),
    }
}

pub(super) fn draft(args: &mut InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let options = args.given()?;
    let option_with = |prefix: &str| options.keys().find(|option| option.starts_with(prefix));
    let kind = choose_kind(args, draft)?;
    args.tls = Some(kind);
    for (other, settings, prefix) in KINDS.iter().filter(|(other, ..)| *other != kind) {
        ensure!(
            option_with(prefix).is_none(),
            "the --{prefix}* options do not apply to this choice of --tls"
        );
        if *other != Tls::PrivateCa || draft.get(TLS_CA_NAMES.name).is_none() {
            draft.remove(settings);
        }
    }
    match kind {
        Tls::Acme => acme::draft(&args.acme, layout, draft),
        Tls::PrivateCa => private_ca::draft(&args.ca_scope, layout, draft),
        Tls::Own => own(args, layout, draft),
    }
}

/// The files are copied, because the service can rarely read them where they are.
fn own(args: &InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    draft.remove(&["VAULT_TLS_NAMES"]);
    for (option, given, setting, file, question) in [
        ("--tls-cert", &args.tls_cert, TLS_CERT.name, "tls.crt", "Which PEM file has the certificate chain?"),
        ("--tls-key", &args.tls_key, TLS_KEY.name, "tls.key", "Which PEM file has its private key?"),
    ] {
        let path = match given {
            Some(path) => path.clone(),
            None if draft.get(setting).is_some() => continue,
            None => PathBuf::from(ask(option, question, None)?),
        };
        draft.set_file(layout, setting, file, read_text(&path, PEM_BYTES_MAX)?);
    }
    let files = [TLS_CERT, TLS_KEY].map(|setting| draft.get(setting.name).unwrap_or_default()).join(" and ");
    draft.notes.push(format!("To renew the certificate, copy the new one over {files}."));
    Ok(())
}
