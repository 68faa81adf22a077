//! What a change in the directory does to tokens, sessions and logins that wait for their code.

use reqwest::{Client, redirect};
use serde_json::json;

use super::slapd::{GROUPS, Slapd};
use super::{Mount, NONE, mentions, start};
use crate::engines::{send, token_with};

const MOUNTS: &str = "GET sys/mounts";
const LOCK: &str = "add: pwdAccountLockedTime\npwdAccountLockedTime:";

/// Everyone may list mounts, unless they have the policy `restricted`.
async fn with_restriction(mount: &Mount) {
    token_with(&mount.vault, "mounts", &[("sys/mounts", "read")]).await;
    token_with(&mount.vault, "restricted", &[("sys/mounts", "deny")]).await;
    mount.configure(json!({"token_policies": "mounts"})).await;
}

/// Regression test: one renewal for 32 days put off the next question to the directory for that long.
#[tokio::test]
async fn a_short_ttl_limits_what_one_renewal_adds() {
    let (_slapd, mount) = start().await;
    let login = mount.log_in("bob").await;
    let token = login["client_token"].as_str().unwrap();
    for (ttl, hours) in [("15m", 10), ("24h", 24), ("48h", 72), ("0", 10)] {
        mount.configure(json!({"token_ttl": ttl})).await;
        let renewed =
            send(&mount.vault, token, "POST auth/token/renew-self", json!({"increment": "72h"}), 200).await;
        assert_eq!(renewed["auth"]["lease_duration"].as_u64().unwrap().div_ceil(3_600), hours);
        assert_eq!(renewed["warnings"].to_string().contains("capped"), hours < 72);
    }
}

/// Regression test: without its alias, a running login lost its user mapping's `deny` and kept its other policies.
#[tokio::test]
async fn deleting_an_alias_does_not_lift_the_restrictions_of_a_user_mapping() {
    let (_slapd, mount) = start().await;
    with_restriction(&mount).await;
    mount.admin("POST auth/ldap/users/bob", json!({"policies": "restricted"}), 204).await;
    let login = mount.log_in("bob").await;
    let entity = format!("GET identity/entity/id/{}", login["entity_id"].as_str().unwrap());
    let entity = mount.admin(&entity, NONE, 200).await;
    let alias = entity["data"]["aliases"][0]["id"].as_str().unwrap();
    mount.admin(&format!("DELETE identity/entity-alias/id/{alias}"), NONE, 204).await;
    mount.with_login(&login, MOUNTS, 403).await;
    mount.admin("DELETE auth/ldap/users/bob", NONE, 204).await;
    mount.with_login(&login, MOUNTS, 200).await;
}

/// Regression test: the external group `ärzte` missed the directory's `Ärzte`, although a mapping matched it.
#[tokio::test]
async fn mappings_and_external_groups_compare_names_alike() {
    let (slapd, mount) = start().await;
    with_restriction(&mount).await;
    mount.admin("POST auth/ldap/groups/οδοσ", json!({"policies": "road"}), 204).await;
    mount.external_group("ärZTE ÖST", "restricted").await;
    slapd.add_group("Ärzte öst", "bob");
    slapd.add_group("ΟΔΟΣ", "bob");
    let login = mount.log_in("bob").await;
    assert_eq!(login["token_policies"], json!(["default", "mounts", "road"]));
    mount.with_login(&login, MOUNTS, 403).await;
    let twin = json!({"name": "Ärzte Öst", "mount_accessor": mount.accessor().await});
    mentions(&mount.admin("POST identity/group-alias", twin, 400).await, "already in use");
}

/// Regression test: an anonymous search saw no members, and the renewal dropped the group with its `deny` rule.
#[tokio::test]
async fn a_renewal_keeps_the_groups_that_it_cannot_see() {
    let slapd = Slapd::with_settings("access to attrs=member by users read\naccess to * by * read").await;
    let mount = Mount::enable("100").await;
    mount.configure(slapd.config()).await;
    mount.configure(json!({"binddn": ""})).await;
    with_restriction(&mount).await;
    mount.external_group("dev ops", "restricted").await;
    let login = mount.log_in("ada").await;
    mentions(&mount.renew(&login, 400).await, "set binddn and bindpass");
    mount.with_login(&login, MOUNTS, 403).await;
}

#[tokio::test]
async fn a_renewal_neither_drops_nor_escapes_a_restriction() {
    let (slapd, mount) = start().await;
    with_restriction(&mount).await;
    mount.external_group("temps", "restricted").await;
    let before = mount.log_in("bob").await;
    slapd.add_group("temps", "bob");
    mentions(&mount.renew(&before, 400).await, "groups have changed");
    let login = mount.log_in("bob").await;
    mount.renew(&login, 200).await;
    slapd.change(&format!("cn=temps,{GROUPS}"), "delete", "");
    mentions(&mount.renew(&login, 400).await, "groups have changed");
    mount.with_login(&login, MOUNTS, 403).await;
    mount.with_login(&mount.log_in("bob").await, MOUNTS, 200).await;
}

/// Regression test: a renewal joined a group that requires MFA, without a code.
#[tokio::test]
async fn joining_a_group_that_requires_mfa_takes_a_code() {
    let (slapd, mount) = start().await;
    token_with(&mount.vault, "mounts", &[("sys/mounts", "read")]).await;
    mount.admin("POST auth/ldap/groups/payroll", json!({}), 204).await;
    let group = mount.external_group("admins", "mounts").await;
    mount.require_mfa(json!({"identity_group_ids": [group], "group_mappings": "ldap/Payroll"})).await;
    for (name, group) in [("bob", "admins"), ("ada", "Payroll")] {
        let login = mount.log_in(name).await;
        mount.renew(&login, 200).await;
        slapd.add_group(group, name);
        mentions(&mount.renew(&login, 400).await, "groups have changed");
        let pending = mount.log_in(name).await;
        mount.with_login(&login, MOUNTS, 403).await;
        mount.validate(&pending, &mount.self_enroll(&pending, 200).await, 200).await;
    }
    let typo = json!({"group_mappings": "ldap/payrol"});
    mentions(&mount.admin("POST identity/mfa/login-enforcement/rule", typo, 400).await, "does not exist");
}

#[tokio::test]
async fn expired_and_locked_accounts_do_not_renew() {
    let (slapd, mount) = start().await;
    let changes = [
        ("add: pwdEndTime\npwdEndTime: 20200101000000Z", "expired"),
        ("add: pwdStartTime\npwdStartTime: 29990101000000Z", "disabled"),
        ("add: objectClass\nobjectClass: shadowAccount\n-\nadd: shadowExpire\nshadowExpire: 1", "expired"),
        (&format!("{LOCK} 20200101000000Z"), "locked"),
    ];
    for (number, (change, cause)) in changes.into_iter().enumerate() {
        let name = format!("user{number}");
        slapd.add_user(&name, &format!("password-of-{name}"));
        let login = mount.log_in(&name).await;
        slapd.modify(&name, change);
        mentions(&mount.renew(&login, 400).await, cause);
        mount.log_in_as(&name, &name, 400).await;
    }
    let login = mount.log_in("bob").await;
    slapd.modify("bob", &format!("{LOCK} 20200101000000Z"));
    slapd.change("cn=policy,dc=example,dc=org", "modify", "add: pwdLockoutDuration\npwdLockoutDuration: 60");
    mount.renew(&login, 200).await;
}

#[tokio::test]
async fn a_pending_login_ends_with_a_lock_or_a_new_password() {
    let (slapd, mount) = start().await;
    mount.require_mfa(json!({"auth_method_types": "ldap"})).await;
    for (name, change, cause) in [
        ("ada", "replace: userPassword\nuserPassword: another", "was replaced"),
        ("bob", &format!("{LOCK} 20200101000000Z"), "locked"),
    ] {
        let pending = mount.log_in(name).await;
        let key = mount.self_enroll(&pending, 200).await;
        slapd.modify(name, change);
        mentions(&mount.validate(&pending, &key, 403).await, cause);
    }
}

#[tokio::test]
async fn a_pending_login_ends_when_it_has_left_a_group() {
    let (slapd, mount) = start().await;
    mount.require_mfa(json!({"auth_method_types": "ldap"})).await;
    let pending = mount.log_in("ada").await;
    let key = mount.self_enroll(&pending, 200).await;
    slapd.change(&format!("cn=unix,{GROUPS}"), "delete", "");
    mentions(&mount.validate(&pending, &key, 403).await, "groups have changed");
}

/// Regression test: a password whose expiry was moved to before the login was taken for a grace login.
#[tokio::test]
async fn only_a_login_with_an_expired_password_outlasts_its_expiry() {
    let (slapd, mount) = start().await;
    slapd.modify(
        "bob",
        "add: objectClass\nobjectClass: shadowAccount\n-\nadd: shadowLastChange\nshadowLastChange: 1",
    );
    let before = mount.log_in("bob").await;
    slapd.modify("bob", "add: shadowMax\nshadowMax: 1");
    mentions(&mount.renew(&before, 400).await, "expired");
    mount.renew(&mount.log_in("bob").await, 200).await;
}

impl Mount {
    /// Returns the session's cookie.
    async fn sign_in(&self, name: &str) -> String {
        self.sign_in_at("ldap", name, &format!("password-of-{name}")).await
    }

    pub(super) async fn sign_in_at(&self, method: &str, name: &str, password: &str) -> String {
        let base = format!("http://{}", self.vault.address());
        let form = format!("with=password&method={method}&username={name}&password={password}");
        let request = browser().post(format!("{base}/ui/sign-in")).header("origin", &base).body(form);
        let response =
            request.header("content-type", "application/x-www-form-urlencoded").send().await.unwrap();
        response.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap().to_owned()
    }

    pub(super) async fn is_signed_in(&self, cookie: &str) -> bool {
        let page = browser().get(format!("http://{}/ui/secrets/", self.vault.address()));
        page.header("cookie", cookie).send().await.unwrap().status() == 200
    }
}

fn browser() -> Client {
    Client::builder().redirect(redirect::Policy::none()).tls_certs_only([]).build().unwrap()
}

/// Regression test: someone who had left the admins' group kept an admin's session for 8 hours.
#[tokio::test]
async fn a_session_ends_when_it_loses_a_group_and_not_when_it_gains_one() {
    let (slapd, mount) = start().await;
    mount.external_group("temps", "temps").await;
    slapd.add_group("temps", "bob");
    slapd.add_user("eve", "password-of-eve");
    let sessions = [mount.sign_in("ada").await, mount.sign_in("bob").await, mount.sign_in("eve").await];
    for group in ["unix", "temps"] {
        slapd.change(&format!("cn={group},{GROUPS}"), "delete", "");
    }
    slapd.add_group("gained", "eve");
    mount.admin("POST auth/ldap/groups/gained", json!({"policies": "gained"}), 204).await;
    for (session, expected) in sessions.iter().zip([false, false, true]) {
        assert_eq!(mount.is_signed_in(session).await, expected);
    }
}

/// Regression test: a disabled account kept its session for 8 hours.
#[tokio::test]
async fn a_session_ends_with_its_account_but_not_with_an_outage() {
    let (slapd, mount) = start().await;
    let is_signed_in = async |cookie: &str| mount.is_signed_in(cookie).await;
    let sessions = [mount.sign_in("ada").await, mount.sign_in("bob").await, mount.sign_in("bob").await];
    slapd.modify("ada", &format!("{LOCK} 000001010000Z"));
    // Anyone can cause this lock with wrong passwords.
    slapd.modify("bob", &format!("{LOCK} 20200101000000Z"));
    assert!(!is_signed_in(&sessions[0]).await && is_signed_in(&sessions[1]).await);
    send(&mount.vault, sessions[0].split_once('=').unwrap().1, "GET auth/token/lookup-self", NONE, 403).await;
    drop(slapd);
    assert!(!is_signed_in(&sessions[0]).await && is_signed_in(&sessions[2]).await);
}

/// Regression test: the login read more attributes than later checks, which took that for a new password.
#[tokio::test]
async fn an_anonymous_check_may_see_less_than_the_login() {
    let rules = "access to attrs=shadowLastChange,entryUUID by self read\naccess to * by * read";
    let slapd = Slapd::with_settings(rules).await;
    slapd.modify(
        "bob",
        "add: objectClass\nobjectClass: shadowAccount\n-\nadd: shadowLastChange\nshadowLastChange: 1",
    );
    let mount = Mount::enable("100").await;
    mount.configure(slapd.config()).await;
    mount.configure(json!({"binddn": ""})).await;
    mount.renew(&mount.log_in("bob").await, 200).await;
    assert!(mount.is_signed_in(&mount.sign_in("bob").await).await);
    mount.require_mfa(json!({"auth_method_types": "ldap"})).await;
    let pending = mount.log_in("bob").await;
    mount.validate(&pending, &mount.self_enroll(&pending, 200).await, 200).await;
}

#[tokio::test]
async fn reviews_forget_a_group_that_a_renewal_has_removed() {
    let (slapd, mount) = start().await;
    mount.external_group("temps", "temporary").await;
    slapd.add_group("temps", "bob");
    let login = mount.log_in("bob").await;
    let policies =
        async || mount.admin("GET admin/people", NONE, 200).await["subjects"][0]["policies"].take();
    assert_eq!(policies().await, json!(["temporary"]));
    slapd.change(&format!("cn=temps,{GROUPS}"), "delete", "");
    mount.renew(&login, 200).await;
    assert_eq!(policies().await, json!([]));
}
