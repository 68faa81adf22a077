//! The pages that report on access agree with the API, the CLI and real requests.

use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::json;

use super::browser::Browser;
use super::project_owners::{PASSWORD, log_in, reads};
use super::projects::store;
use super::tab::Tab;
use super::{assert_accessible, sign_in};
use crate::terminal::command;
use crate::vault::{ADMIN, Vault};

const MEMBERS: &str = "/ui/project?path=shop&show=access";
const PEOPLE: &str = "/ui/access?show=people";
const GRANT: &str = "POST /v1/admin/projects/shop/access";

/// Ada and Eve own shop, whose prod inherits base. Bob reads dev. He and Cy are in pay, which writes prod.
async fn start() -> (Vault, Tab) {
    let vault = Vault::start(&[]);
    for environment in ["base", "dev", "prod"] {
        store(&vault, environment, json!({"KEY": "value"})).await;
    }
    let admin = Tab::admin(&vault).await;
    admin.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    for name in ["ada", "bob", "cy", "eve"] {
        admin.api.json(&format!("POST /v1/auth/userpass/users/{name} {PASSWORD}")).await;
    }
    run(&vault, "group create pay --member bob --member cy");
    for request in [
        r#"PUT /v1/admin/projects/shop {"adopt":true}"#,
        r#"PATCH /v1/admin/projects/shop {"add_people":["ada","eve"]}"#,
        r#"POST /v1/admin/projects/shop/layers {"environments":["prod"],"add":["base"]}"#,
        &format!(r#"{GRANT} {{"kind":"person","name":"bob","access":{{"dev":"read"}}}}"#),
        &format!(r#"{GRANT} {{"kind":"group","name":"pay","access":{{"prod":"write"}}}}"#),
    ] {
        admin.api.json(request).await;
    }
    (vault, admin)
}

fn run(vault: &Vault, line: &str) -> String {
    let output = command(vault, &Vec::from_iter(line.split(' '))).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the markup of the first row whose heading has `name`.
fn row<'a>(tab: &'a Tab, name: &str) -> &'a str {
    let mut rows = tab.html.split("<tr").skip(1).map(|row| row.split_once("</tr>").unwrap().0);
    let found = rows.find(|row| row.split_once("</th>").is_some_and(|(heading, _)| heading.contains(name)));
    found.unwrap_or_else(|| panic!("no row for {name}: {}", tab.html))
}

#[track_caller]
fn assert_row(tab: &Tab, name: &str, parts: &[&str]) {
    let row = row(tab, name);
    assert!(parts.iter().all(|part| row.contains(part)), "{parts:?}: {row}");
}

async fn effective(tab: &Tab, name: &str) -> Vec<String> {
    let listed = tab.api.json("GET /v1/admin/projects/shop/access").await;
    let rows = listed["effective"].as_array().unwrap().iter().filter(|row| row["name"] == name);
    rows.map(|row| format!("{} {} {}", row["environment"], row["level"], row["through"]).replace('"', ""))
        .collect()
}

#[tokio::test]
async fn member_has_the_access_of_their_groups_and_owner_sees_no_other_members() {
    let (vault, mut admin) = start().await;
    let mut ada = Tab::new(&vault, &log_in(&admin, "ada").await).await;
    let bob = log_in(&admin, "bob").await;
    assert!(reads(&vault, &bob, "shop/prod").await && reads(&vault, &bob, "shop/base").await);
    ada.open(MEMBERS).await.shows("the group pay").lacks("userpass/cy");
    assert_row(&ada, "userpass/bob", &["read base", "read dev", "write prod"]);
    assert_row(&ada, "pay", &[">2 members<"]);
    let expected = ["base read [layer of shop/prod]", "dev read []", "prod write [the group pay]"];
    assert_eq!(effective(&ada, "userpass/bob").await, expected);
    assert!(!ada.api.json("GET /v1/admin/projects/shop/access").await.to_string().contains("userpass/cy"));
    // The form changes only his own grants.
    ada.open("/ui/project?path=shop&do=access&kind=person&name=userpass/bob").await;
    assert_eq!(ada.html.matches(" checked").count(), 1, "{}", ada.html);

    admin.open(MEMBERS).await.shows("2 members: userpass/bob, userpass/cy");
    assert!(run(&vault, "project show shop").contains("2 (userpass/bob, userpass/cy)"));
    admin.open(PEOPLE).await.shows("2 members: userpass/bob, userpass/cy");
    assert_row(&admin, "userpass/bob", &["shop: writes prod; reads base and dev<"]);
    assert_row(&admin, "userpass/cy", &["shop: writes prod; reads base<"]);

    // An owner learns neither the name of an admin's role, nor who is in a group that has it.
    run(&vault, "role create auditing --allow read:shop/*");
    run(&vault, "group create audit --role auditing --member bob");
    assert_eq!(effective(&ada, "userpass/bob").await[1], "dev read [an admin's role]");
    assert_eq!(effective(&admin, "userpass/bob").await[1], "dev read [role auditing of the group audit]");
}

#[tokio::test]
async fn owner_sees_no_subgroup_of_a_member() {
    let (vault, admin) = start().await;
    let ada = Tab::new(&vault, &log_in(&admin, "ada").await).await;
    run(&vault, "group create leavers --member bob");
    let id = admin.api.json("GET /v1/identity/group/name/leavers").await["data"]["id"].take();
    admin
        .api
        .json(&format!("POST /v1/identity/group/name/staff {}", json!({"member_group_ids": [id]})))
        .await;
    run(&vault, "project grant shop --group staff --write dev");
    assert_eq!(effective(&ada, "userpass/bob").await[1], "dev write [the group staff]");
    assert_eq!(
        effective(&admin, "userpass/bob").await[1],
        "dev write [the group leavers, which is in staff]"
    );
}

#[tokio::test]
async fn temporary_access_has_an_end_and_denied_access_is_blocked() {
    let (vault, mut admin) = start().await;
    run(&vault, "project grant shop bob --write dev --for 1h --reason INC-7");
    admin.open(MEMBERS).await;
    assert_row(&admin, "userpass/bob", &["write dev", " UTC, then read<"]);
    admin.open(PEOPLE).await.lacks("INC-7");
    assert_row(&admin, "userpass/bob", &["writes dev until ", " UTC, then read;", ">password<"]);
    admin
        .open("/ui/person?name=userpass/bob")
        .await
        .shows("shop-dev until ")
        .shows("writes dev until ")
        .lacks("INC-7");
    let shown = run(&vault, "project show shop");
    assert!(shown.contains("write until 20"), "{shown}");

    let policy = json!({"policy": r#"path "secret/data/shop/prod" { capabilities = ["deny"] }"#});
    admin.api.json(&format!("PUT /v1/sys/policies/acl/no-prod {policy}")).await;
    admin.api.json(r#"POST /v1/auth/userpass/users/cy {"token_policies":["no-prod"]}"#).await;
    assert!(!reads(&vault, &log_in(&admin, "cy").await, "shop/prod").await);
    admin.open(PEOPLE).await;
    assert_row(&admin, "userpass/cy", &["shop: reads base; write access to prod is blocked<"]);
}

#[tokio::test]
async fn owners_and_inactive_people_are_marked() {
    let (vault, mut admin) = start().await;
    run(&vault, "user disable eve");
    run(&vault, "user invite dee --in shop --read dev");
    admin.open(MEMBERS).await;
    assert_row(&admin, "eve", &[">disabled<"]);
    assert_row(&admin, "userpass/dee", &[">invited<", "read dev"]);
    assert!(!row(&admin, "ada").contains("badge"), "{}", admin.html);
    admin.open(PEOPLE).await;
    assert_row(&admin, "userpass/ada", &["shop: owner<"]);
    assert_row(&admin, "userpass/dee", &[">invited<", "no password yet"]);
    admin.open("/ui/compare").await.shows("ada, eve (disabled)");
    let shown = run(&vault, "project show shop");
    assert!(
        shown.contains("ada (person), eve (person, disabled)") && shown.contains("person, invited"),
        "{shown}"
    );
    let people = run(&vault, "access people");
    assert!(people.contains("active, owns shop") && people.contains(" invited "), "{people}");
}

#[tokio::test]
async fn offboarding_lists_the_destinations_that_they_added() {
    let (vault, mut admin) = start().await;
    run(&vault, "user edit eve --add-role admin");
    let eve = Tab::new(&vault, &log_in(&admin, "eve").await).await;
    let receiver = Receiver::start();
    let destination = json!({"url": receiver.url(), "format": "webhook"});
    eve.api.json(&format!("PUT /v1/admin/notifications/hers {destination}")).await;
    admin.api.json(&format!("PUT /v1/admin/notifications/ours {destination}")).await;
    admin.open("/ui/person?name=userpass/eve").await.press("offboard", &[]).await;
    admin.shows("/admin/notifications/hers").lacks("notifications/ours");
    let strict = || command(&vault, &["user", "offboard", "eve", "--yes", "--strict"]).output().unwrap();
    assert_eq!(strict().status.code(), Some(1));
    run(&vault, "user confirm eve /admin/notifications/hers project:/secret/shop --yes");
    assert_eq!(strict().status.code(), Some(0), "{:?}", strict());
}

#[tokio::test]
async fn messages_are_whole_and_show_commands_as_code() {
    let (vault, mut admin) = start().await;
    admin.open("/ui/invite").await.press("save", &[("name", "bob")]).await;
    admin.expect(400, "select Reset password on their page to get a new link for them.");
    admin.open("/ui/move/shop/dev").await.press("", &[("to", "shop/aside")]).await;
    admin.expect(400, r#"<code translate="no">env delete</code>"#).lacks("`");

    run(&vault, "project grant shop bob --write dev --for 1h --reason `<b>x</b>`");
    let mut browser = Browser::start(390, 800);
    sign_in(&mut browser, &vault, ADMIN);
    browser.delay_network();
    for page in [PEOPLE, MEMBERS] {
        browser.open(&format!("http://{}{page}", vault.address()));
        browser.wait_for_text("UTC, then read");
        assert_accessible(&mut browser);
    }
    browser.wait_for_text("`<b>x</b>`");
    browser.click("Review or end");
    browser.fill("[name=reason]", "done");
    browser.double_click("End access");
    browser.wait_for_text("userpass/bob has read access to dev with no end");
}
