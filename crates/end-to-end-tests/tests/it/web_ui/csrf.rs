//! CSRF protection: cross-origin and cross-session requests can neither change nor reveal data.

use hyperion_vault_web::endpoints::{Endpoint, ROUTES};
use reqwest::{Client, Method, RequestBuilder, redirect};
use serde_json::json;

use crate::audit_log::records;
use crate::callers::new_guess;
use crate::vault::{ADMIN, Vault};

/// Signs in as the admin. Returns the client, the session cookie and the CSRF token.
pub(super) async fn session(vault: &Vault) -> (Client, String, String) {
    let client = Client::builder().redirect(redirect::Policy::none()).tls_certs_only([]).build().unwrap();
    let base = format!("http://{}", vault.address());
    let request = client.post(format!("{base}/ui/sign-in")).header("origin", &base);
    let response = form(request, &format!("with=token&token={ADMIN}")).send().await.unwrap();
    assert_eq!(
        (response.status().as_u16(), &response.headers()["location"]),
        (303, &"/ui/secrets/".parse().unwrap())
    );
    let cookie = response.headers()["set-cookie"].to_str().unwrap().to_owned();
    for part in ["HttpOnly", "SameSite=Strict", "Path=/ui"] {
        assert!(cookie.contains(part), "{cookie}");
    }
    assert!(!cookie.contains(ADMIN));
    let cookie = cookie.split(';').next().unwrap().to_owned();
    let page = client.get(format!("{base}/ui/secrets/")).header("cookie", &cookie).send().await.unwrap();
    for (name, value) in hyperion_vault_web::HEADERS {
        assert_eq!(page.headers()[name], value);
    }
    let page = page.text().await.unwrap();
    let token = page.split("name=\"form_token\" value=\"").nth(1).unwrap().split('"').next().unwrap();
    (client, cookie, token.to_owned())
}

pub(super) fn form(request: RequestBuilder, body: &str) -> RequestBuilder {
    request.header("content-type", "application/x-www-form-urlencoded").body(body.to_owned())
}

#[tokio::test]
async fn rejects_forged_forms() {
    let vault = Vault::start(&[]);
    let secret = json!({"name": "a", "kind": "manual", "value": "CANARY"});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    let (client, cookie, token) = session(&vault).await;
    let base = format!("http://{}", vault.address());
    let send_request = |headers: &[(&str, &str)], body: &str| {
        let request = client.post(format!("{base}/ui/secrets/a")).header("cookie", &cookie);
        form(headers.iter().fold(request, |request, (name, value)| request.header(*name, *value)), body)
            .send()
    };
    let own = format!("form_token={token}&reveal=");
    for (headers, body) in [
        (&[][..], own.as_str()),
        (&[("origin", "https://attacker.example")], &own),
        (&[("origin", "null")], &own),
        (&[("sec-fetch-site", "cross-site"), ("origin", &base)], &own),
        (&[("origin", &base)], "reveal="),
        (&[("origin", &base)], &format!("form_token={}&reveal=", token.replace(|_: char| true, "A"))),
    ] {
        let response = send_request(headers, body).await.unwrap();
        let (status, text) = (response.status().as_u16(), response.text().await.unwrap());
        assert!(status == 403 && !text.contains("CANARY"), "{headers:?} {body}: {status}");
    }
    let response = send_request(&[("origin", &base)], &own).await.unwrap();
    assert_eq!(response.headers()["cache-control"], "no-store");
    assert!(response.text().await.unwrap().contains("CANARY"));
    // The API does not accept the web UI's session cookie.
    let request = vault.request(Method::GET, "/v1/secrets").header("cookie", &cookie);
    assert_eq!(request.send().await.unwrap().status(), 401);
}

#[tokio::test]
async fn routes_require_session_and_csrf_token() {
    let vault = Vault::start(&[]);
    let (client, cookie, _) = session(&vault).await;
    let base = format!("http://{}", vault.address());
    // Signing in and opening a share link or an invitation require no session.
    let is_open = |endpoint| {
        matches!(
            endpoint,
            Endpoint::PageSignIn | Endpoint::PageSignedIn | Endpoint::PageOnce | Endpoint::PageInvitation
        )
    };
    for route in ROUTES.iter().filter(|route| !route.is_probe() && !is_open(route.endpoint)) {
        let address = format!("{base}{}", route.path.replace("{name}", "a"));
        let method = Method::from_bytes(route.method.as_bytes()).unwrap();
        let send_request = || form(client.request(method.clone(), &address).header("origin", &base), "");
        assert_eq!(send_request().send().await.unwrap().status(), 401, "{}", route.name);
        // The endpoint that returns the CSRF token cannot require it.
        if method == Method::POST && route.endpoint != Endpoint::PageFormToken {
            let response = send_request().header("cookie", &cookie).send().await.unwrap();
            assert_eq!(response.status(), 403, "{}", route.name);
        }
    }
}

#[tokio::test]
async fn csrf_token_endpoint_requires_same_origin() {
    let vault = Vault::start(&[]);
    let (client, cookie, token) = session(&vault).await;
    let base = format!("http://{}", vault.address());
    let (signed_in, own) = (("cookie", cookie.as_str()), ("origin", base.as_str()));
    for (headers, status) in [
        (&[own][..], 401),
        (&[signed_in], 403),
        (&[signed_in, ("origin", "https://attacker.example")], 403),
        (&[signed_in, own, ("sec-fetch-site", "same-site")], 403),
        (&[signed_in, own], 200),
    ] {
        let request = client.post(format!("{base}/ui/form-token"));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), status, "{headers:?}");
        assert_eq!(response.headers()["cache-control"], "no-store");
        let text = response.text().await.unwrap();
        let has_token = status == 200;
        assert_eq!((text.contains(&token), text == token), (has_token, has_token), "{headers:?}: {text}");
    }
    let last = records(&vault).pop().unwrap();
    assert_eq!((&last["action"], &last["actor"]), (&json!("token.read"), &json!("bootstrap-admin")));
}

#[tokio::test]
async fn enforces_lockout_and_ip_allowlist() {
    let vault = Vault::start(&[("VAULT_ALLOWED_IPS", ""), ("VAULT_AUTH_MAX_FAILURES", "2")]);
    let secret = json!({"name": "a", "kind": "manual", "value": "CANARY"});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    let (client, cookie, token) = session(&vault).await;
    let base = format!("http://{}", vault.address());
    let reveal =
        client.post(format!("{base}/ui/secrets/a")).header("cookie", &cookie).header("origin", &base);
    let response = form(reveal, &format!("form_token={token}&reveal=")).send().await.unwrap();
    assert_eq!(response.status(), 403);
    let page = response.text().await.unwrap();
    assert!(page.contains("IP address not allowed") && page.contains("Your IP address, 127.0.0.1,"));
    for status in [401, 401, 429] {
        let guess = client.post(format!("{base}/ui/sign-in")).header("origin", &base);
        let response = form(guess, &format!("with=token&token={}", new_guess())).send().await.unwrap();
        assert_eq!(response.status().as_u16(), status);
    }
    // A lockout does not affect existing sessions.
    let page = client.get(format!("{base}/ui/secrets/")).header("cookie", &cookie).send().await.unwrap();
    assert_eq!(page.status(), 200);
}
