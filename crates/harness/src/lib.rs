//! Replaces `#[test]` and `#[tokio::test]` with attributes that run the test through `hyperion_vault_fixtures::runner`.
//!
//! Rust's test harness cannot skip a test at run time. These attributes let a fixture do so, which spares each test
//! from listing the prerequisites of its fixtures. A test binary enables them once, in its `main.rs`:
//!
//! ```text
//! #[macro_use(test)]
//! extern crate hyperion_vault_harness as tokio;
//! ```
//!
//! The first line replaces `#[test]`, and the alias replaces `#[tokio::test]`. The rest of tokio is re-exported as is.

pub use hyperion_vault_harness_macros::test;
pub use tokio::*;
#[doc(hidden)]
pub use {hyperion_vault_harness_macros::wrap_body, tokio::test as tokio_test};
