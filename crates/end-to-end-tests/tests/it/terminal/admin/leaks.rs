//! A leaked credential can be revoked by its value, and reaches no log or error when it is pasted in the wrong place.

use reqwest::Method;
use serde_json::{Value, json};

use super::projects::{token, user};
use super::{Cli, start, utf_16};
use crate::terminal::run;
use crate::vault::{Vault, expect};

const READ: &str = "secret get shop/prod";

fn shop(vault: &Vault) -> Cli<'_> {
    let admin = Cli::admin(vault);
    admin.ok("project create shop -e prod");
    admin.piped("env set KEY --in shop -e prod", "value", 0, "");
    admin
}

/// Returns a wrapping token, a share's code and an invitation link.
async fn one_time_values(admin: &Cli<'_>) -> [String; 3] {
    let read = admin.vault.admin(Method::GET, "/v1/secret/data/shop/prod").header("x-vault-wrap-ttl", "1h");
    let wrapped = expect(read, 200).await;
    let share = admin.vault.expect(Method::POST, "/v1/shares", json!({"value": "v"}), 201).await;
    let [wrapped, share] =
        [&wrapped["wrap_info"]["token"], &share["code"]].map(|code| code.as_str().unwrap());
    [wrapped, share, admin.ok("user invite carl").trim()].map(str::to_owned)
}

fn expect_unlogged(vault: &Vault, credential: &str) {
    let secret = &credential[credential.len() - 30..];
    let logs = std::fs::read_to_string(vault.audit_path()).unwrap() + &vault.log();
    assert_eq!(logs.lines().find(|line| line.contains(secret)), None);
}

/// Regression test: `token revoke hvt_…` said "no such token", left it working and wrote it to the audit log.
#[tokio::test]
async fn every_kind_of_token_is_revoked_by_its_value() {
    let vault = start();
    let admin = shop(&vault);
    let named = token(&admin, "web --role shop-prod-read");
    let shown = admin.piped("token show", utf_16(&format!("{}\r\n", named.token)), 0, "shop-prod-read");
    assert!(shown.contains("web") && !shown.contains(&named.token), "{shown}");
    admin.piped("token revoke", &named.token, 1, "confirmation required");
    admin.piped("token revoke --yes", format!("{0}\n{0}", named.token), 1, "one at a time");
    admin.expect("token revoke --yes", 1, "no token was given");
    named.piped("token revoke --yes", &named.token, 4, "nothing was revoked");
    admin.expect(&format!("token revoke {} --yes", named.token), 0, "revoked token web");
    named.expect(READ, 4, "");
    let namesake = token(&admin, "web --role shop-prod-read");
    admin.piped("token revoke --yes", &named.token, 3, "already been revoked");
    namesake.ok(READ);
    // As the CLI of an earlier release sends it.
    vault.expect(Method::DELETE, &format!("/v1/tokens/{}", namesake.token), Value::Null, 204).await;
    namesake.expect(READ, 4, "");

    let mut values = Vec::from(one_time_values(&admin).await);
    for option in ["ttl=1h", "type=batch"] {
        values.push(admin.ok(&format!("write auth/token/create policies=default {option} --field token")));
    }
    values.push(
        admin
            .log_in("auth/token/create policies=default id", "an-id-that-an-admin-chose-for-this-token")
            .token,
    );
    for value in &values {
        admin.piped("token revoke - --yes", value, 0, "revoked token");
        admin.piped("token show", value, 3, "not a valid token");
    }

    let chosen =
        admin.log_in("auth/token/create policies=default id", "an-id-that-is-given-as-an-argument-to-revoke");
    admin.ok(&format!("token revoke {} --yes", chosen.token));
    admin.piped("token show", &chosen.token, 3, "not a valid token");
    values.push(chosen.token);

    let olga = user(&admin, "olga");
    admin.ok("project edit shop --add-owner olga");
    let own = token(&olga, "deploy --in shop --read prod");
    let other = token(&admin, "other --role shop-prod-read");
    olga.piped("token revoke --in shop --yes", &other.token, 3, "nothing was revoked");
    other.ok(READ);
    olga.piped("token revoke --in shop --yes", &own.token, 0, "revoked the token in shop");
    own.expect(READ, 4, "");
    for value in values.iter().chain([&named.token, &namesake.token, &own.token, &other.token]) {
        expect_unlogged(&vault, value.trim());
    }
}

#[tokio::test]
async fn a_misplaced_credential_is_masked_and_no_name_hides_a_read() {
    let vault = start();
    let admin = shop(&vault);
    user(&admin, "bob");
    let [code, ..] = one_time_values(&admin).await;
    for credential in [token(&admin, "web --role shop-prod-read").token, code] {
        let reason = format!("leak of {credential}, INC-9");
        for words in [
            &["secret", "get", &credential][..],
            &["user", "show", &credential],
            &["secret", "mv", "shop/absent", &credential],
            &["role", "show", &credential],
            &["project", "grant", "shop", "bob", "--write", "prod", "--for", "1h", "--reason", &reason],
            &["project", "show", "shop"],
        ] {
            let output = run(&vault, words);
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(!printed.contains(&credential), "{words:?}: {printed}");
        }
        for (method, path) in
            [(Method::GET, "secret/data"), (Method::DELETE, "secret/data"), (Method::GET, "x")]
        {
            let path = format!("/v1/{path}/{}", credential.replace('_', "%5F"));
            let body = vault.admin(method, &path).send().await.unwrap().text().await.unwrap();
            assert!(!body.contains(&credential), "{body}");
        }
        admin.expect(&format!("audit search --name {credential}"), 0, "[masked:");
        expect_unlogged(&vault, &credential);
    }
    admin.expect("audit search --rights --person bob", 0, "], INC-9");

    // Earlier releases stored a valid token as a name, so that keeps working.
    let stored = token(&admin, "stored --role shop-prod-read").token;
    let name = format!("shop/prod/{stored}");
    admin.piped(&format!("secret put {name}"), "value", 0, "");
    admin.ok(&format!("role create {stored} --allow read:shop/*"));
    admin.ok(&format!("user edit bob --add-role {stored}"));
    admin.log_in("auth/userpass/login/bob password", "password").ok(&format!("secret get {name}"));
    admin.expect(
        &format!("audit search --person bob --action secret.read --name {name}"),
        0,
        "shop/prod/[masked:",
    );
    admin.expect("user offboard bob --yes", 0, &name);
    admin.ok(&format!("secret mv {name} shop/prod/renamed"));
    expect_unlogged(&vault, &stored);
}

#[test]
fn an_export_warns_of_a_token_that_the_log_has_unmasked() {
    let vault = start();
    let admin = shop(&vault);
    let messages = || {
        let output = run(&vault, &["audit", "export", "--since", "1h"]);
        assert!(output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    let leaked = token(&admin, "web --role shop-prod-read").token;
    admin.expect(&format!("role show {leaked}"), 3, "");
    assert!(!messages().contains("unmasked"));
    // An actor is never masked, so this leaves what an earlier release left for `token revoke hvt_…`.
    token(&admin, &format!("{leaked} --role shop-prod-read")).ok(READ);
    let said = messages();
    assert!(said.contains("records with an unmasked token") && !said.contains(&leaked), "{said}");
}
