//! Packs a node's shared settings and files for another machine, and unpacks them there.

use std::path::Path;

use anyhow::{Context, ensure};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_backup_format::bundle::{BUNDLE_BYTES_MAX, Bundle, BundledFile, is_file_name};
use hyperion_vault_commands::input::{display_name, read_bytes};
use hyperion_vault_core::host_port;
use hyperion_vault_core::text_file;
use hyperion_vault_server::config::kit::is_portable_listener;
use hyperion_vault_server::config::read_secret_file;
use hyperion_vault_server::config::settings_table::{self as table, Sharing};
use zeroize::Zeroizing;

use super::args::{InitArgs, parse_host};
use super::draft::Draft;
use super::layout::Layout;

/// The starts of the names of the settings that select a master key.
pub(super) const MASTER_KEY: [&str; 9] = [
    table::KMS_MODE.name,
    table::KMS_KEY_ID.name,
    table::GCP_KMS_KEY.name,
    table::GCP_KMS_PREVIOUS_KEYS.name,
    table::AZURE_KEY.name,
    table::AZURE_PREVIOUS_KEYS.name,
    "VAULT_LOCAL_",
    "VAULT_PKCS11_",
    "VAULT_TRANSIT_",
];
pub(super) const BACKUP_PLACES: [&str; 4] = [
    table::BACKUP_DIR.name,
    table::BACKUP_S3_URL.name,
    table::BACKUP_GCS_URL.name,
    table::BACKUP_AZURE_URL.name,
];

pub(super) fn pack(layout: &Layout, node: &Draft) -> anyhow::Result<Bundle> {
    let mut bundle = Bundle { name: node.name.clone(), ..Bundle::default() };
    for (variable, value) in &node.settings {
        let derived_name =
            variable.trim_start_matches("VAULT_").trim_end_matches("_FILE").to_ascii_lowercase();
        match node.sharing(variable) {
            Sharing::Nothing => {}
            Sharing::Value | Sharing::Port => {
                bundle.settings.insert(variable.clone(), value.clone());
            }
            Sharing::Secret => {
                let content = SecretText::new(Zeroizing::new([value.as_str(), "\n"].concat()));
                bundle.files.insert(format!("{variable}_FILE"), BundledFile { name: derived_name, content });
            }
            Sharing::File => {
                let path = Path::new(value);
                let content =
                    SecretText::new(content_of(layout, node, path).with_context(|| variable.clone())?);
                let name = path.strip_prefix(&layout.config).ok().and_then(Path::to_str);
                let name = name.filter(|name| is_file_name(name)).map_or(derived_name, str::to_owned);
                bundle.files.insert(variable.clone(), BundledFile { name, content });
            }
        }
    }
    if let Some(inside) = local_backups(layout, node) {
        bundle.settings.insert(table::BACKUP_DIR.name.to_owned(), inside.display().to_string());
    }
    Ok(bundle)
}

/// Keeps a byte-order mark, because it is part of a cluster secret.
pub(super) fn content_of(layout: &Layout, node: &Draft, path: &Path) -> anyhow::Result<Zeroizing<String>> {
    let text = node.read(layout, path)?;
    let mark = text_file::MARK;
    let is_marked = read_secret_file(path).is_ok_and(|bytes| bytes.starts_with(mark.as_bytes()));
    Ok(if is_marked { Zeroizing::new([mark, text.as_str()].concat()) } else { text })
}

/// The backup directory relative to the data directory, if it is inside.
pub(super) fn local_backups<'a>(layout: &Layout, node: &'a Draft) -> Option<&'a Path> {
    Path::new(node.get(table::BACKUP_DIR.name)?)
        .strip_prefix(node.get(table::DATA_DIR.name).map_or(layout.data.as_path(), Path::new))
        .ok()
}

pub(super) fn read(path: &Path) -> anyhow::Result<Bundle> {
    let text = text_file::decode(&read_bytes(path, BUNDLE_BYTES_MAX)?).with_context(|| display_name(path))?;
    Bundle::parse(&text).with_context(|| display_name(path))
}

pub(super) fn is_among(variable: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| variable.starts_with(prefix))
}

pub(super) fn remove(bundle: &mut Bundle, prefixes: &[&str]) {
    bundle.settings.retain(|variable, _| !is_among(variable, prefixes));
    bundle.files.retain(|variable, _| !is_among(variable, prefixes));
}

/// Moves the listeners that are limited to an interface of the old machine to `host`.
pub(super) fn move_listeners(bundle: &mut Bundle, host: &str) {
    for (_, value) in
        bundle.settings.iter_mut().filter(|(variable, _)| Sharing::of(variable) == Sharing::Port)
    {
        if let Some(port) = host_port::split(value).1.filter(|_| !is_portable_listener(value)) {
            *value = format!("{host}:{port}");
        }
    }
}

/// Removes both forms of a setting, and returns whether the bundle had it.
fn omit(bundle: &mut Bundle, variable: &str) -> bool {
    let is_other = |name: &str| name.trim_end_matches("_FILE") != variable.trim_end_matches("_FILE");
    let count = bundle.settings.len() + bundle.files.len();
    bundle.settings.retain(|name, _| is_other(name));
    bundle.files.retain(|name, _| is_other(name));
    bundle.settings.len() + bundle.files.len() < count
}

/// Fills the draft. This machine's settings file takes precedence, because credentials change, but it cannot give a
/// joining node other vault settings than its cluster's. The other options are applied afterwards.
pub(super) fn unpack(
    mut bundle: Bundle,
    args: &InitArgs,
    layout: &Layout,
    draft: &mut Draft,
) -> anyhow::Result<()> {
    for variable in &args.unset {
        ensure!(
            omit(&mut bundle, variable),
            "--unset takes the name of a setting in the file; --dry-run lists them"
        );
    }
    // Earlier releases also packed a client's variables, such as VAULT_TOKEN.
    let is_shared = |name: &str| Sharing::of(name) != Sharing::Nothing || table::setting_of(name).is_some();
    bundle.settings.retain(|name, _| is_shared(name));
    let is_own = |name: &&String| args.kit.is_some() || !is_among(name, &["VAULT_", table::NODE_ID.name]);
    for variable in draft.settings.keys().filter(is_own) {
        omit(&mut bundle, variable);
    }
    if let Some(directory) = bundle.settings.get_mut(table::BACKUP_DIR.name) {
        *directory = layout.data.join(&*directory).display().to_string();
    }
    draft.name = parse_host(&bundle.name).map_err(anyhow::Error::msg).context("the node's name")?;
    draft.settings.extend(bundle.settings);
    for (variable, BundledFile { name, content }) in bundle.files {
        draft.set_file(layout, &variable, &name, Zeroizing::new(content.expose().to_owned()));
    }
    Ok(())
}
