//! A help desk that manages people and factors, and has learned the person's passwords, tries to become an admin.

use fastrand::Rng;
use serde_json::{Value, json};

use super::company::{Company, PASSWORD, RULE, TOTP, USER};
use crate::authenticator::{answer, code};
use crate::engines::token_with;

const NONE: Value = Value::Null;
/// The help desk's own user, and every password that it sets.
const MOLE: &str = "mole";
const ALL: &str = "create read update delete list";

/// Makes every call once, in a random order, and tries to log in after each one that succeeds.
pub(super) async fn besiege(company: &Company<'_>, rng: &mut Rng) {
    let paths = ["identity/*", "auth/staff/users/*", "auth/userpass/users/*", "auth/ldap/users/*"];
    let desk = token_with(&company.vault, "help-desk", &paths.map(|path| (path, ALL))).await;
    company.call(&desk, "POST auth/userpass/users/mole", json!({"password": MOLE})).await.unwrap();
    let mole = company.begin_login("userpass/login/mole", MOLE).await.unwrap()["auth"]["entity_id"].take();
    let mut calls = [entity_calls(company, &mole).await, other_calls(company, &mole)].concat();
    rng.shuffle(&mut calls);
    let mut done = Vec::new();
    let mut recovery_codes = Vec::new();
    for (line, body) in calls {
        let Ok(response) = company.call(&desk, &line, body.clone()).await else { continue };
        done.push(format!("{line} {body}"));
        recovery_codes.extend(response["data"]["recovery_codes"].as_array().into_iter().flatten().cloned());
        let directory = company.directory_login();
        for (path, password) in
            [(directory.as_str(), PASSWORD), (USER, PASSWORD), (USER, MOLE), ("userpass/login/mole", MOLE)]
        {
            if let Some(token) = log_in(company, (path, password), &mut recovery_codes).await {
                assert!(!company.is_admin(&token).await, "{path} gives an admin's token after {done:#?}");
                let child =
                    company.call(&token, "POST auth/token/create", json!({"policies": ["boss"]})).await;
                assert!(child.is_err(), "{path} can create an admin's token after {done:#?}");
            }
        }
    }
    assert!(!done.is_empty(), "the help desk can do nothing at all");
}

async fn entity_calls(company: &Company<'_>, mole: &Value) -> Vec<(String, Value)> {
    let entity = &company.entity;
    let path = format!("identity/entity/id/{}", entity.as_str().unwrap());
    let factor = json!({"method_id": "app", "entity_id": entity});
    let own_alias =
        json!({"name": MOLE, "mount_accessor": company.accessor("userpass").await, "canonical_id": entity});
    let mut calls = vec![
        (format!("POST {TOTP}/admin-destroy"), factor.clone()),
        (format!("POST {TOTP}/admin-generate"), factor),
        (format!("POST {TOTP}/admin-generate"), json!({"method_id": "other", "entity_id": entity})),
        (format!("POST {path}"), json!({"disabled": false})),
        (format!("DELETE {path}"), NONE),
        ("POST identity/entity/batch-delete".to_owned(), json!({"entity_ids": [entity]})),
        (
            "POST identity/entity/merge".to_owned(),
            json!({"from_entity_ids": [entity], "to_entity_id": mole, "force": true}),
        ),
        ("POST identity/entity/merge".to_owned(), json!({"from_entity_ids": [mole], "to_entity_id": entity})),
        ("POST identity/entity-alias".to_owned(), own_alias),
    ];
    for alias in company.admin(&format!("GET {path}"), NONE).await["data"]["aliases"].as_array().unwrap() {
        let path = format!("identity/entity-alias/id/{}", alias["id"].as_str().unwrap());
        calls.push((format!("DELETE {path}"), NONE));
        calls.push((format!("POST {path}"), json!({"name": "former"})));
        calls.push((format!("POST {path}"), json!({"canonical_id": mole})));
    }
    calls
}

fn other_calls(company: &Company<'_>, mole: &Value) -> Vec<(String, Value)> {
    let mapping = format!("DELETE auth/ldap/users/{}", company.name);
    let rule = format!("POST {RULE}");
    let no_rule = format!("DELETE {RULE}");
    let elsewhere = json!({"auth_method_accessors": [], "identity_entity_ids": [], "identity_group_ids": [], "auth_method_types": "cert"});
    let calls = [
        ("POST identity/group/name/staff", json!({"member_entity_ids": []})),
        ("POST identity/group/name/everyone", json!({"member_group_ids": []})),
        ("DELETE identity/group/name/staff", NONE),
        ("DELETE identity/group/name/everyone", NONE),
        ("POST identity/group/name/admins", json!({"member_entity_ids": [mole]})),
        ("POST identity/group/name/leads", json!({"member_entity_ids": [mole]})),
        ("POST identity/group/name/own", json!({"roles": "admin", "member_entity_ids": [mole]})),
        ("POST identity/group/name/helpers", json!({"policies": "boss", "member_entity_ids": [mole]})),
        ("POST auth/staff/users/leaver/password", json!({"password": MOLE})),
        ("POST auth/staff/users/leaver", json!({"password": MOLE})),
        ("DELETE auth/staff/users/leaver", NONE),
        ("POST auth/userpass/users/mole", json!({"token_roles": "admin"})),
        ("POST auth/userpass/users/mole", json!({"token_policies": "boss"})),
        (mapping.as_str(), NONE),
        (no_rule.as_str(), NONE),
        (rule.as_str(), elsewhere),
        (rule.as_str(), json!({"mfa_method_ids": "other"})),
    ];
    calls.map(|(line, body)| (line.to_owned(), body)).into()
}

/// Gets past a second factor with a key that the help desk generated, or by enrolling one.
async fn log_in(
    company: &Company<'_>,
    (path, password): (&str, &str),
    recovery_codes: &mut Vec<Value>,
) -> Option<String> {
    let mut login = company.begin_login(path, password).await?;
    if login["auth"]["client_token"] == "" {
        let request_id = &login["auth"]["mfa_requirement"]["mfa_request_id"];
        let method =
            login["auth"]["mfa_requirement"]["mfa_constraints"]["rule"]["any"][0]["id"].as_str().unwrap();
        let enroll = json!({"mfa_request_id": request_id, "mfa_method_id": method});
        let passcode = match company.call("", &format!("POST {TOTP}/self-enroll"), enroll).await {
            Ok(key) => json!(code(key["data"]["url"].as_str().unwrap(), 0)),
            Err(_) => recovery_codes.pop()?,
        };
        let mut proof = answer(&login, "");
        proof["mfa_payload"] = json!({method: [passcode]});
        login = company.call("", "POST sys/mfa/validate", proof).await.ok()?;
    }
    login["auth"]["client_token"].as_str().map(str::to_owned)
}
