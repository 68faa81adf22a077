//! Comparing environments.

use serde_json::json;

use super::projects::press_like;
use super::tab::Tab;
use super::{put, read_secret};
use crate::callers::token_with_permissions;
use crate::vault::Vault;

/// Returns the text of the table row for `name`, with one `|` before each side.
pub(super) fn row(tab: &Tab, name: &str) -> String {
    let found = ["a", "button"].iter().find_map(|tag| tab.html.split_once(&format!(">{name}</{tag}></th>")));
    let (_, rest) = found.unwrap_or_else(|| panic!("{}", tab.html));
    let cells = rest.split_once("</tr>").unwrap().0.replace("<td", "|<td");
    let texts = cells.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    texts.collect()
}

pub(super) async fn save<'a>(tab: &'a mut Tab, typed: &[(&str, &str)]) -> &'a mut Tab {
    tab.press("review", typed).await.press("save", &[]).await
}

#[tokio::test]
async fn compares_several_environments() {
    let vault = Vault::start(&[]);
    for (name, value) in [("dev/db", "1"), ("test/db", "2"), ("prod/db", "1"), ("test/new", "n")] {
        put(&vault, name, value).await;
    }
    for side in ["dev", "test", "prod"] {
        put(&vault, &format!("{side}/same"), "s").await;
    }
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/compare?left=dev&right=test&also=prod&also=").await.lacks(">same</a>");
    assert_eq!(row(&tab, "db"), "|A|B|A");
    save(tab.press("open=2:new:", &[]).await.press("stage=2:new:,copy-1,,", &[]).await, &[]).await;
    assert_eq!(row(&tab, "new"), "|missing|A|A");
    assert_eq!(read_secret(&vault, "prod/new").await, "n");

    // Regression test: secrets that were unreadable on one side were omitted, which looked like no differences.
    let rules = [("read", "dev/*"), ("update", "prod/db"), ("read", "prod/new")];
    let mut tab = Tab::new(&vault, &token_with_permissions(&vault, "dev", &rules).await).await;
    tab.open("/ui/compare?left=dev&right=prod")
        .await
        .shows("This comparison is incomplete")
        .lacks("Copy from");
    assert_eq!(
        ["db", "same", "new"].map(|name| row(&tab, name)),
        ["|A|no access", "|A|no access", "|missing|A"]
    );
    tab.open("/ui/compare?left=dev/db&right=prod/db").await.shows("is incomplete").lacks("No differences");
}

#[tokio::test]
async fn project_view_fills_missing_keys() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for (name, data) in [
        ("dev", json!({"HOST": "h", "PORT": 5432, "TOKEN": "canary"})),
        ("staging", json!({"HOST": "h", "TOKEN": "t"})),
        ("prod", json!({"HOST": "h", "PORT": 1})),
    ] {
        tab.api.json(&format!("POST /v1/secret/data/shop/{name} {}", json!({"data": data}))).await;
    }
    let page = "/ui/compare?project=shop";
    tab.open("/ui/secrets/shop/").await.shows(page);
    tab.open("/ui/compare").await.shows(page).shows("dev · staging · prod");

    let rules = [("read", "shop/dev"), ("read", "shop/staging"), ("update", "shop/prod")];
    let mut reader = Tab::new(&vault, &token_with_permissions(&vault, "dev", &rules).await).await;
    assert_eq!(row(reader.open(page).await, "PORT"), "|A|missing|no access");
    for body in ["copy-0,,", "text,,&value:1::PORT=1", "copy-2,,"] {
        reader
            .api
            .expect(&format!("POST /ui/compare?left=shop/dev&right=shop/staging&also=shop/prod save=&draft=1::PORT,{body}"), 403)
            .await;
    }

    let mut stale = Tab::admin(&vault).await;
    stale.open(page).await.press("open=2::TOKEN", &[]).await;
    assert_eq!(row(tab.open(page).await.lacks("canary"), "HOST"), "|A|A|A");
    // A new first column must not change what the buttons of an open page do.
    tab.api.json(r#"POST /v1/secret/data/shop/base {"data":{"PORT":2}}"#).await;
    press_like(tab.press("open=1::PORT", &[]).await, "stage", "1::PORT,copy-0").await;
    tab.press("open=2::TOKEN", &[]).await;
    save(&mut tab, &[("value:2::TOKEN", "typed")]).await.shows("not shown: base");
    save(&mut stale, &[("value:2::TOKEN", "too late")])
        .await
        .expect(409, "This was changed by bootstrap-admin")
        .expect(409, "too late");
    for (name, data) in [
        ("staging", json!({"HOST": "h", "PORT": 5432, "TOKEN": "t"})),
        ("prod", json!({"HOST": "h", "PORT": 1, "TOKEN": "typed"})),
    ] {
        assert_eq!(tab.api.json(&format!("GET /v1/secrets/shop/{name}")).await["data"], data);
    }
}

#[tokio::test]
async fn forms_take_full_paths() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "none")]);
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/mounts/live {"type":"kv-v2"}"#).await;
    tab.open("/ui/new")
        .await
        .press("save", &[("name", "live/app/a"), ("value", "1")])
        .await
        .expect(400, "/live/app/a");
    tab.press("save", &[("name", "/live/app/a")]).await;
    assert_eq!(tab.path, "/ui/mounts/live/-/secrets/app/a");
    tab.open("/ui/secrets/?q=/live/app").await.shows("/ui/mounts/live/-/secrets/app/a");

    put(&vault, "app/b", "2").await;
    tab.open("/ui/compare?left=app&right=/live/app&show=all").await;
    tab.press("open=0:a:", &[]).await.press("stage=0:a:,copy-1,,", &[]).await.press("open=1:b:", &[]).await;
    save(&mut tab, &[("value:1:b:", "3")]).await;
    assert_eq!([row(&tab, "a"), row(&tab, "b")], ["|A|A", "|A|B"]);
    tab.open("/ui/mounts/live/-/move-folder/app/").await.press("", &[("to", "/secret/moved")]).await;
    assert_eq!((tab.path.as_str(), read_secret(&vault, "moved/b").await), ("/ui/secrets/moved/", json!("3")));
}

async fn show_dev_to_ada(vault: &Vault, tab: &mut Tab) {
    tab.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    tab.api.json(r#"POST /v1/auth/userpass/users/ada {"password":"p","token_roles":"admin"}"#).await;
    let login = tab.api.json(r#"POST /v1/auth/userpass/login/ada {"password":"p"}"#).await;
    let read = vault.request(reqwest::Method::GET, "/v1/secret/data/shop/dev");
    crate::vault::expect(read.bearer_auth(login["auth"]["client_token"].as_str().unwrap()), 200).await;
}

#[tokio::test]
async fn offboarding_follows_a_key_that_someone_else_copied() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for request in [
        r#"POST /v1/secret/data/shop/dev {"data":{"HOST":"d","TOKEN":"t"}}"#,
        r#"POST /v1/secret/data/shop/prod {"data":{"HOST":"p"}}"#,
    ] {
        tab.api.json(request).await;
    }
    show_dev_to_ada(&vault, &mut tab).await;
    tab.open("/ui/compare?project=shop").await.press("open=1::TOKEN", &[]).await;
    save(press_like(&mut tab, "stage", "1::TOKEN,copy-0").await, &[]).await;
    let report = tab.api.json(r#"POST /v1/admin/people/offboard {"name":"ada"}"#).await;
    let copy = &report["exposure"]["items"][1];
    assert_eq!((&copy["id"], &copy["keys"]), (&json!("/secret/shop/prod"), &json!(["TOKEN"])), "{report}");
}

/// Regression test: only the first copy counted once both earlier secrets were gone, so the report omitted the key.
#[tokio::test]
async fn offboarding_follows_a_key_through_deleted_secrets() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for request in [
        r#"POST /v1/secret/data/shop/dev {"data":{"HOST":"d","TOKEN":"t"}}"#,
        r#"POST /v1/secret/data/shop/staging {"data":{"HOST":"s"}}"#,
        r#"POST /v1/secret/data/shop/prod {"data":{"HOST":"p"}}"#,
    ] {
        tab.api.json(request).await;
    }
    show_dev_to_ada(&vault, &mut tab).await;
    let mut pass_on = async |first: &str| {
        tab.open("/ui/compare?project=shop").await.press("open=1::TOKEN", &[]).await;
        save(press_like(&mut tab, "stage", "1::TOKEN,copy-0").await, &[]).await;
        let path = format!("/v1/secrets/shop/{first}");
        vault.expect(reqwest::Method::DELETE, &path, serde_json::Value::Null, 204).await;
    };
    pass_on("dev").await;
    pass_on("staging").await;

    let report = tab.api.json(r#"POST /v1/admin/people/offboard {"name":"ada"}"#).await;
    let items = report["exposure"]["items"].as_array().unwrap();
    let copy = items.iter().find(|item| item["id"] == "/secret/shop/prod").unwrap();
    assert_eq!(copy["state"], "unverified", "{report}");
}
