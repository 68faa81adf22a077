//! Automatic login and token refresh. Requests use a valid token while a background task replaces it.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use hyperion_vault_calendar::Instant;
use reqwest::header::HeaderValue;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::uncoded::NO_CREDENTIALS;
use super::{Client, ClientError, Credentials, GivenToken, LoginStep, PathVerb, config, path};

/// The share of the TTL after which the client logs in again.
const RENEW_AT_PERCENT: u64 = 66;
/// A token with less time left could expire before its request arrives, so the request waits for the login.
const TIME_LEFT_MIN: Duration = Duration::from_secs(2);
/// Minimum interval between the starts of background logins.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// A lease ends with its token, so a request that may create one waits until a background login has run this long.
const LEASE_WAIT_MAX: Duration = Duration::from_secs(1);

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
        let revoked = self.revoke_obtained(session).await;
        // A login in progress yields one more token.
        let _logging_in = session.logging_in.lock().await;
        revoked.and(self.revoke_obtained(session).await)
    }

    /// Revokes the client's token, and keeps the unopened shares that it has made.
    pub async fn end_login(&self) -> Result<(), ClientError> {
        let body = br#"{"keep_shares":true}"#.to_vec();
        self.request_path(PathVerb::Write, "auth/token/revoke-self", &[], Some(body.into())).await.map(drop)
    }

    async fn revoke_obtained(&self, session: &Session) -> Result<(), ClientError> {
        let obtained = std::mem::take(&mut *session.obtained.lock().await);
        let mut result = Ok(());
        for token in obtained.into_iter().rev().filter(CachedToken::is_live) {
            let client = Client { authorization: Some(token.authorization.clone()), ..self.without_token() };
            result = result.and(client.end_login().await);
            session.forget(&token.authorization).await;
        }
        result
    }
}

/// Caches the token from the latest login.
pub(super) struct Session {
    login: Box<dyn LoginSource>,
    /// Locked during a login.
    logging_in: Arc<Mutex<()>>,
    refresh_started_at: Mutex<Option<Instant>>,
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
        Session {
            login,
            logging_in: Arc::default(),
            refresh_started_at: Mutex::default(),
            current: Mutex::new(current),
            obtained: Mutex::default(),
        }
    }

    /// Returns the token, logging in if there is no valid one. Boxed because logging in recurses into the request path.
    pub(super) fn authorization<'a>(
        self: &'a Arc<Self>,
        client: &'a Client,
        may_lease: bool,
    ) -> BoxFuture<'a, Result<HeaderValue, ClientError>> {
        async move {
            if self.token_if(|token| token.is_due() && token.is_usable()).await.is_some() {
                let started_at = self.start_refresh(client).await;
                if let Some(started_at) = started_at.filter(|_| may_lease) {
                    let patience = LEASE_WAIT_MAX.saturating_sub(started_at.elapsed());
                    drop(timeout(patience, self.logging_in.lock()).await);
                }
            }
            if let Some(authorization) = self.token_if(CachedToken::is_usable).await {
                return Ok(authorization);
            }
            let _logging_in = self.logging_in.lock().await;
            match self.log_in_if_due(client).await {
                Ok(authorization) => Ok(authorization),
                Err(error) => self.token_if(CachedToken::is_live).await.ok_or(error),
            }
        }
        .boxed()
    }

    /// Returns when the latest background login started.
    async fn start_refresh(self: &Arc<Self>, client: &Client) -> Option<Instant> {
        let mut started_at = self.refresh_started_at.lock().await;
        if started_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL_MIN)
            && let Ok(logging_in) = Arc::clone(&self.logging_in).try_lock_owned()
        {
            *started_at = Some(Instant::now());
            let session = Arc::clone(self);
            let client = client.clone();
            tokio::spawn(async move {
                // A later request tries again, and reports the failure once the token has expired.
                let _ = session.log_in_if_due(&client).await;
                drop(logging_in);
            });
        }
        *started_at
    }

    /// The caller holds `logging_in`.
    async fn log_in_if_due(&self, client: &Client) -> Result<HeaderValue, ClientError> {
        if let Some(authorization) = self.token_if(|token| !token.is_due()).await {
            return Ok(authorization);
        }
        let given = self.login.log_in(&client.without_token()).await;
        let step = given.map_err(|message| path::invalid(NO_CREDENTIALS, message))??;
        let new = CachedToken::new(&step.into_token()?)?;
        let mut obtained = self.obtained.lock().await;
        obtained.retain(CachedToken::is_live);
        obtained.push(new.clone());
        Ok(self.current.lock().await.insert(new).authorization.clone())
    }

    async fn token_if(&self, is_wanted: fn(&CachedToken) -> bool) -> Option<HeaderValue> {
        let current = self.current.lock().await;
        current.as_ref().filter(|token| is_wanted(token)).map(|token| token.authorization.clone())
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

    fn is_due(&self) -> bool {
        Instant::now() >= self.renew_at
    }

    fn is_usable(&self) -> bool {
        !self.is_due() || Instant::now() + TIME_LEFT_MIN < self.expires_at
    }

    fn is_live(&self) -> bool {
        Instant::now() < self.expires_at
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::sleep;
    use zeroize::Zeroizing;

    use super::*;
    use crate::client::ClientConfig;
    use crate::text::SecretText;

    #[test]
    fn refreshes_token_before_expiry() {
        let token = SecretText::new(Zeroizing::new("hvt_x".to_owned()));
        let given = GivenToken { token, accessor: String::new(), policies: Vec::new(), ttl_secs: 3_600 };
        let current = CachedToken::new(&given).unwrap();
        assert_eq!(current.expires_at - current.renew_at, Duration::from_secs(3_600 * 34 / 100));
        assert_eq!(current.authorization, "Bearer hvt_x");
        assert!(current.is_live());
        hyperion_vault_calendar::simulate_suspend(Duration::from_secs(3_600));
        assert!(!current.is_live(), "a token also ages during a suspend");
    }

    const TTL: Duration = Duration::from_secs(300);

    /// Issues the tokens `0` and `1`, and then fails.
    struct TwoLogins {
        latency: Duration,
        count: AtomicUsize,
    }

    impl LoginSource for TwoLogins {
        fn log_in<'a>(
            &'a self,
            _: &'a Client,
        ) -> BoxFuture<'a, Result<Result<LoginStep, ClientError>, String>> {
            let number = self.count.fetch_add(1, Ordering::Relaxed);
            let token = SecretText::new(Zeroizing::new(number.to_string()));
            let given =
                GivenToken { token, accessor: String::new(), policies: Vec::new(), ttl_secs: TTL.as_secs() };
            let result = if number < 2 {
                Ok(LoginStep::Token(given))
            } else {
                Err(ClientError::Unreachable(Vec::new()))
            };
            sleep(self.latency).map(|()| Ok(result)).boxed()
        }
    }

    /// Returns a client whose first token is due. It sends nothing.
    async fn with_due_token(latency: Duration) -> Client {
        let config = ClientConfig {
            addresses: vec!["http://vault.invalid".to_owned()],
            token: None,
            authorities: None,
            identity: None,
            try_for: Duration::ZERO,
        };
        let client = Client::new(config)
            .unwrap()
            .logging_in_with(Box::new(TwoLogins { latency, count: AtomicUsize::new(0) }));
        assert_eq!(token_and_wait(&client, false).await, (Some(0), latency));
        sleep(TTL * 2 / 3).await;
        client
    }

    async fn token_and_wait(client: &Client, may_lease: bool) -> (Option<u8>, Duration) {
        let started = Instant::now();
        let header = client.session.as_ref().unwrap().authorization(client, may_lease).await.ok();
        let number =
            header.map(|header| header.to_str().unwrap().trim_start_matches("Bearer ").parse().unwrap());
        (number, started.elapsed())
    }

    /// Regression test: while logins were slow or failing, every request waited for one although it had a valid token.
    #[tokio::test(start_paused = true)]
    async fn a_valid_token_waits_for_no_login() {
        let latency = Duration::from_secs(10);
        let client = with_due_token(latency).await;
        for _ in 0..3 {
            assert_eq!(token_and_wait(&client, false).await, (Some(0), Duration::ZERO));
        }
        for _ in 0..9 {
            sleep(TTL / 10).await;
            assert_eq!(token_and_wait(&client, false).await, (Some(1), Duration::ZERO));
        }
        sleep(TTL).await;
        assert_eq!(token_and_wait(&client, false).await, (None, latency));
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_that_expired_during_a_suspend_is_not_sent() {
        let latency = Duration::from_secs(10);
        let client = with_due_token(latency).await;
        hyperion_vault_calendar::simulate_suspend(TTL);
        assert_eq!(token_and_wait(&client, false).await, (Some(1), latency));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_gets_the_new_token_unless_the_login_is_slow() {
        for (latency, token) in [(LEASE_WAIT_MAX / 2, 1), (LEASE_WAIT_MAX * 10, 0)] {
            let client = with_due_token(latency).await;
            assert_eq!(token_and_wait(&client, true).await, (Some(token), latency.min(LEASE_WAIT_MAX)));
            assert_eq!(token_and_wait(&client, true).await, (Some(token), Duration::ZERO));
        }
    }
}
