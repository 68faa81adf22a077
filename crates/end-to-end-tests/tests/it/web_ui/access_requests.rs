//! Ordinary users ask for access, decide on it and end it.

use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::Method;
use serde_json::json;

use super::assert_accessible;
use super::browser::Browser;
use super::issuer::Issuer;
use super::mfa::{enter_code, scan_key};
use super::project_owners::{PASSWORD, confirm, log_in, reads, tick};
use super::tab::Tab;
use crate::authenticator::code;
use crate::vault::Vault;

const SHOP: &str = "/ui/project?path=shop";
const RULE: &str = "/ui/project?path=shop&do=requests&environment=prod";
const FORM: &str = "/ui/request-access?path=shop/prod";
const MARKUP: &str = "Read is enough <b>see runbook</b> & ask @here";

/// Ada and Cy own `shop`, whose `prod` inherits `base`. Bob writes its `dev`, and Eve is no member.
struct Shop {
    vault: Vault,
    admin: Tab,
    /// With `localhost`, the browser treats 127.0.0.1 as another site.
    base: String,
}

impl Shop {
    async fn start() -> Shop {
        let vault = Vault::start(&[]);
        let mut admin = Tab::admin(&vault).await;
        admin.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
        for name in ["ada", "bob", "cy", "eve"] {
            admin.api.json(&format!("POST /v1/auth/userpass/users/{name} {PASSWORD}")).await;
            log_in(&admin, name).await;
        }
        for name in ["shop", "bank"] {
            confirm(&mut admin, "/ui/new-project", &[("name", name), ("environments", "base, dev, prod")])
                .await;
        }
        admin.api.json(r#"PATCH /v1/admin/projects/shop {"add_people":["ada","cy"]}"#).await;
        tick(admin.open(&format!("{SHOP}&do=add-layer")).await, "environment", "prod", true);
        admin.press("preview", &[("name", "base")]).await.press("save", &[]).await;
        tick(admin.open(&format!("{SHOP}&do=access")).await, "write", "dev", true);
        admin.press("save", &[("name", "bob")]).await.shows("write dev");
        let base = format!("http://{}", vault.address().replace("127.0.0.1", "localhost"));
        Shop { vault, admin, base }
    }

    async fn tab(&self, name: &str) -> Tab {
        Tab::new(&self.vault, &log_in(&self.admin, name).await).await
    }

    async fn add_group(&mut self, name: &str, member: &str) {
        self.admin.api.json(&format!("POST /v1/identity/group/name/{name} {{}}")).await;
        let page = self.admin.open(&format!("/ui/group?name={name}")).await;
        tick(page, "members", &format!("userpass/{member}"), true).press("save", &[]).await;
    }

    /// Clicks a link to `path` on another site, as in a chat message. The browser then sends no session cookie.
    fn follow_link(&self, browser: &mut Browser, path: &str) {
        browser.open(&format!("http://{}/ui/once", self.vault.address()));
        browser.wait_for("location.hostname === '127.0.0.1' && document.readyState === 'complete'");
        browser.eval(&format!("document.body.innerHTML = '<a href=\"{}{path}\">Review</a>'", self.base));
        browser.click("Review");
    }
}

/// Returns the path of the new request's page.
async fn ask(tab: &mut Tab, typed: &[(&str, &str)]) -> String {
    tab.open(FORM).await.press("save", typed).await;
    request_path(tab.shows("Requested by"))
}

/// A request with warnings is shown at the address of the form, so this goes by where its buttons post.
fn request_path(tab: &Tab) -> String {
    let (_, rest) = tab.html.split_once("action=\"/ui/requests/").unwrap_or_else(|| panic!("{}", tab.html));
    format!("/ui/requests/{}", rest.split_once('"').unwrap().0)
}

async fn past_warnings(tab: &mut Tab) -> &mut Tab {
    if let Some((before, _)) = tab.html.split_once("\">Continue</a>") {
        let next = before.rsplit('"').next().unwrap().replace("&#38;", "&");
        tab.open(&next).await;
    }
    tab
}

fn enter_password(browser: &mut Browser, name: &str) {
    browser.click("Username");
    browser.fill("#username", name);
    browser.fill("#password", "a long password");
    browser.press("Enter");
}

fn select(browser: &mut Browser, id: &str, value: &str) {
    browser.wait_for(&format!(
        "(it => !!it && (it.value = '{value}', !!it.value))(document.getElementById('{id}'))"
    ));
}

fn submit_request(browser: &mut Browser, level: &str) -> String {
    select(browser, "level", level);
    select(browser, "lifetime", "7200");
    browser.fill("#reason", "INC-7");
    browser.press("Enter");
    browser.wait_for_text("Requested by");
    browser.eval("location.pathname").as_str().unwrap().to_owned()
}

#[tokio::test]
async fn member_asks_and_owner_decides_on_a_phone() {
    let shop = Shop::start().await;
    let token = log_in(&shop.admin, "bob").await;
    let mut ada = Browser::start(360, 740);
    ada.disable_scripts();
    ada.open(&format!("{}{SHOP}&show=requests", shop.base));
    enter_password(&mut ada, "ada");
    ada.wait_for_text("requests are off");
    ada.open(&format!("{}{RULE}", shop.base));
    select(&mut ada, "requests", "on");
    ada.click("Preview");
    ada.click("Save");
    ada.wait_for_text("Request settings saved");

    let mut bob = Browser::start(1280, 800);
    bob.open(&format!("{}/ui/secrets/shop/prod", shop.base));
    enter_password(&mut bob, "bob");
    bob.wait_for_text("Permission denied");
    bob.click("Request access");
    bob.wait_for_text("Needs 1 approval");
    assert_accessible(&mut bob);
    let denied = submit_request(&mut bob, "write");

    shop.follow_link(&mut ada, &denied);
    for text in ["userpass/bob", "write shop/prod", "INC-7", "shop/base (read-only)", "2 hours"] {
        ada.wait_for_text(text);
    }
    assert_eq!(ada.eval(super::FITS_VIEWPORT), true);
    assert!(!reads(&shop.vault, &token, "shop/prod").await);
    ada.fill("#reason", MARKUP);
    ada.press("Enter");
    ada.wait_for_text("Request denied");

    bob.click("Requests");
    bob.wait_for_text(MARKUP);
    assert_accessible(&mut bob);
    bob.click("Request access");
    let granted = submit_request(&mut bob, "read");

    ada.call("Network.clearBrowserCookies", json!({}));
    shop.follow_link(&mut ada, &granted);
    enter_password(&mut ada, "ada");
    select(&mut ada, "lifetime", "3600");
    ada.click("Approve");
    ada.wait_for_text("Request approved");
    assert!(reads(&shop.vault, &token, "shop/prod").await);

    shop.follow_link(&mut bob, &granted);
    bob.wait_for_text("1 hour, shortened from 2 hours");
    assert_accessible(&mut bob);
    bob.fill("#reason", "all done");
    bob.click("Hand back access");
    bob.wait_for_text("all done");
    assert!(!reads(&shop.vault, &token, "shop/prod").await);
}

#[tokio::test]
async fn link_survives_single_sign_on_and_second_factor() {
    let mut shop = Shop::start().await;
    let redirects = [format!("{}/ui/signed-in", shop.base)];
    let issuer = Issuer::start(&redirects);
    issuer.enable(&shop.vault, &redirects).await;
    let owners = json!({"add_people": ["oidc/ada"]});
    let mut browser = Browser::start(1280, 800);
    browser.open(&format!("{}/ui/single-sign-on", shop.base));
    browser.wait_for_text("Sign out");
    shop.vault.expect(Method::PATCH, "/v1/admin/projects/shop", owners, 200).await;
    confirm(&mut shop.admin, RULE, &[("requests", "on")]).await;
    let request = ask(&mut shop.tab("bob").await, &[("reason", "INC-7")]).await;

    for has_second_factor in [false, true] {
        if has_second_factor {
            shop.admin.api.expect("POST /ui/mfa require=&name=people&mounts=userpass&mounts=oidc", 303).await;
        }
        for is_single_sign_on in [false, true] {
            browser.call("Network.clearBrowserCookies", json!({}));
            shop.follow_link(&mut browser, &request);
            match is_single_sign_on {
                true => browser.click("Continue with single sign-on"),
                false => enter_password(&mut browser, "cy"),
            }
            if has_second_factor {
                let key = scan_key(&mut browser);
                enter_code(&mut browser, &code(&key, 0), "Sign out");
            }
            browser.wait_for_text("Grant for");
            assert_eq!(browser.eval("location.pathname"), request.as_str());
        }
    }
    assert_accessible(&mut browser);
}

#[tokio::test]
async fn button_appears_only_where_a_request_is_possible() {
    let mut shop = Shop::start().await;
    let mut bob = shop.tab("bob").await;
    let mut eve = shop.tab("eve").await;
    bob.open("/ui/compare?project=shop").await.lacks("/ui/request");
    confirm(&mut shop.admin, RULE, &[("requests", "on")]).await;
    confirm(&mut shop.admin, &RULE.replace("shop", "bank"), &[("requests", "on")]).await;
    for page in ["/ui/compare", "/ui/compare?project=shop", "/ui/secrets/shop/", "/ui/requests"] {
        bob.open(page).await.shows("/ui/request-access").lacks("bank");
    }
    bob.open("/ui/secrets/shop/dev").await.lacks("/ui/request-access");
    for path in ["bank/prod", "none/prod"] {
        bob.open(&format!("/ui/request-access?path={path}")).await.shows("You cannot request").lacks("bank");
    }
    let request = ask(&mut bob, &[("reason", "INC-7")]).await;
    eve.open("/ui/secrets/").await.lacks("/ui/request");
    eve.open("/ui/requests").await.lacks("shop");
    eve.api.expect(&format!("GET {request}"), 404).await;
    eve.api.expect(&format!("POST {request} approve="), 404).await;
    eve.api.expect(&format!("POST {FORM} level=read&reason=INC-7"), 400).await;

    shop.add_group("support", "eve").await;
    for project in ["shop", "bank"] {
        confirm(&mut shop.admin, &RULE.replace("shop", project), &[("requesters", "support")]).await;
    }
    eve.open("/ui/secrets/").await.shows("/ui/request-access");
    eve.open("/ui/request-access").await.shows(FORM).shows("bank/prod").lacks("shop/dev");
}

#[tokio::test]
async fn two_owners_approve_and_one_ends_the_grant() {
    let shop = Shop::start().await;
    let mut ada = shop.tab("ada").await;
    let mut bob = shop.tab("bob").await;
    let mut cy = shop.tab("cy").await;
    // Cy's form is stale, and must not undo Ada's change.
    cy.open(RULE).await;
    confirm(&mut ada, RULE, &[("requests", "on")]).await;
    cy.press("preview", &[("approvals", "2")]).await.press("save", &[]).await;
    cy.open(&format!("{SHOP}&show=requests")).await.shows("2 from owners");

    bob.open(FORM).await.press("save", &[("level", "write")]).await.expect(400, "reason-error");
    bob.expect(400, "value=\"write\" selected");
    let withdrawn = ask(&mut bob, &[("reason", "INC-6")]).await;
    ada.open(&withdrawn).await.shows("count calm");
    bob.lacks("name=\"approve\"").press("withdraw", &[]).await.shows("withdrawn");
    ada.press("approve", &[]).await.expect(400, "withdrawn").lacks("name=\"approve\"").lacks("count calm");

    let request = ask(&mut bob, &[("reason", "INC-7")]).await;
    ada.open("/ui/requests").await.shows("Waiting for you").shows(&request);
    ada.open(&request).await.press("deny", &[]).await.expect(400, "reason-error");
    ada.press("approve", &[("lifetime", "900")]).await;
    past_warnings(&mut ada).await.shows("1 of 2 approvals").lacks("name=\"approve\"");
    cy.open(&request).await.press("approve", &[]).await;
    past_warnings(&mut cy).await.shows("granted until").shows("15 minutes, shortened from 1 hour");

    let grant = cy.html.split('"').find(|part| part.contains("do=grant")).unwrap().replace("&#38;", "&");
    cy.open(&grant).await.press("end", &[("reason", "wrong person")]).await;
    bob.open(&request).await.shows("now ended").shows("wrong person").lacks("hand_back");
}

#[tokio::test]
async fn page_that_showed_other_layers_approves_nothing() {
    let mut shop = Shop::start().await;
    let token = log_in(&shop.admin, "bob").await;
    confirm(&mut shop.admin, RULE, &[("requests", "on")]).await;
    let request = ask(&mut shop.tab("bob").await, &[("reason", "INC-7")]).await;
    let mut cy = shop.tab("cy").await;
    cy.open(&request).await.lacks("shop/dev");
    tick(shop.admin.open(&format!("{SHOP}&do=add-layer")).await, "environment", "prod", true);
    shop.admin.press("preview", &[("name", "dev")]).await.press("save", &[]).await;

    cy.press("approve", &[]).await.expect(400, "a layer that the request does not cover");
    cy.lacks("name=\"approve\"");
    assert!(!reads(&shop.vault, &token, "shop/prod").await);
}

#[tokio::test]
async fn running_grant_stays_in_the_menu_and_its_end_is_explained() {
    let mut shop = Shop::start().await;
    shop.admin.api.json(r#"PATCH /v1/secrets/shop/prod {"KEY":"value"}"#).await;
    confirm(&mut shop.admin, RULE, &[("requests", "on")]).await;
    let mut bob = shop.tab("bob").await;
    let request = ask(&mut bob, &[("reason", "INC-7")]).await;
    shop.tab("ada").await.open(&request).await.press("approve", &[]).await.shows("End access");
    let mut project = shop.tab("bob").await;
    project.open("/ui/compare?project=shop&left=shop/prod").await;
    confirm(&mut shop.admin, RULE, &[("requests", "off")]).await;

    bob.open("/ui/secrets/").await.shows("href=\"/ui/requests\"");
    bob.open(&request).await.press("hand_back", &[("reason", "all done")]).await;
    bob.open("/ui/requests").await.shows("userpass/ada").lacks("all done");
    bob.open("/ui/secrets/").await.lacks("/ui/requests");
    project.press("open=0::KEY", &[]).await.shows("you have no access to it").lacks("Folder or secret");
}

#[tokio::test]
async fn approver_ends_the_grant() {
    let mut shop = Shop::start().await;
    shop.add_group("leads", "eve").await;
    let token = log_in(&shop.admin, "bob").await;
    confirm(&mut shop.admin, RULE, &[("requests", "on"), ("approvers", "leads")]).await;
    let request = ask(&mut shop.tab("bob").await, &[("reason", "INC-7")]).await;
    let mut eve = shop.tab("eve").await;
    eve.open(&request).await.press("approve", &[]).await.shows("href=\"/ui/requests\"");
    assert!(reads(&shop.vault, &token, "shop/prod").await);
    eve.press("deny", &[("reason", "wrong person")]).await.shows("now ended").lacks("End access");
    assert!(!reads(&shop.vault, &token, "shop/prod").await);
}

#[tokio::test]
async fn project_in_another_mount_takes_requests() {
    let mut shop = Shop::start().await;
    shop.admin.api.json(r#"POST /v1/sys/mounts/teams {"type":"kv","options":{"version":"2"}}"#).await;
    shop.admin.api.json(r#"PUT /v1/admin/projects/%2Fteams%2Fshop {"environments":[{"name":"prod"}]}"#).await;
    shop.admin.api.json(r#"PATCH /v1/admin/projects/%2Fteams%2Fshop {"add_people":["ada"]}"#).await;
    shop.add_group("support", "eve").await;
    let mut ada = shop.tab("ada").await;
    let mut eve = shop.tab("eve").await;
    let rule = RULE.replace("shop", "/teams/shop");
    confirm(&mut ada, &rule, &[("requests", "on"), ("requesters", "support")]).await;
    eve.open(FORM).await.shows("You cannot request");
    eve.open("/ui/request-access").await.press("save", &[("reason", "INC-7")]).await;
    let request = request_path(eve.shows("read /teams/shop/prod"));
    ada.open(&request).await.press("approve", &[]).await.shows("granted until");
    eve.open(&request).await.press("hand_back", &[]).await.shows("now ended").shows("Request again");
}

#[tokio::test]
async fn emergency_is_listed_until_it_is_acknowledged() {
    let mut shop = Shop::start().await;
    shop.add_group("oncall", "bob").await;
    let chat = Receiver::start();
    shop.admin.api.json(&format!("PUT /v1/admin/notifications/chat {}", json!({"url": chat.url()}))).await;
    let mut ada = shop.tab("ada").await;
    let mut bob = shop.tab("bob").await;
    confirm(&mut ada, RULE, &[("requests", "on"), ("on_call", "oncall")]).await;
    bob.open(FORM).await.shows("Get emergency access");
    let first = ask(&mut bob, &[("reason", "INC-7")]).await;
    bob.shows("granted until").lacks("name=\"acknowledge\"").press("hand_back", &[]).await;
    ada.open("/ui/requests").await.shows("Waiting for you").shows("emergency").shows("count calm");
    ada.open(&first).await.press("acknowledge", &[]).await.shows("Acknowledged by");
    ada.open("/ui/requests").await.lacks("Waiting for you").lacks("count calm");

    let second = ask(&mut bob, &[("reason", "INC-8")]).await;
    bob.api.expect(&format!("POST {first} hand_back="), 400).await;
    bob.open(&second).await.shows("granted until");
}

/// Regression test: the group's page said "Projects: none", and nobody could decide requests after its deletion.
#[tokio::test]
async fn group_of_approvers_says_so_and_cannot_be_deleted() {
    const GROUP: &str = "/ui/group?name=leads";
    let mut shop = Shop::start().await;
    shop.add_group("leads", "eve").await;
    confirm(&mut shop.admin, RULE, &[("requests", "on"), ("approvers", "leads")]).await;
    let mut bob = shop.tab("bob").await;
    let first = ask(&mut bob, &[("reason", "INC-7")]).await;
    // Regression test: replacing a request led to an empty page called "Done".
    let second = ask(&mut bob, &[("reason", "INC-8")]).await;
    bob.shows("replaces your pending request").shows("INC-8");
    assert_ne!(first, second);

    shop.admin.open(GROUP).await.shows("approves requests for prod");
    shop.admin.press("delete", &[]).await.expect(409, "approves the access requests for shop/prod");
    shop.tab("eve").await.open(&second).await.press("approve", &[]).await;
    bob.open(&second).await.shows("granted until");
}
