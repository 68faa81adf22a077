//! Lets an unfinished setup continue with other answers than those of its first run.

use anyhow::ensure;
use hyperion_vault_server::config::settings_table::{KMS_KEY_ID, NODE_ID, PEERS, READ_AUTH};
use hyperion_vault_server::preflight;

use super::args::{InitArgs, MasterKey};
use super::bundle::{MASTER_KEY, is_among};
use super::draft::Draft;
use super::layout::Layout;
use super::record::{Record, Stage};
use super::revision::{self, KEY_OPTIONS, TLS_OPTIONS};
use super::{kit, master_key, rebuild};

/// A repeated option is not applied again, because the operator may have corrected its setting in `vault.env`.
pub(super) fn apply(args: &InitArgs, layout: &Layout, record: &mut Record) -> anyhow::Result<()> {
    let differing = record.differing(args)?;
    if differing.is_empty() {
        return Ok(());
    }
    let has_data = preflight::has_vault(&layout.state_file(&record.draft.settings))?;
    for option in &differing {
        ensure!(
            is_open(option, record, has_data),
            "--{option} differs from the first run of `server init` here, and this setup can no longer change it. Omit it. {}",
            layout.how_to_start_over()
        );
    }
    let differs = |group: &[&str]| differing.iter().any(|option| is_among(option, group));
    let mut new = args.only(|option| {
        let is_in_group = |group: &[&str]| is_among(option, group) && differs(group);
        differing.iter().any(|other| other == option)
            || is_in_group(&TLS_OPTIONS)
            || is_in_group(&KEY_OPTIONS)
    })?;
    record.is_corrected = true;
    // The notes of a join or rebuild describe the cluster or the backup, and still apply.
    if record.options.is_new_vault() {
        record.draft.notes.clear();
    }
    let default_address = format!("{}:8300", record.draft.host());
    revision::apply(&new, layout, record)?;
    let allows_tokenless = record.draft.get(READ_AUTH.name) != Some("token");
    ensure!(!(allows_tokenless && record.options.is_new_vault()), "a new vault needs VAULT_READ_AUTH=token");
    if new.name.is_some()
        && args.node_address.is_none()
        && record.options.node_address == Some(default_address)
    {
        new.node_address = Some(format!("{}:8300", record.draft.host()));
    }
    if let Some(kind) = new.master_key.filter(|_| differs(&["master-key"])) {
        remove_other_providers(kind, &mut record.draft);
    }
    if differs(&KEY_OPTIONS) {
        master_key::draft(&mut new, layout, &mut record.draft)?;
    }
    apply_rest(&new, layout, record)
}

/// The chosen provider keeps what `vault.env` and --set gave it.
fn remove_other_providers(kind: MasterKey, draft: &mut Draft) {
    let own = match kind {
        MasterKey::Aws => KMS_KEY_ID.name,
        MasterKey::Pkcs11 => "VAULT_PKCS11_",
        MasterKey::Transit => "VAULT_TRANSIT_",
        MasterKey::File => "VAULT_LOCAL_",
    };
    draft.remove(&Vec::from_iter(MASTER_KEY.into_iter().filter(|prefix| *prefix != own)));
}

fn is_open(option: &str, record: &Record, has_data: bool) -> bool {
    let has_cluster = record.options.join.is_some();
    match option {
        "join" | "kit" | "identity" => false,
        "master-key" | "kms-key" => !has_data && !has_cluster,
        "node-address" | "save-kit" => !has_cluster,
        "admin" => record.options.is_new_vault(),
        "backup" => record.stage < Stage::Filled,
        _ => revision::covers(option) || is_among(option, &KEY_OPTIONS),
    }
}

fn apply_rest(new: &InitArgs, layout: &Layout, record: &mut Record) -> anyhow::Result<()> {
    if let Some(address) = &new.node_address {
        let peers = format!("{}={address}", record.draft.get(NODE_ID.name).unwrap_or("1"));
        record.draft.set(PEERS.name, peers);
    }
    if new.admin.is_some() {
        record.former_admins.extend(record.options.admin.clone());
    }
    record.remember(new)?;
    let is_restore_affected =
        record.stage < Stage::Filled && (new.backup.is_some() || new.backup_to.is_some());
    if record.options.is_new_vault() && new.save_kit.is_some() {
        kit::draft(&record.options, layout, &mut record.draft)?;
    } else if record.options.kit.is_some() && (is_restore_affected || new.save_kit.is_some()) {
        rebuild::check(&record.options, layout, &mut record.draft)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrected_provider_keeps_its_settings() {
        let mut draft = Draft::default();
        for name in ["VAULT_KMS_MODE", "VAULT_LOCAL_MASTER_KEY_FILE", "VAULT_TRANSIT_CA_FILE"] {
            draft.set(name, "value");
        }
        remove_other_providers(MasterKey::Transit, &mut draft);
        assert_eq!(Vec::from_iter(draft.settings.keys()), ["VAULT_TRANSIT_CA_FILE"]);
    }
}
