//! Login MFA: no token without the second factor, and no new factor for the first one alone.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::at_rest::settled;
use crate::audit_log::records;
use crate::authenticator::{answer, code};
use crate::backup::{backup, restore};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, expect};

const METHODS: &str = "identity/mfa/method/totp";
const RULE: &str = "identity/mfa/login-enforcement/rule";
const VALIDATE: &str = "sys/mfa/validate";
const SELF_ENROLL: &str = "identity/mfa/method/totp/self-enroll";

/// The users `ada` and `bob` need the MFA method `app`, which has self-enrollment.
struct Office(Api);

impl Office {
    async fn start() -> Office {
        let api = Api::start().await;
        for user in ["ada", "bob"] {
            api.set(&format!("auth/userpass/users/{user}"), json!({"password": "p"})).await;
        }
        for name in ["app", "other"] {
            let method = json!({"method_name": name, "issuer": "Shop", "enable_self_enrollment": true});
            api.post(ADMIN, METHODS, method, 200).await;
        }
        api.set(RULE, json!({"mfa_method_ids": "app", "auth_method_types": "userpass"})).await;
        Office(api)
    }

    async fn anonymous(&self, path: &str, body: Value, status: u16) -> Value {
        self.0.post("", path, body, status).await
    }

    async fn begin(&self, user: &str) -> Value {
        self.anonymous(&format!("auth/userpass/login/{user}"), json!({"password": "p"}), 200).await
    }

    async fn log_in(&self, user: &str, code: impl Into<Value>, status: u16) -> Value {
        self.anonymous(VALIDATE, answer(&self.begin(user).await, code), status).await
    }

    /// Returns the key and the `auth` object.
    async fn enroll(&self, user: &str) -> (Value, Value) {
        let login = self.begin(user).await;
        let key = self.anonymous(SELF_ENROLL, answer(&login, ""), 200).await["data"].take();
        let auth = self.anonymous(VALIDATE, answer(&login, code(url(&key), 0)), 200).await["auth"].take();
        (key, auth)
    }

    async fn accessor(&self) -> Value {
        self.0.send(ADMIN, "GET", "sys/auth/userpass", Value::Null, 200).await["data"]["accessor"].take()
    }

    async fn entity(&self, user: &str) -> Value {
        let key =
            json!({"alias_name": user, "alias_mount_accessor": self.accessor().await, "as_login": true});
        self.0.post(ADMIN, "identity/lookup/entity", key, 200).await["data"].take()
    }

    /// Checks that the user needs a reset in order to enroll, and performs it.
    async fn reset(&self, user: &str) {
        self.anonymous(SELF_ENROLL, answer(&self.begin(user).await, ""), 403).await;
        let entity = self.entity(user).await;
        assert_eq!(entity["mfa_factors"][0]["needs_reset"], true);
        self.manage(ADMIN, "destroy", &json!({"entity_id": entity["id"]}), 204).await;
    }

    /// `verb` is `generate` or `destroy`.
    async fn manage(&self, caller: &str, verb: &str, auth: &Value, status: u16) -> Value {
        let body = json!({"method_id": "app", "entity_id": auth["entity_id"]});
        self.0.post(caller, &format!("{METHODS}/admin-{verb}"), body, status).await["data"].take()
    }
}

fn url(key: &Value) -> &str {
    key["url"].as_str().unwrap()
}

fn recovery(key: &Value, number: usize) -> &str {
    key["recovery_codes"][number].as_str().unwrap()
}

#[track_caller]
fn assert_says(response: &Value, text: &str) {
    assert!(response.to_string().contains(text), "{text}: {response}");
}

#[tokio::test]
async fn codes_and_challenges_work_once_and_guesses_are_limited() {
    let mut office = Office::start().await;
    settled(&office.0.0).await;
    let (key, _) = office.enroll("ada").await;
    let (login, next) = (office.begin("Ada").await, code(url(&key), 1));
    office.anonymous(VALIDATE, answer(&login, "wrong"), 403).await;
    office.anonymous(VALIDATE, answer(&login, next.as_str()), 200).await;
    office.anonymous(VALIDATE, answer(&login, recovery(&key, 0)), 400).await;
    let login = office.begin("ada").await;
    assert_says(&office.anonymous(VALIDATE, answer(&login, format!("{next} ")), 403).await, "already used");
    for _ in 0..5 {
        assert_says(&office.anonymous(VALIDATE, answer(&login, "wrong"), 403).await, "is wrong");
    }
    office.0.0.kill();
    office.0.0.resume();
    assert_says(&office.anonymous(VALIDATE, answer(&login, "wrong"), 403).await, "too many");
    let vault = &office.0.0;
    for (status, text) in [(200, "unused recovery codes: 9"), (403, "is wrong")] {
        let request =
            vault.request(Method::POST, "/v1/auth/userpass/login/ada").json(&json!({"password": "p"}));
        assert_says(
            &expect(request.header("x-vault-mfa", format!("app:{}", recovery(&key, 0))), status).await,
            text,
        );
    }
    let records = records(vault);
    let logins = records.iter().filter(|record| record["action"] == "login" && record["outcome"] == "ok");
    let details = Vec::from_iter(logins.map(|record| &record["detail"]));
    assert_eq!(details, ["second factor enrolled", "with an MFA code", "with a recovery code"]);
    for secret in [url(&key).rsplit('=').next().unwrap(), recovery(&key, 0)] {
        let search =
            std::process::Command::new("grep").args(["-rlF", secret]).arg(vault.home()).output().unwrap();
        assert_eq!(search.status.code(), Some(1), "{search:?}");
    }
}

#[tokio::test]
async fn a_password_alone_replaces_no_factor() {
    let office = Office::start().await;
    let early = office.begin("ada").await;
    let unconfirmed = office.anonymous(SELF_ENROLL, answer(&early, ""), 200).await["data"].take();
    office.anonymous(VALIDATE, answer(&early, recovery(&unconfirmed, 0)), 403).await;
    let (key, auth) = office.enroll("ada").await;
    office.anonymous(VALIDATE, answer(&early, code(url(&unconfirmed), 1)), 403).await;
    office.anonymous(SELF_ENROLL, answer(&early, ""), 403).await;
    let mut other = answer(&early, "");
    other["mfa_method_id"] = json!("other");
    for methods in ["app,other", "other", "app"] {
        office.0.set(RULE, json!({"mfa_method_ids": methods})).await;
        office.anonymous(SELF_ENROLL, other.clone(), 403).await;
    }
    let replace = |code: &str| json!({"method_id": "app", "passcode": code});
    office.0.post(token(&auth), "identity/mfa/self/replace", replace("wrong"), 400).await;
    let new = office.0.post(token(&auth), "identity/mfa/self/replace", replace(recovery(&key, 0)), 200).await
        ["data"]
        .take();
    office.log_in("ada", code(url(&new), 0), 200).await;
    office.log_in("ada", recovery(&key, 1), 403).await;

    // A second enforcement adds a factor, but only together with the first.
    office
        .0
        .set(&format!("{RULE}2"), json!({"mfa_method_ids": "other", "auth_method_types": "userpass"}))
        .await;
    let second = office.anonymous(SELF_ENROLL, other.clone(), 200).await["data"].take();
    for (first, status) in [("", 403), ("wrong", 403), (recovery(&new, 0), 200)] {
        other["mfa_payload"] = json!({"app": [first], "other": [code(url(&second), 0)]});
        office.anonymous(VALIDATE, other.clone(), status).await;
    }
}

#[tokio::test]
async fn a_pending_login_ends_with_its_first_factor() {
    let office = Office::start().await;
    let ((key, auth), api) = (office.enroll("ada").await, &office.0);
    let proof = answer(&office.begin("ada").await, recovery(&key, 0));
    api.set("identity/entity", json!({"id": auth["entity_id"], "disabled": true})).await;
    assert_says(&office.anonymous(VALIDATE, proof.clone(), 403).await, "disabled");
    api.set("identity/entity", json!({"id": auth["entity_id"], "disabled": false})).await;
    api.set("auth/userpass/users/ada/password", json!({"password": "new"})).await;
    office.anonymous(VALIDATE, proof, 400).await;

    // With no enforcement left, any code used to pass, and was audited as a second factor.
    let unchecked = answer(&office.begin("bob").await, "wrong");
    api.set(RULE, json!({"auth_method_types": "approle"})).await;
    office.anonymous(VALIDATE, unchecked, 400).await;
    api.set("auth/approle/role/shop", json!({"role_id": "shop"})).await;
    let (once, path) = (api.secret_id(json!({"num_uses": 1})).await, "auth/approle/login");
    let (first, second) =
        (office.anonymous(path, once.clone(), 200).await, office.anonymous(path, once, 200).await);
    let key = office.anonymous(SELF_ENROLL, answer(&first, ""), 200).await["data"].take();
    office.anonymous(VALIDATE, answer(&first, code(url(&key), 0)), 200).await;
    office.anonymous(VALIDATE, answer(&second, recovery(&key, 0)), 400).await;
}

#[tokio::test]
async fn enforcements_follow_merges_and_reported_groups() {
    let (office, issuer) = (Office::start().await, JwtIssuer::generate());
    let ((key, ada), api) = (office.enroll("ada").await, &office.0);
    let create = async |kind: &str, body| {
        api.post(ADMIN, &format!("identity/{kind}"), body, 200).await["data"]["id"].take()
    };
    api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
    api.set("auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]})).await;
    let role =
        json!({"role_type": "jwt", "user_claim": "sub", "groups_claim": "teams", "bound_subject": "job"});
    api.set("auth/jwt/role/ci", role).await;
    let accessor = api.send(ADMIN, "GET", "sys/auth/jwt", Value::Null, 200).await["data"]["accessor"].take();
    let inner = create("group", json!({"type": "external"})).await;
    create("group-alias", json!({"name": "ops", "mount_accessor": accessor, "canonical_id": inner})).await;
    let outer = create("group", json!({"member_group_ids": [inner]})).await;
    api.set(RULE, json!({"auth_method_types": [], "identity_group_ids": [outer], "identity_entity_ids": [ada["entity_id"]]})).await;
    for (team, needs_factor) in [("ops", true), ("dev", false), ("ops", true)] {
        let login = json!({"role": "ci", "jwt": issuer.sign(json!({"sub": "job", "teams": [team]}))});
        assert_eq!(token(&api.auth("auth/jwt/login", login).await).is_empty(), needs_factor);
    }
    assert!(!token(&office.begin("bob").await["auth"]).is_empty());

    let (empty, enrolled) = (create("entity", json!({})).await, create("entity", json!({})).await);
    let kept = office.manage(ADMIN, "generate", &json!({"entity_id": enrolled}), 200).await;
    api.set("identity/entity/merge", json!({"from_entity_ids": [ada["entity_id"]], "to_entity_id": empty}))
        .await;
    office.log_in("ada", recovery(&key, 0), 200).await;
    for (force, status) in [(false, 400), (true, 204)] {
        let merge = json!({"from_entity_ids": [empty], "to_entity_id": enrolled, "force": force});
        api.post(ADMIN, "identity/entity/merge", merge, status).await;
    }
    office.log_in("ada", recovery(&key, 1), 403).await;
    office.log_in("ada", recovery(&kept, 0), 200).await;
}

#[tokio::test]
async fn a_restore_revives_no_code_or_key() {
    let office = Office::start().await;
    let ((key, ada), vault) = (office.enroll("ada").await, &office.0.0);
    office.begin("bob").await;
    let file = backup(vault).await;
    let (later, _) = office.enroll("bob").await;
    office.log_in("ada", recovery(&key, 0), 200).await;
    settled(vault).await;
    vault.expect(Method::POST, "/v1/admin/kms/keys/replace", json!({"integrity_key": true}), 202).await;
    settled(vault).await;
    office.0.send(ADMIN, "DELETE", RULE, Value::Null, 204).await;
    assert_says(&restore(vault, "?dry_run=true", file.clone()).await.json().await.unwrap(), "identity/mfa");
    assert_eq!(restore(vault, "", file.clone()).await.status(), 204);
    office.log_in("ada", recovery(&key, 0), 403).await;
    office.log_in("bob", recovery(&later, 0), 200).await;
    office.manage(ADMIN, "destroy", &ada, 204).await;
    for (query, status) in [("", 403), ("?revive_tokens=true", 200)] {
        assert_eq!(restore(vault, query, file.clone()).await.status(), 204);
        office.log_in("ada", recovery(&key, 1), status).await;
    }
    let copy = Office(Api::start().await);
    assert_eq!(restore(&copy.0.0, "", file).await.status(), 204);
    copy.log_in("ada", code(url(&key), 1), 200).await;
}

#[tokio::test]
async fn a_help_desk_resets_no_admin_and_reports_name_its_work() {
    let office = Office::start().await;
    let ((_, ada), (_, bob), api) = (office.enroll("ada").await, office.enroll("bob").await, &office.0);
    api.set("identity/entity", json!({"id": ada["entity_id"], "roles": "admin"})).await;
    let desk = api.limited(&[("identity/mfa/method/totp/admin-*", "update")]).await;
    office.manage(token(&bob), "destroy", &bob, 403).await;
    office.manage(&desk, "destroy", &ada, 403).await;
    office.manage(&desk, "destroy", &bob, 204).await;
    let people = expect(api.0.admin(Method::GET, "/v1/admin/people"), 200).await;
    assert_eq!(
        [0, 1].map(|at| &people["subjects"][at]["description"]),
        ["password, MFA", "password, MFA (not enrolled)"]
    );
    assert!(office.manage(token(&ada), "generate", &bob, 200).await.is_object());
    assert!(office.manage(&desk, "generate", &bob, 200).await.is_null());
    api.set("auth/userpass/users/eve", json!({"password": "p"})).await;
    let (_, eve) = office.enroll("eve").await;
    let issue = api.0.request(Method::POST, "/v1/tokens").bearer_auth(token(&ada));
    let named = expect(issue.json(&json!({"name": "hers", "role": "admin"})), 201).await;
    office.manage(&desk, "destroy", &eve, 204).await;
    office.manage(named["token"].as_str().unwrap(), "generate", &eve, 200).await;
    let request = json!({"name": "ada", "keep": ["token:hers"]});
    let report = api.0.expect(Method::POST, "/v1/admin/people/offboard", request, 200).await;
    assert_says(&report, &format!("mfa:{}", eve["entity_id"].as_str().unwrap()));
    assert_says(&report, &format!("mfa:{}", bob["entity_id"].as_str().unwrap()));
}

/// Reviews cache people without their second factors.
#[tokio::test]
async fn repeated_reviews_follow_enrollment_and_enforcement() {
    let office = Office::start().await;
    let assert_described = async |description: &str| {
        for _ in 0..2 {
            let people = expect(office.0.0.admin(Method::GET, "/v1/admin/people"), 200).await;
            assert_eq!(people["subjects"][0]["description"], description);
        }
    };
    assert_described("password, MFA (not enrolled)").await;
    let (_, ada) = office.enroll("ada").await;
    assert_described("password, MFA").await;
    office.manage(ADMIN, "destroy", &ada, 204).await;
    assert_described("password, MFA (not enrolled)").await;
    office.0.send(ADMIN, "DELETE", RULE, Value::Null, 204).await;
    assert_described("password").await;
}

#[tokio::test]
async fn bad_input_leaves_the_enforcement_in_place() {
    let office = Office::start().await;
    for (path, body, cause) in [
        (METHODS, json!({}), "issuer"),
        (METHODS, json!({"issuer": "a", "digits": 7}), "digits"),
        (METHODS, json!({"issuer": "a", "period": 0}), "period"),
        (METHODS, json!({"issuer": "a", "qr_size": 3}), "qr_size"),
        (RULE, json!({"mfa_method_ids": []}), "mfa_method_ids"),
        (RULE, json!({"auth_method_types": "userpas"}), "does not exist"),
        (RULE, json!({"auth_method_types": []}), "must be set"),
        (RULE, json!({"identity_group_id": "a"}), "did you mean"),
        (VALIDATE, json!({"mfa_request_id": "AAAA", "mfa_payload": {}}), "invalid request ID"),
        (VALIDATE, json!({"mfa_request_id": "AAAA", "mfa_payload": {"app": ["1", "2"]}}), "one code"),
    ] {
        assert_says(&office.0.post(ADMIN, path, body, 400).await, cause);
    }
    let id = office.0.send(ADMIN, "GET", RULE, Value::Null, 200).await["data"]["mfa_method_ids"][0].take();
    office.0.send(ADMIN, "DELETE", &format!("{METHODS}/{}", id.as_str().unwrap()), Value::Null, 400).await;
    // The settings are stored under this name.
    office.0.0.admin(Method::DELETE, "/v1/sys/auth//mfa").send().await.unwrap();
    office.log_in("ada", "", 403).await;
}

#[tokio::test]
async fn a_restore_keeps_the_factors_of_newer_entities_without_their_rights() {
    let office = Office::start().await;
    let ((lost, old), api) = (office.enroll("ada").await, &office.0);
    let entity = |auth: &Value| format!("identity/entity/id/{}", auth["entity_id"].as_str().unwrap());
    let file = backup(&api.0).await;
    api.send(ADMIN, "DELETE", &entity(&old), Value::Null, 204).await;
    office.reset("ada").await;
    let ((ada_key, ada), (bob_key, bob)) = (office.enroll("ada").await, office.enroll("bob").await);
    api.set(&entity(&bob), json!({"name": "granted", "policies": "granted", "metadata": {"a": "granted"}}))
        .await;
    assert_eq!(restore(&api.0, "?dry_run=true", file.clone()).await.status(), 200);
    for round in 0..2 {
        assert_eq!(restore(&api.0, "", file.clone()).await.status(), 204);
        for (user, key) in [("ada", &ada_key), ("bob", &bob_key)] {
            office.anonymous(SELF_ENROLL, answer(&office.begin(user).await, ""), 403).await;
            office.log_in(user, recovery(key, round), 200).await;
        }
    }
    office.log_in("ada", recovery(&lost, 0), 403).await;
    api.send(ADMIN, "GET", &entity(&ada), Value::Null, 404).await;
    let kept = api.send(ADMIN, "GET", &entity(&bob), Value::Null, 200).await;
    assert!(!kept.to_string().contains("granted"), "{kept}");
}

/// Regression test: each of these gave the next login an entity in which its password alone could enroll.
#[tokio::test]
async fn separating_a_login_from_its_factor_takes_a_reset() {
    let office = Office::start().await;
    let api = &office.0;
    for step in ["delete entity", "delete alias", "move alias"] {
        let (_, auth) = office.enroll("ada").await;
        let alias = office.entity("ada").await["aliases"][0]["id"].take();
        let alias = format!("identity/entity-alias/id/{}", alias.as_str().unwrap());
        if step == "move alias" {
            let other = api.post(ADMIN, "identity/entity", json!({}), 200).await["data"]["id"].take();
            api.post(ADMIN, &alias, json!({"canonical_id": other}), 200).await;
        } else if step == "delete alias" {
            api.send(ADMIN, "DELETE", &alias, Value::Null, 204).await;
        } else {
            api.set("identity/entity/batch-delete", json!({"entity_ids": [auth["entity_id"]]})).await;
            api.send(token(&auth), "GET", "auth/token/lookup-self", Value::Null, 403).await;
        }
        office.reset("ada").await;
    }

    // A user who no longer exists leaves nothing behind.
    let (_, ada) = office.enroll("ada").await;
    api.send(ADMIN, "DELETE", "auth/userpass/users/ada", Value::Null, 204).await;
    api.set("identity/entity/batch-delete", json!({"entity_ids": [ada["entity_id"]]})).await;
    api.set("auth/userpass/users/ada", json!({"password": "p"})).await;
    office.enroll("ada").await;

    let older = api.post(ADMIN, "identity/entity", json!({}), 200).await["data"]["id"].take();
    let file = backup(&api.0).await;
    let alias = json!({"name": "bob", "mount_accessor": office.accessor().await, "canonical_id": older});
    api.post(ADMIN, "identity/entity-alias", alias, 200).await;
    office.enroll("bob").await;
    for _ in 0..2 {
        assert_eq!(restore(&api.0, "", file.clone()).await.status(), 204);
    }
    office.reset("bob").await;
    office.enroll("bob").await;
}

/// Regression test: Terraform found the entity that keeps a deleted alias from enrolling, and refused to create it again.
#[tokio::test]
async fn a_deleted_alias_can_be_created_again() {
    let office = Office::start().await;
    let api = &office.0;
    let accessor = office.accessor().await;
    for (user, is_same_entity) in [("ada", true), ("bob", false)] {
        let (key, auth) = office.enroll(user).await;
        let alias = office.entity(user).await["aliases"][0]["id"].take();
        let path = format!("identity/entity-alias/id/{}", alias.as_str().unwrap());
        api.send(ADMIN, "DELETE", &path, Value::Null, 204).await;
        let placeholder = format!("identity/entity/id/{}", office.entity(user).await["id"].as_str().unwrap());
        let criteria = json!({"alias_name": user, "alias_mount_accessor": accessor});
        api.post(ADMIN, "identity/lookup/entity", criteria, 204).await;
        let other = api.post(ADMIN, "identity/entity", json!({}), 200).await;
        let owner = if is_same_entity { &auth["entity_id"] } else { &other["data"]["id"] };
        let alias = json!({"name": user, "mount_accessor": accessor, "canonical_id": owner});
        api.post(ADMIN, "identity/entity-alias", alias, 200).await;
        api.send(ADMIN, "GET", &placeholder, Value::Null, 404).await;
        if is_same_entity {
            office.log_in(user, key["recovery_codes"][0].clone(), 200).await;
        } else {
            office.reset(user).await;
        }
    }
}

/// Regression test: a login from before the enforcement renewed until its maximum TTL.
#[tokio::test]
async fn only_a_login_that_passed_a_factor_renews_while_one_is_required() {
    let office = Office::start().await;
    let api = &office.0;
    let (_, ada) = office.enroll("ada").await;
    api.set(RULE, json!({"auth_method_types": "approle"})).await;
    let bob = office.begin("bob").await["auth"].take();
    api.post(token(&bob), "auth/token/renew-self", json!({}), 200).await;

    api.set(RULE, json!({"auth_method_types": "userpass"})).await;
    api.post(token(&ada), "auth/token/renew-self", json!({}), 200).await;
    assert_says(
        &api.post(token(&bob), "auth/token/renew-self", json!({}), 400).await,
        "requires a second factor",
    );
    api.send(token(&bob), "GET", "auth/token/lookup-self", Value::Null, 200).await;
}
