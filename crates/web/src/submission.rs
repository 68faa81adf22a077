//! Makes a repeated submission of a form do nothing more than the first.
//!
//! Every page has a random ID, which its forms submit. The same fields from the same page are a second click or a reload.
//! The browser has discarded the first response by then, so a repetition gets that response again, for a short time.
//!
//! Only this node remembers a submission. `page.js` keeps a browser that runs scripts from repeating one at all.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::header::CONTENT_DISPOSITION;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::Action;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_pipeline::Call;
use tokio::sync::{OwnedMutexGuard, Semaphore};
use zeroize::Zeroizing;

use crate::endpoints::Endpoint;
use crate::failure::{HandlerError, HandlerResult};
use crate::html::RenderMode;
use crate::origin::is_same_origin;
use crate::response::{render_mode, wants_text};

/// How long a response stays in memory. It may contain a secret.
const REPLAYED_FOR: Duration = Duration::from_secs(30);
/// The total size of those responses.
const REPLAYED_BYTES_MAX: usize = 16 << 20;
/// Beyond this number, the oldest submission is forgotten.
const REMEMBERED_MAX: usize = 16_384;

tokio::task_local! {
    static PAGE_ID: String;
}

/// Gives a new ID to the page that `render` produces.
pub(crate) fn with_page_id<F: Future>(
    entropy: &dyn Entropy,
    render: F,
) -> impl Future<Output = F::Output> + use<F> {
    let mut id = [0; 16];
    entropy.fill(&mut id);
    PAGE_ID.scope(hex::encode(id), render)
}

/// Returns the ID of the page that is being rendered, which is empty outside a handler.
pub(crate) fn page_id() -> String {
    PAGE_ID.try_with(String::clone).unwrap_or_default()
}

/// A hash of a submission.
type Key = [u8; 32];
/// Locked while its submission is handled.
type Slot = Arc<tokio::sync::Mutex<State>>;

#[derive(Default)]
enum State {
    /// Nothing has changed, so the submission may be handled.
    #[default]
    Open,
    Replayed(Response<Bytes>),
    /// The change was made, and its response is gone.
    Closed,
}

#[derive(Default)]
struct Slots {
    by_key: HashMap<Key, Slot>,
    /// The submissions that made a change, oldest first.
    remembered: VecDeque<Key>,
}

/// The forms that this node is handling, and the latest ones that made a change.
pub struct Submissions {
    slots: parking_lot::Mutex<Slots>,
    replayed_bytes: Arc<Semaphore>,
}

/// The right to handle a submission. Its repetitions wait until this is dropped.
pub(crate) struct Turn<'a> {
    submissions: &'a Submissions,
    key: Key,
    state: OwnedMutexGuard<State>,
}

impl Default for Submissions {
    fn default() -> Submissions {
        Submissions {
            slots: parking_lot::Mutex::default(),
            replayed_bytes: Arc::new(Semaphore::new(REPLAYED_BYTES_MAX)),
        }
    }
}

impl Submissions {
    /// Waits for earlier submissions of the same form. Returns `None` unless the request submits a page's form.
    pub(crate) async fn wait_for_turn(
        &self,
        endpoint: Endpoint,
        call: &mut Call,
    ) -> Result<Option<Turn<'_>>, HandlerError> {
        let Some(key) = key_of(endpoint, call).await? else { return Ok(None) };
        Ok(Some(self.turn(key).await))
    }

    async fn turn(&self, key: Key) -> Turn<'_> {
        let slot = Arc::clone(self.slots.lock().by_key.entry(key).or_default());
        Turn { submissions: self, key, state: slot.lock_owned().await }
    }
}

impl Turn<'_> {
    /// Whether the form has made its change, and the response is gone.
    pub(crate) fn is_closed(&self) -> bool {
        matches!(*self.state, State::Closed)
    }

    /// Responds to a repetition, or returns `None` if the form has not changed anything yet.
    pub(crate) fn repetition(&self, call: &mut Call) -> Option<HandlerResult> {
        let result = match &*self.state {
            State::Open => return None,
            State::Replayed(response) => Ok(response.clone().map(Body::from)),
            State::Closed => Err(HandlerError::Repeated),
        };
        // Under its own action, the record would count as a second change.
        call.audit.set_action(Action::TokenRead, StatusCode::OK.as_u16());
        call.audit.detail("repeated form submission; nothing changed");
        Some(result)
    }

    /// Remembers that the submission made a change. A download leaves its page open, and may be requested again.
    pub(crate) async fn remember(mut self, response: Response) -> HandlerResult {
        if response.headers().contains_key(CONTENT_DISPOSITION) {
            return Ok(response);
        }
        *self.state = State::Closed;
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.map_err(AppError::internal)?;
        let bytes = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let response = Response::from_parts(head, body);
        if let Ok(room) = Arc::clone(&self.submissions.replayed_bytes).try_acquire_many_owned(bytes) {
            *self.state = State::Replayed(response.clone());
            let slot = Arc::clone(OwnedMutexGuard::mutex(&self.state));
            tokio::spawn(async move {
                tokio::time::sleep(REPLAYED_FOR).await;
                *slot.lock().await = State::Closed;
                drop(room);
            });
        }
        let mut slots = self.submissions.slots.lock();
        slots.remembered.push_back(self.key);
        if slots.remembered.len() > REMEMBERED_MAX
            && let Some(oldest) = slots.remembered.pop_front()
        {
            slots.by_key.remove(&oldest);
        }
        Ok(response.map(Body::from))
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut slots = self.submissions.slots.lock();
        // The map and this turn have one reference each.
        let is_awaited = Arc::strong_count(OwnedMutexGuard::mutex(&self.state)) > 2;
        if matches!(*self.state, State::Open) && !is_awaited {
            slots.by_key.remove(&self.key);
        }
    }
}

/// Identifies a submission by its client, session, address and fields. A script's request leaves the page in place, so it
/// may well be sent twice.
async fn key_of(endpoint: Endpoint, call: &mut Call) -> Result<Option<Key>, HandlerError> {
    let is_navigation = render_mode(&call.headers) == RenderMode::Page && !wants_text(&call.headers);
    if call.method != Method::POST || !is_navigation || !is_same_origin(&call.headers, call.host()) {
        return Ok(None);
    }
    let needs_session =
        !matches!(endpoint, Endpoint::PageSignIn | Endpoint::PageOnce | Endpoint::PageInvitation);
    if needs_session {
        call.principal()?;
    }
    let body = call.peek_bytes().await?;
    let mut ids = body.split(|byte| *byte == b'&').filter_map(|field| field.strip_prefix(b"page_id="));
    if ids.next().is_none_or(<[u8]>::is_empty) {
        return Ok(None);
    }
    let session = call.token().filter(|_| needs_session).unwrap_or_default();
    let client = call.client.to_string();
    let parts = [client.as_bytes(), session, call.target().as_bytes(), &body];
    Ok(Some(*TokenFingerprint::of(&Zeroizing::new(parts.join(&b'\n'))).as_bytes()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn response_expires_but_submission_stays_closed() {
        let submissions = Submissions::default();
        drop(submissions.turn([0; 32]).await);
        assert!(submissions.slots.lock().by_key.is_empty());
        submissions.turn([1; 32]).await.remember(Response::new("value".into())).await.unwrap();
        assert!(matches!(*submissions.turn([1; 32]).await.state, State::Replayed(_)));
        tokio::time::sleep(2 * REPLAYED_FOR).await;
        assert!(matches!(*submissions.turn([1; 32]).await.state, State::Closed));
        assert_eq!(submissions.replayed_bytes.available_permits(), REPLAYED_BYTES_MAX);
    }
}
