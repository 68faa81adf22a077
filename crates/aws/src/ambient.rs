//! Fetches AWS credentials in a background task. A credential process or SSO can take seconds, so the fetch continues
//! after a caller times out, and later callers use its result. Nobody waits for the replacement of valid credentials.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use aws_credential_types::Credentials as SdkCredentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, future};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::chain::Chain;
use crate::held::Held;
use crate::{CredentialError, Credentials};

/// A fetch that takes longer is given up.
pub const FETCH_MAX: Duration = Duration::from_secs(30);
/// How long a successful result is reused, and so how soon a rewritten profile takes effect.
const SUCCESS_TTL: Duration = Duration::from_secs(5);
/// How long an error is reused. Kept short so that newly installed credentials are picked up quickly.
const ERROR_TTL: Duration = Duration::from_millis(100);

type FetchResult = Result<Held, CredentialError>;
/// Receives the credentials that a fetch is about to replace.
type Offer = Box<dyn FnOnce(Held) + Send>;

/// The credentials that the process finds in its environment. Callers share one fetch.
pub struct Ambient {
    source: Box<dyn Fn(Offer) -> BoxFuture<'static, FetchResult> + Send + Sync>,
    /// Maximum time a caller waits for the fetch.
    wait_max: Duration,
    last: Mutex<Option<watch::Receiver<Fetch>>>,
}

#[derive(Default)]
struct Fetch {
    previous: Option<Held>,
    outcome: Option<FetchOutcome>,
}

impl Fetch {
    /// Returns `None` if a caller has to wait.
    fn result(&self) -> Option<FetchResult> {
        match self.outcome.as_ref().map(|outcome| outcome.result.clone()) {
            Some(Ok(held)) => Some(Ok(held)),
            other => self.previous.clone().filter(Held::is_valid).map(Ok).or(other),
        }
    }
}

/// A completed fetch.
struct FetchOutcome {
    at: Instant,
    result: FetchResult,
}

impl FetchOutcome {
    fn is_fresh(&self) -> bool {
        self.at.elapsed()
            < if self.result.as_ref().is_ok_and(Held::is_valid) { SUCCESS_TTL } else { ERROR_TTL }
    }
}

impl Ambient {
    pub(crate) fn of_chain(chain: Chain, wait_max: Duration) -> Ambient {
        let chain = Arc::new(tokio::sync::Mutex::new(chain));
        let source = move |offer: Offer| {
            let chain = Arc::clone(&chain);
            async move { chain.lock().await.credentials(offer).await }.boxed()
        };
        Ambient { source: Box::new(source), wait_max, last: Mutex::default() }
    }

    pub async fn get(&self) -> Result<Credentials, CredentialError> {
        let found = self.wait().await?;
        Ok(Credentials {
            access_key: found.access_key_id().to_owned(),
            secret_key: found.secret_access_key().to_owned().into(),
            session_token: found.session_token().map(|token| token.to_owned().into()),
        })
    }

    /// Subscribes to the running or recently completed fetch, or starts a new one.
    fn fetch(&self) -> watch::Receiver<Fetch> {
        let mut last = self.last.lock();
        if let Some(fetch) = last.as_ref().filter(|fetch| is_reusable(fetch)) {
            return fetch.clone();
        }
        let (sender, receiver) = watch::channel(Fetch::default());
        let progress = sender.clone();
        let offer = move |held| progress.send_modify(|fetch| fetch.previous = Some(held));
        let fetch = timeout(FETCH_MAX, (self.source)(Box::new(offer)));
        tokio::spawn(async move {
            let result = fetch.await.unwrap_or_else(|_| Err(pending(FETCH_MAX)));
            sender.send_modify(|fetch| fetch.outcome = Some(FetchOutcome { at: Instant::now(), result }));
        });
        *last = Some(receiver.clone());
        receiver
    }

    async fn wait(&self) -> Result<SdkCredentials, CredentialError> {
        let mut fetch = self.fetch();
        let mut result = None;
        let available = fetch.wait_for(|fetch| {
            result = fetch.result();
            result.is_some()
        });
        timeout(self.wait_max, available).await.map(drop).map_err(|_| pending(self.wait_max))?;
        let ended = || Err(CredentialError::Failed("the task that fetches them ended".to_owned()));
        result.unwrap_or_else(ended).map(|held| held.credentials)
    }
}

/// A fetch is reusable if its result is fresh or its task is still running.
fn is_reusable(fetch: &watch::Receiver<Fetch>) -> bool {
    fetch.borrow().outcome.as_ref().map_or_else(|| fetch.has_changed().is_ok(), FetchOutcome::is_fresh)
}

fn pending(waited: Duration) -> CredentialError {
    CredentialError::Unavailable(format!("it has not answered within {waited:?}"))
}

impl fmt::Debug for Ambient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ambient")
    }
}

/// The SDK's error has the [`CredentialError`] among its sources.
impl ProvideCredentials for Ambient {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async { self.wait().await.map_err(CredentialsError::provider_error) })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::SystemTime;

    use tokio::time::{advance, sleep};

    use super::*;

    const LATENCY: Duration = Duration::from_secs(5);
    const WAIT_MAX: Duration = Duration::from_secs(2);

    fn held(key_id: &str, expiry: Option<SystemTime>) -> Held {
        Held::new(SdkCredentials::new(key_id, "secret", None, expiry, "test"))
    }

    /// A slow source that gets the number of each fetch.
    fn slow(wait_max: Duration, result: fn(String) -> FetchResult) -> Ambient {
        let fetches = AtomicUsize::new(0);
        let source = move |_: Offer| {
            let number = fetches.fetch_add(1, Ordering::Relaxed) + 1;
            sleep(LATENCY).map(move |()| result(number.to_string())).boxed()
        };
        Ambient { source: Box::new(source), wait_max, last: Mutex::default() }
    }

    /// Regression test: every call timed out before the credentials arrived, and the next call restarted the fetch.
    #[tokio::test(start_paused = true)]
    async fn fetch_continues_after_caller_times_out() {
        let ambient = slow(WAIT_MAX, |number| Ok(held(&number, None)));
        let key_id = || async { ambient.get().await.map(|found| found.access_key) };
        for _ in 0..2 {
            assert_eq!(key_id().await, Err(pending(WAIT_MAX)));
        }
        assert_eq!(key_id().await.unwrap(), "1");
        assert_eq!(key_id().await.unwrap(), "1");
        advance(SUCCESS_TTL).await;
        assert_eq!(key_id().await, Err(pending(WAIT_MAX)));
        advance(LATENCY).await;
        assert_eq!(key_id().await.unwrap(), "2");
    }

    #[tokio::test(start_paused = true)]
    async fn error_is_shared_and_cached_briefly() {
        let ambient = slow(LATENCY * 2, |number| Err(CredentialError::NotFound(number)));
        let error = |number: &str| Some(CredentialError::NotFound(number.to_owned()));
        let (one, other) = tokio::join!(ambient.get(), ambient.get());
        assert_eq!([one.err(), other.err()], [error("1"), error("1")]);
        advance(ERROR_TTL).await;
        assert_eq!(ambient.get().await.err(), error("2"));
    }

    /// Regression test: while the source hung, KMS calls timed out although their credentials had minutes left.
    #[tokio::test(start_paused = true)]
    async fn only_expired_credentials_wait_for_their_replacement() {
        for (expiry, expected) in
            [(None, ("old", Duration::ZERO)), (Some(SystemTime::UNIX_EPOCH), ("new", LATENCY))]
        {
            let source = move |offer: Offer| {
                offer(held("old", expiry));
                sleep(LATENCY).map(|()| Ok(held("new", None))).boxed()
            };
            let ambient = Ambient { source: Box::new(source), wait_max: FETCH_MAX, last: Mutex::default() };
            let started = Instant::now();
            assert_eq!((ambient.get().await.unwrap().access_key.as_str(), started.elapsed()), expected);
            tokio::time::sleep_until(started + LATENCY + ERROR_TTL).await;
            assert_eq!(ambient.get().await.unwrap().access_key, "new");
        }
    }
}
