//! User sign-in with a password and with OpenID Connect.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::port::free_port;
use reqwest::Method;
use serde_json::json;
use tempfile::TempDir;

use super::browser::Browser;
use super::issuer::{Issuer, UserAgent, post_json};
use super::put;
use crate::audit_log::records;
use crate::vault::Vault;

/// Requests the callback URL and returns the response status and body.
async fn request_callback(agent: &mut UserAgent, address: &str) -> (u16, String) {
    let response = agent.open(address).await;
    (response.status().as_u16(), response.text().await.unwrap())
}

#[tokio::test]
async fn signs_in_with_password_and_oidc() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db", "value").await;
    // Use `localhost` so that the browser treats the issuer on 127.0.0.1 as cross-site.
    let base = format!("http://{}", vault.address().replace("127.0.0.1", "localhost"));
    let redirects = [format!("{base}/ui/signed-in")];
    let issuer = Issuer::start(&redirects);
    issuer.enable(&vault, &redirects).await;
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    let bob = json!({"password": "correct", "token_policies": "shop"});
    vault.expect(Method::POST, "/v1/auth/userpass/users/bob", bob, 204).await;

    let mut browser = Browser::start(1280, 800);
    browser.open(&format!("{base}/ui/secrets/shop/db"));
    browser.click("Continue with single sign-on");
    // Sign-in returns to the originally requested page.
    browser.wait_for("location.pathname === '/ui/secrets/shop/db'");
    browser.click("Reveal");
    browser.wait_for("document.querySelector('.open')?.textContent === 'value'");
    browser.click("Sign out");
    browser.wait_for("location.pathname === '/ui/sign-in'");

    browser.click("Username");
    browser.fill("#username", "Bob");
    browser.fill("#password", "wrong");
    browser.press("Enter");
    browser.wait_for_text("Incorrect username or password");
    browser.fill("#password", "correct");
    browser.press("Enter");
    browser.wait_for("location.pathname === '/ui/secrets/'");

    let records = records(&vault);
    let signed_in = records.iter().filter(|record| record["action"] == "session.sign_in");
    let who: Vec<_> =
        signed_in.filter(|record| record["outcome"] == "ok").map(|record| &record["actor"]).collect();
    assert_eq!(who, ["oidc/ada", "userpass/bob"]);
    let reads =
        records.iter().any(|record| record["action"] == "secret.read" && record["actor"] == "oidc/ada");
    assert!(reads, "{records:?}");
}

#[tokio::test]
async fn copes_with_provider_restrictions() {
    let vault = Vault::start(&[]);
    let base = format!("http://{}", vault.address());
    let redirects = [format!("{base}/ui/signed-in")];
    let issuer = Issuer::start(&redirects);
    issuer.enable(&vault, &redirects).await;
    let sign_in = async |fault| {
        let mut agent = UserAgent::new();
        let callback = agent.follow_redirects(&format!("{base}/ui/single-sign-on"), "/ui/signed-in").await;
        issuer.corrupt_claim(fault).await;
        request_callback(&mut agent, &callback).await
    };
    assert_eq!(sign_in("basic").await.0, 200);

    // The groups come from userinfo, and a missing group could drop a `deny` rule.
    assert_eq!(sign_in("userinfo").await.0, 503);
    let role = json!({"groups_claim": "", "bound_audiences": "vault", "claim_mappings": {"email": "email"}});
    vault.expect(Method::POST, "/v1/auth/oidc/role/people", role, 204).await;
    assert_eq!(sign_in("userinfo").await.0, 200);

    let callback = format!("{base}/ui/signed-in?error=invalid_scope&error_description=visit+evil.example");
    let (_, text) = request_callback(&mut UserAgent::new(), &callback).await;
    assert!(
        text.contains("invalid_scope") && text.contains("oidc_scopes") && !text.contains("evil"),
        "{text}"
    );

    let config = json!({
        "oidc_discovery_url": issuer.address, "oidc_client_id": "vault", "oidc_client_secret": "wrong",
        "default_role": "people",
    });
    vault.expect(Method::POST, "/v1/auth/oidc/config", config, 204).await;
    let (status, text) = sign_in("").await;
    assert!(status == 503 && text.contains("invalid_client"), "{status} {text}");
}

#[tokio::test]
async fn rejects_invalid_oidc_callbacks() {
    let vault = Vault::start(&[]);
    let base = format!("http://{}", vault.address());
    let redirects = [format!("{base}/ui/signed-in")];
    let issuer = Issuer::start(&redirects);
    issuer.enable(&vault, &redirects).await;
    let begin = format!("{base}/ui/single-sign-on?next=/ui/audit");
    let mut agent = UserAgent::new();

    for (claim, message) in [
        ("nonce", "nonce"),
        ("aud", "client ID"),
        ("iss", "issuer"),
        ("sub", "userinfo subject does not match"),
        ("key", "signature"),
    ] {
        let callback = agent.follow_redirects(&begin, "/ui/signed-in").await;
        issuer.corrupt_claim(claim).await;
        let (status, text) = request_callback(&mut agent, &callback).await;
        assert!(status == 401 && text.contains(message), "{claim}: {status} {text}");
        assert_eq!(agent.cookie("vault_session"), None);
        issuer.corrupt_claim("").await;
    }

    // The callback is rejected in another browser, or with a modified state.
    let callback = agent.follow_redirects(&begin, "/ui/signed-in").await;
    assert_eq!(request_callback(&mut UserAgent::new(), &callback).await.0, 401);
    let altered = callback.replace("state=", "state=A");
    assert_eq!(request_callback(&mut agent, &altered).await.0, 401);

    let callback = agent.follow_redirects(&begin, "/ui/signed-in").await;
    let kept = agent.cookie("vault_sign_on").unwrap().to_owned();
    let (status, text) = request_callback(&mut agent, &callback).await;
    assert!(status == 200 && text.contains("url=/ui/audit"), "{status} {text}");
    assert!(agent.cookie("vault_session").is_some() && agent.cookie("vault_sign_on").is_none());
    // An authorization code cannot be replayed, even with the original cookie.
    agent.clear_cookies();
    let again = vault.http.get(&callback).header("cookie", format!("vault_sign_on={kept}"));
    let again = again.send().await.unwrap();
    assert_eq!(again.status(), 401);
    assert!(
        again
            .headers()
            .get_all("set-cookie")
            .iter()
            .all(|cookie| !cookie.to_str().unwrap().contains("session"))
    );

    let elsewhere = json!({"role": "people", "redirect_uri": "https://attacker.example/ui/signed-in"});
    let (status, output) = post_json(&vault, "/v1/auth/oidc/oidc/auth_url", elsewhere).await;
    assert!(
        status == 400 && output["errors"][0].as_str().unwrap().contains("allowed_redirect_uris"),
        "{output}"
    );
}

#[tokio::test]
async fn cli_logs_in_with_oidc() {
    let vault = Vault::start(&[]);
    let ports = [free_port(), free_port()];
    let redirects = ports.map(|port| format!("http://localhost:{port}/oidc/callback"));
    let issuer = Issuer::start(&redirects);
    // A loopback redirect URI matches any port.
    issuer.enable(&vault, &["http://localhost:8250/oidc/callback".to_owned()]).await;
    let address = format!("http://{}", vault.address());
    let home = TempDir::new().unwrap();

    let mut own = Command::new(executable::path());
    own.args(["login", "--method", "oidc", "--port", &ports[0].to_string()]).env("VAULT_ADDR", &address);
    let output = signed_in(own, &home, Stdio::piped(), Stdio::null()).await;
    assert!(output.contains("policies: default, shop") && output.contains("token saved"), "{output}");

    let mut bao = Command::new(OpenBao::program());
    bao.args(["login", "-no-store", "-method=oidc", "skip_browser=true"]);
    bao.arg(format!("port={}", ports[1])).env("BAO_ADDR", &address);
    let output = signed_in(bao, &home, Stdio::null(), Stdio::piped()).await;
    assert!(output.contains("Waiting for OIDC authentication"), "{output}");
}

/// Runs a login command, signs in at the URL it prints, and returns its remaining output.
pub(crate) async fn signed_in(mut command: Command, home: &TempDir, stdout: Stdio, stderr: Stdio) -> String {
    command.env("HOME", home.path()).env_remove("XDG_CONFIG_HOME").stdin(Stdio::null());
    let mut child = command.stdout(stdout).stderr(stderr).spawn().unwrap();
    let output: Box<dyn Read> = match (child.stdout.take(), child.stderr.take()) {
        (Some(out), _) => Box::new(out),
        (None, err) => Box::new(err.unwrap()),
    };
    let mut output = BufReader::new(output);
    let mut line = String::new();
    while !line.contains("/auth?") {
        line.clear();
        assert!(output.read_line(&mut line).unwrap() > 0, "login command did not print a URL");
    }
    let issuer = &line[line.find("http").unwrap()..];
    let mut agent = UserAgent::new();
    let callback = agent.follow_redirects(issuer.trim(), "/oidc/callback").await;
    assert_eq!(agent.open(&callback).await.status(), 200);
    let mut rest = String::new();
    output.read_to_string(&mut rest).unwrap();
    assert!(child.wait().unwrap().success(), "{rest}");
    rest
}
