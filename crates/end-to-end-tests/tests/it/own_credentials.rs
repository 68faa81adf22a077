//! When an outside service refuses the vault's own credential, the client that logs in is not to blame.

mod probes;

use std::convert::Infallible;
use std::fs;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyperion_vault_aws::Credentials;
use hyperion_vault_aws::login::IamLogin;
use hyperion_vault_core::time::Timestamp;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::alerts::{assert_alerts, metrics_with};
use crate::terminal::command;
use crate::vault::{Vault, expect};

const ACCOUNT: &str = "system:serviceaccount:prod:shop";
const CALLER: &str = "<GetCallerIdentityResponse><GetCallerIdentityResult>
<Arn>arn:aws:sts::123456789012:assumed-role/shop/i-1</Arn><UserId>AROA1:i-1</UserId><Account>123456789012</Account>
</GetCallerIdentityResult></GetCallerIdentityResponse>";

/// Serves until the test ends, and returns the URL. `respond` gets the `Authorization` header.
pub(crate) async fn serve(respond: impl Fn(&str) -> (u16, String) + Clone + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        let (status, body) =
            respond(request.headers().get("authorization").map_or("", |value| value.to_str().unwrap()));
        async move {
            request.into_body().collect().await.unwrap();
            Ok::<_, Infallible>(
                hyper::Response::builder().status(status).body(Full::new(Bytes::from(body))).unwrap(),
            )
        }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
        }
    });
    url
}

/// Lets the stand-ins answer while the command runs.
async fn output(mut command: Command) -> Output {
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

async fn post(vault: &Vault, path: &str, body: Value) {
    let response = vault.admin(Method::POST, &format!("/v1/{path}")).json(&body).send().await.unwrap();
    assert!(response.status().is_success(), "{path}: {}", response.text().await.unwrap());
}

async fn log_in(vault: &Vault, mount: &str, body: &Value, status: u16) -> String {
    expect(vault.request(Method::POST, &format!("/v1/auth/{mount}/login")).json(body), status)
        .await
        .to_string()
}

fn refusals(service: &str, count: u32) -> String {
    format!("hyperion_vault_credential_refusals_total{{service=\"{service}\"}} {count}")
}

/// Returns a vault with a secret for the role `shop`, a pod's token, and a switch that makes the reviewer token expire.
async fn with_kubernetes() -> (Vault, String, Arc<AtomicBool>) {
    let is_expired = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&is_expired);
    let review = json!({"status": {"authenticated": true, "user": {"username": ACCOUNT, "uid": "7"}}});
    let host =
        serve(
            move |_| {
                if seen.load(Ordering::Relaxed) { (401, String::new()) } else { (201, review.to_string()) }
            },
        )
        .await;
    let vault = Vault::start(&[("VAULT_AUTH_MAX_FAILURES", "2"), ("VAULT_READ_AUTH", "token")]);
    post(&vault, "secret/data/db", json!({"data": {"P": "one"}})).await;
    let policy = r#"path "secret/*" { capabilities = ["read", "list"] }"#;
    post(&vault, "sys/policies/acl/shop", json!({"policy": policy})).await;
    post(&vault, "sys/auth/kubernetes", json!({"type": "kubernetes"})).await;
    let config =
        json!({"kubernetes_host": host, "token_reviewer_jwt": "reviewer", "disable_local_ca_jwt": true});
    post(&vault, "auth/kubernetes/config", config).await;
    let role = json!({
        "bound_service_account_names": "shop", "bound_service_account_namespaces": "prod", "token_policies": "shop",
    });
    post(&vault, "auth/kubernetes/role/shop", role).await;
    let parts = [json!({"alg": "RS256"}), json!({"sub": ACCOUNT}), json!("signature")];
    (vault, parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join("."), is_expired)
}

/// Regression test: pods were told that their token was invalid.
#[tokio::test]
async fn an_expired_reviewer_token_is_an_outage_with_an_alert() {
    let (vault, jwt, is_expired) = with_kubernetes().await;
    let login = json!({"role": "shop", "jwt": jwt});
    is_expired.store(true, Ordering::Relaxed);
    // More than the lockout allows.
    for _ in 0..4 {
        let error = log_in(&vault, "kubernetes", &login, 503).await;
        assert!(error.contains("the vault's own reviewer token") && error.contains("401"), "{error}");
    }
    is_expired.store(false, Ordering::Relaxed);
    log_in(&vault, "kubernetes", &login, 200).await;
    assert_alerts(&metrics_with(&vault, &refusals("kubernetes", 4)).await, &["VaultCredentialRefused"]);
}

/// Regression test: `run` erased its cache and did not start. Takes 10 s, for which it retries the login.
#[tokio::test]
async fn run_starts_from_its_cache_while_the_reviewer_token_is_refused() {
    let (vault, jwt, is_expired) = with_kubernetes().await;
    fs::write(vault.home().join("jwt"), jwt).unwrap();
    fs::write(vault.home().join("key"), [7; 32]).unwrap();
    let line = "run --all db --cache 1h --cache-dir cache --cache-key-file key -- printenv P";
    for has_expired in [false, true] {
        is_expired.store(has_expired, Ordering::Relaxed);
        let mut run = command(&vault, &line.split(' ').collect::<Vec<_>>());
        run.env_remove("VAULT_TOKEN");
        run.envs([
            ("VAULT_LOGIN_METHOD", "kubernetes"),
            ("VAULT_LOGIN_ROLE", "shop"),
            ("VAULT_JWT_FILE", "jwt"),
        ]);
        let output = output(run).await;
        assert_eq!(output.stdout, b"one\n", "{output:?}");
        assert_eq!(
            String::from_utf8_lossy(&output.stderr).contains("reviewer token"),
            has_expired,
            "{output:?}"
        );
    }
}

/// Regression test: the token of a pod stayed valid after `run` had exited.
#[tokio::test]
async fn run_ends_its_login_however_it_exits() {
    let (vault, jwt, _) = with_kubernetes().await;
    fs::write(vault.home().join("jwt"), &jwt).unwrap();
    // Another pod's login must survive.
    log_in(&vault, "kubernetes", &json!({"role": "shop", "jwt": jwt}), 200).await;
    let list = "/v1/auth/token/accessors?list=true";
    let before = vault.expect(Method::GET, list, Value::Null, 200).await;
    for (source, script, code) in [
        ("P=db#P", "true", 0),
        ("P=db#P", "exit 7", 7),
        ("P=db#P", "trap 'exit 9' TERM; kill $PPID; while :; do sleep 1; done", 9),
        ("P=db/missing", "true", 3),
    ] {
        let mut run =
            command(&vault, &["run", "--env", source, "--on-rotate", "restart", "--", "sh", "-c", script]);
        run.env_remove("VAULT_TOKEN");
        run.envs([
            ("VAULT_LOGIN_MOUNT", "kubernetes"),
            ("VAULT_LOGIN_ROLE", "shop"),
            ("VAULT_JWT_FILE", "jwt"),
        ]);
        let output = output(run).await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let after = vault.expect(Method::GET, list, Value::Null, 200).await;
        assert_eq!(after["data"]["keys"], before["data"]["keys"], "{output:?}");
    }
}

/// Returns a vault that finds STS and IAM by the standard variables, with a role for this ARN.
async fn with_aws(sts: &str, iam: &str, arn: &str) -> Vault {
    with_aws_settings(&[("AWS_ENDPOINT_URL_STS", sts), ("AWS_ENDPOINT_URL_IAM", iam)], arn).await
}

async fn with_aws_settings(settings: &[(&str, &str)], arn: &str) -> Vault {
    let keys = [
        ("AWS_ACCESS_KEY_ID", "SERVER"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let vault = Vault::start(&[settings, &keys].concat());
    post(&vault, "sys/auth/aws", json!({"type": "aws"})).await;
    post(
        &vault,
        "auth/aws/role/shop",
        json!({"bound_iam_principal_arn": arn, "resolve_aws_unique_ids": false}),
    )
    .await;
    vault
}

fn signed_login() -> Value {
    let keys = Credentials {
        access_key: "KEY".to_owned(),
        secret_key: "secret".to_owned().into(),
        session_token: None,
    };
    serde_json::from_slice(&IamLogin::default().body(&keys, Timestamp::EPOCH).unwrap()).unwrap()
}

/// Regression test: signed logins went to the S3-compatible store in `AWS_ENDPOINT_URL`.
#[tokio::test]
async fn the_backup_store_verifies_logins_only_on_request() {
    let store = serve(|_| (200, CALLER.to_owned())).await;
    // Keeps the request for the standard endpoint on this machine.
    let proxy = serve(|_| (403, String::new())).await;
    let backups = ("VAULT_BACKUP_S3_URL", "s3://bucket");
    for (added, status) in
        [(vec![backups], 503), (vec![backups, ("AWS_ENDPOINT_URL_STS", store.as_str())], 200), (vec![], 200)]
    {
        let settings =
            [added, vec![("AWS_ENDPOINT_URL", store.as_str()), ("HTTPS_PROXY", proxy.as_str())]].concat();
        let vault = with_aws_settings(&settings, "arn:aws:iam::123456789012:role/shop").await;
        let response = log_in(&vault, "aws", &signed_login(), status).await;
        assert_eq!(response.contains("set AWS_ENDPOINT_URL_STS"), status == 503, "{response}");
    }
}

#[tokio::test]
async fn a_refused_iam_lookup_is_an_outage() {
    let sts = serve(|_| (200, CALLER.to_owned())).await;
    let iam = serve(|_| {
        (403, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>".to_owned())
    })
    .await;
    let vault = with_aws(&sts, &iam, "arn:aws:iam::123456789012:role/team/*").await;
    let error = log_in(&vault, "aws", &signed_login(), 503).await;
    assert!(error.contains("no access to IAM") && error.contains("AccessDenied"), "{error}");
    metrics_with(&vault, &refusals("aws", 1)).await;
}

/// Regression test: the CLI skipped the profile, and took the role of the instance.
#[tokio::test]
async fn the_cli_signs_with_the_keys_and_region_of_the_default_profile() {
    let sts =
        serve(|header| match header.contains("Credential=PROFILE/") && header.contains("/eu-north-1/sts/") {
            true => (200, CALLER.to_owned()),
            false => {
                (403, "<ErrorResponse><Error><Code>WrongSigner</Code></Error></ErrorResponse>".to_owned())
            }
        })
        .await;
    let vault = with_aws(&sts, &sts, "arn:aws:iam::123456789012:role/shop").await;
    let profile =
        "[default]\nregion = eu-north-1\naws_access_key_id = PROFILE\naws_secret_access_key = secret\n";
    fs::create_dir(vault.home().join(".aws")).unwrap();
    fs::write(vault.home().join(".aws/config"), profile).unwrap();
    let mut whoami = command(&vault, &["whoami", "--json"]);
    whoami.env_remove("VAULT_TOKEN").env("HOME", vault.home());
    whoami.envs([
        ("VAULT_LOGIN_METHOD", "aws"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL", &sts),
    ]);
    let output = output(whoami).await;
    assert!(String::from_utf8_lossy(&output.stdout).contains("role/shop"), "{output:?}");
}

/// Regression test: a profile that a workload kept for another purpose displaced its role.
#[tokio::test]
async fn the_cli_uses_the_workloads_role_if_the_default_profile_cannot_log_in() {
    let sts = serve(|header| match header.contains("Credential=MAILER/") {
        true => (200, CALLER.replace("shop", "mailer")),
        false if header.contains("Credential=TASK/") => (200, CALLER.replace("AROA1", "AROATASK")),
        false => (200, CALLER.to_owned()),
    })
    .await;
    let task = json!({"AccessKeyId": "TASK", "SecretAccessKey": "a", "Token": "b", "Expiration": "2099-01-01T00:00:00Z"});
    let agent = serve(move |_| (200, task.to_string())).await;
    let vault = with_aws(&sts, &sts, "arn:aws:iam::123456789012:role/shop").await;
    let mailer = "aws_access_key_id = MAILER\naws_secret_access_key = a";
    for (profile, selected, expected) in [
        (mailer, None, "AROATASK"),
        ("region = auto", None, "AROATASK"),
        ("ca_bundle = missing", None, "AROATASK"),
        ("credential_process = false", None, "AROATASK"),
        ("malformed", None, "AROATASK"),
        ("aws_access_key_id = ADMITTED\naws_secret_access_key = a", None, "AROA1"),
        (mailer, Some(("AWS_PROFILE", "default")), "role/mailer is not in"),
    ] {
        fs::write(vault.home().join("profile"), format!("[default]\n{profile}\n")).unwrap();
        let mut whoami = command(&vault, &["whoami", "--json"]);
        whoami.env_remove("VAULT_TOKEN").env("HOME", vault.home()).envs(selected);
        whoami.envs([
            ("VAULT_LOGIN_METHOD", "aws"),
            ("VAULT_LOGIN_ROLE", "shop"),
            ("AWS_CONFIG_FILE", "profile"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_ENDPOINT_URL", &sts),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &agent),
        ]);
        let Output { stdout, stderr, .. } = output(whoami).await;
        let printed = String::from_utf8([stdout, stderr].concat()).unwrap();
        assert!(printed.contains(expected), "{profile}: {printed}");
    }
}
