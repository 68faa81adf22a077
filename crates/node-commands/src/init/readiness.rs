//! Waits for a server that was just started.

use std::time::Duration;

use anyhow::{bail, ensure};
use hyperion_vault_commands::output::{line, printable};
use hyperion_vault_server::certificate::Store;
use hyperion_vault_server::config::Settings;
use hyperion_vault_server::preflight;
use hyperion_vault_server::untried::START_TIMEOUT;
use tokio::time::{Instant, sleep};

const EXPLAIN_AFTER: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_millis(100);

/// Makes the next start order a missing certificate at once.
pub(super) fn prepare(settings: &Settings) -> anyhow::Result<()> {
    if lacks_certificate(settings)? {
        Store::beside(&settings.storage.state_file).forget_failure()?;
    }
    Ok(())
}

/// A node is also ready with the certificate of its former settings, which does not count here.
pub(super) fn lacks_certificate(settings: &Settings) -> anyhow::Result<bool> {
    let Some(managed) = &settings.certificate else { return Ok(false) };
    Ok(!Store::beside(&settings.storage.state_file).has(managed)?)
}

/// If the order of the certificate fails already, makes [`wait`] accept the present one, and returns a warning.
pub(super) fn accept_failing_order(settings: &mut Settings) -> Option<String> {
    let store = Store::beside(&settings.storage.state_file);
    settings.certificate.take_if(|managed| matches!(store.is_failing(managed), Ok(true)))?;
    Some(
        "the node cannot get its new certificate, and keeps serving the former one; `status` has the cause"
            .to_owned(),
    )
}

/// Returns once the node is ready and has its certificate.
pub(super) async fn wait(
    settings: &Settings,
    mut has_ended: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let mut explain_at = Some(Instant::now() + EXPLAIN_AFTER);
    let deadline = Instant::now() + START_TIMEOUT;
    while let Some(reason) = obstacle(settings).await? {
        ensure!(!has_ended()?, "the server stopped before it was ready");
        ensure!(Instant::now() < deadline, "the server is not ready ({reason})");
        if explain_at.take_if(|at| Instant::now() > *at).is_some() {
            line(&match settings.node.own_address().filter(|_| settings.node.has_others()) {
                _ if lacks_certificate(settings)? => "Waiting for the certificate.".to_owned(),
                Some(own) => format!("Not ready yet ({reason}). The leader must be able to reach {own}."),
                None => format!("Not ready yet ({reason})."),
            })?;
        }
        sleep(INTERVAL).await;
    }
    Ok(())
}

async fn obstacle(settings: &Settings) -> anyhow::Result<Option<String>> {
    if !lacks_certificate(settings)? {
        return Ok(preflight::check_ready(settings).await.err().map(|reason| reason.to_string()));
    }
    if let Some(failure) = Store::beside(&settings.storage.state_file).failure()? {
        bail!("the server got no certificate: {}", printable(&failure.cause));
    }
    Ok(Some("no certificate".to_owned()))
}
