//! The groups that a directory or an issuer reports for one login, at a person's other logins.
//!
//! Regression tests: a linked login kept such groups for ever, even after the account was deleted.

use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::prerequisite::require;
use serde_json::{Value, json};

use super::slapd::{GROUPS, Slapd};
use super::{Mount, NONE, mentions, start};
use crate::engines::{send, token_with, wait_until};
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::{expect_code, run};
use crate::vault::ADMIN;
use crate::web_ui::tab::Tab;

const METHODS: &str = "GET sys/auth";

impl Mount {
    #[track_caller]
    fn cli(&self, line: &str, code: i32, words: &str) {
        expect_code(&run(&self.vault, &Vec::from_iter(line.split(' '))), code, words);
    }

    /// Adds `userpass/bob`, who may list auth methods, and the policies `mounts` and `no-methods`.
    async fn add_password(&self) {
        token_with(&self.vault, "mounts", &[("sys/mounts", "read")]).await;
        token_with(&self.vault, "methods", &[("sys/auth", "read")]).await;
        token_with(&self.vault, "no-methods", &[("sys/auth", "deny")]).await;
        self.admin("POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
        let user = json!({"password": "a-long-password", "token_policies": "methods", "token_ttl": "720h"});
        self.admin("POST auth/userpass/users/bob", user, 204).await;
    }

    async fn with_password(&self) -> Value {
        let password = json!({"password": "a-long-password"});
        send(&self.vault, "", "POST auth/userpass/login/bob", password, 200).await["auth"].take()
    }

    async fn lists_mounts(&self, login: &Value) -> bool {
        let request = self.vault.request(reqwest::Method::GET, "/v1/sys/mounts");
        let request = request.header("x-vault-token", login["client_token"].as_str().unwrap());
        request.send().await.unwrap().status().is_success()
    }

    fn reboot(&mut self, offset: &str) {
        let variables = faketime::environment(offset);
        require("faketime", variables.is_some());
        self.vault.kill();
        for (name, value) in variables.unwrap() {
            self.vault.set(name, &value);
        }
        self.vault.resume();
    }
}

/// Bob is in the directory's group `audit`, which may list mounts, and his logins are linked.
async fn linked() -> (Slapd, Mount) {
    let (slapd, mount) = start().await;
    mount.add_password().await;
    mount.cli("group create audit --sso ldap --policy mounts", 0, "created");
    slapd.add_group("audit", "bob");
    mount.log_in("bob").await;
    mount.cli("user link ldap/bob userpass/bob", 0, "for 7 days after its last answer; confirmed until");
    (slapd, mount)
}

#[tokio::test]
async fn a_linked_login_and_its_renewal_ask_the_directory() {
    let (slapd, mount) = linked().await;
    let audit = format!("cn=audit,{GROUPS}");
    let first = mount.with_password().await;
    slapd.modify("bob", "replace: userPassword\nuserPassword: another");
    mount.renew(&first, 200).await;
    assert!(mount.lists_mounts(&first).await, "a new password takes no group");

    slapd.change(&audit, "delete", "");
    mount.renew(&first, 200).await;
    assert!(!mount.lists_mounts(&first).await);
    slapd.add_group("audit", "bob");
    mount.renew(&first, 200).await;
    assert!(!mount.lists_mounts(&first).await, "a renewal joins no group");
    assert!(mount.lists_mounts(&mount.with_password().await).await);

    slapd.modify("bob", "add: pwdAccountLockedTime\npwdAccountLockedTime: 000001010000Z");
    assert!(!mount.lists_mounts(&mount.with_password().await).await);
    slapd.modify("bob", "delete: pwdAccountLockedTime");
    assert!(mount.lists_mounts(&mount.with_password().await).await);

    slapd.delete_user("bob");
    assert!(!mount.lists_mounts(&mount.with_password().await).await);
    slapd.add_user("bob", "password-of-a-namesake");
    assert_eq!(mount.groups("bob").await, json!(["audit"]));
    let last = mount.with_password().await;
    assert!(!mount.lists_mounts(&last).await);
    mount.with_login(&last, METHODS, 200).await;
}

#[tokio::test]
async fn a_check_asks_the_directory_of_a_linked_login() {
    let (slapd, mount) = linked().await;
    let check = "access check userpass/bob read /sys/policy";
    token_with(&mount.vault, "policies", &[("sys/policy", "read")]).await;
    mount.admin("POST auth/ldap/groups/payroll", json!({"policies": "policies"}), 204).await;
    mount.cli(check, 4, "");
    slapd.add_group("payroll", "bob");
    mount.cli(check, 0, "their linked login ldap/bob");
    slapd.change(&format!("cn=payroll,{GROUPS}"), "delete", "");
    mount.cli(check, 4, "");
    slapd.add_group("payroll", "bob");
    mount.with_login(&mount.log_in("bob").await, "GET sys/policy", 200).await;
    mount.with_login(&mount.with_password().await, "GET sys/policy", 403).await;
}

#[tokio::test]
async fn a_linked_login_escapes_neither_a_restriction_nor_a_second_factor() {
    let (slapd, mount) = linked().await;
    mount.external_group("temps", "no-methods").await;
    let first = mount.with_password().await;
    slapd.add_group("temps", "bob");
    mentions(&mount.renew(&first, 400).await, "groups have changed");
    mount.with_login(&mount.with_password().await, METHODS, 403).await;

    token_with(&mount.vault, "policies", &[("sys/policy", "read")]).await;
    let group = mount.external_group("payroll", "policies").await;
    mount.require_mfa(json!({"identity_group_ids": [group]})).await;
    slapd.add_group("payroll", "bob");
    let pending = mount.with_password().await;
    let login = mount.validate(&pending, &mount.self_enroll(&pending, 200).await, 200).await["auth"].take();
    mount.with_login(&login, "GET sys/policy", 200).await;
    mount.renew(&login, 200).await;

    slapd.delete_user("bob");
    mount.renew(&login, 200).await;
    assert!(!mount.lists_mounts(&login).await);
    mount.with_login(&login, METHODS, 403).await;
    assert!(mount.with_password().await["mfa_requirement"].is_object());
}

#[tokio::test]
async fn a_linked_session_ends_with_a_group_and_a_new_one_works() {
    let (slapd, mount) = linked().await;
    let sign_in = async || mount.sign_in_at("userpass", "bob", "a-long-password").await;
    let session = sign_in().await;
    slapd.delete_user("bob");
    assert!(!mount.is_signed_in(&session).await);
    assert!(mount.is_signed_in(&sign_in().await).await);
}

#[tokio::test]
async fn a_membership_ends_by_an_admin_or_with_its_method_or_alias() {
    let (slapd, mount) = linked().await;
    mount.cli("group create staff --member bob --policy methods", 0, "created");
    mount.cli("auth move ldap corp --yes", 0, "corp");
    let login = mount.with_password().await;
    mount.cli("group show audit", 0, "counts for their other logins until");
    mount.cli("group edit audit --add-member bob", 1, "is external");
    mount.cli("group edit audit --remove-member corp/bob", 0, "or with a linked login, restores");
    assert!(!mount.lists_mounts(&login).await);
    mount.cli("group edit audit --remove-member bob", 1, "has no member");
    assert!(mount.lists_mounts(&mount.with_password().await).await);

    let mut tab = Tab::admin(&mount.vault).await;
    tab.open("/ui/group?name=audit").await.shows("ends in 7 days");
    tab.press("save", &[("members", "")]).await.shows("restores the membership");
    assert!(!mount.lists_mounts(&login).await);
    assert!(mount.lists_mounts(&mount.with_password().await).await);

    mount.admin("DELETE sys/auth/corp", NONE, 204).await;
    assert!(!mount.lists_mounts(&login).await);

    mount.admin("POST sys/auth/ldap", json!({"type": "ldap"}), 204).await;
    mount.configure(slapd.config()).await;
    mount.cli("group edit audit --sso ldap --sso-group audit", 0, "updated");
    mount.log_in("bob").await;
    mount.cli("user link userpass/bob ldap/bob", 0, "one person");
    assert!(mount.lists_mounts(&login).await);
    let path = format!("GET identity/entity/id/{}", login["entity_id"].as_str().unwrap());
    let entity = mount.admin(&path, NONE, 200).await["data"].take();
    let mut aliases = entity["aliases"].as_array().unwrap().iter();
    let alias = aliases.find(|alias| alias["mount_path"] == "auth/ldap/").unwrap()["id"].as_str().unwrap();
    mount.admin(&format!("DELETE identity/entity-alias/id/{alias}"), NONE, 204).await;
    assert!(!mount.lists_mounts(&login).await);
    mount.cli("group show staff", 0, "bob (userpass)");
}

#[tokio::test]
async fn an_outage_keeps_the_groups_only_for_the_stated_time() {
    let (slapd, mut mount) = linked().await;
    drop(slapd);
    mount.reboot("+6d");
    let login = mount.with_password().await;
    mount.renew(&login, 200).await;
    assert!(mount.lists_mounts(&login).await);
    mount.reboot("+8d");
    assert!(!mount.lists_mounts(&mount.with_password().await).await);
}

#[tokio::test]
async fn an_issuers_groups_lapse_for_other_logins_and_keep_restricting_them() {
    let mut mount = Mount::enable("100").await;
    mount.add_password().await;
    let issuer = JwtIssuer::generate();
    mount.admin("POST sys/auth/jwt", json!({"type": "jwt"}), 204).await;
    let config = json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]});
    mount.admin("POST auth/jwt/config", config, 204).await;
    let role =
        json!({"user_claim": "sub", "bound_subject": "bob", "groups_claim": "groups", "token_ttl": "720h"});
    mount.admin("POST auth/jwt/role/staff", role, 204).await;
    token_with(&mount.vault, "mixed", &[("sys/mounts", "read"), ("sys/auth", "deny")]).await;
    mount.cli("group create audit --sso jwt --policy mixed", 0, "created");
    let credential = json!({"role": "staff", "jwt": issuer.sign(json!({"sub": "bob", "groups": ["audit"]}))});
    let own = send(&mount.vault, "", "POST auth/jwt/login", credential.clone(), 200).await["auth"].take();
    let other = mount.with_password().await;
    let merge = json!({"from_entity_ids": [own["entity_id"]], "to_entity_id": other["entity_id"]});
    send(&mount.vault, ADMIN, "POST identity/entity/merge", merge, 204).await;

    mount.reboot("+6d");
    mount.renew(&other, 200).await;
    assert!(mount.lists_mounts(&mount.with_password().await).await);

    mount.reboot("+8d");
    wait_until("the membership lapses", async || !mount.lists_mounts(&other).await).await;
    mount.with_login(&other, METHODS, 403).await;
    let report = mount.admin("GET admin/access?who=userpass/bob&name=sys/auth", NONE, 200).await;
    mentions(&report, "membership has lapsed still restricts this");
    assert!(!report.to_string().contains("denies sys/auth"), "{report}");
    assert!(mount.lists_mounts(&own).await, "the login that reported the group keeps it");

    send(&mount.vault, "", "POST auth/jwt/login", credential, 200).await;
    assert!(mount.lists_mounts(&other).await);
}
