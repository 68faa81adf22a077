//! Environment variables that control the binary, seed and length of test runs.

use hyperion_vault_fixtures::executable;

/// Returns `VAULT_TEST_SEED` or a random seed. Print it so that the run can be reproduced.
pub(crate) fn seed() -> u64 {
    number("VAULT_TEST_SEED").unwrap_or_else(|| fastrand::u64(..))
}

/// Returns `VAULT_TEST_ROUNDS`, or `default` if it is unset.
pub(crate) fn rounds(default: u64) -> u64 {
    number("VAULT_TEST_ROUNDS").unwrap_or(default)
}

/// Returns the binary for servers and the manual's examples: `VAULT_TEST_BINARY`, or the one that Cargo built.
pub(crate) fn binary() -> String {
    text("VAULT_TEST_BINARY").unwrap_or_else(|| executable::path().to_owned())
}

/// Reads an environment variable.
#[expect(clippy::disallowed_methods, reason = "test configuration, not a server setting")]
pub(crate) fn text(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn number(name: &str) -> Option<u64> {
    let text = text(name)?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}

/// Returns whether `VAULT_TEST_LONG=1` requests the full-length variants of slow tests.
pub(crate) fn long() -> bool {
    number("VAULT_TEST_LONG").is_some_and(|long| long > 0)
}

/// Returns the path of the latest release's executable, which `cargo xtask soak` supplies.
pub(crate) fn released_binary() -> String {
    text("VAULT_RELEASED_BINARY").expect("set VAULT_RELEASED_BINARY to a released binary")
}
