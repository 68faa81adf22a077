//! Warns in a dry run or at a prompt that a layer would be deleted or moved. The server warns after the change.

use hyperion_vault_api::client::Client;
use hyperion_vault_api::layers::ProjectDetails;
use hyperion_vault_api::projects::EnvironmentInfo;

use crate::output::report_error;

/// `name` is about to go. A folder ends with a slash. This is best effort.
pub(super) async fn warn(client: &Client, name: &str) {
    // Failed attempts count towards a lockout.
    if !name.contains('/') || !client.has_credentials() {
        return;
    }
    let Ok(at) = client.locate(name).await else { return };
    let goes = |it: &EnvironmentInfo| {
        let path = format!("{}{}", it.path, if it.is_folder { "/" } else { "" });
        if name.ends_with('/') { path.starts_with(at.name()) } else { path == at.name() }
    };
    for project in at.client().list_projects().await.unwrap_or_default() {
        let (going, staying): (Vec<_>, Vec<_>) = project.environments.into_iter().partition(goes);
        if project.mount != at.client().mount() || going.is_empty() {
            continue;
        }
        let Ok(details) = at.client().read_project(&project.name).await else { continue };
        for layer in going.iter().filter(|it| details.inherited.contains(&it.name)) {
            let inheriting = find(&details, layer, &staying).join(", ");
            if !inheriting.is_empty() {
                report_error(&format!(
                    "warning: {}{} is a layer for {inheriting}; programs that inherit it will fail to start until it is \
                     back, or an owner removes the layer",
                    at.root(),
                    layer.path
                ));
            }
        }
    }
}

fn find(details: &ProjectDetails, layer: &EnvironmentInfo, staying: &[EnvironmentInfo]) -> Vec<String> {
    // Only owners and admins see every environment that inherits a layer.
    if !details.project.can_manage {
        return vec!["other environments".to_owned()];
    }
    let own = staying.iter().filter(|other| {
        details.layers.get(&other.name).into_iter().flatten().any(|it| it.path == layer.path)
    });
    let projects = details.shares.get(&layer.name).into_iter().flatten();
    own.map(|it| it.path.clone()).chain(projects.map(|name| format!("the project {name}"))).collect()
}
