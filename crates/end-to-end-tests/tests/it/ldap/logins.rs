//! Finding users and their groups.

use serde_json::json;

use super::slapd::{GROUPS, PEOPLE, SERVICE_PASSWORD};
use super::{NONE, mentions, start};

const PASSWORD: &str = "password-of-ada";

#[tokio::test]
async fn a_user_has_one_entity_and_no_other_spellings() {
    let (slapd, mount) = start().await;
    let ada = mount.log_in("ada").await;
    assert_eq!(ada["policies"], json!(["default", "ops", "unix"]));
    let upper = mount.try_password("ADA", PASSWORD, 200).await["auth"].take();
    assert_eq!([&upper["entity_id"], &upper["policies"]], [&ada["entity_id"], &ada["policies"]]);
    assert_eq!(mount.log_in("bob").await["policies"], json!(["default"]));

    let refusal = mount.try_password("ada", "wrong", 400).await;
    for name in ["nobody", "ada%20", "%20ada", "\u{ff41}da", "ad*", "ada)(uid=ada", "%5C61da"] {
        assert_eq!(mount.try_password(name, PASSWORD, 400).await, refusal, "{name}");
    }
    for password in ["", "\0"] {
        mount.try_password("ada", password, 400).await;
    }
    slapd.add_user("zoë (x), *", "password-of-zoë (x), *");
    mount.log_in("zoë (x), *").await;

    mount.configure(json!({"userfilter": "(|(mail={{.Username}})(sn={{.Username}}))"})).await;
    assert_eq!(
        mount.try_password("ada@example.org", PASSWORD, 200).await["auth"]["entity_id"],
        ada["entity_id"]
    );
    assert_eq!(mount.try_password("example", PASSWORD, 400).await, refusal);
    mentions(&mount.admin("GET auth/ldap/check/example", NONE, 400).await, "several users");
    // Everyone has the same surname, and would share an entity.
    mount.configure(json!({"userattr": "sn"})).await;
    assert_eq!(mount.try_password("ada@example.org", PASSWORD, 400).await, refusal);

    let config = mount.admin("GET auth/ldap/config", NONE, 200).await.to_string();
    for text in [config, mount.vault.log(), std::fs::read_to_string(mount.vault.audit_path()).unwrap()] {
        assert!(!text.contains(SERVICE_PASSWORD) && !text.contains(PASSWORD));
    }
}

#[tokio::test]
async fn works_without_a_service_account() {
    let (slapd, mount) = start().await;
    slapd.add_user("a,b", "password-of-a,b");
    for discovers in [false, true] {
        mount
            .configure(
                json!({"binddn": "", "discoverdn": discovers, "userfilter": "(&(uid={{.Username}})(cn=a*))"}),
            )
            .await;
        let login = mount.log_in("ada").await;
        assert_eq!(mount.renew(&login, 200).await["auth"]["policies"], json!(["default", "ops", "unix"]));
        mount.log_in("a,b").await;
        mount.try_password("ada", "wrong", 400).await;
        mount.try_password("bob", "password-of-bob", 400).await;
    }
}

#[tokio::test]
async fn finds_all_groups_or_fails() {
    let (slapd, mount) = start().await;
    assert_eq!(mount.groups("ada").await, json!(["Dev Ops", "unix"]));
    mount.configure(json!({"nested_groups": true})).await;
    assert_eq!(mount.log_in("ada").await["policies"], json!(["default", "ops", "staff", "unix"]));

    for number in 0..4 {
        let lines = format!("objectClass: groupOfNames\nmember: uid=ada,{PEOPLE}");
        slapd.change(&format!("cn=g{number},{GROUPS}"), "add", &lines);
    }
    mount.expect_outage("set max_page_size").await;
    mount.configure(json!({"max_page_size": 2})).await;
    assert_eq!(mount.groups("ada").await, json!(["Dev Ops", "g0", "g1", "g2", "g3", "staff", "unix"]));
    mount.configure(json!({"groupdn": "ou=missing,dc=example,dc=org"})).await;
    mount.expect_outage("groupdn: the DN does not exist").await;

    slapd.change(
        &format!("uid=ada,{PEOPLE}"),
        "modify",
        &format!("add: seeAlso\nseeAlso: cn=R\\, D,{GROUPS}"),
    );
    mount
        .configure(json!({"groupdn": PEOPLE, "groupfilter": "(uid={{.Username}})", "groupattr": "seeAlso"}))
        .await;
    assert_eq!(mount.groups("ada").await, json!(["R, D"]));
    // A user without the attribute is not a member of the group that has their name.
    assert_eq!(mount.groups("bob").await, json!([]));
}

#[tokio::test]
async fn invalid_settings_change_nothing() {
    let (slapd, mount) = start().await;
    let before = mount.admin("GET auth/ldap/config", NONE, 200).await["data"].take();
    for (field, value, cause) in [
        ("url", "127.0.0.1", "url must list"),
        ("url", &slapd.tls_url, "bindpass must be entered again"),
        ("userfilter", "(uid={{.Username}}", "not a valid LDAP filter"),
        ("userfilter", "(uid=ada)", "must contain {{.Username}}"),
        ("groupfilter", "(member={{.DN}})", "can use only {{.UserDN}}"),
        ("userattr", "uid=*", "name of an attribute"),
        ("certificate", "text", "no certificate found"),
        ("client_tls_cert", &slapd.certificate, "private key"),
        ("case_sensitive_names", "true", "ignore case"),
        ("start_tls", "true", "did you mean starttls"),
    ] {
        mentions(&mount.admin("POST auth/ldap/config", json!({field: value}), 400).await, cause);
    }
    assert_eq!(mount.admin("GET auth/ldap/config", NONE, 200).await["data"], before);
}

#[tokio::test]
async fn an_excluded_address_cannot_test_passwords() {
    let (_slapd, mount) = start().await;
    mount.configure(json!({"token_bound_cidrs": "127.0.1.0/24"})).await;
    assert_eq!(mount.try_password("ada", PASSWORD, 403).await, mount.try_password("ada", "wrong", 403).await);
    mount.configure(json!({"token_bound_cidrs": "127.0.0.1"})).await;
    mount.log_in("ada").await;
}
