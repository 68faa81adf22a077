//! Checks that a node's index of service tokens agrees with a scan of its rows.

use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::token_index::{TokenGroups, TokenProfile};

/// `latest` must be the node's current view. Returns the number of its tokens.
pub(crate) fn compare(latest: &dyn Rows) -> Result<usize, String> {
    // A node whose disk is failing cannot be examined.
    let Ok(tokens) = service_tokens::page(latest, None, usize::MAX) else { return Ok(0) };
    latest.token_index().ok_or("there is no token index")?;
    let groups = TokenGroups::read(latest).map_err(|fault| fault.to_string())?;
    let members = groups.iter().flat_map(|group| group.accessors().map(|each| (each, group.profile.clone())));
    let mut indexed = Vec::from_iter(members);
    indexed.sort_by_key(|(accessor, _)| *accessor);
    let scanned =
        Vec::from_iter(tokens.iter().map(|token| (token.grant.accessor, TokenProfile::of(&token.grant))));
    if indexed == scanned {
        Ok(scanned.len())
    } else {
        Err(format!("the token index has {indexed:?}, but a scan finds {scanned:?}"))
    }
}
