//! Logins and their tokens.

mod logins;
mod stale_tokens;
mod upgraded_links;
