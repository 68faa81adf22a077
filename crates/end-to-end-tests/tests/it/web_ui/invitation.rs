//! `user invite`, and the pages to which its link leads.

use std::fs;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::browser::Browser;
use super::mfa::{enter_code, scan_key};
use super::tab::Tab;
use super::{assert_accessible, put};
use crate::authenticator;
use crate::callers::create_role;
use crate::terminal::{command, expect_code, run};
use crate::vault::{Vault, expect};

const PASSWORD: &str = "chosen-by-ada";
const NO_LOCKOUT: (&str, &str) = ("VAULT_AUTH_MAX_FAILURES", "0");

#[track_caller]
fn cli(vault: &Vault, line: &str, status: i32, text: &str) -> String {
    let output = run(vault, &Vec::from_iter(line.split(' ')));
    expect_code(&output, status, text);
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[track_caller]
fn invite(vault: &Vault, arguments: &str) -> String {
    cli(vault, &format!("user invite {arguments}"), 0, "/ui/invitation#")
}

fn code_of(link: &str) -> &str {
    link.split_once('#').unwrap().1
}

/// Submits the form as a browser without scripts would, and returns the status.
async fn submit(vault: &Vault, link: &str, password: Option<&str>) -> u16 {
    let fields = password.map(|text| format!("&password={text}&repeated={text}")).unwrap_or_default();
    let request = vault.request(Method::POST, "/ui/invitation").header("sec-fetch-site", "same-origin");
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    request.body(format!("code={link}{fields}")).send().await.unwrap().status().as_u16()
}

async fn log_in(vault: &Vault, name: &str, password: &str, status: u16) -> Value {
    let request = vault.request(Method::POST, &format!("/v1/auth/userpass/login/{name}"));
    expect(request.json(&json!({"password": password})), status).await
}

#[tokio::test]
async fn link_follows_a_moved_auth_method() {
    let vault = Vault::start(&[NO_LOCKOUT]);
    let link = invite(&vault, "ada");
    cli(&vault, "auth move userpass people --yes", 0, "");
    vault.expect(Method::POST, "/v1/admin/people/invite", json!({"name": "bob"}), 201).await;
    vault.expect(Method::GET, "/v1/auth/people/users/bob", Value::Null, 200).await;
    cli(&vault, "auth create userpass", 0, "");
    assert_eq!(submit(&vault, &link, Some(PASSWORD)).await, 200);
    vault.expect(Method::POST, "/v1/auth/people/login/ada", json!({"password": PASSWORD}), 200).await;
}

#[tokio::test]
async fn colleague_enrolls_and_reads_only_development() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_LOG", "debug")]);
    put(&vault, "shop/dev", "for-development").await;
    put(&vault, "shop/prod", "for-production").await;
    create_role(&vault, "shop-dev", &[("read", "shop/dev")]).await;
    let link = invite(&vault, "Ada --role shop-dev");
    // A link scanner may go as far as pressing the button.
    assert_eq!(submit(&vault, &link, None).await, 200);

    let mut browser = Browser::start(360, 740);
    browser.open(&link);
    browser.wait_for("location.hash === ''");
    browser.click("Continue");
    browser.wait_for(
        "document.querySelector('#username')?.value === 'ada' && document.readyState === 'complete'",
    );
    // Regression test: a link that was opened in the same tab left the old page in place.
    browser.open(&link);
    browser.wait_for("document.querySelector('#code')?.value.length === 64");
    browser.click("Continue");
    browser.wait_for("!!document.querySelector('#username') && document.readyState === 'complete'");
    assert_accessible(&mut browser);
    for (repeated, expected) in [("mistyped", "passwords differ"), (PASSWORD, "Add this key")] {
        browser.fill("#password", PASSWORD);
        browser.fill("#repeated", repeated);
        browser.press("Enter");
        browser.wait_for_text(expected);
    }
    let key = scan_key(&mut browser);
    enter_code(&mut browser, &authenticator::code(&key, 0), "shop");
    browser.open(&format!("http://{}/ui/secrets/shop/dev", vault.address()));
    browser.click("Reveal");
    browser.wait_for_text("for-development");
    browser.open(&format!("http://{}/ui/secrets/shop/prod", vault.address()));
    browser.wait_for_text("Not found");

    fs::write(vault.home().join("password"), PASSWORD).unwrap();
    fs::write(vault.home().join("code"), authenticator::code(&key, 1)).unwrap();
    let ada = |line: &str| {
        command(&vault, &Vec::from_iter(line.split(' '))).env_remove("VAULT_TOKEN").output().unwrap()
    };
    let login = "login --method userpass --username ada --from password";
    expect_code(&ada(login), 1, "MFA code");
    expect_code(&ada(&format!("{login} --code-file code")), 0, "logged in");
    expect_code(&ada("secret get shop/dev"), 0, "for-development");
    expect_code(&ada("secret get shop/prod"), 4, "");

    assert_eq!(submit(&vault, &link, Some("another-password")).await, 404);
    cli(&vault, "user delete ada --yes", 0, "deleted");
    cli(&vault, "user invite ada", 0, "an earlier person");
    let logs = vault.log() + &fs::read_to_string(vault.audit_path()).unwrap();
    assert!(
        logs.contains("with an invitation") && !logs.contains(code_of(&link)) && !logs.contains(PASSWORD)
    );
}

#[tokio::test]
async fn link_ends_with_time_and_with_its_user() {
    let vault = Vault::start(&[NO_LOCKOUT]);
    let brief = invite(&vault, "bob --expires-in 1s");
    let expiry = tokio::time::sleep(Duration::from_secs(2));
    for lines in [
        ["user invite ada"].as_slice(),
        &["user offboard ada --yes", "user enable ada"],
        &["user delete ada --yes"],
        &["user reset-password ada --generate"],
    ] {
        let link = invite(&vault, "ada");
        assert_eq!(submit(&vault, &link, None).await, 200, "{lines:?}");
        for line in lines {
            cli(&vault, line, 0, "");
            assert_eq!(submit(&vault, &link, Some(PASSWORD)).await, 404, "{line}");
        }
    }
    expiry.await;
    assert_eq!(submit(&vault, &brief, Some(PASSWORD)).await, 404);
    let link = invite(&vault, "bob");
    cli(&vault, "user disable bob", 0, "");
    assert_eq!(submit(&vault, &link, Some(PASSWORD)).await, 404);
    cli(&vault, "user invite bob", 1, "is disabled");
}

#[tokio::test]
async fn sets_one_password_of_one_new_user() {
    let vault = Vault::start(&[NO_LOCKOUT]);
    let password = cli(&vault, "user create grace --generate", 0, "");
    cli(&vault, "user invite GRACE", 1, "already exists");
    cli(&vault, "user invite grace", 1, "run `user offboard`");

    // The share's content is no password, and fits no other user.
    let opened = json!({"code": code_of(&invite(&vault, "ada"))});
    let opened = vault.expect(Method::POST, "/v1/shares/open", opened, 200).await;
    let ticket = opened["value"].as_str().unwrap();
    log_in(&vault, "ada", ticket, 400).await;
    let altered = json!({"value": ticket.replace("\nada\n", "\ngrace\n")});
    let share = vault.expect(Method::POST, "/v1/shares", altered, 201).await;
    assert_eq!(submit(&vault, share["code"].as_str().unwrap(), Some(PASSWORD)).await, 404);
    assert_ne!(log_in(&vault, "grace", &password, 200).await["auth"]["client_token"], "");

    let link = invite(&vault, "ada");
    assert_eq!(submit(&vault, &link, Some("short")).await, 400);
    let both =
        tokio::join!(submit(&vault, &link, Some(PASSWORD)), submit(&vault, &link, Some("another-password")));
    assert!(matches!(both, (200, 404) | (404, 200)), "{both:?}");

    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/group?name=invited-users").await.press("delete", &[]).await.expect(400, "MFA enforcement");
    cli(
        &vault,
        "write identity/mfa/login-enforcement/invited-users auth_method_types=ldap identity_group_ids=",
        0,
        "",
    );
    cli(&vault, "user invite bob", 1, "does not cover");
}

#[tokio::test]
async fn restore_revives_no_withdrawn_link() {
    let vault = Vault::start(&[]);
    let withdrawn = invite(&vault, "ada");
    let kept = invite(&vault, "bob");
    for line in ["backup saved", "user delete ada --yes", "restore saved --yes"] {
        cli(&vault, line, 0, "");
    }
    assert_eq!(submit(&vault, &withdrawn, None).await, 404);
    assert_eq!(submit(&vault, &kept, None).await, 200);
    assert_eq!(submit(&vault, &invite(&vault, "ada"), None).await, 200);
}

#[tokio::test]
async fn clean_up_ends_a_link_sent_with_a_named_token() {
    let vault = Vault::start(&[]);
    let with_token = |token: &str, line: &str| {
        let output =
            command(&vault, &Vec::from_iter(line.split(' '))).env("VAULT_TOKEN", token).output().unwrap();
        expect_code(&output, 0, "");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    };
    let password = cli(&vault, "user create grace --role admin --generate", 0, "");
    let login = log_in(&vault, "grace", &password, 200).await;
    with_token(login["auth"]["client_token"].as_str().unwrap(), "token create own --role admin --out own");
    let link = with_token(fs::read_to_string(vault.home().join("own")).unwrap().trim(), "user invite ada");
    cli(&vault, "user offboard grace --yes --keep token:own", 0, "invitation");
    cli(&vault, "user clean-up grace --yes", 0, "");
    assert_eq!(submit(&vault, &link, None).await, 404);
}

#[tokio::test]
async fn replaced_link_is_reported_and_locks_nobody_out() {
    let vault = Vault::start(&[("VAULT_AUTH_MAX_FAILURES", "3")]);
    let replaced = invite(&vault, "ada --role admin");
    for _ in 0..2 {
        cli(&vault, "user invite ada", 0, "who has roles: admin; groups: invited-users");
        for _ in 0..4 {
            assert_eq!(submit(&vault, &replaced, None).await, 404);
        }
    }
}

#[tokio::test]
async fn link_names_the_node_that_answered() {
    let vault = Vault::start(&[]);
    // Bound without listening, so it refuses connections.
    let down = tokio::net::TcpSocket::new_v4().unwrap();
    down.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let live = format!("http://{}", vault.address());
    let link = invite(&vault, &format!("ada --address http://{},{live}", down.local_addr().unwrap()));
    assert!(link.starts_with(&format!("{live}/ui/")), "{link}");
}
