//! Resolves the host names of outgoing connections with the system's resolver, and keeps the last good addresses.
//!
//! The C library waits 5 s for a silent name server before it asks the next one, which is longer than any connect timeout.
//! Resolve a name before such a timeout starts. A lookup continues when its callers give up, and later callers use its
//! result.
//!
//! New connections look the name up again, so they follow a changed address. They use the previous addresses only if that
//! lookup is slow or no name server answers.

mod resolver;
mod system;

use std::io;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use resolver::Resolver;

/// Outlasts two silent name servers. The C library uses at most three.
const FIRST_LOOKUP_MAX: Duration = Duration::from_secs(12);
/// Outlasts one silent name server.
const CURRENT_LOOKUP_MAX: Duration = Duration::from_secs(6);
/// A call to AWS can need the names of IAM Identity Center, STS and the service, one after the other.
const REPEATS_MAX: usize = 3;

static RESOLVER: LazyLock<Resolver> = LazyLock::new(|| Resolver::new(Box::new(system::look_up)));

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The name has no addresses, so earlier ones may now belong to someone else.
    #[error("{0}")]
    Unknown(String),
    /// The failure says nothing about the name.
    #[error("{0}")]
    Unavailable(String),
    #[error("the lookup of the host name timed out; check the name servers")]
    TimedOut,
}

impl From<LookupError> for io::Error {
    fn from(error: LookupError) -> io::Error {
        io::Error::other(error)
    }
}

/// Returns the addresses of a host name or IP address. Waits up to 12 s for a name without known addresses, and otherwise
/// up to `patience`.
pub async fn resolve(host: &str, port: u16, patience: Duration) -> Result<Vec<SocketAddr>, LookupError> {
    prepare(host).await;
    RESOLVER.resolve(host, port, patience).await
}

/// Like [`resolve`], for a caller that sends a password and connects rarely, so that old addresses are its last resort.
/// Waits up to 6 s, which leaves time for the caller's other servers.
pub async fn resolve_current(host: &str, port: u16) -> Result<Vec<SocketAddr>, LookupError> {
    RESOLVER.resolve(host, port, CURRENT_LOOKUP_MAX).await
}

/// Waits for the lookup of a name without known addresses, so that [`resolve`] can be called within a timeout.
pub async fn prepare(host: &str) {
    RESOLVER.prepare(host).await;
}

/// Runs `attempt`, and again if it gave up before the first lookup of a name had finished. For a command that has fixed
/// deadlines, and unlike a server would not try again.
pub async fn repeat_after_slow_lookup<T, E, F: Future<Output = Result<T, E>>>(
    attempt: impl Fn() -> F,
) -> Result<T, E> {
    for _ in 0..REPEATS_MAX {
        let result = attempt().await;
        if result.is_ok() || !RESOLVER.finish_first_lookups().await {
            return result;
        }
    }
    attempt().await
}
