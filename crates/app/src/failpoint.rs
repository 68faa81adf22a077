//! Failpoints that pause a debug build so that a test can kill it at a known step. Disabled in release builds.

/// Blocks forever if this is a debug build and the environment selects this step.
#[expect(clippy::disallowed_methods, reason = "debug-only failpoint, not a setting")]
pub async fn reached(operation: &str, step: &str) {
    if !cfg!(debug_assertions) {
        return;
    }
    let variable = format!("HYPERION_VAULT_PAUSE_{}_AT", operation.to_uppercase());
    if std::env::var_os(variable).is_some_and(|chosen| chosen == step) {
        tracing::warn!("{operation} paused: {step}");
        std::future::pending().await
    }
}
