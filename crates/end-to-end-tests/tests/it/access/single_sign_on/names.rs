//! Every command and page finds and shows people by the names that colleagues know, also if their alias is an ID.

use serde_json::{Value, json};

use super::{ADA, Provider};
use crate::access::{get, post, start, status, texts};
use crate::web_ui::tab::Tab;

const OID: &str = "7f3a9c1e-52b4-4d0a-9e6f-0c8d2b7a4e1";

/// The claims of Entra ID with the scope `profile`.
fn account(number: u8, address: &str) -> Value {
    json!({
        "sub": format!("pairwise-{number}"), "oid": format!("{OID}{number}"), "tid": "tenant", "name": "Ada",
        "preferred_username": address,
    })
}

#[tokio::test]
async fn an_address_finds_a_person_whose_alias_is_an_id() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"user_claim": "oid"})).await;
    let token = provider.token(account(1, ADA)).await;
    for line in [
        "project create shop -e prod",
        "project grant shop Ada@Example.org --read prod",
        "project edit shop --yes --add-owner Ada@Example.org",
        "group create ops --member Ada@Example.org",
        "group edit ops --remove-member oidc/ada",
        "group edit ops --path oidc --add-member Ada@Example.org",
    ] {
        provider.cli(line, 0, "");
    }
    assert_eq!(status(&vault, &token, "secrets/shop/prod").await, 200);
    assert_eq!(texts(&get(&vault, "admin/people").await["subjects"], "/name"), [format!("oidc/{OID}1")]);

    provider.token(account(1, "king@example.org")).await;
    for line in ["access people", "access check King@example.org read shop/prod", "project show shop"] {
        provider.cli(line, 0, "oidc/king@example.org");
    }
    for line in ["group show ops", "project list", "access uses shop/prod"] {
        provider.cli(line, 0, "king@example.org");
    }
    let unused = get(&vault, "admin/access/uses?unused_secs=0").await;
    let person = unused["items"].as_array().unwrap().iter().find(|item| item["kind"] == "person").unwrap();
    assert_eq!(person["id"], format!("person:oidc/{OID}1"));
    assert_eq!(person["label"], "person:oidc/king@example.org");
    provider.cli("audit search --person King@example.org", 0, "secret.read");
    let mut tab = Tab::admin(&vault).await;
    for page in ["access", "person?name=ada", "group?name=ops", "audit"] {
        tab.open(&format!("/ui/{page}")).await.shows("king@example.org");
    }
    provider.cli("user disable ada@example.org", 3, "no such person");

    provider.token(account(2, "byron@example.org")).await;
    for line in ["user disable", "group edit ops --remove-member", "project edit shop --remove-owner"] {
        provider.cli(&format!("{line} ada"), 1, &format!("oidc/{OID}2 (byron@example.org, Ada)"));
    }
    provider.cli("project grant shop ada --none prod", 1, "ambiguous");
    assert_eq!(status(&vault, &token, "secrets/shop/prod").await, 200);
    provider.cli("user disable King@example.org", 0, "");
    assert_ne!(status(&vault, &token, "secrets/shop/prod").await, 200);
}

#[tokio::test]
async fn a_chosen_name_takes_nobodys_place() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"user_claim": "sub", "claim_mappings": {"email": "email"}}))
        .await;
    let claims = json!({
        "sub": "1", "email": ADA, "email_verified": false, "preferred_username": "boss@example.org", "name": "bob",
    });
    let token = provider.token(claims).await;
    provider.cli("user disable ada@example.org", 3, "no such person");
    provider.cli("user disable boss@example.org", 3, "no such person");
    provider.cli("group create admins --member bob", 1, "choose it at their provider; use oidc/1 (bob)");
    provider.cli("user create bob --generate", 0, "");
    provider.cli("user disable bob", 0, "");
    assert_eq!(status(&vault, &token, "auth/token/lookup-self").await, 200);
    provider.cli("group create admins --role admin --path oidc --member bob", 0, "");
    assert_eq!(status(&vault, &token, "admin/people").await, 403);
}

#[tokio::test]
async fn a_group_is_found_by_its_name_at_the_provider() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"groups_claim": "groups"})).await;
    post(&vault, "auth/oidc/group/ops", json!({"token_policies": "default"})).await;
    provider.cli("group create developers --sso oidc --sso-group dev", 0, "");
    provider.cli("project create shop -e prod", 0, "");
    for (name, shown) in [("ops", "oidc/ops"), ("dev", "developers")] {
        provider.cli(&format!("group show {name}"), 0, shown);
        provider.cli(&format!("project grant shop --group {name} --read prod"), 0, "");
        provider.cli(&format!("access check {name} read shop/prod"), 0, shown);
        provider.cli(&format!("project edit shop --yes --add-owner-group {name}"), 0, "");
        let member = provider.token(json!({"sub": "1", "email": ADA, "groups": [name]})).await;
        assert_eq!(status(&vault, &member, "admin/projects/shop/access").await, 200);
        provider.cli(&format!("mfa require {name} --group {name}"), 0, "");
        provider.cli(&format!("group delete {name} --yes"), 3, "does not exist");
    }
}

impl Provider<'_> {
    /// Logs a CI job in as `jwt/NAME`, and returns its token.
    async fn job(&self, name: &str) -> String {
        let jwt = self.issuer.sign(json!({"sub": name, "aud": "vault"}));
        let login = post(self.vault, "auth/jwt/login", json!({"role": "ci", "jwt": jwt})).await;
        login["auth"]["client_token"].as_str().unwrap().to_owned()
    }

    /// Signs a person on as `oidc/NAME`, and returns their token.
    async fn person(&self, name: &str) -> String {
        self.token(json!({"sub": name, "preferred_username": name})).await
    }

    async fn is_admin(&self, token: &str) -> bool {
        status(self.vault, token, "admin/people").await == 200
    }
}

/// Regression test: a short name that was no password user's went to any namesake, and once made a CI login an admin.
#[tokio::test]
async fn a_short_name_means_one_person_or_nobody() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"user_claim": "preferred_username"})).await;
    post(&vault, "sys/auth/jwt", json!({"type": "jwt"})).await;
    let key = provider.issuer.public_key_pem();
    post(&vault, "auth/jwt/config", json!({"jwt_validation_pubkeys": [key]})).await;
    post(&vault, "auth/jwt/role/ci", json!({"user_claim": "sub", "bound_audiences": "vault"})).await;
    provider.cli("group create admins --role admin", 0, "");
    provider.cli("project create shop -e prod", 0, "");
    provider.cli("mfa require unused --group admins", 0, "");
    provider.cli("mfa delete unused --yes", 0, "");
    never_a_machine(&provider).await;
    never_the_namesake_of_a_deleted_user(&provider).await;
    an_entity_by_its_own_name(&provider).await;
}

async fn never_a_machine(provider: &Provider<'_>) {
    let job = provider.job("sam").await;
    for line in ["group edit admins --add-member", "mfa enroll"] {
        provider.cli(&format!("{line} sam"), 3, "use jwt/sam if you mean that");
    }
    provider.cli("project edit shop --yes --add-owner sam", 1, "use jwt/sam if you mean that");
    for option in ["--add-owner", "--remove-owner"] {
        provider.cli(&format!("project edit shop --yes {option} jwt/sam"), 0, "owner jwt/sam");
    }
    // A job with a user's full name is no owner by that name, and is not in the way of the person below.
    provider.job("userpass/sam").await;
    provider.cli("user create zoe --generate", 0, "");
    provider.cli("project edit shop --yes --add-owner userpass/sam", 1, "there is no person");
    provider.cli("project grant shop sam --read prod", 3, "no such person");

    let sam = provider.person("sam").await;
    provider.cli("group edit admins --add-member sam", 0, "added oidc/sam");
    provider.cli("group edit admins --add-member sam", 0, "already a member: oidc/sam");
    assert_eq!([provider.is_admin(&sam).await, provider.is_admin(&job).await], [true, false]);
    provider.cli("group edit admins --remove-member sam", 0, "removed oidc/sam");
    for line in
        ["project grant shop sam --read prod", "mfa enroll sam", "mfa reset sam --yes", "user disable sam"]
    {
        provider.cli(line, 0, "full name: oidc/sam");
    }
    for option in ["--add-owner", "--remove-owner"] {
        provider.cli(&format!("project edit shop --yes {option} sam"), 0, "owner oidc/sam");
    }
    provider.cli("group edit admins --add-member jwt/sam", 0, "added jwt/sam");
    provider.cli("group edit admins --add-member JWT/sam", 0, "already a member: jwt/sam");
    assert!(provider.is_admin(&job).await);
}

async fn never_the_namesake_of_a_deleted_user(provider: &Provider<'_>) {
    let namesakes = [provider.person("ada").await, provider.person("bob").await];
    for name in ["ada", "bob"] {
        provider.cli(&format!("user create {name} --generate"), 0, &format!("full name: userpass/{name}"));
    }
    // Ada gets an entity. Of Bob, only the access record will know.
    provider.cli("group edit admins --add-member ada", 0, "added userpass/ada");
    for name in ["ada", "bob"] {
        provider.cli(&format!("user delete {name} --yes"), 0, "");
    }
    provider.cli("group edit admins --remove-member ada", 0, "removed userpass/ada");
    provider.cli("group edit admins --add-member ada", 3, "user ada does not exist");
    provider.cli("group edit admins --add-member bob", 1, "oidc/bob or userpass/bob (deleted)");
    provider.cli("auth move userpass staff --yes", 0, "");
    for name in ["ada", "bob"] {
        provider.cli(&format!("mfa enroll {name}"), 1, &format!("oidc/{name} or staff/{name} (deleted)"));
    }
    for token in namesakes {
        assert!(!provider.is_admin(&token).await);
    }
}

async fn an_entity_by_its_own_name(provider: &Provider<'_>) {
    let job = provider.job("kim").await;
    post(provider.vault, "identity/entity", json!({"name": "kim"})).await;
    provider.cli("group edit admins --add-member kim", 3, "use jwt/kim or entity:kim");
    let mut tab = Tab::admin(provider.vault).await;
    tab.open("/ui/group?name=admins").await;
    tab.press("save", &[("members", "kim")]).await.expect(400, "use jwt/kim or entity:kim");
    provider.cli("group edit admins --add-member entity:kim --add-member jwt/kim", 0, "added entity:kim");
    provider.person("kim").await;
    for line in ["group edit admins --add-member", "project edit shop --yes --add-owner"] {
        provider.cli(&format!("{line} kim"), 1, "use oidc/kim or entity:kim");
    }
    provider.cli("group edit admins --remove-member kim", 0, "removed entity:kim");
    provider.cli("group edit admins --remove-member kim", 1, "has no member kim");
    assert!(provider.is_admin(&job).await);
}
