//! Mappings, identity groups, renewals and reviews.

use serde_json::json;

use super::slapd::{GROUPS, PEOPLE};
use super::{NONE, mentions, start};
use crate::backup::{backup, restore};
use crate::engines::{send, token_with};

#[tokio::test]
async fn renewal_asks_the_directory_again() {
    let (slapd, mount) = start().await;
    let (ada, bob, unix) =
        (format!("uid=ada,{PEOPLE}"), format!("uid=bob,{PEOPLE}"), format!("cn=unix,{GROUPS}"));
    for (name, dn, change_type, lines, cause) in [
        ("ada", &unix, "modify", "delete: memberUid", "policies or roles have changed"),
        ("ada", &ada, "modify", "add: pwdAccountLockedTime\npwdAccountLockedTime: 000001010000Z", "disabled"),
        ("bob", &bob, "modify", "replace: userPassword\nuserPassword: password-of-bob", "was replaced"),
        ("bob", &bob, "delete", "", "no such user"),
    ] {
        let login = mount.log_in(name).await;
        mount.renew(&login, 200).await;
        slapd.change(dn, change_type, lines);
        mentions(&mount.renew(&login, 400).await, cause);
    }
    mount.try_password("ada", "password-of-ada", 400).await;
}

#[tokio::test]
async fn a_renewal_leaves_identity_groups_and_a_login_joins_them() {
    let (slapd, mount) = start().await;
    token_with(&mount.vault, "mounts", &[("sys/mounts", "read")]).await;
    mount.external_group("audit", "mounts").await;
    let dn = format!("cn=Audit,{GROUPS}");
    slapd.change(&dn, "add", &format!("objectClass: groupOfNames\nmember: uid=bob,{PEOPLE}"));
    let login = mount.log_in("bob").await;
    mount.with_login(&login, "GET sys/mounts", 200).await;
    slapd.change(&dn, "delete", "");
    mount.renew(&login, 200).await;
    mount.with_login(&login, "GET sys/mounts", 403).await;
    mount.admin("POST auth/ldap/users/bob", json!({"groups": "audit"}), 204).await;
    mount.renew(&login, 200).await;
    mount.with_login(&login, "GET sys/mounts", 403).await;
    mount.with_login(&mount.log_in("bob").await, "GET sys/mounts", 200).await;
}

#[tokio::test]
async fn a_person_is_reviewed_and_offboarded() {
    let (_slapd, mount) = start().await;
    token_with(&mount.vault, "ops", &[("secret/data/ops", "read")]).await;
    let is_allowed = async |who: &str| {
        mount.admin(&format!("GET admin/access?who=ldap/{who}&name=ops"), NONE, 200).await["findings"][0]["allowed"].take()
    };
    for name in ["ada", "bob"] {
        mount.with_login(&mount.log_in(name).await, "POST auth/token/revoke-self", 204).await;
    }
    assert_eq!([is_allowed("ada").await, is_allowed("bob").await], [true, false]);
    mount.admin("POST auth/ldap/users/Bob", json!({"groups": "Dev Ops", "policies": "own"}), 204).await;
    assert_eq!([is_allowed("bob").await, is_allowed("users/bob").await], [true, true]);
    let login = mount.log_in("bob").await;
    assert_eq!(login["policies"], json!(["default", "ops", "own"]));

    assert_eq!(
        mount.admin("POST admin/people/offboard", json!({"name": "bob"}), 200).await["revoked_tokens"],
        1
    );
    mount.renew(&login, 403).await;
    mount.try_password("BOB", "password-of-bob", 403).await;
}

/// Regression test: a review went by the last login, although the directory had removed the group or the account.
#[tokio::test]
async fn a_review_follows_what_the_directory_takes_away() {
    let (slapd, mount) = start().await;
    token_with(&mount.vault, "unix", &[("secret/data/unix", "read")]).await;
    let finding = async || {
        mount.admin("GET admin/access?who=ldap/ada&name=unix", NONE, 200).await["findings"][0].take()
    };
    let login = mount.log_in("ada").await;
    slapd.change(&format!("cn=unix,{GROUPS}"), "modify", "delete: memberUid");
    mentions(&finding().await, "rights of the existing token");
    mount.with_login(&login, "POST auth/token/revoke-self", 204).await;
    assert_eq!(finding().await["allowed"], false);
    slapd.delete_user("ada");
    mentions(&finding().await, "no longer has their account");
}

/// Regression test: after a rename, what they had read through an earlier entity and auth method was missing.
#[tokio::test]
async fn offboarding_follows_an_account_from_a_removed_method() {
    let (slapd, mount) = start().await;
    token_with(&mount.vault, "ops", &[("secret/data/ops", "read")]).await;
    mount.admin("POST secret/data/ops", json!({"data": {"a": "b"}}), 200).await;
    let login = mount.log_in("ada").await;
    mount.with_login(&login, "GET secret/data/ops", 200).await;
    mount
        .admin(&format!("DELETE identity/entity/id/{}", login["entity_id"].as_str().unwrap()), NONE, 204)
        .await;
    mount.admin("DELETE sys/auth/ldap", NONE, 204).await;
    mount.admin("POST sys/auth/ldap", json!({"type": "ldap"}), 204).await;
    let written = mount.vault.admin(reqwest::Method::POST, "/v1/auth/ldap/config").json(&slapd.config());
    written.send().await.unwrap().error_for_status().unwrap();
    slapd.rename("ada", "king");
    for step in ["clean-up", "offboard"] {
        mentions(
            &mount.admin(&format!("POST admin/people/{step}"), json!({"name": "king"}), 200).await,
            "/secret/ops",
        );
    }
}

#[tokio::test]
async fn delegated_management_keeps_to_its_policy() {
    let (_slapd, mount) = start().await;
    let token = token_with(
        &mount.vault,
        "helpdesk",
        &[("auth/ldap/*", "update"), ("auth/ldap/groups/Staff", "deny")],
    )
    .await;
    let write = async |path: &str, body, status| {
        send(&mount.vault, &token, &format!("POST auth/ldap/{path}"), body, status).await
    };
    write("groups/STAFF", json!({"policies": "ops"}), 403).await;
    write("users/bob", json!({"groups": "unix"}), 204).await;
    write("users/bob", json!({"token_roles": "admin"}), 403).await;
    mount.admin("POST auth/ldap/users/ada", json!({"token_roles": "admin"}), 204).await;
    write("config", json!({"userattr": "cn"}), 403).await;
    mount.admin("POST auth/ldap/groups/staff", json!({"token_roles": "admin"}), 204).await;
    write("users/bob", json!({"groups": "staff"}), 403).await;
}

#[tokio::test]
async fn a_restore_brings_back_the_method_and_names_its_paths() {
    let (_slapd, mount) = start().await;
    let file = backup(&mount.vault).await;
    mount.admin("DELETE sys/auth/ldap", NONE, 204).await;
    let preview = restore(&mount.vault, "?dry_run=true", file.clone()).await.json().await.unwrap();
    for path in ["auth/ldap/config", "auth/ldap/groups/dev ops"] {
        mentions(&preview, path);
    }
    assert_eq!(restore(&mount.vault, "", file).await.status(), 204);
    assert_eq!(mount.log_in("ada").await["policies"], json!(["default", "ops", "unix"]));
}
