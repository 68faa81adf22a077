//! Keeps the token valid while a command runs.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_calendar::sleep;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::remote::{Remote, block_on};
use crate::watch::is_temporary;

/// The share of the TTL after which the token is renewed.
const RENEW_AT_PERCENT: u64 = 66;
/// Limits the renewal rate, because the TTL shrinks as the token nears its maximum.
const RENEW_INTERVAL_SECS_MIN: u64 = 1;
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A command that ends sooner makes no extra request, which would count towards the token's use limit.
const FIRST_LOOKUP_DELAY: Duration = Duration::from_secs(1);
const SLOW_AFTER: Duration = Duration::from_secs(10);
/// A thread can be stuck on a file, such as a named pipe.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

static THREADS: Mutex<Vec<RenewerThread>> = Mutex::new(Vec::new());

struct RenewerThread {
    stop: CancellationToken,
    stopped: mpsc::Receiver<()>,
    handle: thread::JoinHandle<()>,
}

/// Call this before exiting. aws-lc aborts the process if a thread first uses its random generator during the exit.
pub fn stop_threads() {
    let threads = std::mem::take(&mut *THREADS.lock());
    for RenewerThread { stop, stopped, handle } in threads {
        stop.cancel();
        if stopped.recv_timeout(STOP_TIMEOUT).is_ok() {
            drop(handle.join());
        }
    }
}

/// Renews the configured token until the process exits. An automatic login is repeated instead.
pub(crate) fn renew_until_exit(remote: &Remote) -> anyhow::Result<()> {
    renew_configured(FIRST_LOOKUP_DELAY, remote)
}

/// Like [`renew_until_exit`], for a command that usually ends within seconds.
pub(crate) fn renew_if_slow(remote: &Remote) -> anyhow::Result<()> {
    renew_configured(SLOW_AFTER, remote)
}

fn renew_configured(delay: Duration, remote: &Remote) -> anyhow::Result<()> {
    crate::login::repeat_if_expired(remote)?;
    let Some(token) = remote.token()? else { return Ok(()) };
    let remote = remote.clone();
    spawn_renewer(delay, move || remote.client_with(Some(&token)))
}

/// The client must be a new one, whose connections do not depend on the command's runtime.
pub(crate) fn renew_with(
    connect: impl FnOnce() -> anyhow::Result<Client> + Send + 'static,
) -> anyhow::Result<()> {
    spawn_renewer(FIRST_LOOKUP_DELAY, connect)
}

/// Uses a thread, because a command may block on a prompt, an editor or a full pipe.
fn spawn_renewer(
    delay: Duration,
    connect: impl FnOnce() -> anyhow::Result<Client> + Send + 'static,
) -> anyhow::Result<()> {
    let stop = CancellationToken::new();
    let stopping = stop.clone();
    let (report_stopped, stopped) = mpsc::sync_channel(1);
    let renew = move || {
        let renewals = async {
            sleep(delay).await;
            let client = connect()?;
            if let Some(left) = renewable_lifetime(&client).await {
                // Renewing at once would shorten a token that its owner has extended.
                sleep(left / 2).await;
                renew_repeatedly(&client, None).await;
            }
            anyhow::Ok(())
        };
        drop(block_on(async { stopping.run_until_cancelled(renewals).await.transpose() }));
        let _unheard = report_stopped.send(());
    };
    let builder = thread::Builder::new().name("token-renewer".to_owned());
    let handle = builder.spawn(renew).context("failed to start renewing the token")?;
    THREADS.lock().push(RenewerThread { stop, stopped, handle });
    Ok(())
}

/// A renewal that granted at most half of the usual TTL.
pub(crate) struct CappedTtl {
    pub(crate) granted_secs: u64,
    pub(crate) usual_secs: u64,
}

/// Renews a token in the background until dropped.
pub(crate) struct TokenRenewer {
    /// `None` if no token is configured, as with automatic login.
    token: Option<SecretText>,
    renewals: JoinHandle<()>,
}

impl TokenRenewer {
    pub(crate) fn start(remote: &Remote, client: &Client) -> TokenRenewer {
        let token = remote.token().ok().flatten();
        let client = client.clone();
        let has_token = token.is_some();
        let renewals = tokio::spawn(async move {
            if has_token {
                keep_alive(client, None).await;
            }
        });
        TokenRenewer { token, renewals }
    }

    /// For a client that never changes its token. The receiver learns when the token nears its maximum lifetime.
    pub(crate) fn for_client(client: &Client) -> (TokenRenewer, oneshot::Receiver<CappedTtl>) {
        let (sender, capped) = oneshot::channel();
        (
            TokenRenewer { token: None, renewals: tokio::spawn(keep_alive(client.clone(), Some(sender))) },
            capped,
        )
    }

    /// Whether the configured token has changed, for example after another `login`.
    pub(crate) fn was_replaced(&self, remote: &Remote) -> bool {
        let token = self.token.as_ref().map(SecretText::expose);
        remote.token().is_ok_and(|now| now.is_some_and(|now| Some(now.expose()) != token))
    }
}

impl Drop for TokenRenewer {
    fn drop(&mut self) {
        self.renewals.abort();
    }
}

/// Runs until the token is not renewable or the server rejects it.
async fn keep_alive(client: Client, on_capped: Option<oneshot::Sender<CappedTtl>>) {
    if renewable_lifetime(&client).await.is_some() {
        renew_repeatedly(&client, on_capped).await;
    }
}

async fn renewable_lifetime(client: &Client) -> Option<Duration> {
    loop {
        match client.token_life().await {
            Ok(life) => return life.is_renewable.then_some(Duration::from_secs(life.ttl_secs)),
            Err(error) if is_refusal(&error) => return None,
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

async fn renew_repeatedly(client: &Client, mut on_capped: Option<oneshot::Sender<CappedTtl>>) {
    let mut usual_secs = 0;
    loop {
        match client.renew_token().await {
            Ok(given) => {
                usual_secs = given.ttl_secs.max(usual_secs);
                if let Some(sender) = on_capped.take_if(|_| given.ttl_secs <= usual_secs / 2) {
                    let _ = sender.send(CappedTtl { granted_secs: given.ttl_secs, usual_secs });
                }
                let secs = given.ttl_secs.saturating_mul(RENEW_AT_PERCENT) / 100;
                sleep(Duration::from_secs(secs.max(RENEW_INTERVAL_SECS_MIN))).await;
            }
            Err(error) if is_refusal(&error) => return,
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

fn is_refusal(error: &ClientError) -> bool {
    matches!(error.status(), Some(400..=499)) && !is_temporary(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_does_not_end_renewals() {
        let ends = |status| is_refusal(&ClientError::refused(status, String::new()));
        assert_eq!([403, 429, 503].map(ends), [true, false, false]);
    }
}
