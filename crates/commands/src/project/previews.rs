//! The previews in `project show`.

use hyperion_vault_api::client::Client;
use hyperion_vault_api::previews::PreviewInfo;
use hyperion_vault_api::projects::ProjectInfo;

use super::temporary::optional_section;
use crate::output::{table, whole_secs};

pub(super) async fn list(
    client: &Client,
    name: &str,
    project: &ProjectInfo,
) -> anyhow::Result<Vec<PreviewInfo>> {
    if !project.environments.iter().any(|environment| environment.is_folder) {
        return Ok(Vec::new());
    }
    optional_section("previews", client.list_previews(name).await)
}

pub(super) fn describe(previews: &[PreviewInfo]) -> String {
    let row = |preview: &PreviewInfo| {
        [format!("{}/{}", preview.environment, preview.name), whole_secs(&preview.expires_at)]
    };
    table(["PREVIEW", "EXPIRES"], previews.iter().map(row))
}
