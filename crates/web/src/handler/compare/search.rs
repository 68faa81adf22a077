//! Finds keys in the maps of a mount. Keys are encrypted with their values, so this needs read access.

use hyperion_vault_core::limits::BATCH_NAMES_MAX;
use hyperion_vault_core::policy::Action;
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_pipeline::Call;

use super::stored::{Purpose, Stored};
use crate::display::{folder_and_name, split_at_match};
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::locate::Location;
use crate::listing::LIST_SECRETS_MAX;
use crate::response::secret_url;
use crate::session::User;
use crate::view::{Compare, FoundKeys, Link, Place, query_string};

const SEARCHED_MAPS_MAX: usize = 4 * BATCH_NAMES_MAX;

pub(super) async fn keys(
    ui: &WebUi,
    user: &User,
    listed: &[Secret],
    page: &Compare,
    call: &mut Call,
) -> Result<FoundKeys, HandlerError> {
    let mut places = Vec::from_iter(
        listed
            .iter()
            .filter(|secret| secret.format == SecretFormat::Map && user.may(Action::Read, &secret.name))
            .map(|secret| Place::new(0, secret.name.as_str(), "")),
    );
    let mut found = FoundKeys { keys: Vec::new(), is_partial: places.len() > SEARCHED_MAPS_MAX };
    places.truncate(SEARCHED_MAPS_MAX);
    let mount = [Location { user: user.clone(), name: String::new() }];
    for batch in places.chunks(BATCH_NAMES_MAX) {
        let stored = Stored::load(ui, &mount, batch, Purpose::Compare, call).await?;
        for place in batch {
            for key in
                stored.get(place)?.values.keys().filter(|key| split_at_match(key, &page.search).is_some())
            {
                if found.keys.len() == LIST_SECRETS_MAX {
                    return Ok(FoundKeys { is_partial: true, ..found });
                }
                found.keys.push((key.clone(), Link::new(&place.name, address(page, &place.name, key))));
            }
        }
    }
    Ok(found)
}

/// Leads to the editor if the map is an environment.
fn address(page: &Compare, name: &str, key: &str) -> String {
    let (folder, environment) = folder_and_name(name);
    let folder = folder.trim_end_matches('/');
    let project = page.projects.iter().find(|project| project.path == folder);
    if let Some(project) = project.filter(|it| it.environments.iter().any(|it| it == environment)) {
        let only = if project.environments.len() > Compare::SIDES_MAX { name } else { "" };
        let query = query_string(&[("project", folder), ("left", only), ("q", key)]);
        return format!("{}/compare{query}", page.frame.base());
    }
    secret_url(&page.frame.mounts.current, name)
}
