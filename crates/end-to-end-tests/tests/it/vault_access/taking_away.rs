//! What ends with a right, a password or a token, and what does not. `careers/routes/removals.rs` tries every removal.

use hyperion_vault_api::backup::BACKUP_MEDIA_TYPE;
use reqwest::Method;
use serde_json::{Value, json};

use super::renewal::write_policies;
use super::{Api, token};
use crate::agreement::caller::Caller;
use crate::backup::{backup, refusal, restore};
use crate::vault::{ADMIN, expect};
use crate::web_ui::tab::Tab;

const BOB: &str = "auth/userpass/users/bob";
const PASSWORD: &str = "a-long-password";

impl Api {
    /// Bob has the policies `shop` and `creator`.
    async fn with_bob() -> Api {
        let api = Api::start().await;
        write_policies(&api).await;
        let creator = r#"path "auth/token/create*" { capabilities = ["update"] }"#;
        api.set("sys/policies/acl/creator", json!({"policy": creator})).await;
        api.set(BOB, json!({"password": PASSWORD, "token_policies": "shop,creator"})).await;
        for name in ["shop/cards", "flags"] {
            api.post(ADMIN, &format!("secret/data/{name}"), json!({"data": {"a": "b"}}), 200).await;
        }
        api
    }

    async fn bob(&self) -> String {
        token(&self.auth("auth/userpass/login/bob", json!({"password": PASSWORD})).await).to_owned()
    }

    async fn child(&self, parent: &str, route: &str, body: Value) -> String {
        token(&self.post(parent, &format!("auth/token/{route}"), body, 200).await["auth"]).to_owned()
    }

    async fn reads(&self, token: &str, name: &str) -> bool {
        let request = self.0.request(Method::GET, &format!("/v1/secret/data/{name}"));
        request.header("x-vault-token", token).send().await.unwrap().status() == 200
    }

    async fn share(&self, token: &str) -> Value {
        let request = self.0.request(Method::POST, "/v1/shares").bearer_auth(token);
        expect(request.json(&json!({"value": "v"})), 201).await["code"].take()
    }

    async fn opens(&self, code: &Value) -> bool {
        let request = self.0.request(Method::POST, "/v1/shares/open").json(&json!({"code": code}));
        request.send().await.unwrap().status() == 200
    }
}

#[tokio::test]
async fn a_machine_loses_only_what_its_role_has_lost_and_gets_it_back() {
    let api = Api::with_bob().await;
    let role = "auth/approle/role/shop";
    api.set(role, json!({"role_id": "shop", "token_policies": "shop,flags"})).await;
    let auth = api.auth("auth/approle/login", api.secret_id(json!({})).await).await;
    let job = token(&auth);
    for (policies, expected) in [
        ("flags", [false, true]),
        ("shop,flags,no-cards", [false, true]),
        ("shop,flags", [true, true]),
        ("shop", [true, false]),
    ] {
        api.set(role, json!({"token_policies": policies})).await;
        assert_eq!(
            [api.reads(job, "shop/cards").await, api.reads(job, "flags").await],
            expected,
            "{policies}"
        );
    }
    let found = api.post(ADMIN, "auth/token/lookup", json!({"token": job}), 200).await;
    assert_eq!(found["data"]["policies"], json!(["default", "shop"]));
    let asked =
        api.post(ADMIN, "sys/capabilities", json!({"token": job, "path": "secret/data/flags"}), 200).await;
    assert_eq!(asked["capabilities"], json!(["deny"]));
}

#[tokio::test]
async fn a_child_keeps_what_its_parent_could_still_give_it() {
    let api = Api::with_bob().await;
    api.set("auth/token/roles/job", json!({"allowed_policies": "flags"})).await;
    let bob = api.bob().await;
    let job = api.child(&bob, "create/job", json!({})).await;
    let child = api.child(&bob, "create", json!({})).await;
    api.set(BOB, json!({"token_policies": "creator"})).await;
    assert!(api.reads(&job, "flags").await && !api.reads(&child, "shop/cards").await);
    api.post(&bob, "auth/token/create", json!({"policies": "shop"}), 400).await;
    api.set(BOB, json!({"token_policies": []})).await;
    assert!(!api.reads(&job, "flags").await);
    api.set("auth/token/revoke-orphan", json!({"token": bob})).await;
    assert!(!api.reads(&job, "flags").await && !api.reads(&child, "shop/cards").await);
}

#[tokio::test]
async fn a_restore_leaves_its_caller_an_admin_until_the_user_changes() {
    let api = Api::with_bob().await;
    let file = backup(&api.0).await;
    api.set(BOB, json!({"token_roles": "admin"})).await;
    let bob = api.bob().await;
    let request = api.0.request(Method::POST, "/v1/restore").bearer_auth(&bob);
    let request = request.header("content-type", BACKUP_MEDIA_TYPE).body(file);
    assert_eq!(request.send().await.unwrap().status(), 204);
    assert!(api.reads(&bob, "flags").await);
    api.set(BOB, json!({"token_ttl": "2h"})).await;
    assert!(!api.reads(&bob, "flags").await);
}

#[tokio::test]
async fn a_reset_ends_the_logins_and_a_rewrite_does_not() {
    let api = Api::with_bob().await;
    api.set("auth/userpass/users/bobby", json!({"password": PASSWORD, "token_policies": "shop"})).await;
    let other = api.auth("auth/userpass/login/bobby", json!({"password": PASSWORD})).await;
    let bob = api.bob().await;
    let shared = api.share(&bob).await;
    api.set(BOB, json!({"password": PASSWORD, "token_policies": "shop,creator"})).await;
    api.set(&format!("{BOB}/password"), json!({"password": PASSWORD})).await;
    let mut admin = Tab::admin(&api.0).await;
    let form = "/ui/auth-entry?method=userpass&name=bob";
    admin.open(form).await.press("save", &[]).await;
    admin.open(form).await.press("save", &[("password", PASSWORD)]).await;
    assert!(api.reads(&bob, "shop/cards").await);
    admin.open(form).await.press("save", &[("password", "a-different-password")]).await;
    assert!(!api.reads(&bob, "shop/cards").await && !api.opens(&shared).await);
    api.set(BOB, json!({"password": PASSWORD})).await;

    let [first, second] = [api.bob().await, api.bob().await];
    let child = api.child(&second, "create", json!({})).await;
    let change = json!({"current_password": PASSWORD, "new_password": "another-password"});
    expect(api.0.request(Method::POST, "/v1/account/password").bearer_auth(&child).json(&change), 204).await;
    assert!(!api.reads(&first, "shop/cards").await);
    for kept in [&second, &child, token(&other)] {
        assert!(api.reads(kept, "shop/cards").await);
    }
}

/// Regression test: a different password ended no login if it was written through the Vault API.
#[tokio::test]
async fn a_different_password_ends_all_logins_but_the_callers() {
    let api = Api::with_bob().await;
    let route = format!("{BOB}/password");
    let own = format!("path {route:?} {{ capabilities = [\"update\"] }}");
    api.set("sys/policies/acl/own", json!({"policy": own})).await;
    api.set(BOB, json!({"token_policies": "shop,creator,own"})).await;
    let [first, second] = [api.bob().await, api.bob().await];
    api.set(&route, json!({"password": "rotated", "end_logins": false})).await;
    assert!(api.reads(&first, "shop/cards").await);

    let terraform = api.child(&second, "create", json!({})).await;
    api.post(&terraform, &route, json!({"password": "his own"}), 204).await;
    assert!(!api.reads(&first, "shop/cards").await && api.reads(&terraform, "shop/cards").await);
    api.set(BOB, json!({"password": "the admin's"})).await;
    assert!(!api.reads(&second, "shop/cards").await && !api.reads(&terraform, "shop/cards").await);
}

/// Regression test: a token kept the addresses of its login.
#[tokio::test]
async fn a_login_works_only_from_the_addresses_that_its_user_still_allows() {
    let api = Api::with_bob().await;
    let bob = api.bob().await;
    let child = api.child(&bob, "create", json!({})).await;
    for (networks, works) in
        [("192.0.2.0/24", false), ("127.0.0.0/8,::1/128", true), ("192.0.2.1", false), ("0.0.0.0/0", true)]
    {
        api.set(BOB, json!({"token_bound_cidrs": networks})).await;
        for token in [&bob, &child] {
            assert_eq!(api.reads(token, "shop/cards").await, works, "{networks}");
        }
    }
}

/// Regression test: the restore made them admins again without a word.
#[tokio::test]
async fn a_restore_promotes_no_demoted_admin_unless_it_is_told_to() {
    let api = Api::with_bob().await;
    let entity = api.auth("auth/userpass/login/bob", json!({"password": PASSWORD})).await["entity_id"].take();
    let group = json!({"name": "admins", "roles": "admin", "member_entity_ids": [entity]});
    api.post(ADMIN, "identity/group", group, 200).await;
    for path in ["auth/userpass/users/ada", "auth/userpass/users/stays"] {
        api.set(path, json!({"password": PASSWORD, "token_roles": "admin"})).await;
    }
    api.set("auth/approle/role/ci", json!({"token_roles": "admin"})).await;
    let file = backup(&api.0).await;
    for path in ["auth/userpass/users/ada", "auth/approle/role/ci"] {
        api.set(path, json!({"token_roles": []})).await;
    }
    api.set("identity/group/name/admins", json!({"member_entity_ids": []})).await;

    for query in ["?dry_run=true", ""] {
        let said = refusal(restore(&api.0, query, file.clone()).await, 409).await;
        assert!(said.contains("back: login role approle/ci, userpass/ada, userpass/bob. "), "{said}");
    }
    assert!(!api.reads(&api.bob().await, "flags").await);
    assert_eq!(restore(&api.0, "?restore_admins=true", file).await.status(), 204);
    assert!(api.reads(&api.bob().await, "flags").await);
}

#[tokio::test]
async fn a_share_ends_with_the_revocation_of_its_maker_or_an_ancestor() {
    let api = Api::with_bob().await;
    let unrelated = api.share(ADMIN).await;
    for route in ["revoke", "revoke-self", "revoke-orphan"] {
        let bob = api.bob().await;
        let once = api.child(&bob, "create", json!({"num_uses": 1})).await;
        let child = api.child(&bob, "create", json!({})).await;
        let shares = [api.share(&bob).await, api.share(&child).await, api.share(&once).await];
        let caller = if route == "revoke-self" { &bob } else { ADMIN };
        api.post(caller, &format!("auth/token/{route}"), json!({"token": bob}), 204).await;
        for code in &shares {
            assert!(!api.opens(code).await, "{route}");
        }
    }
    let named = json!({"name": "temp", "role": "admin"});
    let named = api.0.expect(Method::POST, "/v1/tokens", named, 201).await;
    let shared = api.share(named["token"].as_str().unwrap()).await;
    let file = backup(&api.0).await;
    api.0.expect(Method::DELETE, "/v1/tokens/temp", Value::Null, 204).await;
    assert_eq!(restore(&api.0, "", file).await.status(), 204);
    assert!(!api.opens(&shared).await && api.opens(&unrelated).await);
}

#[tokio::test]
async fn a_share_outlives_a_logout_and_a_last_use_but_not_its_user() {
    let api = Api::with_bob().await;
    let bob = api.bob().await;
    let once = api.child(&bob, "create", json!({"num_uses": 1})).await;
    let session = Caller::sign_in(&api.0, &bob).await;
    session.expect("POST /ui/share text=v&life=3600", 200).await;
    let [last_use, kept, ended] = [api.share(&once).await, api.share(&bob).await, api.share(&bob).await];
    session.expect("POST /ui/sign-out", 303).await;
    api.post(&bob, "auth/token/revoke-self", json!({"keep_shares": true}), 204).await;
    assert!(!api.reads(&bob, "shop/cards").await);
    assert!(api.opens(&last_use).await && api.opens(&kept).await);
    let listed = async || api.0.expect(Method::GET, "/v1/shares", Value::Null, 200).await;
    assert_eq!(listed().await.as_array().unwrap().len(), 2);
    api.send(ADMIN, "DELETE", BOB, Value::Null, 204).await;
    assert_eq!(listed().await, json!([]));
    assert!(!api.opens(&ended).await);
}
