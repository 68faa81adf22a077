//! The port through which challenges reach DNS and web servers.

use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;

pub enum Fetched {
    /// The body of a successful response.
    Body(Vec<u8>),
    /// The `Location` of a redirect.
    Redirect(String),
}

/// Errors are shown to a client without a token, so they must not quote a response. The caller limits the time.
///
/// A name is absolute, although it has no final dot. Without a `resolver`, the system's applies. Answers are not cached.
#[async_trait]
pub trait ChallengeNetwork: Send + Sync {
    async fn addresses(&self, name: &str, resolver: Option<SocketAddr>) -> Result<Vec<IpAddr>, String>;

    async fn text_records(&self, name: &str, resolver: Option<SocketAddr>) -> Result<Vec<Vec<u8>>, String>;

    /// Requests `url` from one of `addresses`, without another lookup, a proxy or redirects.
    async fn fetch(
        &self,
        url: &str,
        addresses: &[SocketAddr],
        body_bytes_max: usize,
    ) -> Result<Fetched, String>;
}
