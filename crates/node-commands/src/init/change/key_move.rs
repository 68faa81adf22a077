//! Begins a move to a master key at Google Cloud or Azure. The former key stays configured, so that it can unwrap.

use anyhow::ensure;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_server::config::settings_table::{
    AZURE_PREVIOUS_KEYS, CLUSTER_SECRET, LOCAL_MASTER_KEY, LOCAL_PREVIOUS_KEYS, RAFT_TLS_CERT,
};

use crate::init::args::InitArgs;
use crate::init::bundle::is_among;
use crate::init::cloud::Cloud;
use crate::init::draft::Draft;
use crate::init::layout::{Layout, Variables};
use crate::init::master_key;
use crate::init::revision::KEY_OPTIONS;

pub(super) const OPTIONS: [&str; 2] = ["master-key", "kms-key"];

/// The cloud in which the options choose a master key.
pub(super) fn target(args: &InitArgs, draft: &Draft) -> Option<&'static Cloud> {
    let is_chosen = args.master_key.is_some() || args.kms_key.is_some();
    Cloud::of(master_key::mode(args, draft).filter(|_| is_chosen)?)
}

/// Returns the settings that must outlast a failure of the change, because the vault may already have used the new key.
/// There are none if the key stays the same.
pub(super) fn apply(
    cloud: &Cloud,
    args: &InitArgs,
    layout: &Layout,
    before: &Draft,
    draft: &mut Draft,
) -> anyhow::Result<Variables> {
    let former_mode = master_key::mode(&InitArgs::default(), before);
    master_key::draft(&mut args.only(|option| is_among(option, &KEY_OPTIONS))?, layout, draft)?;
    let key = keys_in(cloud, draft, cloud.key);
    let former_key = keys_in(cloud, before, cloud.key);
    if former_mode == Some(cloud.mode) && key == former_key {
        return Ok(Variables::new());
    }
    if former_mode == Some(cloud.mode) && replaces_lost_key(args, &key, &former_key) {
        return Ok(kept(cloud, before, draft));
    }
    let mut previous = [keys_in(cloud, draft, cloud.previous_keys), former_key].concat();
    previous.retain(|other| !key.contains(other));
    draft.set_list(cloud.previous_keys, previous);
    if former_mode == Some("local") {
        keep_local_key(draft)?;
    }
    draft.notes.push(format!(
        "The former master key stays in use until every node has this change. Then run `{}`, and remove the former key \
         from vault.env once `{}` shows that nothing needs it.",
        ShellCommand::new("kms rewrap"),
        ShellCommand::new("kms verify")
    ));
    Ok(kept(cloud, before, draft))
}

/// Whether the options name a restored copy of the former Azure key, and ask to drop the former address.
fn replaces_lost_key(args: &InitArgs, key: &[String], former_key: &[String]) -> bool {
    let name = |urls: &[String]| Some(urls.first()?.rsplit_once("/keys/")?.1.to_owned());
    args.unset.iter().any(|setting| setting == AZURE_PREVIOUS_KEYS.name)
        && name(key).is_some_and(|key| Some(key) == name(former_key))
}

/// Lists all of the cloud's keys as previous ones. An identity that the node already had there comes back whole, because
/// a mixture of two would not work.
fn kept(cloud: &Cloud, before: &Draft, after: &Draft) -> Variables {
    let mut kept = Draft::default();
    if [cloud.key, cloud.previous_keys, cloud.backups].iter().all(|setting| before.get(setting).is_none()) {
        kept.settings.extend(before.settings.keys().map(|name| (name.clone(), String::new())));
        kept.settings.extend(after.settings.clone());
        kept.settings.retain(|name, _| is_among(name, cloud.prefixes) && name != cloud.key);
    }
    let keys = [cloud.previous_keys, cloud.key].map(|setting| keys_in(cloud, after, setting));
    kept.set_list(cloud.previous_keys, keys.concat());
    kept.settings
}

/// An invalid key is left for the checks to report.
fn keys_in(cloud: &Cloud, draft: &Draft, setting: &str) -> Vec<String> {
    let keys = draft.get(setting).unwrap_or_default().split(',').filter(|key| !key.trim().is_empty());
    keys.map(|key| (cloud.parse_key)(key).unwrap_or_else(|_| key.to_owned())).collect()
}

fn keep_local_key(draft: &mut Draft) -> anyhow::Result<()> {
    ensure!(
        (draft.has_secret(CLUSTER_SECRET.name) || draft.get(RAFT_TLS_CERT.name).is_some())
            && !draft.has_secret(LOCAL_PREVIOUS_KEYS.name),
        "this node has previous local keys or no cluster secret, so make the move in vault.env. See \"Move between \
         providers\" in docs/operations/key-providers.md"
    );
    for suffix in ["", "_FILE"] {
        if let Some(value) = draft.settings.remove(&format!("{}{suffix}", LOCAL_MASTER_KEY.name)) {
            draft.set(&format!("{}{suffix}", LOCAL_PREVIOUS_KEYS.name), value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::init::args::MasterKey;

    const RING: &str = "projects/p/locations/global/keyRings/r/cryptoKeys";

    /// Returns the new settings, and those that a failure leaves in place.
    fn moved(settings: &str, key: &str) -> anyhow::Result<[String; 2]> {
        let mut draft = Draft::default();
        for (name, value) in settings.split(' ').filter_map(|line| line.split_once('=')) {
            draft.set(&format!("VAULT_{name}"), value.replace('~', RING));
        }
        let kms_key = Some(key.replace('~', RING));
        let args = InitArgs { master_key: Some(MasterKey::Gcp), kms_key, ..InitArgs::default() };
        let before = draft.outline();
        let kept = apply(target(&args, &before).unwrap(), &args, &Layout::system(), &before, &mut draft)?;
        Ok([draft.settings, kept].map(|settings| {
            let lines = Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}={value}")));
            lines.join(" ").replace("VAULT_", "").replace(RING, "~")
        }))
    }

    #[test]
    fn neither_the_move_nor_its_failure_drops_a_key() {
        assert_eq!(
            moved("KMS_KEY_ID=alias/a", "~/B").unwrap(),
            ["GCP_KMS_KEY=~/B KMS_KEY_ID=alias/a KMS_MODE=gcp", "GCP_KMS_PREVIOUS_KEYS=~/B"]
        );
        assert_eq!(
            moved("KMS_MODE=gcp GCP_KMS_KEY=~/A GCP_KMS_PREVIOUS_KEYS=~/B,~/C", "~/B").unwrap(),
            [
                "GCP_KMS_KEY=~/B GCP_KMS_PREVIOUS_KEYS=~/C,~/A KMS_MODE=gcp",
                "GCP_KMS_PREVIOUS_KEYS=~/C,~/A,~/B"
            ]
        );
        assert_eq!(
            moved("KMS_MODE=gcp GCP_KMS_KEY=~/A", "~/A/cryptoKeyVersions/2").unwrap(),
            ["GCP_KMS_KEY=~/A KMS_MODE=gcp", ""]
        );
    }

    #[test]
    fn local_key_becomes_a_previous_one_unless_it_secures_the_peers() {
        let local = "KMS_MODE=local LOCAL_MASTER_KEY_FILE=/key";
        assert!(moved(local, "~/A").unwrap_err().to_string().contains("no cluster secret"));
        let [settings, _] = moved(&format!("{local} CLUSTER_SECRET=s"), "~/A").unwrap();
        assert_eq!(settings, "CLUSTER_SECRET=s GCP_KMS_KEY=~/A KMS_MODE=gcp LOCAL_PREVIOUS_KEYS_FILE=/key");
    }
}
