//! The messages of a sign-in through a browser.

use zeroize::Zeroizing;

/// A request to start a sign-in.
pub struct SignOn<'a> {
    /// An empty string selects the default role.
    pub role: &'a str,
    /// The URI to which the issuer redirects the browser.
    pub redirect_uri: &'a str,
    /// A client-held secret that is required to finish the sign-in. May be empty.
    pub client_nonce: &'a str,
}

/// The parameters of the issuer's callback.
pub struct SignOnCallback<'a> {
    pub state: &'a str,
    pub code: Zeroizing<String>,
    /// The `iss` parameter, if present (RFC 9207).
    pub issuer: Option<&'a str>,
    pub client_nonce: &'a str,
}
