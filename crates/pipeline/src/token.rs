//! Extracts tokens from requests.

use std::ops::Deref;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use zeroize::Zeroizing;

use crate::query::single;

/// An unverified token from a request. Zeroized on drop.
pub struct PresentedToken(Zeroizing<Vec<u8>>);

impl PresentedToken {
    #[must_use]
    pub fn new(bytes: &[u8]) -> PresentedToken {
        PresentedToken(Zeroizing::new(bytes.to_vec()))
    }
}

impl Deref for PresentedToken {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// Returns the bearer token if there is exactly one. The scheme is case-insensitive (RFC 9110 §11.1).
#[must_use]
pub fn bearer(headers: &HeaderMap) -> Option<PresentedToken> {
    let value = single(headers, &AUTHORIZATION)?;
    let space = value.iter().position(|byte| *byte == b' ')?;
    let (scheme, token) = value.split_at_checked(space)?;
    let token = token.trim_ascii();
    (scheme.eq_ignore_ascii_case(b"bearer") && !token.is_empty()).then(|| PresentedToken::new(token))
}
