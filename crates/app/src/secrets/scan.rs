//! Lists the secrets of a folder and of its subfolders.

use hyperion_vault_core::policy::{Denied, Principal};
use hyperion_vault_core::state::table::secrets;

use super::Secrets;
use crate::error::AppError;

/// Maximum number of names in a result, as for the listing of one folder.
const NAMES_MAX: usize = 100_000;
/// Page size for reading names.
const CHUNK: usize = 1_000;
/// Bounds the work on names that the caller may not see.
const CHUNKS_MAX: usize = 1_000;

impl Secrets {
    /// Returns the names below a folder such as `db/`, relative to it and in byte order. Omits every subfolder that
    /// `principal` may neither scan nor list, and also returns whether there was one.
    ///
    /// # Errors
    /// [`AppError::Denied`] without `scan` on the folder, or [`AppError::Invalid`] instead of a partial result.
    pub async fn scan_folder(
        &self,
        principal: &Principal,
        folder: &str,
    ) -> Result<(Vec<String>, bool), AppError> {
        if !principal.can_scan(folder) {
            return Err(Denied::missing("scan", folder).into());
        }
        let view = self.replica.view();
        let mut names: Vec<String> = Vec::new();
        let mut has_omitted = false;
        let mut next = folder.to_owned();
        for _ in 0..CHUNKS_MAX {
            let chunk = secrets::names_from(&*view, principal.scope(folder), &next, CHUNK)?;
            let Some(last) = chunk.last() else { return Ok((names, has_omitted)) };
            // `0` follows `/`, so the next page starts after the hidden folder.
            next = hidden_folder(principal, folder, last)
                .map_or_else(|| format!("{last}\0"), |hidden| format!("{hidden}0"));
            for name in &chunk {
                if hidden_folder(principal, folder, name).is_none() {
                    names.extend(name.strip_prefix(folder).map(str::to_owned));
                } else {
                    has_omitted = true;
                }
            }
            if names.len() > NAMES_MAX {
                break;
            }
            tokio::task::yield_now().await;
        }
        Err(AppError::Invalid(format!("the folder has more than {NAMES_MAX} names; scan its subfolders")))
    }
}

/// Returns the outermost folder between `root` and `name` whose contents are hidden, without its trailing slash.
fn hidden_folder<'a>(principal: &Principal, root: &str, name: &'a str) -> Option<&'a str> {
    let ends = name.match_indices('/').map(|(at, _)| at).filter(|at| *at >= root.len());
    let mut folders = ends.filter_map(|at| name.get(..=at));
    folders.find(|folder| !principal.can_scan(folder) && !principal.can_list(folder))?.strip_suffix('/')
}
