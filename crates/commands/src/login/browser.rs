//! `login --method oidc`: the browser flow with a local callback listener.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, bail};
use hyperion_vault_api::client::{Client, LoginStep, SignOn};
use hyperion_vault_core::oauth::OAuthError;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::urlencoded;
use hyperion_vault_platform::OsEntropy;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout, timeout_at};

use crate::failure::with_login_hint;
use crate::output::line;

/// The port that Vault's CLI uses, so that one redirect URI works for both.
pub(super) const PORT: u16 = 8_250;
const PATH: &str = "/oidc/callback";
/// Matches the server's time limit for an OIDC login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(600);
/// Browsers open speculative connections and leave them idle.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const HEAD_BYTES_MAX: usize = 32 * 1024;
const CLIENT_NONCE_BYTES: usize = 32;
pub(super) const LOGGED_IN: &str = "You are logged in. Close this page and go back to the terminal.";
pub(super) const NOT_LOGGED_IN: &str = "You are not logged in.";
pub(super) const FAILED: &str = "Login failed. See the terminal for details.";

pub(super) async fn log_in(
    client: &Client,
    mount: &str,
    role: Option<&str>,
    port: u16,
) -> anyhow::Result<LoginStep> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener
        .with_context(|| format!("cannot listen on port {port} for the OIDC callback; see --port"))?;
    let port = listener.local_addr()?.port();
    let mut nonce = [0; CLIENT_NONCE_BYTES];
    OsEntropy.fill(&mut nonce);
    let redirect_uri = format!("http://localhost:{port}{PATH}");
    let client_nonce = hex::encode(nonce);
    let sign_on = SignOn { mount, role, redirect_uri: &redirect_uri, client_nonce: &client_nonce };
    let address = client.begin_sign_on(&sign_on).await.map_err(|error| with_login_hint(error, mount))?;
    line(&format!("Sign in with your browser: {address}"))?;
    let (callback_query, browser) = wait_for_callback(&listener, &address).await?;
    let issued = match client.continue_sign_on(&sign_on, &callback_query).await {
        Ok(issued) => Ok(issued),
        Err(error) => Err(with_login_hint(error, mount)),
    };
    let notice = match &issued {
        Ok(LoginStep::SecondFactor(_)) => "Close this page and enter your MFA code in the terminal.",
        Ok(LoginStep::Token(_)) => LOGGED_IN,
        Err(_) => FAILED,
    };
    respond(browser, "200 OK", notice).await;
    issued
}

/// Returns the query and connection of the identity provider's callback.
async fn wait_for_callback(listener: &TcpListener, address: &str) -> anyhow::Result<(String, TcpStream)> {
    let state = parameter(address, "state").context("the authorization URL has no state parameter")?;
    let (target, browser) = next_callback(listener, PATH, state).await?;
    if let Some((_, query)) = parameter(&target, "code").and(target.split_once('?')) {
        return Ok((query.to_owned(), browser));
    }
    respond(browser, "200 OK", NOT_LOGGED_IN).await;
    bail!(OAuthError::describe(parameter(&target, "error").unwrap_or_default()))
}

/// Waits for the callback with this login's state, and returns its target and connection. Other requests are rejected.
pub(super) async fn next_callback(
    listener: &TcpListener,
    path: &str,
    state: &str,
) -> anyhow::Result<(String, TcpStream)> {
    let deadline = Instant::now() + LOGIN_TIMEOUT;
    loop {
        let accepted = timeout_at(deadline, listener.accept()).await;
        let (mut browser, _) = accepted
            .context("timed out waiting for the browser login")?
            .context("failed to accept the browser's callback")?;
        let Ok(Some(target)) = timeout(REQUEST_TIMEOUT, target(&mut browser)).await else { continue };
        let has_path = target.strip_prefix(path).is_some_and(|rest| rest.starts_with('?'));
        if has_path && parameter(&target, "state") == Some(state) {
            return Ok((target, browser));
        }
        respond(browser, "404 Not Found", "No login matches this request.").await;
    }
}

/// Returns a query parameter without decoding it.
pub(super) fn parameter<'a>(address: &'a str, name: &str) -> Option<&'a str> {
    let (_, query) = address.split_once('?')?;
    urlencoded::pairs(query).find_map(|(found, value)| (found == name).then_some(value))
}

/// Reads the target of a GET request.
async fn target(browser: &mut TcpStream) -> Option<String> {
    let mut head = Vec::new();
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        let mut chunk = [0; 4_096];
        let length = browser.read(&mut chunk).await.ok().filter(|length| *length > 0)?;
        head.extend_from_slice(chunk.get(..length)?);
        if head.len() > HEAD_BYTES_MAX {
            return None;
        }
    }
    let head = String::from_utf8(head).ok()?;
    head.strip_prefix("GET ")?.split(' ').next().map(str::to_owned)
}

/// Ignores errors, because the browser may have disconnected.
pub(super) async fn respond(mut browser: TcpStream, status: &str, text: &str) {
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\n\
         Cache-Control: no-store\r\nConnection: close\r\n\r\n{text}",
        text.len()
    );
    let sent = async {
        browser.write_all(response.as_bytes()).await?;
        browser.shutdown().await
    };
    let _ = timeout(REQUEST_TIMEOUT, sent).await;
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    async fn get(port: u16, target: &str) -> String {
        let mut browser = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
        let request = format!("GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        browser.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        browser.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn accepts_only_matching_callback() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let browser = async {
            for other in
                ["/favicon.ico", "/oidc/callback?code=x&state=other", "/oidc/callback?code=x", "/?state=own"]
            {
                assert!(get(port, other).await.starts_with("HTTP/1.1 404"), "{other}");
            }
            get(port, "/oidc/callback?code=a%2Fb&state=own").await
        };
        let program = async {
            let (query, browser) =
                wait_for_callback(&listener, "https://issuer.example/auth?state=own&x=y").await.unwrap();
            assert_eq!(query, "code=a%2Fb&state=own");
            respond(browser, "200 OK", "done").await;
        };
        let (response, ()) = tokio::join!(browser, program);
        assert!(response.ends_with("\r\n\r\ndone"));
    }
}
