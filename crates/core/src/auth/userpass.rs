//! Settings for the username and password auth method.

use minicbor::{Decode, Encode};

use super::{Fallback, GuardedBytes, TokenSettings};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct User {
    /// Includes the salt and parameters. Computed once, before the command is proposed.
    #[n(0)]
    pub password_hash: GuardedBytes,
    #[n(1)]
    pub token: TokenSettings,
    #[n(2)]
    pub fallback: Option<Fallback>,
}
