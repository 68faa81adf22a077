//! Creates the private CA, or checks that an existing one can certify this node.

use std::path::Path;

use anyhow::{Context, ensure};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::server_ca::CaFingerprint;
use hyperion_vault_platform::SystemClock;
use hyperion_vault_server::config::settings_table::{TLS_CA_CERT, TLS_CA_KEY, TLS_NAMES};
use hyperion_vault_server::private_ca::PrivateCa;
use zeroize::Zeroizing;

use super::draft::Draft;
use super::layout::Layout;

/// The prefix of the CA's settings.
pub(super) const SETTINGS: &str = "VAULT_TLS_CA_";

/// `scope` is what a new CA may certify besides this node's names.
pub(crate) fn draft(scope: &[String], layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let shared = draft.get(TLS_NAMES.name).unwrap_or_default().split(',').map(str::trim);
    let mut names: Vec<_> = shared.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    if !names.contains(&draft.name) {
        names.push(draft.name.clone());
    }
    let ca = match existing(layout, draft)? {
        Some(ca) => {
            ensure!(
                covers(&ca, scope),
                "the vault already has a private CA, whose scope cannot change; omit --ca-scope, or replace the CA with \
                 `server init --change --new-ca`"
            );
            ca
        }
        None => create(&[names.as_slice(), scope].concat(), layout, draft)?,
    };
    names.iter().try_for_each(|name| ca.check_name(name))?;
    draft.set(TLS_NAMES.name, names.join(","));
    Ok(())
}

pub(crate) fn fingerprint(layout: &Layout, draft: &Draft) -> anyhow::Result<Option<CaFingerprint>> {
    Ok(existing(layout, draft)?.map(|ca| ca.fingerprint()))
}

/// Whether the draft has a CA for its name and this scope.
pub(super) fn fits(scope: &[String], layout: &Layout, draft: &Draft) -> bool {
    matches!(existing(layout, draft), Ok(Some(ca)) if covers(&ca, scope) && ca.check_name(&draft.name).is_ok())
}

fn covers(ca: &PrivateCa, scope: &[String]) -> bool {
    scope.iter().all(|entry| ca.covers(entry))
}

pub(super) fn create(scope: &[String], layout: &Layout, draft: &mut Draft) -> anyhow::Result<PrivateCa> {
    let ca = PrivateCa::generate(scope, SystemClock.now()).context("cannot create the private CA")?;
    draft.set_file(layout, TLS_CA_CERT.name, "ca.crt", Zeroizing::new(ca.certificate_pem().to_owned()));
    draft.set_file(layout, TLS_CA_KEY.name, "ca.key", ca.key_pem());
    draft.notes.push(format!(
        "The private CA can certify only {} (with subdomains) and private IP addresses. If later nodes need other \
         names, add --ca-scope now.",
        scope.join(", ")
    ));
    Ok(ca)
}

pub(super) fn existing(layout: &Layout, draft: &Draft) -> anyhow::Result<Option<PrivateCa>> {
    let read = |setting| draft.get(setting).map(|path| draft.read(layout, Path::new(path))).transpose();
    match (read(TLS_CA_CERT.name)?, read(TLS_CA_KEY.name)?) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(PrivateCa::parse(certificate.as_bytes(), key.as_bytes())?)),
        _ => anyhow::bail!("{} and {} must be set together", TLS_CA_CERT.name, TLS_CA_KEY.name),
    }
}
