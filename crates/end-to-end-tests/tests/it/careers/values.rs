//! Every secret value that the person has sent or received, and what colleagues then do with the secrets.

#![allow(clippy::print_stdout, reason = "the steps explain a failure")]

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::{Value, json};

use super::company::Company;
use crate::vault::ADMIN;

/// There are few names, so that they get reused.
const NAMES: usize = 6;
const NONE: Value = Value::Null;
/// Only machines read it.
const BUSY: &str = "busy";

#[derive(Default)]
pub(super) struct Values {
    written: usize,
    known: BTreeSet<String>,
}

fn any_name(rng: &mut Rng) -> String {
    format!("app/{}", rng.usize(..NAMES))
}

/// Finds the values in a request or response, whatever its shape.
fn values_in(body: &Value) -> BTreeSet<String> {
    let text = body.to_string();
    text.split(['"', '\\']).filter(|part| part.starts_with("value-")).map(str::to_owned).collect()
}

impl Values {
    pub(super) async fn stock(company: &Company<'_>) -> Values {
        let mut values = Values::default();
        for name in ["app/0", "app/1", "app/2", BUSY] {
            company.admin(&format!("POST secret/data/{name}"), values.map()).await;
        }
        values
    }

    fn fresh(&mut self) -> String {
        self.written += 1;
        format!("value-{}", self.written)
    }

    fn map(&mut self) -> Value {
        json!({"data": {"a": self.fresh(), "b": self.fresh()}})
    }

    /// The person reads or writes a secret. A refusal, as for a missing one, is part of a career.
    pub(super) async fn work(&mut self, company: &Company<'_>, token: &str, rng: &mut Rng) {
        let name = any_name(rng);
        let (line, body) = match rng.usize(..6) {
            0 => (format!("GET secrets/{name}"), NONE),
            1 => (format!("GET secret/data/{name}"), NONE),
            2 => (format!("GET secret/data/{name}?version={}", rng.usize(1..3)), NONE),
            3 => ("POST batch/secrets".to_owned(), json!({"names": [name, any_name(rng)]})),
            4 => (format!("PATCH secret/data/{name}"), json!({"data": {"a": self.fresh()}})),
            _ => (format!("POST secret/data/{name}"), self.map()),
        };
        if let Ok(response) = company.call(token, &line, body.clone()).await {
            println!("they: {line} {body} {:?}", values_in(&response));
            self.known.extend(values_in(&json!([body, response])));
        }
    }

    /// A colleague changes, moves, copies or deletes a secret.
    pub(super) async fn meddle(&mut self, company: &Company<'_>, rng: &mut Rng) {
        let name = any_name(rng);
        let (line, body) = match rng.usize(..9) {
            0 => (format!("POST secrets/{name}/move"), json!({"to": any_name(rng)})),
            1 => (format!("POST secrets/{name}/copy"), json!({"to": any_name(rng)})),
            2 => (format!("POST secrets/{name}/copy"), json!({"to": any_name(rng), "history": true})),
            3 => (format!("POST secrets/{name}/rollback"), json!({"version": 1})),
            4 => (format!("DELETE secrets/{name}?recoverable={}", rng.bool()), NONE),
            5 => (format!("POST secrets/{name}/undelete"), json!({})),
            6 => (format!("PATCH secret/data/{name}"), json!({"data": {"b": self.fresh()}})),
            7 => (format!("POST secret/destroy/{name}"), json!({"versions": [1]})),
            _ => (format!("POST secret/data/{name}"), self.map()),
        };
        if company.call(ADMIN, &line, body.clone()).await.is_ok() {
            println!("a colleague: {line} {body}");
        }
    }

    /// Checks that the report has each key that still has a value that they know, or calls its whole secret unknown.
    pub(super) async fn expect_named(&self, company: &Company<'_>, report: &Value) {
        let items = report["exposure"]["items"].as_array().unwrap();
        let listed = |name: &str| items.iter().find(|item| item["id"] == format!("/secret/{name}"));
        let is_unknown = |name: &str| {
            let mut verdicts = report["exposure"]["verdicts"].as_array().unwrap().iter();
            verdicts.any(|one| {
                one["id"] == format!("/secret/{name}") && one["key"].is_null() && one["verdict"] == "unknown"
            })
        };
        for name in (0..NAMES).map(|number| format!("app/{number}")) {
            let Ok(read) = company.call(ADMIN, &format!("GET secret/data/{name}"), NONE).await else {
                continue;
            };
            for (key, value) in read["data"]["data"].as_object().unwrap() {
                let item = listed(&name).filter(|item| item["state"] != "missing");
                let keys = item.map(|item| item["keys"].as_array().unwrap());
                let is_named = keys.is_some_and(|keys| keys.is_empty() || keys.contains(&json!(key)));
                let is_named = is_named || is_unknown(&name);
                let is_known = self.known.contains(value.as_str().unwrap());
                assert!(is_named || !is_known, "they know {value} in {name}, which is not in {report:#}");
            }
        }
        assert!(listed(BUSY).is_none(), "they never read {BUSY}: {report:#}");
    }
}

/// A machine reads until the audit log has dropped every earlier record.
pub(super) async fn flood_audit_log(company: &Company<'_>) {
    let role = "auth/approle/role/machine";
    company.admin(&format!("POST {role}"), json!({"token_roles": "admin", "role_id": "machine"})).await;
    let issued = company.admin(&format!("POST {role}/secret-id"), json!({})).await;
    let login = json!({"role_id": "machine", "secret_id": issued["data"]["secret_id"]});
    let login = company.call("", "POST auth/approle/login", login).await.unwrap();
    let token = login["auth"]["client_token"].as_str().unwrap();
    crate::access::uses::rotate_log_away(&company.vault, token, BUSY).await;
}
