//! Configuring LDAP in the web UI, and signing in with it.

use super::browser::Browser;
use super::tab::Tab;
use crate::ldap::slapd::{GROUPS, PEOPLE, SERVICE, SERVICE_PASSWORD, Slapd};
use crate::vault::Vault;

#[tokio::test]
async fn configures_a_directory_and_signs_in_beside_userpass() {
    let (slapd, vault) = (Slapd::start().await, Vault::start(&[]));
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/auth-method").await.press("save", &[("type", "ldap")]).await;
    let server =
        [("url", slapd.url.as_str()), ("certificate", &slapd.certificate), ("bindpass", SERVICE_PASSWORD)];
    let names = [("binddn", SERVICE), ("userdn", PEOPLE), ("groupdn", GROUPS)];
    tab.press("configure", &[server, names].concat()).await.shows(PEOPLE).lacks(SERVICE_PASSWORD);
    tab.press("configure", &[("nested_groups", "true")]).await.shows("New user mapping");
    let entry = "/ui/auth-entry?method=ldap";
    tab.open(&format!("{entry}&kind=group")).await.press("save", &[("name", "Staff")]).await.shows("staff");
    tab.open(entry).await.press("save", &[("name", "Bob"), ("groups", "unix")]).await.shows("users/bob");
    tab.open(&format!("{entry}&name=users/bob"))
        .await
        .shows("unix")
        .press("save", &[("groups", "staff")])
        .await;
    assert_eq!(tab.api.json("GET /v1/auth/ldap/users/bob").await["data"]["groups"], "staff");
    tab.open(&format!("{entry}&name=config")).await.press("save", &[("ttl", "900")]).await;
    let config = tab.api.json("GET /v1/auth/ldap/config").await["data"].take();
    assert!(
        config["token_ttl"] == 900 && config["starttls"] == true && config["nested_groups"] == true,
        "{config}"
    );
    tab.open("/ui/auth-method").await.press("save", &[("type", "userpass")]).await;

    let mut browser = Browser::start(1280, 800);
    let sign_in = |browser: &mut Browser, password| {
        browser.open(&format!("http://{}/ui/sign-in", vault.address()));
        // The page opens on the directory, although userpass is enabled too.
        browser.fill("#username", "Ada");
        browser.fill("#password", password);
        browser.press("Enter");
    };
    sign_in(&mut browser, "wrong");
    browser.wait_for_text("Incorrect username or password");
    browser.fill("#password", "password-of-ada");
    browser.press("Enter");
    browser.wait_for("location.pathname === '/ui/secrets/'");
    tab.open("/ui/person?name=ldap/ada").await.shows("directory password");
    slapd.rebuild(&["ada", "bob"]);
    tab.press("relink", &[]).await.shows("ldap/ada");
    tab.api.expect(r#"POST /v1/auth/ldap/login/ada {"password":"password-of-ada"}"#, 200).await;
    tab.open("/ui/mfa").await.shows("ldap/staff");
    drop(slapd);
    sign_in(&mut browser, "password-of-ada");
    browser.wait_for_text("LDAP directory is unavailable: cannot connect");
}

/// Regression test: a group that was meant for a newcomer went to the earlier holder of their name.
#[tokio::test]
async fn a_reused_name_joins_no_group() {
    let slapd = Slapd::start().await;
    let vault = Vault::start(&[]);
    let tab = Tab::admin(&vault).await;
    tab.api.expect(r#"POST /v1/sys/auth/ldap {"type":"ldap"}"#, 204).await;
    tab.api.expect(&format!("POST /v1/auth/ldap/config {}", slapd.config()), 204).await;
    tab.api.expect(r#"POST /v1/auth/ldap/login/bob {"password":"password-of-bob"}"#, 200).await;
    tab.api.expect("POST /ui/group save=&name=before&members=ldap/bob", 303).await;
    slapd.rename("bob", "robert");
    slapd.add_user("bob", "password-of-bob");
    tab.api.expect("POST /ui/group save=&name=after&members=ldap/bob", 400).await;
}
