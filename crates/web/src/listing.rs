//! Groups secrets into folders and summarizes their rotation status.

use std::collections::BTreeMap;

use hyperion_vault_core::secret::{Secret, SecretKind};
use hyperion_vault_core::time::{Seconds, Timestamp};

use crate::failure::sentence;
use crate::view::{Branch, Folder, Rotation, SecretFilter};

/// Page size, and the largest number of secrets listed without folders.
pub(crate) const LIST_SECRETS_MAX: usize = 50;
/// Keeps the tree small. The folder's own page lists all of its subfolders.
const TREE_SIBLINGS_MAX: usize = 30;
const DAY: u64 = 86_400;
const SOON: Seconds = Seconds::new(7 * DAY);
/// Common names of environments, in the order in which a change reaches them. Other names sort at the empty entry.
pub(crate) const STAGES: [&str; 18] = [
    "base",
    "common",
    "local",
    "dev",
    "development",
    "ci",
    "test",
    "testing",
    "qa",
    "",
    "uat",
    "stg",
    "stage",
    "staging",
    "preprod",
    "prd",
    "prod",
    "production",
];

/// Also recognizes names such as `prod-eu`.
pub(crate) fn stage(name: &str) -> Option<usize> {
    let mut words = name.split(['-', '_', '.']).filter(|word| !word.is_empty());
    words.find_map(|word| STAGES.iter().position(|stage| stage.eq_ignore_ascii_case(word)))
}

/// The key by which environments are sorted.
pub(crate) fn stage_order(name: &str) -> Option<usize> {
    stage(name).or(STAGES.iter().position(|stage| stage.is_empty()))
}

pub(crate) fn rotation_status(secret: &Secret) -> Rotation {
    let (SecretKind::Automatic, Some(at)) = (secret.kind, secret.next_rotation_at) else {
        return Rotation::Manual;
    };
    let failed = secret.rotation.as_ref().and_then(|progress| Some((progress, progress.last_fault?)));
    match failed {
        Some((progress, fault)) => Rotation::Failing {
            // The first failure is not stored, so approximate it with the due time.
            since: progress.last_attempt_at.map_or(at, |last| last.min(at)),
            reason: sentence(fault.message()).trim_end_matches('.').to_owned(),
            next_attempt_at: progress.next_attempt_at.unwrap_or(at),
        },
        None => {
            let interval_ms = secret.rotation_interval.unwrap_or_default().get().saturating_mul(1_000);
            let last_at = Timestamp::from_unix_ms(at.as_unix_ms().saturating_sub(interval_ms));
            Rotation::Next { last_at, at }
        }
    }
}

pub(crate) fn is_failing(secret: &Secret) -> bool {
    secret.rotation.as_ref().is_some_and(|progress| progress.last_fault.is_some())
}

/// Whether `secret` matches `filter`. Deleted secrets are listed separately.
pub(crate) fn matches_filter(secret: &Secret, filter: SecretFilter, now: Timestamp) -> bool {
    match filter {
        SecretFilter::All => true,
        SecretFilter::Failing => is_failing(secret),
        SecretFilter::Soon => secret.next_rotation_at.is_some_and(|at| at < now.plus(SOON)),
        SecretFilter::Today => secret.updated_at.as_unix_ms() / 1_000 / DAY == now.as_unix_ms() / 1_000 / DAY,
        SecretFilter::Deleted => false,
    }
}

/// Returns `name` relative to `folder`, which has no trailing slash and is empty for the root.
pub(crate) fn relative_name<'a>(name: &'a str, folder: &str) -> Option<&'a str> {
    if folder.is_empty() { Some(name) } else { name.strip_prefix(folder)?.strip_prefix('/') }
}

/// Joins two parts of a name, either of which may be empty.
pub(crate) fn join(folder: &str, relative: &str) -> String {
    let is_joined = folder.is_empty() || folder.ends_with('/') || relative.is_empty();
    [folder, if is_joined { "" } else { "/" }, relative].concat()
}

/// Whether `name` is a direct child of `folder`.
pub(crate) fn is_direct_child(name: &str, folder: &str) -> bool {
    relative_name(name, folder).is_some_and(|rest| !rest.contains('/'))
}

/// Returns the direct subfolders of `folder`, sorted by name.
pub(crate) fn folders(secrets: &[Secret], folder: &str) -> Vec<Folder> {
    let mut folders: BTreeMap<&str, Folder> = BTreeMap::new();
    for secret in secrets {
        let Some((name, _)) =
            relative_name(secret.name.as_str(), folder).and_then(|rest| rest.split_once('/'))
        else {
            continue;
        };
        let path = || if folder.is_empty() { name.to_owned() } else { format!("{folder}/{name}") };
        let entry = folders.entry(name).or_insert_with(|| Folder {
            path: path(),
            changed_at: Timestamp::EPOCH,
            secrets: 0,
            next_rotation_at: None,
            failing: 0,
        });
        entry.changed_at = entry.changed_at.max(secret.updated_at);
        entry.secrets += 1;
        entry.next_rotation_at =
            [entry.next_rotation_at, secret.next_rotation_at].into_iter().flatten().min();
        entry.failing += u64::from(is_failing(secret));
    }
    folders.into_values().collect()
}

/// Builds the folder tree, expanded along the path to `open`.
pub(crate) fn tree(secrets: &[Secret], open: &str) -> Vec<Branch> {
    fn add(branches: &mut Vec<Branch>, secrets: &[Secret], folder: &str, open: &str) {
        let siblings = folders(secrets, folder);
        let is_open = |path: &str| open == path || relative_name(open, path).is_some();
        let total = siblings.len();
        let shown =
            siblings.into_iter().enumerate().filter(|(at, it)| *at < TREE_SIBLINGS_MAX || is_open(&it.path));
        let shown: Vec<Folder> = shown.map(|(_, sibling)| sibling).collect();
        let count_shown = shown.len();
        for (at, Folder { path, secrets: count, failing, .. }) in shown.into_iter().enumerate() {
            let is_expanded = is_open(&path);
            let omitted = if at + 1 == count_shown { (total - count_shown) as u64 } else { 0 };
            branches.push(Branch { path: path.clone(), secrets: count, failing, omitted });
            if is_expanded {
                add(branches, secrets, &path, open);
            }
        }
    }
    let mut branches = Vec::new();
    add(&mut branches, secrets, "", open);
    branches
}

/// Returns up to `count_max` folder paths for autocompletion.
pub(crate) fn all_folders(secrets: &[Secret], count_max: usize) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for secret in secrets {
        let name = secret.name.as_str();
        for (at, _) in name.match_indices('/') {
            let folder = name.get(..at).unwrap_or_default();
            if all.len() < count_max && !all.iter().rev().take(16).any(|known| known == folder) {
                all.push(folder.to_owned());
            }
        }
    }
    all.sort_unstable();
    all.dedup();
    all
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::name::SecretName;
    use hyperion_vault_core::secret::{SecretFormat, SecretId, VersionNumber};

    use super::*;

    fn secrets(names: &[&str]) -> Vec<Secret> {
        let secret = |name: &&str| Secret {
            id: SecretId::from_bytes([0; 16]),
            name: SecretName::parse(name).unwrap(),
            kind: SecretKind::Manual,
            format: SecretFormat::Opaque,
            description: None,
            current: VersionNumber::FIRST,
            stored_versions: 1,
            rotation_interval: None,
            grace_period: Seconds::ZERO,
            next_rotation_at: None,
            created_at: Timestamp::EPOCH,
            updated_at: Timestamp::EPOCH,
            target: None,
            generator: None,
            rotation: None,
            unreadable_from: None,
            hidden: None,
        };
        names.iter().map(secret).collect()
    }

    #[test]
    fn lists_subfolders_with_recursive_counts() {
        let secrets = secrets(&["a", "shop/db", "shop/prod/x", "shop/prod/y/z", "shopping/q"]);
        let paths =
            |folder| folders(&secrets, folder).into_iter().map(|folder| (folder.path, folder.secrets));
        assert!(paths("").eq([("shop".to_owned(), 3), ("shopping".to_owned(), 1)]));
        assert!(paths("shop").eq([("shop/prod".to_owned(), 2)]));
        assert!(
            is_direct_child("shop/db", "shop")
                && !is_direct_child("shop/prod/x", "shop")
                && is_direct_child("a", "")
        );
        assert!(!is_direct_child("shopping/q", "shop"));
    }

    #[test]
    fn expands_tree_to_current_folder() {
        let secrets = secrets(&["a/b/c/d", "a/x/y", "b/c"]);
        let paths = |open| tree(&secrets, open).into_iter().map(|branch| branch.path).collect::<Vec<_>>();
        assert_eq!(paths(""), ["a", "b"]);
        assert_eq!(paths("a/b"), ["a", "a/b", "a/b/c", "a/x", "b"]);
    }

    #[test]
    fn deduplicates_folder_suggestions() {
        assert_eq!(all_folders(&secrets(&["a/b/c", "a/b/d", "b", "c/d"]), 9), ["a", "a/b", "c"]);
    }
}
