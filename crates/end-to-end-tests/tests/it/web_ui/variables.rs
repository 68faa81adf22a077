//! A team's daily work in a project with layers.

use serde_json::json;

use super::compare::{row, save};
use super::project_owners::{PASSWORD, confirm, log_in, reads, tick};
use super::projects::{press_like, store, stored};
use super::tab::Tab;
use crate::audit_log::records;
use crate::callers::token_with_permissions;
use crate::terminal::command;
use crate::vault::Vault;

pub(super) const EDITOR: &str = "/ui/compare?project=shop";
pub(super) const DEV: &str = "/ui/compare?project=shop&left=shop/dev";
const MANAGE: &str = "/ui/project?path=shop";

/// Ada owns and writes shop, and Bob writes dev. Both dev and prod inherit base, and references are expanded.
pub(super) struct Team {
    pub(super) vault: Vault,
    pub(super) admin: Tab,
    pub(super) ada: Tab,
    pub(super) bob: Tab,
}

pub(super) async fn start() -> Team {
    let vault = Vault::start(&[]);
    store(&vault, "base", json!({"URL": "pg://${HOST}/db", "REGION": "eu-west"})).await;
    store(&vault, "dev", json!({"HOST": "dev-host", "PORT": 1, "PING": "${HOST}:${PORT}"})).await;
    store(&vault, "prod", json!({"HOST": "prod-host"})).await;
    let admin = Tab::admin(&vault).await;
    admin.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    let ada = person(&vault, &admin, "ada").await;
    let bob = person(&vault, &admin, "bob").await;
    for request in [
        r#"PUT /v1/admin/projects/shop {"adopt":true}"#,
        r#"PATCH /v1/admin/projects/shop {"add_people":["ada"]}"#,
        r#"POST /v1/admin/projects/shop/access {"kind":"person","name":"ada","access":{"base":"write","dev":"write","prod":"write"}}"#,
        r#"POST /v1/admin/projects/shop/access {"kind":"person","name":"bob","access":{"dev":"write"}}"#,
        r#"POST /v1/admin/projects/shop/layers {"environments":["dev","prod"],"add":["base"]}"#,
        r#"POST /v1/admin/projects/shop/settings {"expand":true}"#,
    ] {
        admin.api.json(request).await;
    }
    Team { vault, admin, ada, bob }
}

async fn person(vault: &Vault, admin: &Tab, name: &str) -> Tab {
    admin.api.json(&format!("POST /v1/auth/userpass/users/{name} {PASSWORD}")).await;
    Tab::new(vault, &log_in(admin, name).await).await
}

/// Returns the first address on the page that contains `part`.
fn link(tab: &Tab, part: &str) -> String {
    tab.html.split('"').find(|text| text.contains(part)).unwrap().replace("&#38;", "&")
}

#[tokio::test]
async fn developer_overrides_an_inherited_value_and_undoes_that() {
    let Team { vault, mut ada, mut bob, .. } = start().await;
    ada.open(EDITOR).await.shows("Not in prod").lacks("Not in dev").lacks("Not in base").lacks("eu-west");
    assert_eq!(["REGION", "PORT"].map(|key| row(&ada, key)), ["||from base|from base", "|–|A|missing"]);
    save(&mut ada, &[("env", "NEW=1")]).await;
    assert_eq!(stored(&vault, "dev").await["data"]["NEW"], "1");

    bob.open("/ui/secrets/?home").await.shows(EDITOR);
    assert_eq!(bob.open("/ui/edit/shop/dev").await.path, DEV);
    bob.press("open=0::REGION", &[]).await.shows("eu-west").lacks("pg://");
    bob.press("review", &[]).await.shows("no changes to save");
    save(&mut bob, &[("value:0::REGION", "local")]).await;
    assert_eq!(stored(&vault, "dev").await["data"]["REGION"], "local");
    assert_eq!(stored(&vault, "base").await["version"], 1);
    press_like(bob.press("open=0::REGION", &[]).await, "stage", "0::REGION,remove").await;
    bob.press("review", &[]).await.shows("will inherit REGION from shop/base").press("save", &[]).await;
    assert_eq!(row(&bob, "REGION"), "|from base");

    bob.press("details=0::REGION", &[]).await.shows("removed from").shows("left=shop/base").lacks("new_name");
    bob.press("previous=3,0::REGION", &[]).await.shows(">local<").shows("Hide all");
    press_like(&mut bob, "restore", "0::REGION,restore-3").await;
    bob.shows("that it had in version 3").lacks(">local<").press("save", &[]).await;
    assert_eq!(stored(&vault, "dev").await["data"]["REGION"], "local");
    press_like(bob.open(DEV).await.press("open=0::NEW", &[]).await, "generate", "0::NEW").await;
    save(&mut bob, &[]).await;
    assert_eq!(stored(&vault, "dev").await["data"]["NEW"].as_str().unwrap().len(), 32);
}

#[tokio::test]
async fn values_are_copied_and_changes_undone_in_the_editor() {
    let Team { vault, mut admin, ada, mut bob } = start().await;
    let last = |action: &str| {
        let record = records(&vault).into_iter().rfind(|record| record["action"] == action).unwrap();
        json!([record["name"], record["version"]])
    };
    let copy = async |tab: &Tab, cell: &str| {
        let request = format!("POST {EDITOR}&left=shop/dev&right=shop/prod copy={cell}");
        let response = tab.api.build(&request).header("accept", "text/plain").send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    };
    for (cell, value, source) in [("0::HOST", "dev-host", "shop/dev"), ("0::REGION", "eu-west", "shop/base")]
    {
        assert_eq!(copy(&bob, cell).await, (200, value.to_owned()));
        assert_eq!(last("secret.read"), json!([source, 1]));
        // Without scripts, the value is shown, but not in a field.
        bob.open(DEV).await.lacks(value).press(&format!("copy={cell}"), &[]).await.shows(value);
        bob.lacks(&format!("value:{cell}"));
    }
    for (cell, status) in [("1::HOST", 403), ("1::REGION", 403), ("0::ABSENT", 404)] {
        assert_eq!(copy(&bob, cell).await.0, status, "{cell}");
    }

    store(&vault, "dev", json!({"HOST": "wrong", "PING": "${HOST}:${PORT}", "NEW": "n"})).await;
    bob.open(DEV)
        .await
        .press("history=open", &[])
        .await
        .shows("<code>PORT</code> removed from")
        .lacks("dev-host");
    bob.press("previous=1,0::HOST", &[]).await.shows("dev-host").shows("<code>PORT</code>");
    assert_eq!(last("secret.read"), json!(["shop/dev", 1]));
    press_like(&mut bob, "undo", "").await.shows("gets its previous value").lacks("dev-host");
    bob.press("save", &[]).await;
    let restored = json!({"HOST": "dev-host", "PORT": 1, "PING": "${HOST}:${PORT}"});
    assert_eq!(stored(&vault, "dev").await["data"], restored);
    assert_eq!(last("secret.roll_back"), json!(["shop/dev", 3]));
    bob.api.expect(&format!("POST {DEV} draft=0::NEW,restore-9,,&save="), 400).await;
    store(&vault, "base", json!({"REGION": "us-east"})).await;
    bob.open(&format!("{EDITOR}&left=shop/base")).await.press("history=open", &[]).await;
    bob.shows("Previous value").lacks("name=\"undo\"");

    const PEOPLE: &str = "/ui/access?show=people";
    let grant = r#"{"kind":"person","name":"bob","access":{"dev":"write","prod":"read"}}"#;
    ada.api.json(&format!("POST /v1/admin/projects/shop/access {grant}")).await;
    admin.open(PEOPLE).await.shows("shop: writes dev; reads base and prod<").lacks(">shop-dev<");
    // A role that allows more than its name says is also listed as a role.
    let widen = ["role", "set", "shop-prod-read", "--allow", "read:*"];
    assert!(command(&vault, &widen).output().unwrap().status.success());
    admin.open(PEOPLE).await.shows(">shop-prod-read<").lacks(">shop-dev<");
}

#[tokio::test]
async fn sign_in_opens_on_the_method_with_the_most_users() {
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    for mount in ["userpass", "staff"] {
        admin.api.json(&format!(r#"POST /v1/sys/auth/{mount} {{"type":"userpass"}}"#)).await;
    }
    admin.open("/ui/sign-in").await.shows("value=\"token\" checked");
    for (user, usual) in
        [("userpass/users/root", "userpass"), ("staff/users/ada", "userpass"), ("staff/users/bob", "staff")]
    {
        admin.api.json(&format!("POST /v1/auth/{user} {PASSWORD}")).await;
        let page = admin.open("/ui/sign-in").await;
        page.shows("value=\"password\" checked").shows(&format!("value=\"{usual}\" selected"));
    }
}

#[tokio::test]
async fn removals_and_renames_consider_references() {
    const BROKEN: &str = "would stop an environment from starting";
    let Team { vault, mut admin, mut ada, .. } = start().await;
    press_like(ada.open(DEV).await.press("open=0::HOST", &[]).await, "stage", "0::HOST,remove").await;
    ada.press("review", &[]).await.shows(BROKEN).shows("URL (from shop/base)").shows("PING").lacks("pg://");

    let settings = "/ui/edit/shop/dev?settings";
    admin.open(settings).await.press("save", &[("expires", "HOST=2099-01-01")]).await;
    ada.open(EDITOR).await.press("details=0::HOST", &[]).await.shows("Applies to dev, prod.");
    ada.press("rename", &[("new_name", "PORT")])
        .await
        .expect(400, "PORT already exists")
        .lacks("data-unsaved");
    ada.press("rename", &[("new_name", "a b")]).await.expect(400, "value=\"a b\"");
    ada.press("rename", &[("new_name", "SERVER")]).await.lacks(BROKEN).lacks("dev-host");
    ada.shows("URL in shop/base will refer to the new name");
    ada.press("back", &[]).await.shows("will be named SERVER").press("review", &[]).await;

    store(&vault, "prod", json!({"HOST": "newer", "SERVER": "taken meanwhile"})).await;
    ada.press("save", &[]).await.expect(400, "SERVER already exists");
    assert_eq!(stored(&vault, "base").await["version"], 1);
    store(&vault, "prod", json!({"HOST": "newer"})).await;
    ada.press("save", &[]).await;
    assert_eq!(stored(&vault, "prod").await["data"], json!({"SERVER": "newer"}));
    assert_eq!(stored(&vault, "base").await["data"]["URL"], "pg://${SERVER}/db");
    assert_eq!(
        stored(&vault, "dev").await["data"],
        json!({"SERVER": "dev-host", "PORT": 1, "PING": "${SERVER}:${PORT}"})
    );
    admin.open(settings).await.shows("value=\"SERVER=2099-01-01\"");
}

#[tokio::test]
async fn writer_of_a_layer_learns_only_the_name_of_an_environment_that_would_break() {
    let Team { vault, admin, mut bob, .. } = start().await;
    store(&vault, "prod", json!({"HOST": "prod-host", "HIDDEN_ZONE": "${REGION}-1"})).await;
    let grant = json!({"kind": "person", "name": "bob", "access": {"base": "write", "dev": "write"}});
    admin.api.json(&format!("POST /v1/admin/projects/shop/access {grant}")).await;
    press_like(bob.open(EDITOR).await.press("open=0::REGION", &[]).await, "stage", "0::REGION,remove").await;
    save(&mut bob, &[]).await.expect(409, "shop/prod, which you may not read").lacks("HIDDEN_ZONE");
}

#[tokio::test]
async fn key_takes_the_name_of_one_that_is_being_removed() {
    let Team { vault, mut admin, mut ada, .. } = start().await;
    store(&vault, "dev", json!({"NEXT": "new", "REGION": "old"})).await;
    let settings = "/ui/edit/shop/dev?settings";
    admin.open(settings).await.press("save", &[("expires", "REGION=2099-01-01")]).await;
    press_like(ada.open(DEV).await.press("open=0::REGION", &[]).await, "stage", "0::REGION,remove").await;
    ada.press("details=0::NEXT", &[]).await;
    ada.press("rename", &[("new_name", "REGION")]).await.lacks("will inherit").press("save", &[]).await;
    assert_eq!(stored(&vault, "dev").await["data"], json!({"REGION": "new"}));
    admin.open(settings).await.lacks("2099-01-01");
}

#[tokio::test]
async fn access_note_lists_the_environments_that_inherit_a_layer_together() {
    let Team { vault: _vault, admin, mut ada, .. } = start().await;
    let grant = r#"{"kind":"person","name":"bob","access":{"dev":"write","prod":"read"}}"#;
    admin.api.json(&format!("POST /v1/admin/projects/shop/access {grant}")).await;
    ada.open(&format!("{MANAGE}&show=access")).await.shows("layer of shop/dev, shop/prod");
}

#[tokio::test]
async fn folder_environment_inherits_what_none_of_its_maps_sets() {
    let vault = Vault::start(&[]);
    store(&vault, "base/common", json!({"HOST": "default", "REGION": "eu-west"})).await;
    store(&vault, "dev/app", json!({"PORT": "1"})).await;
    store(&vault, "dev/db", json!({"HOST": "local"})).await;
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"PUT /v1/admin/projects/shop {"adopt":true}"#).await;
    tab.api.json(r#"POST /v1/admin/projects/shop/layers {"environments":["dev"],"add":["base"]}"#).await;

    tab.open(&format!("{EDITOR}&left=shop/base&right=shop/dev")).await.lacks("Copy from");
    assert_eq!(["common#REGION", "common#HOST"].map(|key| row(&tab, key)), ["||from base", "||–"]);
    tab.open("/ui/edit/shop/dev/app").await.shows("shop/dev/db overrides the inherited HOST");
    assert_eq!(row(tab.lacks("HOST in app"), "REGION"), "|from base");

    tab.open(DEV).await.shows("inherited from base").lacks("0:HOST:").lacks("eu-west");
    tab.press("open=0:REGION:", &[]).await.shows("eu-west");
    save(&mut tab, &[("value:0:REGION:", "local")]).await.lacks("inherited from base");
    assert_eq!(stored(&vault, "dev/REGION").await["version"], 1);
}

#[tokio::test]
async fn plain_deletion_or_move_of_a_layer_is_refused() {
    const REASON: &str = "would break shop/dev: it needs shop/base as a layer";
    let Team { vault, mut admin, .. } = start().await;
    admin.open("/ui/move/shop/base").await.press("", &[("to", "shop/common")]).await;
    admin.expect(400, REASON).expect(400, "value=\"shop/common\"").lacks("--allow-broken");
    admin
        .open("/ui/move-folder/shop/")
        .await
        .press("", &[("to", "store")])
        .await
        .expect(409, "Nothing was moved");
    admin.open("/ui/secrets/shop/base").await.press("do=delete", &[]).await;
    admin.expect(409, REASON).expect(409, "Delete anyway");
    assert_eq!(stored(&vault, "base").await["version"], 1);
}

#[tokio::test]
async fn settings_leave_the_variables_alone() {
    let Team { vault, mut bob, .. } = start().await;
    let settings = link(bob.open(DEV).await, "?settings");
    bob.open(&settings).await.lacks("pair_key");
    store(&vault, "dev", json!({"LATER": "kept"})).await;
    bob.press("save", &[("description", "Laptops"), ("expires", "soon")]).await.expect(400, "expires-error");
    // Regression test: saving led to the map's page under Secrets.
    assert_eq!(bob.press("save", &[("expires", "")]).await.path, DEV);
    bob.open(&settings).await.shows("Laptops");
    assert_eq!(stored(&vault, "dev").await["data"], json!({"LATER": "kept"}));
}

#[tokio::test]
async fn owner_adds_a_shared_layer_and_loses_it() {
    let Team { vault, mut admin, mut ada, mut bob } = start().await;
    let token = log_in(&admin, "bob").await;
    admin.api.json(r#"POST /v1/secret/data/platform/common {"data":{"DSN":"d","REGION":"r"}}"#).await;
    confirm(&mut admin, "/ui/new-project?path=platform", &[]).await;
    confirm(&mut admin, "/ui/project?path=platform&do=share", &[("name", "shop")]).await;
    ada.open(&format!("{MANAGE}&do=add-layer")).await.shows("platform/common");
    ada.press("preview", &[("name", "platform/common")]).await.expect(400, "at least one environment");
    tick(
        tick(ada.open(&format!("{MANAGE}&do=add-layer")).await, "environment", "dev", true),
        "environment",
        "prod",
        true,
    );
    ada.press("preview", &[("name", "platform/common")]).await.shows("bob");
    assert!(!reads(&vault, &token, "platform/common").await);
    ada.press("save", &[]).await.open(EDITOR).await;
    assert_eq!(row(&ada, "REGION"), "|A|from platform/common B|from platform/common B");
    assert_eq!(row(bob.open(DEV).await, "DSN"), "|from platform/common");

    ada.open(&format!("{MANAGE}&show=access")).await.shows("layer of shop/dev");
    let bobs = ada.html.split("<tr").find(|row| row.contains("bob")).unwrap();
    let bobs = bobs.split_once("</tr>").unwrap().0;
    assert!(bobs.contains("read base") && bobs.contains("write dev") && !bobs.contains("prod"), "{bobs}");

    let withdraw = link(&admin, "do=withdraw");
    confirm(&mut admin, &withdraw, &[]).await;
    bob.open(DEV).await.shows("platform/common is missing or no longer shared").lacks("DSN");
    ada.open(&format!("{MANAGE}&show=layers")).await.shows("no longer shared");
    let remove = link(&ada, "name=platform/common");
    confirm(&mut ada, &remove, &[]).await;
    assert_eq!(row(bob.open(DEV).await.lacks("platform"), "REGION"), "|from base");
}

#[tokio::test]
async fn sign_in_leads_to_the_projects_if_one_is_visible() {
    let Team { vault, admin, bob, .. } = start().await;
    let outsider = person(&vault, &admin, "outsider").await;
    for (tab, name, home) in [(&bob, "bob", "/ui/compare"), (&outsider, "outsider", "/ui/secrets/")] {
        for form in [
            format!("token={}", tab.api.token()),
            format!("with=password&username={name}&password=a+long+password"),
        ] {
            for (next, expected) in [("", home), ("/ui/share", "/ui/share")] {
                let request = tab.api.build(&format!("POST /ui/sign-in {form}&next={next}"));
                assert_eq!(request.send().await.unwrap().headers()["location"], expected, "{name}");
            }
        }
    }
}

#[tokio::test]
async fn only_members_learn_whom_to_ask() {
    let Team { vault, bob, .. } = start().await;
    let mut outsider =
        Tab::new(&vault, &token_with_permissions(&vault, "other", &[("read", "other")]).await).await;
    outsider.open("/ui/secrets/?home").await.shows("<title>Secrets");
    for address in [MANAGE, "/ui/secrets/shop/prod", "/ui/secrets/shop/absent", "/ui/edit/shop/base"] {
        for (tab, is_member) in [(&bob, true), (&outsider, false)] {
            let page = tab.api.build(&format!("GET {address}")).send().await.unwrap().text().await.unwrap();
            assert_eq!(page.contains("Ask an owner: ada"), is_member, "{address}: {page}");
        }
    }
    let mut reader =
        Tab::new(&vault, &token_with_permissions(&vault, "dev", &[("read", "shop/dev")]).await).await;
    reader.open(EDITOR).await.shows("You need read on shop/base").shows("ask an owner: ada").lacks("REGION");
}

#[tokio::test]
async fn folder_environment_links_to_its_list() {
    let vault = Vault::start(&[]);
    store(&vault, "dev/app", json!({"A": "a"})).await;
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"PUT /v1/admin/projects/shop {"adopt":true}"#).await;
    tab.open(MANAGE).await.shows("/ui/secrets/shop/dev/");
}

#[tokio::test]
async fn many_projects_are_paged_and_filtered() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for number in 0..=50 {
        tab.api.json(&format!("PUT /v1/admin/projects/app{number:02} {{}}")).await;
    }
    tab.open("/ui/compare").await.shows("path=app49").lacks("path=app50").shows("?after=50");
    tab.open("/ui/compare?after=50").await.shows("path=app50").lacks("path=app49").lacks("Next page");
    tab.open("/ui/compare?q=P5").await.shows("path=app50").shows(">1 project<").lacks("No project");
    store(&vault, "dev", json!({"APP50_URL": "u"})).await;
    tab.open("/ui/compare?q=app50").await.shows("path=app50").shows("<mark>APP50</mark>_URL");
    assert_eq!(tab.html.matches("placeholder=\"Find a").count(), 1);
    tab.open("/ui/compare?q=absent").await.shows("No project or key contains");
}
