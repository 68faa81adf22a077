//! Applies new answers to the draft of a node that already has answers.

use anyhow::ensure;
use hyperion_vault_server::config::settings_table::{
    ACME_ACCOUNT_KEY, API_LISTEN, READ_AUTH, TABLE, TLS_CA_CERT, TLS_CA_KEY, TLS_CA_NAMES, TLS_NAMES,
};

use super::args::{InitArgs, Tls};
use super::bundle::is_among;
use super::draft::Draft;
use super::files::read_if_present;
use super::layout::Layout;
use super::record::{Record, Stage};
use super::{acme, answers, https, key_mode, own_name, private_ca};

/// The prefixes of the options that choose the certificate.
pub(super) const TLS_OPTIONS: [&str; 3] = ["tls", "acme-", "ca-"];
/// The prefixes of the options that choose the master key.
pub(super) const KEY_OPTIONS: [&str; 4] = ["master-key", "kms-", "transit-", "hsm-"];
const OTHER_OPTIONS: [&str; 7] = ["name", "listen", "key-mode", "allow", "backup-to", "set", "unset"];

/// Whether [`apply`] handles this option.
pub(super) fn covers(option: &str) -> bool {
    OTHER_OPTIONS.contains(&option) || is_among(option, &TLS_OPTIONS)
}

pub(super) fn apply(args: &InitArgs, layout: &Layout, record: &mut Record) -> anyhow::Result<()> {
    let before = record.draft.outline();
    for name in &args.unset {
        let is_known = TABLE.iter().any(|known| matches!(name.strip_prefix(known.name), Some("" | "_FILE")))
            || !name.starts_with("VAULT_");
        ensure!(!name.contains('='), "--unset takes only the name of a setting");
        ensure!(name != READ_AUTH.name, "{name} must have a value; use --set");
        record.draft.settings.remove(&format!("{name}_FILE"));
        ensure!(record.draft.settings.remove(name).is_some() || is_known, "--unset: {name} is not a setting");
    }
    acme::leave_former_service(&args.acme, &args.set, &mut record.draft);
    args.set.iter().try_for_each(|assignment| answers::assign(assignment, &mut record.draft))?;
    record.follow_rename();
    let has_new_names =
        [TLS_NAMES, TLS_CA_NAMES].iter().any(|it| before.get(it.name) != record.draft.get(it.name));
    let has_option = args.given()?.keys().any(|option| option == "name" || is_among(option, &TLS_OPTIONS));
    if has_new_names || has_option || args.new_ca {
        certificate(args.clone(), layout, &before, record)?;
    }
    listen(args, record);
    let draft = &mut record.draft;
    key_mode::draft(args, draft)?;
    if args.allow.is_some() {
        answers::allowlist(&mut args.clone(), draft)?;
    }
    if args.backup_to.is_some() {
        answers::backups(&mut args.clone(), draft)?;
    }
    answers::conclude(args, layout, draft)
}

/// Another port alone must not expose a node that listens on one interface.
fn listen(args: &InitArgs, record: &mut Record) {
    let port = args.listen.as_deref().filter(|text| !text.contains(':') && record.stage == Stage::Finished);
    let present = record.draft.get(API_LISTEN.name).and_then(|address| address.rsplit_once(':'));
    let address = present.zip(port).map(|((host, _), port)| format!("{host}:{port}"));
    match address {
        Some(address) => record.draft.set(API_LISTEN.name, address),
        None => answers::listen(args, &mut record.draft),
    }
}

fn certificate(
    mut args: InitArgs,
    layout: &Layout,
    before: &Draft,
    record: &mut Record,
) -> anyhow::Result<()> {
    let is_in_use = record.stage == Stage::Finished;
    let kind = https::choose_kind(&args, &record.draft)?;
    args.tls = Some(kind);
    ensure!(!args.new_ca || kind == Tls::PrivateCa, "--new-ca needs --tls private-ca");
    rename(args.name.as_deref(), kind, record)?;
    let draft = &mut record.draft;
    // Until the setup of a new vault ends, nobody has its CA's fingerprint.
    let is_ca_unused = !is_in_use && record.options.is_new_vault();
    if args.new_ca || (is_ca_unused && !private_ca::fits(&args.ca_scope, layout, draft)) {
        draft.remove(&[private_ca::SETTINGS]);
        if is_ca_unused && kind == Tls::PrivateCa && args.ca_scope.is_empty() {
            args.ca_scope.clone_from(&record.options.ca_scope);
        }
    } else if is_in_use {
        let is_chosen = args.named_settings().any(|name| name.starts_with(private_ca::SETTINGS));
        if https::source(before) == Some(Tls::PrivateCa) && !is_chosen {
            let mut names = [before.list(TLS_CA_NAMES.name), before.list(TLS_NAMES.name)].concat();
            // The CA's files may have been replaced with those of another node.
            let ca = private_ca::existing(layout, draft)?;
            names.retain(|name| ca.as_ref().is_some_and(|ca| ca.covers(name)));
            draft.set_list(TLS_CA_NAMES.name, names);
        }
        reuse_keys(kind, layout, draft)?;
        if kind == Tls::PrivateCa && !args.named_settings().any(|name| name == TLS_NAMES.name) {
            own_name::drop_if_out_of_scope(layout, draft)?;
        }
    }
    https::draft(&mut args, layout, draft)?;
    if kind == Tls::PrivateCa {
        let mut former = draft.list(TLS_CA_NAMES.name);
        former.retain(|name| !draft.list(TLS_NAMES.name).contains(name));
        draft.set_list(TLS_CA_NAMES.name, former);
    }
    Ok(())
}

/// The vault's name is the first in the list. Once a node has joined, it keeps its own name beside that.
fn rename(name: Option<&str>, kind: Tls, record: &mut Record) -> anyhow::Result<()> {
    let is_in_use = record.stage == Stage::Finished;
    let has_own_name = is_in_use && record.options.join.is_some() && kind != Tls::Own;
    let draft = &mut record.draft;
    let mut names = draft.list(TLS_NAMES.name);
    let Some(name) = name else {
        let is_unknown = draft.name.is_empty() || (has_own_name && names.is_empty());
        ensure!(!is_unknown, "the settings do not hold the vault's name; add --name");
        return Ok(());
    };
    if name == draft.name {
        return Ok(());
    }
    let replaced = names.iter_mut().find(|old| is_in_use || **old == draft.name);
    let former = replaced.map(|old| std::mem::replace(old, name.to_owned()));
    if !has_own_name || former.as_ref() == Some(&draft.name) {
        name.clone_into(&mut draft.name);
    }
    names.push(name.to_owned());
    draft.set_list(TLS_NAMES.name, names);
    Ok(())
}

/// Takes up the keys of an earlier choice, or those that were copied from another node.
fn reuse_keys(kind: Tls, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let read = |name: &str| read_if_present(&layout.config.join(name));
    if kind == Tls::Acme
        && !draft.has_secret(ACME_ACCOUNT_KEY.name)
        && let Some(key) = read("acme-account.key")?
    {
        draft.set_file(layout, "VAULT_ACME_ACCOUNT_KEY_FILE", "acme-account.key", key);
    }
    if (kind == Tls::PrivateCa || draft.get(TLS_CA_NAMES.name).is_some())
        && draft.get(TLS_CA_CERT.name).is_none()
    {
        if let Some((certificate, key)) = read("ca.crt")?.zip(read("ca.key")?) {
            draft.set_file(layout, TLS_CA_CERT.name, "ca.crt", certificate);
            draft.set_file(layout, TLS_CA_KEY.name, "ca.key", key);
        } else if kind != Tls::PrivateCa {
            private_ca::create(
                &[draft.list(TLS_CA_NAMES.name), draft.list(TLS_NAMES.name)].concat(),
                layout,
                draft,
            )?;
        }
    }
    Ok(())
}
