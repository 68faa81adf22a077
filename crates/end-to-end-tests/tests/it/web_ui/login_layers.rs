//! An owner uses a login as a layer.

use serde_json::json;

use super::project_owners::{PASSWORD, confirm, log_in, reads, tick};
use super::projects::store;
use super::tab::Tab;
use crate::vault::Vault;

const SHOP: &str = "/ui/project?path=shop";
const LAYERS: &str = "/ui/project?path=shop&show=layers";
const OPENED: &str = "could then read db/web without a token";

/// Returns the first address on the page that contains `part`.
fn link(tab: &Tab, part: &str) -> String {
    tab.html.split('"').find(|text| text.contains(part)).unwrap().replace("&#38;", "&")
}

#[tokio::test]
async fn a_shared_login_is_added_and_its_removal_needs_insisting() {
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    admin.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    admin.api.json(&format!("POST /v1/auth/userpass/users/ada {PASSWORD}")).await;
    let mut ada = Tab::new(&vault, &log_in(&admin, "ada").await).await;
    confirm(&mut admin, "/ui/new-project", &[("name", "shop"), ("environments", "prod")]).await;
    confirm(&mut admin, &format!("{SHOP}&do=add-owner"), &[("name", "ada")]).await;
    admin
        .api
        .json(r#"POST /v1/secrets {"name":"db/web","kind":"manual","username":"web","password":"first"}"#)
        .await;
    let web = admin
        .api
        .json(r#"POST /v1/admin/projects/shop/tokens {"name":"web","environment":"prod","level":"read"}"#)
        .await;
    let web = web["token"].as_str().unwrap();

    let typed = [("name", "db/web"), ("prefix", "PG")];
    tick(ada.open(&format!("{SHOP}&do=add-login")).await, "environment", "prod", true);
    ada.press("preview", &typed).await.expect(400, "db/web is shared with shop");
    let share = [("login", "db/web"), ("name", "shop")];
    ada.open(&format!("{SHOP}&do=share-login"))
        .await
        .press("preview", &share)
        .await
        .expect(403, "contains a login");
    confirm(&mut admin, &format!("{SHOP}&do=share-login"), &share).await;
    let add = link(ada.open(LAYERS).await.lacks("Stop sharing"), "login=db");
    tick(ada.open(&add).await, "environment", "prod", true)
        .press("preview", &[("prefix", "PG")])
        .await
        .shows("shop.web");
    assert!(!reads(&vault, web, "db/web").await);
    ada.press("save", &[]).await.shows("db/web, as PG_USERNAME and PG_PASSWORD");
    assert!(reads(&vault, web, "db/web").await);

    admin.api.json(r#"POST /v1/admin/projects/shop/settings {"expand":true}"#).await;
    store(&vault, "prod", json!({"URL": "${PG_PASSWORD}"})).await;
    let withdraw = link(admin.open(LAYERS).await, "do=withdraw-login");
    admin.send(&format!("GET {withdraw}")).await;
    admin.expect(400, OPENED).press("preview", &[("allow_tokenless_reads", "allow")]).await;
    admin.press("save", &[]).await.shows("no longer shared");
    assert!(!reads(&vault, web, "db/web").await);
    confirm(&mut admin, &format!("{SHOP}&do=share-login"), &share).await;

    let remove = link(&admin, "do=remove-layer");
    admin.send(&format!("GET {remove}")).await;
    admin.expect(400, "no source defines PG_PASSWORD");
    admin.press("preview", &[]).await.expect(400, "no source defines PG_PASSWORD");
    admin.press("preview", &[("allow_broken", "allow")]).await.expect(400, OPENED);
    admin
        .press("preview", &[("allow_tokenless_reads", "allow")])
        .await
        .shows("What will change")
        .press("save", &[])
        .await;
    admin.lacks("db/web");
    assert!(!reads(&vault, web, "db/web").await);
}
