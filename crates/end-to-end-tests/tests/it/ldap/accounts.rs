//! People are known by the permanent ID of their account, whatever happens to its name.

use serde_json::{Value, json};

use super::slapd::Slapd;
use super::{Mount, NONE, mentions, start};
use crate::backup::{backup, restore};
use crate::engines::{send, token_with};
use crate::vault::ADMIN;

impl Mount {
    pub(super) async fn entity(&self, name: &str) -> Value {
        let key = json!({"alias_name": name, "alias_mount_accessor": self.accessor().await});
        self.admin("POST identity/lookup/entity", key, 200).await["data"].take()
    }

    /// Creates an alias as an operator does, without an ID. Returns the ID of its entity.
    pub(super) async fn create_alias(&self, name: &str) -> Value {
        let alias = json!({"name": name, "mount_accessor": self.accessor().await});
        self.admin("POST identity/entity-alias", alias, 200).await["data"]["canonical_id"].take()
    }

    async fn disable(&self, entity: &Value) {
        self.admin("POST identity/entity", json!({"id": entity, "disabled": true}), 204).await;
    }

    async fn relink(&self, name: &str, mode: &str, status: u16) -> Value {
        let id = self.entity(name).await["aliases"][0]["id"].take();
        self.admin("POST identity/entity-alias", json!({"id": id, "relink": mode}), status).await
    }
}

/// Regression test: after a rename, an offboarded person logged in, and a password alone enrolled a new factor.
#[tokio::test]
async fn a_renamed_account_is_the_same_person() {
    let (slapd, mount) = start().await;
    mount.log_in("bob").await;
    mount.admin("POST admin/people/offboard", json!({"name": "bob"}), 200).await;
    slapd.rename("bob", "robert");
    mount.log_in_as("robert", "bob", 403).await;

    mount.require_mfa(json!({"auth_method_types": "ldap"})).await;
    let pending = mount.log_in("ada").await;
    let ada = mount.validate(&pending, &mount.self_enroll(&pending, 200).await, 200).await["auth"].take();
    assert!(crate::access::unused::last_use(&mount.vault, "person:ldap/ada").await.unwrap().is_string());
    let file = backup(&mount.vault).await;
    slapd.rename("ada", "king");
    mount.self_enroll(&mount.log_in_as("king", "ada", 200).await, 403).await;
    assert_eq!(mount.entity("king").await["id"], ada["entity_id"]);

    // In the backup, the newcomer's name is another person's.
    slapd.add_user("ada", "password-of-ada");
    let pending = mount.log_in("ada").await;
    mount.validate(&pending, &mount.self_enroll(&pending, 200).await, 200).await;
    assert_eq!(restore(&mount.vault, "", file).await.status(), 204);
    for name in ["ada", "king"] {
        mount.self_enroll(&mount.log_in_as(name, "ada", 200).await, 403).await;
    }
    assert_eq!(mount.entity("king").await["id"], ada["entity_id"]);
}

#[tokio::test]
async fn a_reused_name_inherits_nothing() {
    for is_rename_seen_first in [true, false] {
        let (slapd, mount) = start().await;
        let first = mount.log_in("bob").await["entity_id"].take();
        mount.admin("POST auth/ldap/users/bob", json!({"policies": "own"}), 204).await;
        slapd.rename("bob", "robert");
        slapd.add_user("bob", "password-of-bob");
        let names = if is_rename_seen_first { ["robert", "bob", "robert"] } else { ["bob", "robert", "bob"] };
        for name in names {
            let login = mount.log_in_as(name, "bob", 200).await;
            let is_first = name == "robert";
            assert_eq!(login["entity_id"] == first, is_first, "{name}");
            assert_eq!(login["policies"] == json!(["default", "own"]), is_first, "{name}");
            mount.renew(&login, 200).await;
        }
        let written = mount.admin("POST auth/ldap/users/bob", json!({"policies": "new"}), 200).await;
        mentions(&written, "no longer has this name");
        mount.admin("DELETE auth/ldap/users/bob", NONE, 204).await;
        mount.admin("POST auth/ldap/users/bob", json!({"policies": "new"}), 204).await;
        assert_eq!(mount.log_in_as("robert", "bob", 200).await["policies"], json!(["default"]));
        assert_eq!(mount.log_in("bob").await["policies"], json!(["default", "new"]));
    }
}

#[tokio::test]
async fn an_alias_without_an_id_adopts_one_and_stays_disabled() {
    let (slapd, mount) = start().await;
    let ada = mount.create_alias("Ada").await;
    assert_eq!(mount.log_in("ada").await["entity_id"], ada);
    mount.disable(&mount.create_alias("bob").await).await;
    mount.log_in_as("bob", "bob", 403).await;
    slapd.rename("bob", "robert");
    mount.log_in_as("robert", "bob", 403).await;

    // The admin names her as the directory does now, before a login has seen the rename.
    slapd.rename("ada", "king");
    mount.disable(&mount.create_alias("king").await).await;
    mount.log_in_as("king", "ada", 403).await;
    slapd.rename("king", "lovelace");
    mount.log_in_as("lovelace", "ada", 403).await;

    slapd.add_user("eve", "password-of-eve");
    slapd.modify("eve", "add: uid\nuid: eva");
    mount.disable(&mount.create_alias("eva").await).await;
    mount.log_in_as("eve", "eve", 403).await;
}

#[tokio::test]
async fn an_admin_relinks_after_a_rebuild_or_for_a_recreated_account() {
    let (slapd, mount) = start().await;
    mount.admin("POST auth/ldap/users/ada", json!({"policies": "own"}), 204).await;
    let ada = mount.log_in("ada").await;
    mount.disable(&mount.log_in("bob").await["entity_id"]).await;
    slapd.rebuild(&["ada", "bob"]);
    for name in ["ada", "bob"] {
        mentions(&mount.try_password(name, &format!("password-of-{name}"), 403).await, "user relink");
    }
    let desk = token_with(&mount.vault, "desk", &[("identity/*", "update")]).await;
    let alias = mount.entity("ada").await["aliases"][0]["id"].take();
    send(&mount.vault, &desk, "POST identity/entity-alias", json!({"id": alias, "relink": "always"}), 403)
        .await;
    mount.relink("ada", "true", 400).await;
    for (name, status) in [("ada", 200), ("bob", 200), ("ada", 204)] {
        mount.relink(name, "if_stale", status).await;
    }
    slapd.rename("bob", "robert");
    mentions(&mount.try_password("robert", "password-of-bob", 403).await, "disabled");
    let is_ada = async || {
        let login = mount.log_in("ada").await;
        assert_eq!(login["entity_id"] == ada["entity_id"], login["policies"] == ada["policies"]);
        login["entity_id"] == ada["entity_id"]
    };
    assert!(is_ada().await);

    slapd.delete_user("ada");
    assert_eq!(mount.relink("ada", "if_stale", 200).await["data"]["skipped"], "missing");
    mentions(&mount.relink("ada", "always", 400).await, "no user");
    slapd.add_user("ada", "password-of-ada");
    assert_eq!(mount.relink("ada", "if_stale", 200).await["data"]["skipped"], "replaced");
    assert!(!is_ada().await);
    mount.relink(&format!("ada~{:.8}", alias.as_str().unwrap()), "always", 200).await;
    assert!(is_ada().await);
}

#[tokio::test]
async fn a_directory_that_hides_ids_knows_people_by_name() {
    let hiding = Slapd::with_settings("access to attrs=entryUUID by * none\naccess to * by * read").await;
    let (slapd, mount) = start().await;
    mount.log_in("ada").await;
    mount.configure(hiding.config()).await;
    mentions(&mount.try_password("ada", "password-of-ada", 403).await, "user relink");
    mount.relink("ada", "if_stale", 200).await;
    mount.log_in("ada").await;
    let bob = mount.log_in("bob").await["entity_id"].take();
    mount.configure(slapd.config()).await;
    assert_eq!(mount.log_in("bob").await["entity_id"], bob);
}

/// Regression test: another `userdn` looked like a rebuilt directory, and a relink gave a newcomer the leaver's entity.
#[tokio::test]
async fn another_userdn_is_the_same_directory() {
    let (slapd, mount) = start().await;
    let leaver = mount.log_in("bob").await["entity_id"].take();
    slapd.delete_user("bob");
    slapd.add_user("bob", "password-of-bob");
    mount.configure(json!({"userdn": "dc=example,dc=org"})).await;
    assert_eq!(mount.relink("bob", "if_stale", 200).await["data"]["skipped"], "replaced");
    assert_ne!(mount.log_in("bob").await["entity_id"], leaver);
}

/// Regression test: the relink asked for the username of the last successful login.
#[tokio::test]
async fn a_relink_finds_someone_whose_rename_only_a_refused_login_saw() {
    let (slapd, mount) = start().await;
    let bob = mount.log_in("bob").await["entity_id"].take();
    mount.disable(&bob).await;
    slapd.rename("bob", "robert");
    mount.log_in_as("robert", "bob", 403).await;
    slapd.rebuild(&["ada", "robert"]);
    assert_eq!(mount.relink("robert", "if_stale", 200).await["data"]["canonical_id"], bob);
}

/// Regression test: the next login undid a rename, and took the user mapping of the name in between.
#[tokio::test]
async fn renaming_an_alias_hands_over_its_entity_unless_the_directory_agrees() {
    let (slapd, mount) = start().await;
    let entity = mount.log_in("bob").await["entity_id"].take();
    let id = mount.entity("bob").await["aliases"][0]["id"].take();
    let desk = token_with(&mount.vault, "desk", &[("identity/*", "update")]).await;
    let rename = async |token: &str, name: &str, status| {
        send(&mount.vault, token, "POST identity/entity-alias", json!({"id": id, "name": name}), status).await
    };
    mentions(&rename(&desk, "heidi", 403).await, "only an admin can rename");
    slapd.rename("bob", "robert");
    rename(ADMIN, "robert", 200).await;
    slapd.rename("robert", "rob");
    assert_eq!(mount.log_in_as("rob", "bob", 200).await["entity_id"], entity);
    rename(ADMIN, "ada", 200).await;
    assert_ne!(mount.log_in_as("rob", "bob", 200).await["entity_id"], entity);
    assert_eq!(mount.log_in("ada").await["entity_id"], entity);
}

/// Regression test: the restore brought back the old ID, so that the password alone enrolled a new factor.
#[tokio::test]
async fn a_restore_keeps_a_relink() {
    for is_seen_before_backup in [false, true] {
        let (slapd, mount) = start().await;
        mount.require_mfa(json!({"auth_method_types": "ldap"})).await;
        let pending = mount.log_in("bob").await;
        mount.validate(&pending, &mount.self_enroll(&pending, 200).await, 200).await;
        let alias = mount.entity("bob").await["aliases"][0]["id"].take();
        slapd.delete_user("bob");
        slapd.add_user("bob", "password-of-bob");
        if is_seen_before_backup {
            mount.log_in("bob").await;
        }
        let file = backup(&mount.vault).await;
        mount.admin("POST identity/entity-alias", json!({"id": alias, "relink": "always"}), 200).await;
        assert_eq!(restore(&mount.vault, "", file).await.status(), 204);
        mount.self_enroll(&mount.log_in("bob").await, 403).await;
    }
}

/// Regression test: a migrated alias has no username, so one that differs from it got no ID.
#[tokio::test]
async fn a_relink_finds_an_account_by_its_alias() {
    let (slapd, mount) = start().await;
    slapd.modify("bob", "replace: cn\ncn: Bob Miller");
    mount.configure(json!({"userattr": "cn", "userfilter": "(uid={{.Username}})"})).await;
    let bob = mount.create_alias("Bob Miller").await;
    assert_eq!(mount.relink("Bob Miller", "if_stale", 200).await["data"]["canonical_id"], bob);
    slapd.modify("bob", "replace: cn\ncn: Bob King");
    assert_eq!(mount.log_in("bob").await["entity_id"], bob);
}
