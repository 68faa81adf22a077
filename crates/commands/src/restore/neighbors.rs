//! Points out that the prefix `shop/db` also selects `shop/db-reports`.

use std::collections::BTreeSet;

use hyperion_vault_api::backup::{AffectedKind, Difference};

use super::NAMES_SHOWN;

/// Names the affected secrets that are neither `prefix` itself nor in a folder of that name.
pub(super) fn warning(prefix: &str, mount: &str, kinds: &[AffectedKind]) -> Option<String> {
    let label = format!("{mount}:");
    let lists = kinds.iter().flat_map(|kind| {
        let Difference { added, changed, removed } = &kind.difference;
        [added, changed, removed]
    });
    let is_neighbor = |name: &&str| {
        // A preview writes the secrets of an additional mount as `MOUNT:NAME`.
        let bare = name.strip_prefix(&label).filter(|bare| bare.starts_with(prefix)).unwrap_or(name);
        bare.strip_prefix(prefix).is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'))
    };
    let neighbors: BTreeSet<_> =
        lists.flat_map(|list| &list.names).map(String::as_str).filter(is_neighbor).collect();
    let shown = Vec::from_iter(neighbors.iter().copied().take(NAMES_SHOWN)).join(", ");
    let more = if neighbors.len() > NAMES_SHOWN { " and more" } else { "" };
    (!neighbors.is_empty()).then(|| {
        format!(
            "warning: the prefix {prefix} also replaces or erases {shown}{more}; use --secret for exactly one secret, or \
             end the prefix with a slash for a folder"
        )
    })
}
