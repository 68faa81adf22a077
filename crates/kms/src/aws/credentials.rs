//! The credentials to ask with. They may take seconds to come by: a command of the profile's, a sign-in service far away. They
//! are fetched by a task of its own, which goes on when the caller has no more time: the next finds what it brought.

use std::error::Error as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aws_credential_types::Credentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{self, ProvideCredentials, future};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::failure::chain;

pub(super) const FETCH_MAX: Duration = Duration::from_secs(30);
/// How long a successful result is reused.
const FRESH_FOR: Duration = Duration::from_secs(10);
/// How long an error is reused. Kept short so that newly installed credentials are picked up quickly.
const NONE_FOR: Duration = Duration::from_millis(100);

type Fetched = Result<Credentials, Arc<CredentialsError>>;

/// Wraps a credentials provider so that callers share one background fetch.
#[derive(Debug)]
pub(super) struct FetchedCredentials<P> {
    source: Arc<P>,
    /// Maximum time a caller waits for the fetch.
    wait_max: Duration,
    last: Mutex<Option<watch::Receiver<Option<FetchOutcome>>>>,
}

/// A completed fetch.
#[derive(Debug)]
struct FetchOutcome {
    at: Instant,
    fetched: Fetched,
}

impl FetchOutcome {
    fn is_fresh(&self) -> bool {
        self.at.elapsed() < if self.fetched.is_ok() { FRESH_FOR } else { NONE_FOR }
    }
}

impl<P: ProvideCredentials + 'static> FetchedCredentials<P> {
    pub(super) fn new(source: P, wait_max: Duration) -> FetchedCredentials<P> {
        FetchedCredentials { source: Arc::new(source), wait_max, last: Mutex::default() }
    }

    /// Subscribes to the running or recently completed fetch, or starts a new one.
    fn fetch(&self) -> watch::Receiver<Option<FetchOutcome>> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(fetch) = last.as_ref().filter(|fetch| is_of_use(fetch)) {
            return fetch.clone();
        }
        let (sender, receiver) = watch::channel(None);
        let source = Arc::clone(&self.source);
        tokio::spawn(async move {
            let fetched = timeout(FETCH_MAX, source.provide_credentials()).await;
            let fetched = fetched.unwrap_or_else(|_| Err(CredentialsError::provider_timed_out(FETCH_MAX)));
            sender
                .send_replace(Some(FetchOutcome { at: Instant::now(), fetched: fetched.map_err(Arc::new) }));
        });
        *last = Some(receiver.clone());
        receiver
    }

    async fn credentials(&self) -> provider::Result {
        let mut fetch = self.fetch();
        let ended = timeout(self.wait_max, fetch.wait_for(Option::is_some)).await;
        let Ok(ended) = ended else { return Err(CredentialsError::provider_timed_out(self.wait_max)) };
        match ended.map_err(CredentialsError::unhandled)?.as_ref().map(|ended| &ended.fetched) {
            Some(Ok(credentials)) => Ok(credentials.clone()),
            Some(Err(error)) => Err(repeated(error)),
            None => Err(CredentialsError::not_loaded_no_source()),
        }
    }
}

/// A fetch is reusable if its result is fresh or its task is still running.
fn is_of_use(fetch: &watch::Receiver<Option<FetchOutcome>>) -> bool {
    fetch.borrow().as_ref().map_or_else(|| fetch.has_changed().is_ok(), FetchOutcome::is_fresh)
}

/// An error of the same kind and for the same reason, for another caller.
fn repeated(error: &CredentialsError) -> CredentialsError {
    let reason = error.source().map(chain).unwrap_or_default();
    match error {
        CredentialsError::CredentialsNotLoaded(_) => CredentialsError::not_loaded(reason),
        CredentialsError::InvalidConfiguration(_) => CredentialsError::invalid_configuration(reason),
        CredentialsError::ProviderTimedOut(limit) => {
            CredentialsError::provider_timed_out(limit.timeout_duration())
        }
        CredentialsError::ProviderError(_) => CredentialsError::provider_error(reason),
        _ => CredentialsError::unhandled(reason),
    }
}

impl<P: ProvideCredentials + 'static> ProvideCredentials for FetchedCredentials<P> {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(self.credentials())
    }

    fn fallback_on_interrupt(&self) -> Option<Credentials> {
        self.source.fallback_on_interrupt()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::{advance, sleep};

    use super::*;

    const TAKES: Duration = Duration::from_secs(5);
    const WAIT_MAX: Duration = Duration::from_secs(2);

    /// A slow provider that returns sequentially numbered credentials.
    #[derive(Debug, Default)]
    struct Slow {
        fetches: AtomicUsize,
        has_none: bool,
    }

    impl ProvideCredentials for Slow {
        fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
        where
            Self: 'a,
        {
            future::ProvideCredentials::new(async {
                let number = self.fetches.fetch_add(1, Ordering::Relaxed) + 1;
                sleep(TAKES).await;
                match self.has_none {
                    true => Err(CredentialsError::not_loaded("none")),
                    false => Ok(Credentials::new(number.to_string(), "secret", None, None, "test")),
                }
            })
        }
    }

    /// Regression test: every call timed out before the credentials arrived, and the next call restarted the fetch.
    #[tokio::test(start_paused = true)]
    async fn a_fetch_goes_on_when_nobody_waits_any_more_and_serves_all_who_ask() {
        let credentials = FetchedCredentials::new(Slow::default(), WAIT_MAX);
        let asked = || async { Ok(credentials.credentials().await?.access_key_id().to_owned()) };
        let timed_out = |asked: Result<String, CredentialsError>| {
            matches!(asked, Err(CredentialsError::ProviderTimedOut(_)))
        };
        assert!(timed_out(asked().await) && timed_out(asked().await));
        assert_eq!(asked().await.unwrap(), "1");
        assert_eq!(asked().await.unwrap(), "1");
        advance(FRESH_FOR).await;
        assert!(timed_out(asked().await));
        advance(TAKES).await;
        assert_eq!(asked().await.unwrap(), "2");
    }

    #[tokio::test(start_paused = true)]
    async fn that_there_are_none_is_said_to_all_who_wait_and_looked_at_again_soon() {
        let none = Slow { has_none: true, ..Slow::default() };
        let credentials = FetchedCredentials::new(none, TAKES * 2);
        let (one, other) = tokio::join!(credentials.credentials(), credentials.credentials());
        for error in [one.unwrap_err(), other.unwrap_err()] {
            assert!(matches!(error, CredentialsError::CredentialsNotLoaded(_)), "{error:?}");
            assert_eq!(chain(&error), "the credential provider was not enabled: none");
        }
        assert_eq!(credentials.source.fetches.load(Ordering::Relaxed), 1);
        advance(NONE_FOR).await;
        credentials.credentials().await.unwrap_err();
        assert_eq!(credentials.source.fetches.load(Ordering::Relaxed), 2);
    }
}
