//! `vault.untried`, with which `server init --change` finds out whether the server has run since it was interrupted.
//!
//! The command creates the file before it writes new settings. A server that starts afterwards removes it once it works.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use hyperion_vault_raft::Node;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::certificate::{Managed, Store};
use crate::config::Settings;

/// How long the command waits for a server. One that serves for longer is in use, even without its new certificate.
pub const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[must_use]
pub fn path(state_file: &Path) -> PathBuf {
    state_file.with_extension("untried")
}

/// Sets the file's time to that of this start. A much newer state file shows that a server ran and did not remove it.
pub(crate) fn note_start(state_file: &Path) {
    // The file is usually missing.
    let _ = File::options().write(true).truncate(true).open(path(state_file));
}

/// Does nothing on a server that runs with temporary settings.
pub(crate) fn remove_once_working(settings: &Settings, node: &Arc<Node>, stop: &CancellationToken) {
    let state_file = &settings.storage.state_file;
    let path = path(state_file);
    if settings.kit.is_none() || !path.exists() {
        return;
    }
    let node = Arc::downgrade(node);
    // A private CA issues its certificate at once.
    let ordered = settings.certificate.clone().filter(|managed| managed.challenges.is_some());
    let certificate = ordered.map(|managed| (Store::beside(state_file), managed));
    tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        let deadline = Instant::now() + START_TIMEOUT;
        while !(is_ready(&node).await && (Instant::now() >= deadline || has(certificate.clone()).await)) {
            sleep(POLL_INTERVAL).await;
        }
        if let Err(error) = tokio::fs::remove_file(&path).await
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %path.display(), "failed to record that the changed settings work");
        }
    }));
}

async fn is_ready(node: &Weak<Node>) -> bool {
    let Some(node) = node.upgrade() else { return false };
    node.wait_ready(POLL_INTERVAL).await.is_ok()
}

async fn has(certificate: Option<(Store, Managed)>) -> bool {
    let Some((store, managed)) = certificate else { return true };
    matches!(tokio::task::spawn_blocking(move || store.has(&managed)).await, Ok(Ok(true)))
}
