//! An operator's name for a person means whom the directory says, and never silently someone else.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Mount, NONE, mentions, start};
use crate::engines::token_with;
use crate::vault::expect;
use crate::web_ui::tab::Tab;

impl Mount {
    async fn offboard(&self, name: &str, status: u16) -> Value {
        self.admin("POST admin/people/offboard", json!({"name": name}), status).await
    }

    /// Returns the name that selects the stored holder of `name`.
    async fn former(&self, name: &str) -> String {
        format!("{name}~{:.8}", self.entity(name).await["aliases"][0]["id"].as_str().unwrap())
    }

    async fn findings(&self, who: &str) -> Value {
        self.admin(&format!("GET admin/access?who={who}&name=pay"), NONE, 200).await["findings"].take()
    }
}

/// Regression test: offboarding disabled the name's previous holder, and its current one logged in.
#[tokio::test]
async fn a_reused_name_must_be_qualified() {
    let (slapd, mount) = start().await;
    mount.log_in("bob").await;
    let former = format!("ldap/{}", mount.former("bob").await);
    slapd.rename("bob", "robert");
    slapd.add_user("bob", "password-of-bob");
    let refusal = mount.offboard("ldap/bob", 400).await;
    mentions(&refusal, &format!("{former} (had this name before) or ldap/bob~new"));
    let mut tab = Tab::admin(&mount.vault).await;
    tab.open("/ui/person?name=ldap/bob").await.shows(&former).shows("ldap/bob~new");
    tab.open("/ui/person?name=ldap/bob~new").await.shows("no login yet");

    mount.admin("POST admin/people/disable", json!({"name": former}), 204).await;
    let found = mount.findings("bob").await;
    assert_eq!(
        [&found[0]["subject"]["name"], &found[1]["subject"]["name"]],
        [former.as_str(), "ldap/bob~new"]
    );
    assert_eq!([&found[0]["subject"]["disabled"], &found[1]["subject"]["disabled"]], [true, false]);
    mount.admin("POST admin/people/enable", json!({"name": former}), 204).await;

    mount.offboard("ldap/bob~new", 200).await;
    mount.log_in_as("bob", "bob", 403).await;
    mount.log_in_as("robert", "bob", 200).await;
}

#[tokio::test]
async fn someone_who_takes_a_leavers_name_loses_their_own_tokens() {
    let (slapd, mount) = start().await;
    mount.log_in("bob").await;
    let ada = mount.log_in("ada").await;
    slapd.delete_user("bob");
    slapd.rename("ada", "bob");
    mount.offboard("bob", 400).await;
    assert_eq!(mount.offboard("bob~new", 200).await["revoked_tokens"], 1);
    mount.renew(&ada, 403).await;
    mount.log_in_as("bob", "ada", 403).await;
}

/// Regression test: only the person who had logged in was offboarded, and nothing mentioned the others.
#[tokio::test]
async fn offboarding_names_other_auth_methods_and_an_outage() {
    let (slapd, mount) = start().await;
    mount.admin("POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    mount.admin("POST auth/userpass/users/bob", json!({"password": "p"}), 204).await;
    mentions(&mount.offboard("bob", 400).await, "userpass/bob or ldap/bob");

    mount.admin("POST sys/auth/second", json!({"type": "ldap"}), 204).await;
    mount.admin("POST auth/second/config", slapd.config(), 204).await;
    mentions(&mount.offboard("ldap/bob", 200).await["exposure"]["gaps"], "also log in as second/bob");
    mentions(&mount.offboard("second/bob", 200).await["exposure"]["gaps"], "also log in as userpass/bob");
    assert_eq!(mount.offboard("userpass/bob", 200).await["exposure"]["gaps"], json!([]));

    slapd.modify("ada", "replace: mail\nmail: countess@example.org");
    mount.admin("POST auth/userpass/users/countess@example.org", json!({"password": "p"}), 204).await;
    mentions(
        &mount.offboard("countess@example.org", 200).await["exposure"]["gaps"],
        "also log in as ldap/ada",
    );

    let ada = mount.log_in("ada").await;
    drop(slapd);
    mentions(&mount.findings("ldap/ada").await, "ldap could not be asked");
    mentions(&mount.offboard("ldap/ada", 200).await["exposure"]["gaps"], "ldap could not be asked");
    mount.renew(&ada, 403).await;
    mount.offboard("ldap/nobody", 503).await;
}

/// Regression test: an alias that an operator had named after the username hid the real person and their tokens.
#[tokio::test]
async fn a_username_finds_the_person_whose_alias_differs() {
    let (slapd, mount) = start().await;
    slapd.modify("bob", "replace: cn\ncn: Bob Miller");
    mount.configure(json!({"userattr": "cn", "userfilter": "(uid={{.Username}})"})).await;
    mount.create_alias("bob").await;
    mount.log_in("bob").await;
    let report = mount.offboard("bob", 200).await;
    assert_eq!([&report["name"], &report["revoked_tokens"]], [&json!("ldap/Bob Miller"), &json!(1)]);
    mount.admin("POST admin/people/enable", json!({"name": "bob"}), 204).await;
    mount.log_in("bob").await;
}

/// Regression test: the mapping went to the name's previous holder.
#[tokio::test]
async fn a_mapping_that_is_written_for_a_newcomer_is_theirs() {
    let (slapd, mount) = start().await;
    mount.log_in("bob").await;
    slapd.rename("bob", "robert");
    let mapping = json!({"policies": "new"});
    mentions(
        &mount.admin("POST auth/ldap/users/bob", mapping.clone(), 200).await,
        "last person who logged in",
    );
    mount.admin("DELETE auth/ldap/users/bob", NONE, 204).await;
    slapd.add_user("bob", "password-of-bob");
    mount.admin("POST auth/ldap/users/bob", mapping, 204).await;
    assert_eq!(mount.log_in_as("robert", "bob", 200).await["policies"], json!(["default"]));
    assert_eq!(mount.log_in("bob").await["policies"], json!(["default", "new"]));
}

#[tokio::test]
async fn a_check_sees_groups_that_no_login_has_shown() {
    let (slapd, mount) = start().await;
    token_with(&mount.vault, "pay", &[("secret/data/pay", "read")]).await;
    mount.admin("POST auth/ldap/groups/payroll", json!({"policies": "pay"}), 204).await;
    mount.log_in("bob").await;
    assert_eq!(mount.findings("bob").await[0]["allowed"], false);
    slapd.add_group("payroll", "bob");
    assert_eq!(mount.findings("bob").await[0]["allowed"], true);
}

/// Regression test: what the earlier holder had made under the name ended too.
#[tokio::test]
async fn offboarding_spares_the_wrapped_responses_of_a_namesake() {
    let (slapd, mount) = start().await;
    let wrap = async || {
        let login = mount.log_in("bob").await;
        let request =
            mount.vault.request(Method::POST, "/v1/sys/wrapping/wrap").header("x-vault-wrap-ttl", "5m");
        expect(request.bearer_auth(login["client_token"].as_str().unwrap()).json(&json!({"a": "b"})), 200)
            .await;
    };
    wrap().await;
    slapd.rename("bob", "robert");
    slapd.add_user("bob", "password-of-bob");
    wrap().await;
    for name in ["bob", "robert"] {
        assert_eq!(mount.offboard(name, 200).await["ended_wrapped_responses"], 1, "{name}");
    }
}

/// Regression test: the write moved the earlier holder's account to the newcomer's entity.
#[tokio::test]
async fn an_alias_that_is_written_for_a_newcomer_is_theirs() {
    let (slapd, mount) = start().await;
    let earlier = mount.log_in("bob").await["entity_id"].take();
    slapd.rename("bob", "robert");
    slapd.add_user("bob", "password-of-bob");
    let entity = mount.admin("POST identity/entity", json!({}), 200).await["data"]["id"].take();
    let alias = json!({"name": "bob", "mount_accessor": mount.accessor().await, "canonical_id": entity});
    mount.admin("POST identity/entity-alias", alias, 200).await;
    assert_eq!(mount.log_in_as("robert", "bob", 200).await["entity_id"], earlier);
    assert_eq!(mount.log_in("bob").await["entity_id"], entity);
}
