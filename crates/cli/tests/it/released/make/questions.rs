//! What a vault is asked to show all that it has, and what each token may. No question changes anything.

use reqwest::Method;
use serde_json::{Value, json};

use crate::released::exchange::{Door, Exchange};

/// An address that one of the tokens is bound to.
pub(super) const BOUND: &str = "10.7.1.2";
/// A longer value isn't sent to be verified.
const VERIFIED_BYTES_MAX: usize = 100;

/// Records the native API, with the permissions of the role tokens named in `tokens`.
pub(super) async fn ask_all(vault: &Door, tokens: impl Iterator<Item = &String>) -> Vec<Exchange> {
    let mut asked = Vec::new();
    for path in
        ["/v1/secrets", "/v1/roles", "/v1/tokens", "/v1/admin/kms/rewrap/status", "/v1/admin/lockouts"]
    {
        asked.push(admin(Exchange::get(path)).asked(vault).await);
    }
    let secrets = names(&asked[0].answer);
    for name in &secrets {
        ask_secret(vault, name, &mut asked).await;
    }
    for role in names(&asked[1].answer) {
        asked.push(admin(Exchange::get(format!("/v1/roles/{role}"))).asked(vault).await);
    }
    let some: Vec<_> = secrets.iter().filter(|name| !name.ends_with("/large")).take(20).collect();
    let batch = Exchange::new(Method::POST, "/v1/batch/secrets").with(json!({"names": some}));
    asked.push(admin(batch).asked(vault).await);
    for token in tokens {
        for question in rights(token) {
            asked.push(question.asked(vault).await);
        }
    }
    asked
}

fn admin(question: Exchange) -> Exchange {
    question.with_token("admin")
}

fn names(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item["name"].as_str().unwrap().to_owned()).collect()
}

async fn ask_secret(vault: &Door, name: &str, asked: &mut Vec<Exchange>) {
    let path = format!("/v1/secrets/{name}");
    let versions = admin(Exchange::get(format!("/v1/versions/{name}"))).asked(vault).await;
    for version in versions.answer.as_array().into_iter().flatten() {
        let query = if version["current"] == true {
            String::new()
        } else {
            format!("?version={}", version["version"])
        };
        let read = admin(Exchange::get(path.clone() + &query)).asked(vault).await;
        let value = read.answer.get("value").or(read.answer.get("password"));
        let value = value.unwrap_or_else(|| panic!("{name}: {}", read.status)).clone();
        asked.push(read);
        if value.as_str().unwrap().len() <= VERIFIED_BYTES_MAX {
            let verify = Exchange::new(Method::POST, format!("{path}/verify")).with(json!({"value": value}));
            asked.push(admin(verify).asked(vault).await);
        }
    }
    asked.push(versions);
}

/// Asks for each action on two secrets, in a way that fails for another reason where the token may take it.
fn rights(token: &str) -> Vec<Exchange> {
    let mut questions = vec![Exchange::get("/v1/roles")];
    for (folder, secret) in [("shop", "shop/api-key"), ("team", "team/edited")] {
        let path = format!("/v1/secrets/{secret}");
        let existing = json!({"name": secret, "kind": "manual", "value": "v"});
        questions.extend([
            Exchange::get(path.clone()),
            Exchange::get(format!("/v1/secrets?prefix={secret}")),
            Exchange::new(Method::POST, "/v1/secrets").with(existing),
            Exchange::new(Method::PUT, path.clone()).with(json!({})),
            Exchange::new(Method::POST, format!("{path}/rotate")),
            Exchange::new(Method::DELETE, format!("/v1/secrets/{folder}/none")),
        ]);
    }
    let from = |address: &'static str| questions.iter().map(move |question| question.clone().from(address));
    let asked: Vec<_> =
        if token == "bound" { questions.iter().cloned().chain(from(BOUND)).collect() } else { questions };
    asked.into_iter().map(|question| question.with_token(token)).collect()
}
