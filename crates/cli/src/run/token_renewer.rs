//! The token of a command that goes on for as long as its program does.

use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::text::SecretText;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::remote::Remote;

/// Of a token's life, after which it is renewed.
const RENEWED_AFTER_PERCENT: u64 = 66;
/// Between two renewals at least: one that nears its last end is renewed for less and less.
const RENEWED_AFTER_SECS_MIN: u64 = 1;
/// After the vault couldn't be asked.
const TRIED_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// The token that the vault is asked with, renewed for as long as that can be.
pub(super) struct OwnToken {
    /// Absent where there is none, or where the client logs in by itself.
    shown: Option<SecretText>,
    renewals: JoinHandle<()>,
}

impl OwnToken {
    pub(super) fn of(remote: &Remote, client: &Client) -> OwnToken {
        let shown = remote.token().ok().flatten();
        let client = client.clone();
        let has_token = shown.is_some();
        let renewals = tokio::spawn(async move {
            if has_token {
                keep_alive(client).await;
            }
        });
        OwnToken { shown, renewals }
    }

    /// Whether another one is there by now, as after a new `login`.
    pub(super) fn was_replaced(&self, remote: &Remote) -> bool {
        let shown = self.shown.as_ref().map(SecretText::expose);
        remote.token().is_ok_and(|now| now.is_some_and(|now| Some(now.expose()) != shown))
    }
}

impl Drop for OwnToken {
    fn drop(&mut self) {
        self.renewals.abort();
    }
}

/// Until the token has an end that nothing can put off, or counts no longer.
async fn keep_alive(client: Client) {
    loop {
        match client.token_life().await {
            Ok(life) if life.is_renewable => break,
            Ok(_) => return,
            Err(error) if is_refusal(&error) => return,
            Err(_) => sleep(TRIED_AGAIN_AFTER).await,
        }
    }
    loop {
        match client.renew_token().await {
            Ok(given) => {
                let secs = given.ttl_secs.saturating_mul(RENEWED_AFTER_PERCENT) / 100;
                sleep(Duration::from_secs(secs.max(RENEWED_AFTER_SECS_MIN))).await;
            }
            Err(error) if is_refusal(&error) => return,
            Err(_) => sleep(TRIED_AGAIN_AFTER).await,
        }
    }
}

fn is_refusal(error: &ClientError) -> bool {
    matches!(error.status(), Some(400..=499))
}
