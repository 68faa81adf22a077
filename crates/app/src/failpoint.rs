//! Failpoints that pause a debug build so that a test can kill it at a known step. Disabled in release builds.

/// Goes on at once, but for a debug build whose environment names this step of the operation: that one never does.
#[expect(clippy::disallowed_methods, reason = "no setting: a release build doesn't look")]
pub(crate) async fn reached(operation: &str, step: &str) {
    if !cfg!(debug_assertions) {
        return;
    }
    let variable = format!("HYPERION_VAULT_PAUSE_{}_AT", operation.to_uppercase());
    if std::env::var_os(variable).is_some_and(|chosen| chosen == step) {
        tracing::warn!("{operation} paused: {step}");
        std::future::pending().await
    }
}
