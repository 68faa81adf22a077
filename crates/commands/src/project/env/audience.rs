//! Says who can read a value once it is copied to another environment.

use std::collections::BTreeSet;

use hyperion_vault_api::client::{Client, ClientError};

use crate::failure::with_hint;
use crate::http_status::{DENIED, INVALID, NOT_FOUND};
use crate::project::Project;

const NAMES_MAX: usize = 10;

/// Returns the warning for a copy from the environment `from` to the one that `target` has chosen. Only an owner or an
/// admin may learn the names of the new readers.
pub(super) async fn of_copy(client: &Client, target: &Project, from: &str) -> anyhow::Result<Option<String>> {
    let project = target.name()?;
    let to = target.environment()?;
    let map = to.map();
    let everyone = format!("everyone who can read {map} will see the copied values");
    let Some(details) = if_known(client.read_project(project).await)? else {
        return Ok(Some(everyone));
    };
    // The readers of a preview are not listed.
    let is_listed = |name: &str| details.project.environments.iter().any(|it| it.name == name);
    if details.project.can_manage && is_listed(from) && is_listed(&to.name) {
        return new_readers(client, project, from, &to.name).await;
    }
    Ok(Some(everyone))
}

/// Returns `None` if the folder has not been adopted.
fn if_known<T>(result: Result<T, ClientError>) -> anyhow::Result<Option<T>> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.status(), Some(INVALID | DENIED | NOT_FOUND)) => Ok(None),
        Err(error) => Err(with_hint(error)),
    }
}

async fn new_readers(client: &Client, project: &str, from: &str, to: &str) -> anyhow::Result<Option<String>> {
    let listing = client.project_access(project).await.map_err(with_hint)?;
    let readers = |environment: &str| -> BTreeSet<String> {
        let effective = listing.effective.iter().filter(|it| matches!(it.level.as_str(), "read" | "write"));
        effective
            .filter(|it| it.environment == environment)
            .map(|it| format!("{} {}", it.kind, listing.known_as.get(&it.name).unwrap_or(&it.name)))
            .collect()
    };
    let mut names = Vec::from_iter(readers(to).difference(&readers(from)).cloned());
    if names.len() > NAMES_MAX {
        let others = names.drain(NAMES_MAX..).len();
        names.push(format!("and {others} more"));
    }
    Ok((!names.is_empty())
        .then(|| format!("these cannot read {from}, but will see the copied values: {}", names.join(", "))))
}
