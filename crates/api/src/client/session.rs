//! Automatic login and token refresh.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use reqwest::header::HeaderValue;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Client, ClientError, Credentials, GivenToken, LoginStep, PathVerb, config, path};

/// The share of the TTL after which the client logs in again.
const RENEW_AT_PERCENT: u64 = 66;

/// Ten years: a token with unknown expiry is used until it is rejected.
const UNKNOWN_TTL: Duration = Duration::from_secs(315_576_000);

/// Configuration for automatic login.
pub struct Login {
    /// Mount path of the auth method, such as `jwt`.
    pub mount: String,
    /// Called for every login, because credentials can expire too.
    pub credentials: Box<dyn Fn() -> Result<Credentials, String> + Send + Sync>,
}

/// Obtains tokens for a client. Unlike [`Login`], it can wait for its credentials.
pub trait LoginSource: Send + Sync + 'static {
    /// `client` has no token. The outer error says why there are no credentials.
    fn log_in<'a>(
        &'a self,
        client: &'a Client,
    ) -> BoxFuture<'a, Result<Result<LoginStep, ClientError>, String>>;
}

impl LoginSource for Login {
    fn log_in<'a>(
        &'a self,
        client: &'a Client,
    ) -> BoxFuture<'a, Result<Result<LoginStep, ClientError>, String>> {
        Box::pin(async move {
            let credentials = (self.credentials)()?;
            Ok(client.begin_login(&self.mount, &credentials).await)
        })
    }
}

impl Client {
    /// Uses the configured token, if any, until it is rejected. Then logs in, and again before each token expires.
    #[must_use]
    pub fn logging_in_with(self, source: Box<dyn LoginSource>) -> Client {
        let session = Session::new(source, self.authorization.clone());
        Client { session: Some(Arc::new(session)), ..self }
    }

    /// Revokes the tokens that this client and its clones got by logging in, and with them their leases. A configured
    /// token stays valid. A later request logs in again.
    ///
    /// # Errors
    /// Returns the first failure, after trying every token.
    pub async fn log_out(&self) -> Result<(), ClientError> {
        let Some(session) = &self.session else { return Ok(()) };
        let obtained = std::mem::take(&mut *session.obtained.lock().await);
        let mut result = Ok(());
        for token in obtained.into_iter().rev().filter(CachedToken::is_live) {
            let client = Client { authorization: Some(token.authorization.clone()), ..self.without_token() };
            let revoked = client.request_path(PathVerb::Write, "auth/token/revoke-self", &[], None).await;
            result = result.and(revoked.map(drop));
            session.forget(&token.authorization).await;
        }
        result
    }
}

/// Caches the token from the latest login.
pub(super) struct Session {
    login: Box<dyn LoginSource>,
    current: Mutex<Option<CachedToken>>,
    /// The unexpired tokens from logins. One outlives its replacement by a third of its TTL.
    obtained: Mutex<Vec<CachedToken>>,
}

#[derive(Clone)]
struct CachedToken {
    authorization: HeaderValue,
    renew_at: Instant,
    expires_at: Instant,
}

impl Session {
    /// An initial token is used until the server rejects it.
    pub(super) fn new(login: Box<dyn LoginSource>, given: Option<HeaderValue>) -> Session {
        let expiry = Instant::now() + UNKNOWN_TTL;
        let current =
            given.map(|authorization| CachedToken { authorization, renew_at: expiry, expires_at: expiry });
        Session { login, current: Mutex::new(current), obtained: Mutex::default() }
    }

    /// Returns the token, logging in if it is due for refresh. Boxed because logging in recurses into the request path.
    pub(super) fn authorization<'a>(
        &'a self,
        client: &'a Client,
    ) -> BoxFuture<'a, Result<HeaderValue, ClientError>> {
        async move {
            let mut current = self.current.lock().await;
            if let Some(current) = current.as_ref().filter(|current| Instant::now() < current.renew_at) {
                return Ok(current.authorization.clone());
            }
            let given = self.login.log_in(&client.without_token()).await;
            let given = given
                .unwrap_or_else(|message| Err(path::invalid("failed to read login credentials:", message)));
            match (given.and_then(|step| CachedToken::new(&step.into_token()?)), current.as_ref()) {
                (Ok(new), _) => {
                    let authorization = new.authorization.clone();
                    let mut obtained = self.obtained.lock().await;
                    obtained.retain(CachedToken::is_live);
                    obtained.push(new.clone());
                    *current = Some(new);
                    Ok(authorization)
                }
                // The old token is still valid, and the next request retries the login.
                (Err(_), Some(old)) if old.is_live() => Ok(old.authorization.clone()),
                (Err(error), _) => Err(error),
            }
        }
        .boxed()
    }

    /// Forgets a token that a node refused.
    pub(super) async fn forget(&self, refused: &HeaderValue) {
        self.obtained.lock().await.retain(|token| token.authorization != refused);
        let mut current = self.current.lock().await;
        if current.as_ref().is_some_and(|current| current.authorization == refused) {
            *current = None;
        }
    }
}

impl CachedToken {
    fn new(given: &GivenToken) -> Result<CachedToken, ClientError> {
        let authorization = config::authorization(&given.token).map_err(|_| ClientError::Unreadable)?;
        let now = Instant::now();
        let life = Duration::from_secs(given.ttl_secs);
        let renewed = Duration::from_millis(given.ttl_secs.saturating_mul(1_000) / 100 * RENEW_AT_PERCENT);
        Ok(CachedToken { authorization, renew_at: now + renewed, expires_at: now + life })
    }

    fn is_live(&self) -> bool {
        Instant::now() < self.expires_at
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use zeroize::Zeroizing;

    use super::*;
    use crate::text::SecretText;

    #[test]
    fn refreshes_token_before_expiry() {
        let token = SecretText::new(Zeroizing::new("hvt_x".to_owned()));
        let given = GivenToken { token, accessor: String::new(), policies: Vec::new(), ttl_secs: 3_600 };
        let current = CachedToken::new(&given).unwrap();
        assert_eq!(current.expires_at - current.renew_at, Duration::from_secs(3_600 * 34 / 100));
        assert_eq!(current.authorization, "Bearer hvt_x");
    }
}
