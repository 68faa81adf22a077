//! The port through which challenges reach DNS and web servers.

use std::net::{IpAddr, SocketAddr};

use futures::future::BoxFuture;

pub enum Fetched {
    /// The body of a successful response.
    Body(Vec<u8>),
    /// The `Location` of a redirect.
    Redirect(String),
}

/// Errors are shown to a client without a token, so they must not quote a response. The caller limits the time.
///
/// A name is absolute, although it has no final dot. Without a `resolver`, the system's applies. Answers are not cached.
pub trait ChallengeNetwork: Send + Sync {
    fn addresses<'a>(
        &'a self,
        name: &'a str,
        resolver: Option<SocketAddr>,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, String>>;

    fn text_records<'a>(
        &'a self,
        name: &'a str,
        resolver: Option<SocketAddr>,
    ) -> BoxFuture<'a, Result<Vec<Vec<u8>>, String>>;

    /// Requests `url` from one of `addresses`, without another lookup, a proxy or redirects.
    fn fetch<'a>(
        &'a self,
        url: &'a str,
        addresses: &'a [SocketAddr],
        body_bytes_max: usize,
    ) -> BoxFuture<'a, Result<Fetched, String>>;
}
