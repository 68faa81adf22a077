//! Turns the options, and the answers to what they leave open, into a draft.

use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use hyperion_vault_commands::input::env_text;
use hyperion_vault_server::adapters::bucket::{Location, Provider};
use hyperion_vault_server::config::ANY_NETWORK;
use hyperion_vault_server::config::settings_table::{
    ALLOWED_IPS, API_LISTEN, API_PORT, AUDIT_ARCHIVE, BACKUP_DIR, CLUSTER_SECRET, DATA_DIR, FORM_CLUSTER,
    NODE_ID, PEERS, RAFT_TLS_CERT, READ_AUTH, SERVE_CLIENT, TABLE, TLS_NAMES,
};
use hyperion_vault_server::preflight;

use super::args::{InitArgs, parse_admin, parse_host};
use super::bundle::{BACKUP_PLACES, local_backups};
use super::draft::Draft;
use super::layout::{Layout, absolute};
use super::questions::{ask, repeat};
use super::{https, join, key_mode, kit, master_key, own_name, rebuild, settings_file};

const NAME: &str = "At which DNS name or IP address do clients reach this machine?";
const NODE_ADDRESS: &str =
    "At which HOST:PORT would further nodes reach this one? If they will share the vault's name,
give this machine's own name or private address.";
const ALLOW: &str = "From which networks may secrets be read? A read always needs a token too.
List networks such as 10.0.0.0/8,203.0.113.7. Home offices and hosted CI runners have changing
addresses, so they need a VPN into one of those networks, or the answer `any`.";
const BACKUPS: &str =
    "Where should the daily backups go? Give a directory on other storage, s3://BUCKET/PREFIX,
gs://BUCKET/PREFIX or https://ACCOUNT.blob.core.windows.net/CONTAINER/PREFIX.
With `local`, they stay in the data directory and are lost with this machine.";
const ADMIN: &str = "What is the username of the first admin?";
const ARCHIVE_NOTE: &str = "Archive the audit log beside the backups. Those files are not encrypted.";
const AWS_SECRETS: [&str; 2] = ["AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];

/// Adds the main answers to `args`. A line in the settings file also counts as an answer.
pub(super) async fn collect(args: &mut InitArgs, layout: &Layout) -> anyhow::Result<Draft> {
    let mut draft = Draft { settings: layout.read_settings()?, ..Draft::default() };
    let has_names =
        draft.get(TLS_NAMES.name).is_some() || args.named_settings().any(|name| name == TLS_NAMES.name);
    if args.join.is_some() {
        join::draft(args, layout, &mut draft).await?;
    } else if args.kit.is_some() {
        rebuild::draft(args, layout, &mut draft)?;
    }
    for assignment in &args.set {
        assign(assignment, &mut draft)?;
    }
    addresses(args, &mut draft)?;
    draft.set_default(DATA_DIR.name, absolute(&layout.data)?);
    // A node that has lost its disk must not come back as an empty vault.
    draft.set(FORM_CLUSTER.name, "false");
    master_key::draft(args, layout, &mut draft)?;
    key_mode::draft(args, &mut draft)?;
    if args.join.is_none()
        && !draft.has_secret(CLUSTER_SECRET.name)
        && draft.get(RAFT_TLS_CERT.name).is_none()
    {
        draft.set_file(layout, "VAULT_CLUSTER_SECRET_FILE", "cluster.secret", master_key::generate());
    }
    https::draft(args, layout, &mut draft)?;
    // A node that joins has its own name as --name.
    if args.join.is_none() && !has_names {
        own_name::order(&mut draft).await;
    }
    allowlist(args, &mut draft)?;
    backups(args, &mut draft)?;
    if let Some(region) = env_text("AWS_REGION") {
        draft.set_default("AWS_REGION", region.as_str());
    }
    if args.is_new_vault() {
        draft.set(READ_AUTH.name, "token");
        draft.set_default(SERVE_CLIENT.name, "true");
        audit_archive(layout, &mut draft);
        if args.admin.is_none() {
            args.admin = Some(repeat("--admin", ADMIN, parse_admin)?);
        }
        kit::draft(args, layout, &mut draft)?;
    } else if args.kit.is_some() {
        rebuild::check(args, layout, &mut draft)?;
    }
    conclude(args, layout, &mut draft)?;
    Ok(draft)
}

/// Join files and the kit pass the setting on, so that all nodes agree.
fn audit_archive(layout: &Layout, draft: &mut Draft) {
    draft.settings = layout.expand(std::mem::take(&mut draft.settings));
    // An archive has no size limit, so in the data directory it would fill the disk and stop the node.
    if local_backups(layout, draft).is_none() {
        draft.set_default(AUDIT_ARCHIVE.name, "true");
    }
    if draft.flag(AUDIT_ARCHIVE.name) == Some(true) {
        draft.notes.push(ARCHIVE_NOTE.to_owned());
    }
}

/// Checks that no other answer has overridden a --set, and gives the settings the form in which they are written.
pub(super) fn conclude(args: &InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    for (name, value) in args.set.iter().filter_map(|assignment| assignment.split_once('=')) {
        ensure!(draft.get(name) == Some(value), "--set {name} conflicts with what this setup needs; omit it");
    }
    draft.settings = layout.expand(std::mem::take(&mut draft.settings));
    draft.set_default(READ_AUTH.name, "protected");
    Ok(())
}

pub(super) fn assign(assignment: &str, draft: &mut Draft) -> anyhow::Result<()> {
    let parts = assignment.split_once('=').filter(|(name, _)| settings_file::is_name(name));
    let (name, value) = parts.context("--set takes NAME=VALUE")?;
    ensure!(
        !name.ends_with("AZURE_CLIENT_SECRET"),
        "other users can see arguments; put the client secret in a file, and name that with --kms-secret-file or in \
         VAULT_AZURE_CLIENT_SECRET_FILE"
    );
    let is_secret =
        AWS_SECRETS.contains(&name) || TABLE.iter().any(|known| known.name == name && known.is_secret());
    ensure!(
        !is_secret,
        "{name} is secret, and other users can see arguments; put it in the settings file instead"
    );
    draft.set(name, value);
    Ok(())
}

fn addresses(args: &mut InitArgs, draft: &mut Draft) -> anyhow::Result<()> {
    if let Some(name) = &args.name {
        draft.name.clone_from(name);
    } else if draft.name.is_empty() {
        draft.name = repeat("--name", NAME, parse_host)?;
    }
    args.name = Some(draft.name.clone());
    listen(args, draft);
    let id = draft.get(NODE_ID.name).unwrap_or("1").to_owned();
    if args.node_address.is_none() && draft.get(PEERS.name).is_none() {
        args.node_address =
            Some(ask("--node-address", NODE_ADDRESS, Some(&format!("{}:8300", draft.host())))?);
    }
    if let Some(address) = &args.node_address {
        draft.set(PEERS.name, format!("{id}={address}"));
    }
    draft.set(NODE_ID.name, id);
    Ok(())
}

pub(super) fn listen(args: &InitArgs, draft: &mut Draft) {
    if let Some(listen) = &args.listen {
        draft.remove(&[API_LISTEN.name, API_PORT.name]);
        draft.set(if listen.contains(':') { API_LISTEN.name } else { API_PORT.name }, listen);
    }
}

pub(super) fn allowlist(args: &mut InitArgs, draft: &mut Draft) -> anyhow::Result<()> {
    if args.is_new_vault() && args.allow.is_none() && draft.get(ALLOWED_IPS.name).is_none() {
        args.allow = Some(repeat("--allow", ALLOW, parse_networks)?);
    }
    if let Some(networks) = &args.allow {
        draft.set(ALLOWED_IPS.name, networks);
    }
    Ok(())
}

pub(super) fn parse_networks(text: &str) -> Result<String, String> {
    let networks = if text == "any" { ANY_NETWORK } else { text };
    let reason = "must be `any`, or addresses and networks separated by commas";
    match preflight::reason_against(&ALLOWED_IPS, networks) {
        Some(cause) => Err(format!("{reason}: {cause}")),
        None if networks.trim_matches([',', ' ']).is_empty() => Err(reason.to_owned()),
        None => Ok(networks.to_owned()),
    }
}

/// Leaves a bucket's URL to [`backups`], because the error of an option would quote a signature in it.
pub(super) fn parse_place_option(text: &str) -> Result<String, String> {
    if Provider::of(text).is_some() { Ok(text.to_owned()) } else { parse_place(text) }
}

/// A mistyped URL or `host:/export` must not become a local directory.
fn parse_place(text: &str) -> Result<String, String> {
    if let Some(provider) = Provider::of(text) {
        return Location::parse(provider, text).map(|_| text.to_owned());
    }
    let is_valid = text == "local" || ["/", "./", "../"].iter().any(|start| text.starts_with(start));
    let reason = "must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, \
                  https://ACCOUNT.blob.core.windows.net/CONTAINER/PREFIX, `local`, or a directory that starts with / or ./";
    if is_valid { Ok(text.to_owned()) } else { Err(reason.to_owned()) }
}

pub(super) fn backups(args: &mut InitArgs, draft: &mut Draft) -> anyhow::Result<()> {
    let is_set = BACKUP_PLACES.iter().any(|setting| draft.get(setting).is_some());
    if args.join.is_none() && args.backup_to.is_none() && !is_set {
        args.backup_to = Some(repeat("--backup-to", BACKUPS, parse_place)?);
    }
    let Some(place) = &args.backup_to else { return Ok(()) };
    draft.remove(&BACKUP_PLACES);
    if let Some(provider) = Provider::of(place) {
        Location::parse(provider, place).map_err(|reason| anyhow!("--backup-to {reason}"))?;
        draft.set(provider.setting().name, place.trim());
    } else if place == "local" {
        draft.set(BACKUP_DIR.name, format!("{}/backups", draft.get(DATA_DIR.name).unwrap_or_default()));
    } else {
        draft.set(BACKUP_DIR.name, absolute(Path::new(place))?);
    }
    Ok(())
}
