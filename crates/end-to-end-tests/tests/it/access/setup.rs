//! Guided setup admits only the jobs that it names, and never changes an existing setting.

use hyperion_vault_fixtures::port::free_port;
use reqwest::Method;
use serde_json::{Value, json};

use super::{get, log_in, post, put_secret, start, status};
use crate::jwt_issuer::JwtIssuer;

const VAULT_URL: &str = "https://vault.example:8200";

fn with(mut object: Value, key: &str, value: &str) -> Value {
    object[key] = json!(value);
    object
}

#[tokio::test]
async fn admits_only_the_named_branch() {
    let (vault, issuer) = (start(), JwtIssuer::generate());
    let url = issuer.serve();
    put_secret(&vault, "shop/db").await;
    put_secret(&vault, "other").await;
    // The claims are those in each provider's documentation.
    let github = json!({"repository": "org/shop", "ref": "refs/heads/main", "event_name": "push"});
    let gitlab =
        json!({"project_path": "org/shop", "ref": "main", "ref_type": "branch", "ref_protected": "true"});
    for (provider, key, claims, refused) in [
        (
            "github",
            "repository",
            github,
            [("repository", "org/x"), ("ref", "refs/heads/x"), ("event_name", "pull_request_target")],
        ),
        (
            "gitlab",
            "project",
            gitlab,
            [("project_path", "org/x"), ("ref_type", "tag"), ("ref_protected", "false")],
        ),
    ] {
        let answers = json!({key: "org/shop", "role": "shop", "vault_url": VAULT_URL, "issuer": url});
        let report = post(&vault, &format!("admin/setup/{provider}"), json!({"answers": answers})).await;
        assert!(
            report["snippet"].as_str().unwrap().contains(&format!("auth/{provider}/login role=shop")),
            "{report}"
        );
        let claims = with(with(with(claims, "iss", &url), "aud", VAULT_URL), "sub", "job");
        let login = |claims| json!({"role": "shop", "jwt": issuer.sign(claims)});
        let token = log_in(&vault, &format!("{provider}/login"), login(claims.clone())).await;
        assert_eq!(
            [status(&vault, &token, "secrets/shop/db").await, status(&vault, &token, "secrets/other").await],
            [200, 403]
        );
        for (claim, value) in refused {
            let request = vault.request(Method::POST, &format!("/v1/auth/{provider}/login"));
            let response = request.json(&login(with(claims.clone(), claim, value))).send().await.unwrap();
            assert!(response.text().await.unwrap().contains(claim), "{provider} {claim}");
        }
    }
}

#[tokio::test]
async fn leaves_existing_settings_alone() {
    let vault = start();
    let answers = json!({"repository": "org/shop", "role": "shop", "vault_url": VAULT_URL, "issuer": JwtIssuer::generate().serve()});
    let run = async |answers: Value, status| {
        vault.expect(Method::POST, "/v1/admin/setup/github", json!({"answers": answers}), status).await
    };
    run(with(answers.clone(), "issuer", &format!("http://127.0.0.1:{}", free_port())), 400).await;
    run(with(answers.clone(), "folder", "shop; rm -rf"), 400).await;
    assert_eq!(get(&vault, "sys/auth").await["data"]["github/"], Value::Null);
    assert_eq!(run(answers.clone(), 200).await["created"].as_array().unwrap().len(), 3);
    assert_eq!(run(answers.clone(), 200).await["created"], json!([]));
    for (key, value) in [("branch", "next"), ("issuer", "https://issuer.example"), ("folder", "billing")] {
        run(with(answers.clone(), key, value), 409).await;
    }
    let second = run(with(with(answers.clone(), "repository", "org/two"), "login_role", "two"), 200).await;
    assert_eq!(second["created"], json!(["the login role github/two"]));
    assert!(second["snippet"].as_str().unwrap().contains("role=two"), "{second}");
    assert_eq!(run(with(answers, "role", "billing"), 200).await["created"].as_array().unwrap().len(), 2);
}
