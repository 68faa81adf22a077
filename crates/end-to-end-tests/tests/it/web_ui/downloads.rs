//! A download has everything that the name stands for, or fails.

use serde_json::json;

use super::projects::store;
use super::tab::Tab;
use crate::vault::Vault;

#[tokio::test]
async fn environment_comes_with_its_layers_and_references() {
    let vault = Vault::start(&[]);
    store(&vault, "base", json!({"HOST": "db", "URL": "${HOST}/${KEY}"})).await;
    store(&vault, "dev", json!({"KEY": "dev"})).await;
    store(&vault, "prod/part", json!({"KEY": "prod"})).await;
    store(&vault, "plain/part", json!({"TOP": "1"})).await;
    store(&vault, "plain/deep/part", json!({"DEEP": "2"})).await;
    let mut admin = Tab::admin(&vault).await;
    admin.api.json(r#"PUT /v1/admin/projects/shop {"adopt":true}"#).await;
    admin.open("/ui/secrets/shop/plain/").await.press("do=download", &[]).await.shows("DEEP=2\nTOP=1");
    admin.open("/ui/secrets/shop/dev").await.lacks("Download as stored");
    admin
        .api
        .json(r#"POST /v1/admin/projects/shop/layers {"environments":["dev","prod"],"add":["base"]}"#)
        .await;
    admin.api.json(r#"POST /v1/admin/projects/shop/settings {"expand":true,"allow_broken":true}"#).await;
    for (page, url) in [("shop/dev", "URL=db/dev"), ("shop/prod/", "URL=db/prod")] {
        admin
            .open(&format!("/ui/secrets/{page}"))
            .await
            .press("do=download", &[])
            .await
            .shows("HOST=db")
            .shows(url);
    }
    admin
        .open("/ui/secrets/shop/dev")
        .await
        .press("do=download_stored", &[])
        .await
        .shows("KEY=dev")
        .lacks("HOST");

    admin.open("/ui/secrets/shop/base").await.press("do=delete", &[]).await.press("do=delete", &[]).await;
    admin
        .open("/ui/secrets/shop/dev")
        .await
        .press("do=download", &[])
        .await
        .expect(400, "shop/base")
        .lacks("KEY=");
}
