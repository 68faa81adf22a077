//! The pages with which admins and owners manage a project.

use reqwest::Method;
use serde_json::{Value, json};

use super::projects::store;
use super::tab::Tab;
use crate::vault::Vault;

const SHOP: &str = "/ui/project?path=shop";
pub(super) const PASSWORD: &str = r#"{"password":"a long password"}"#;

/// Fills in a form, and confirms its preview.
pub(super) async fn confirm<'a>(tab: &'a mut Tab, address: &str, typed: &[(&str, &str)]) -> &'a mut Tab {
    tab.open(address).await;
    if !typed.is_empty() {
        tab.press("preview", typed).await;
    }
    tab.shows("What will change").press("save", &[]).await
}

/// Sets a checkbox of the current page.
pub(super) fn tick<'a>(tab: &'a mut Tab, name: &str, value: &str, is_set: bool) -> &'a mut Tab {
    let clear = format!("type=\"checkbox\" name=\"{name}\" value=\"{value}\"");
    let set = format!("{clear} checked=\"\"");
    let (old, new) = if is_set { (clear, set) } else { (set, clear) };
    tab.html = tab.shows(&old).html.replace(&old, &new);
    tab
}

/// Returns the text in the page's copy box.
pub(super) fn delivered(tab: &Tab) -> String {
    let (_, rest) = tab.html.split_once("translate=\"no\">").unwrap_or_else(|| panic!("{}", tab.html));
    rest.split_once('<').unwrap().0.to_owned()
}

pub(super) async fn log_in(admin: &Tab, name: &str) -> String {
    let login = admin.api.json(&format!("POST /v1/auth/userpass/login/{name} {PASSWORD}")).await;
    login["auth"]["client_token"].as_str().unwrap().to_owned()
}

pub(super) async fn reads(vault: &Vault, token: &str, name: &str) -> bool {
    let request = vault.request(Method::GET, &format!("/v1/secret/data/{name}"));
    request.header("x-vault-token", token).send().await.unwrap().status() == 200
}

async fn variables(vault: &Vault, name: &str, status: u16) -> Value {
    vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, status).await["data"].clone()
}

/// Returns a vault, and the tabs of its admin and of ada, who owns shop but not bank.
async fn start() -> (Vault, Tab, Tab) {
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    admin.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    admin.api.json(&format!("POST /v1/auth/userpass/users/ada {PASSWORD}")).await;
    let owner = Tab::new(&vault, &log_in(&admin, "ada").await).await;
    for name in ["shop", "bank"] {
        confirm(&mut admin, "/ui/new-project", &[("name", name), ("environments", "blue, green")]).await;
    }
    confirm(&mut admin, &format!("{SHOP}&do=add-owner"), &[("name", "ada")]).await.shows("ada");
    (vault, admin, owner)
}

#[tokio::test]
async fn admin_adopts_copies_renames_and_deletes_a_project() {
    let vault = Vault::start(&[]);
    store(&vault, "prod", json!({"KEY": "live"})).await;
    let mut tab = Tab::admin(&vault).await;
    let adopt = "/ui/new-project?path=shop";
    tab.open(adopt).await.shows("shop/prod");
    tab.open("/ui/compare").await.shows(adopt).lacks(SHOP);
    confirm(&mut tab, adopt, &[]).await;
    tab.open("/ui/compare").await.shows(SHOP).lacks(adopt);

    confirm(&mut tab, &format!("{SHOP}&do=copy&environment=prod"), &[("name", "qa")]).await;
    assert_eq!(variables(&vault, "shop/qa", 200).await, json!({"KEY": ""}));
    confirm(&mut tab, &format!("{SHOP}&do=copy"), &[("name", "mall"), ("copied", "values")]).await;
    assert_eq!(variables(&vault, "mall/prod", 200).await, json!({"KEY": "live"}));

    tab.open(&format!("{SHOP}&do=rename")).await;
    tab.press("preview", &[("name", "mall")]).await.expect(400, "name-error").expect(400, "value=\"mall\"");
    tab.press("preview", &[("name", "store")]).await.press("back", &[]).await.shows("value=\"store\"");
    variables(&vault, "store/prod", 404).await;
    tab.press("preview", &[]).await.press("save", &[]).await.shows("/ui/project?path=store");

    tab.open("/ui/project?path=store&do=delete").await.press("preview", &[("secrets", "keep")]).await;
    tab.expect(400, "could then read store/prod, store/qa without a token");
    tab.press("preview", &[("allow_tokenless_reads", "allow")]).await.press("save", &[]).await;
    confirm(&mut tab, "/ui/project?path=mall&do=delete", &[("secrets", "delete")]).await;
    tab.open("/ui/compare").await.lacks("/ui/project?");
    variables(&vault, "store/prod", 200).await;
    variables(&vault, "mall/prod", 404).await;
}

#[tokio::test]
async fn owner_restores_a_deleted_environment() {
    let (vault, admin, mut tab) = start().await;
    admin
        .api
        .json(
            r#"POST /v1/admin/projects/shop/access {"kind":"person","name":"ada","access":{"blue":"read"}}"#,
        )
        .await;
    let ada = log_in(&admin, "ada").await;
    tab.open(SHOP).await.lacks("Deleted environments");
    confirm(&mut tab, &format!("{SHOP}&do=delete&environment=blue"), &[]).await;
    assert!(!reads(&vault, &ada, "shop/blue").await);
    tab.open(SHOP).await.shows("Deleted environments");
    let restore =
        tab.html.split('"').find(|part| part.contains("do=undelete")).unwrap().replace("&#38;", "&");
    confirm(&mut tab, &restore, &[]).await.shows("shop-blue-read").lacks("Deleted environments");
    assert!(reads(&vault, &ada, "shop/blue").await);
}

#[tokio::test]
async fn temporary_access_is_given_reviewed_and_ended() {
    let (vault, admin, mut tab) = start().await;
    let ada = log_in(&admin, "ada").await;
    tick(tab.open(&format!("{SHOP}&do=temporary")).await, "read", "blue", true);
    tab.press("save", &[("name", "ada"), ("reason", "INC-7")]).await.shows("INC-7").shows("until ");
    assert!(reads(&vault, &ada, "shop/blue").await && !reads(&vault, &ada, "shop/green").await);
    let grant = tab.html.split('"').find(|part| part.contains("do=grant")).unwrap().replace("&#38;", "&");
    tab.open(&grant).await.press("end", &[]).await.shows("owning the project shop");
    assert!(!reads(&vault, &ada, "shop/blue").await);
    tab.open(&grant).await.shows("shop/blue v1").shows(", ended").lacks("shop/green");
    tab.open(&format!("{SHOP}&do=seen"))
        .await
        .press("save", &[("name", "nobody")])
        .await
        .expect(400, "No such person");
    tab.press("save", &[("name", "ada")]).await.shows("Values that they have seen");
}

#[tokio::test]
async fn forms_that_take_a_right_offer_to_end_the_rest() {
    let (vault, mut admin, mut tab) = start().await;
    let end = |tab: &Tab| {
        let (_, rest) = tab.html.split_once("name=\"end\" value=\"").unwrap();
        format!("end={}", rest.split_once('"').unwrap().0)
    };
    let ada = log_in(&admin, "ada").await;
    tick(tab.open(&format!("{SHOP}&do=access")).await, "read", "blue", true)
        .press("save", &[("name", "ada")])
        .await;
    tab.open(&format!("{SHOP}&do=token")).await;
    let token = delivered(tab.press("save", &[("name", "deploy"), ("environment", "green")]).await);
    confirm(&mut admin, &format!("{SHOP}&do=remove-owner&kind=person&name=ada"), &[]).await;
    let all = end(admin.shows("a grant of the role shop-blue").shows("the token deploy"));
    admin.shows(">Through</th>").shows(">Action<");
    assert!(reads(&vault, &ada, "shop/blue").await && reads(&vault, &token, "shop/green").await);
    admin.press(&all, &[]).await.shows("No grant, group or login");
    assert!(!reads(&vault, &ada, "shop/blue").await && !reads(&vault, &token, "shop/green").await);

    admin.api.json(r#"POST /v1/auth/userpass/users/ada {"token_roles":["bank-blue"]}"#).await;
    let ada = log_in(&admin, "ada").await;
    admin.api.json(r#"POST /v1/identity/group/name/tellers {"roles":["bank-blue"]}"#).await;
    for is_member in [true, false] {
        tick(admin.open("/ui/group?name=tellers").await, "members", "userpass/ada", is_member)
            .press("save", &[])
            .await;
    }
    admin.shows("the role bank-blue of the login userpass/ada");
    tick(admin.open("/ui/auth-entry?method=userpass&name=ada").await, "roles", "bank-blue", false);
    admin.press("save", &[]).await.shows("stops the renewal").lacks("/ui/kept");
    assert!(!reads(&vault, &ada, "bank/blue").await);
}

#[tokio::test]
async fn owner_manages_environments_access_and_tokens() {
    let (vault, admin, mut tab) = start().await;
    tab.open("/ui/compare").await.shows(SHOP).lacks("bank").lacks("New project");
    for address in ["/ui/project?path=bank", "/ui/project?path=none", "/ui/new-project", "/ui/invite"] {
        assert_eq!(tab.api.build(&format!("GET {address}")).send().await.unwrap().status(), 403, "{address}");
    }
    tab.open(SHOP).await.lacks("Delete project").lacks(">Variables<");
    confirm(&mut tab, &format!("{SHOP}&do=new-environment"), &[("name", "red")]).await;
    confirm(&mut tab, &format!("{SHOP}&do=rename&environment=red"), &[("name", "pink")]).await;
    variables(&vault, "shop/pink", 200).await;
    // The name passes to a new environment while the preview is open.
    tab.open(&format!("{SHOP}&do=delete&environment=pink")).await;
    vault.expect(Method::POST, "/v1/admin/projects/shop/delete", json!({"environment": "pink"}), 200).await;
    vault
        .expect(Method::PUT, "/v1/admin/projects/shop", json!({"environments": [{"name": "pink"}]}), 200)
        .await;
    tab.press("save", &[]).await.expect(400, "plan has changed");
    variables(&vault, "shop/pink", 200).await;
    confirm(&mut tab, &format!("{SHOP}&do=delete&environment=pink"), &[]).await;
    variables(&vault, "shop/pink", 404).await;

    let ada = log_in(&admin, "ada").await;
    tick(tab.open(&format!("{SHOP}&do=access")).await, "write", "blue", true);
    tab.press("save", &[("name", "nobody")]).await.expect(400, "name-error");
    tab.press("save", &[("name", "ada")]).await.shows("write blue").lacks("Add owner");
    let change = tab.html.split('"').find(|part| part.contains("kind=person")).unwrap().replace("&#38;", "&");
    assert!(reads(&vault, &ada, "shop/blue").await && !reads(&vault, &ada, "shop/green").await);
    tab.open("/ui/compare?project=shop").await.shows("to blue").shows(SHOP);
    tick(tab.open(&change).await, "write", "blue", false).press("save", &[]).await;
    assert!(!reads(&vault, &ada, "shop/blue").await);

    tab.open(&format!("{SHOP}&do=token")).await;
    let token = delivered(tab.press("save", &[("name", "deploy"), ("environment", "green")]).await);
    assert!(reads(&vault, &token, "shop/green").await && !reads(&vault, &token, "shop/blue").await);
    variables(&vault, "bank/green", 200).await;
    for view in ["readers", "audit"] {
        tab.open(&format!("{SHOP}&show={view}")).await.shows("deploy").shows("shop/green").lacks("bank");
    }
    tab.open(&format!("{SHOP}&show=machines")).await.lacks(&token).press("revoke=deploy", &[]).await;
    assert!(!reads(&vault, &token, "shop/green").await);
}

#[tokio::test]
async fn admin_decides_who_invites_and_owns() {
    let (_vault, mut admin, mut tab) = start().await;
    let access = format!("{SHOP}&show=access");
    admin.open("/ui/access").await.shows("/ui/invite");
    tick(admin.open("/ui/invite").await, "roles", "shop-blue", true);
    assert!(delivered(admin.press("save", &[("name", "carol")]).await).contains("/ui/invitation#"));

    tab.open(&access).await.shows("carol").lacks("do=invite");
    tick(tab.open(&format!("{SHOP}&do=invite")).await, "read", "green", true);
    tab.press("save", &[("name", "dmitri")]).await.expect(403, "value=\"dmitri\"");
    confirm(&mut admin, &format!("{SHOP}&do=allow-invitations"), &[]).await;
    assert!(delivered(tab.press("save", &[]).await).contains("/ui/invitation#"));
    tab.open(&access).await.shows("dmitri").shows("read green").shows("do=invite");

    admin.open(&access).await;
    let remove =
        admin.html.split('"').find(|part| part.contains("remove-owner")).unwrap().replace("&#38;", "&");
    admin.open(&remove).await.shows("owner userpass/ada");
    confirm(&mut admin, &remove, &[]).await;
    assert_eq!(tab.api.build(&format!("GET {SHOP}")).send().await.unwrap().status(), 403);
}

#[tokio::test]
async fn owner_adds_a_login_to_a_configured_method() {
    let (vault, admin, mut tab) = start().await;
    tab.open(&format!("{SHOP}&do=login&provider=kubernetes")).await;
    let typed =
        [("name", "pods"), ("environment", "green"), ("namespace", "shop"), ("service_account", "web")];
    tab.press("save", &typed).await.expect(400, "ask an admin");

    // Nobody logs in, so the host is never contacted.
    let config = json!({"kubernetes_host": format!("https://{}", vault.address())});
    admin.api.json(r#"POST /v1/sys/auth/kubernetes {"type":"kubernetes"}"#).await;
    admin.api.json(&format!("POST /v1/auth/kubernetes/config {config}")).await;
    assert!(delivered(tab.press("save", &[]).await).contains("pods"));
    tab.open(&format!("{SHOP}&show=machines")).await.shows("read green");
    tab.press("revoke=pods", &[]).await.shows("Logins and tokens").lacks("pods");
}
