//! Lets an unfinished setup continue with other answers than those of its first run.

use anyhow::ensure;
use hyperion_vault_server::config::settings_table::{
    AZURE_KEY, DATA_DIR, DB_PATH, GCP_KMS_KEY, KMS_BRANCH_KEYS, KMS_KEY_ID, KMS_MODE, NODE_ID, PEERS,
    READ_AUTH, TLS_NAMES,
};
use hyperion_vault_server::preflight;

use super::args::{InitArgs, MasterKey};
use super::bundle::{MASTER_KEY, is_among};
use super::draft::Draft;
use super::layout::Layout;
use super::record::{Record, Stage};
use super::revision::{self, KEY_OPTIONS, TLS_OPTIONS};
use super::{kit, master_key, own_name, rebuild};

/// A repeated option is not applied again, because the operator may have corrected its setting in `vault.env`.
pub(super) fn apply(args: &InitArgs, layout: &Layout, record: &mut Record) -> anyhow::Result<()> {
    ensure!(!args.new_ca, "the setup is unfinished; finish it without --new-ca, and then replace the CA");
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
    let before = record.draft.outline();
    revision::apply(&new, layout, record)?;
    check_settings(&before, layout, record, has_data)?;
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
        if kind == MasterKey::File {
            record.options.key_mode = None;
        }
    }
    if differs(&KEY_OPTIONS) {
        master_key::draft(&mut new, layout, &mut record.draft)?;
    }
    apply_rest(&new, layout, record)
}

/// Refuses a --set or --unset that would part the node from its data, its master key or its cluster.
fn check_settings(before: &Draft, layout: &Layout, record: &Record, has_data: bool) -> anyhow::Result<()> {
    let after = &record.draft;
    for name in before.settings.keys().chain(after.settings.keys()) {
        ensure!(
            before.get(name) == after.get(name) || !is_fixed(name, has_data, record.options.join.is_some()),
            "this setup can no longer change {name}. Omit it. {}",
            layout.how_to_start_over()
        );
    }
    Ok(())
}

/// The way to reach a master key, such as an address or a PIN, can always be corrected.
fn is_fixed(setting: &str, has_data: bool, has_cluster: bool) -> bool {
    let identity = [
        NODE_ID.name,
        KMS_MODE.name,
        KMS_KEY_ID.name,
        GCP_KMS_KEY.name,
        AZURE_KEY.name,
        "VAULT_LOCAL_",
        "VAULT_PKCS11_KEY",
        "VAULT_TRANSIT_KEY",
    ];
    ((has_data || has_cluster) && is_among(setting, &identity))
        || (has_data && [DATA_DIR.name, DB_PATH.name].contains(&setting))
        || (has_cluster && setting == PEERS.name)
}

/// The chosen provider keeps what `vault.env` and --set gave it.
fn remove_other_providers(kind: MasterKey, draft: &mut Draft) {
    let own = match kind {
        MasterKey::Aws => KMS_KEY_ID.name,
        MasterKey::Gcp => "VAULT_GCP_",
        MasterKey::Azure => "VAULT_AZURE_",
        MasterKey::Pkcs11 => "VAULT_PKCS11_",
        MasterKey::Transit => "VAULT_TRANSIT_",
        MasterKey::File => "VAULT_LOCAL_",
    };
    draft.remove(&Vec::from_iter(MASTER_KEY.into_iter().filter(|prefix| !prefix.starts_with(own))));
    if kind == MasterKey::File {
        draft.remove(&[KMS_BRANCH_KEYS.name]);
    }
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
        let has_moved = record.draft.get(PEERS.name) != Some(peers.as_str());
        if let Some(names) = own_name::other_names(&record.draft).filter(|_| has_moved) {
            record.draft.set(TLS_NAMES.name, names);
        }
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
    fn data_fixes_its_place_and_key_but_not_the_way_to_the_key() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::find(Some(directory.path())).unwrap();
        let record = Record::new(InitArgs::default(), Draft::default());
        for (name, is_allowed) in [
            ("VAULT_DATA_DIR", false),
            ("VAULT_LOCAL_MASTER_KEY_FILE", false),
            ("VAULT_TRANSIT_CA_FILE", true),
        ] {
            let mut before = Draft::default();
            before.set(name, "value");
            check_settings(&before, &layout, &record, false).unwrap();
            assert_eq!(check_settings(&before, &layout, &record, true).is_ok(), is_allowed, "{name}");
        }
    }

    #[test]
    fn corrected_provider_keeps_its_settings() {
        let mut draft = Draft::default();
        for name in ["VAULT_KMS_MODE", "VAULT_LOCAL_MASTER_KEY_FILE", "VAULT_TRANSIT_CA_FILE"] {
            draft.set(name, "value");
        }
        remove_other_providers(MasterKey::Transit, &mut draft);
        assert_eq!(Vec::from_iter(draft.settings.keys()), ["VAULT_TRANSIT_CA_FILE"]);
    }

    #[test]
    fn key_file_ends_branch_keys() {
        let mut draft = Draft::default();
        draft.set(KMS_BRANCH_KEYS.name, "true");
        remove_other_providers(MasterKey::Aws, &mut draft);
        assert_eq!(draft.get(KMS_BRANCH_KEYS.name), Some("true"));
        remove_other_providers(MasterKey::File, &mut draft);
        assert_eq!(draft.get(KMS_BRANCH_KEYS.name), None);
    }
}
