//! A download holds only the stored map or folder.

use serde_json::json;

use super::projects::store;
use super::tab::Tab;
use crate::vault::Vault;

#[tokio::test]
async fn pages_name_what_a_download_leaves_out() {
    let vault = Vault::start(&[]);
    for map in ["base", "dev", "prod/part"] {
        store(&vault, map, json!({"KEY": map})).await;
    }
    let mut admin = Tab::admin(&vault).await;
    admin.api.json(r#"PUT /v1/admin/projects/shop {"adopt":true}"#).await;
    admin
        .api
        .json(r#"POST /v1/admin/projects/shop/layers {"environments":["dev","prod"],"add":["base"]}"#)
        .await;
    for page in ["shop/dev", "shop/prod/"] {
        admin.open(&format!("/ui/secrets/{page}")).await.shows("leaves out the layers (shop/base).");
    }
    for page in ["shop/", "shop/base", "shop/prod/part"] {
        admin.open(&format!("/ui/secrets/{page}")).await.lacks("A download leaves out");
    }
}
