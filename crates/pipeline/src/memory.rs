//! Charges request bodies, listings and responses to the memory budget.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody, to_bytes};
use axum::response::Response;
use bytes::Bytes;
use futures::StreamExt;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::limits::memory::{
    INLINE_BYTES_MAX, RequestMemory, SMALL_BYTES_MAX, WAIT_MAX, exhausted, working_bytes,
};
use hyperion_vault_audit::Action;
use zeroize::Zeroizing;

use crate::body::{BodyError, BodyLimits, REQUEST_BODY_BYTES_MAX, read_body};
use crate::call::Call;
use crate::error::RequestError;
use crate::route::Route;

/// A body's buffer grows by doubling.
const BUFFER_FACTOR: usize = 2;
/// Bodies above the usual limit may have to take turns, and each turn takes seconds.
const IMPORT_WAIT_MAX: Duration = Duration::from_secs(60);

impl Call {
    /// Reads the body, reserving first its buffer and then the memory to process it. A slow upload holds only the former.
    pub(crate) async fn read_reserved(
        &mut self,
        bytes_max: usize,
    ) -> Result<Result<Zeroizing<Vec<u8>>, BodyError>, AppError> {
        let declared = self.body.as_ref().map_or(Some(0), exact_bytes);
        // `read_body` rejects a larger body without reading it.
        let expected = declared.filter(|bytes| *bytes <= bytes_max).unwrap_or(0);
        self.memory.reserve(expected * BUFFER_FACTOR, upload_wait(expected, self.is_http1)).await?;
        let body = self.body.take().unwrap_or_default();
        let body = if declared.is_some() { body } else { self.reserving_each_chunk(body) };
        let read = read_body(body, BodyLimits { bytes_max, ..BodyLimits::default() }).await;
        if self.memory.is_refused() {
            return Err(exhausted());
        }
        let bytes = read.as_ref().map_or(0, |bytes| bytes.len());
        self.memory.reserve(working_bytes(bytes) - bytes * BUFFER_FACTOR, upload_wait(bytes, true)).await?;
        Ok(read)
    }

    fn reserving_each_chunk(&self, body: Body) -> Body {
        let memory = Arc::clone(&self.memory);
        let may_block = self.is_http1;
        let mut received = 0;
        Body::from_stream(body.into_data_stream().then(move |chunk| {
            let memory = Arc::clone(&memory);
            let bytes = chunk.as_ref().map_or(0, Bytes::len);
            received += bytes;
            // Longer would count as a stalled upload.
            let wait_max = upload_wait(received, may_block).min(WAIT_MAX);
            async move {
                memory.reserve(bytes * BUFFER_FACTOR, wait_max).await.map_err(axum::Error::new)?;
                chunk
            }
        }))
    }

    /// Limits the number of listings that are built at once.
    pub(crate) async fn reserve_listing<E: Sync>(&mut self, route: &Route<E>) -> Result<(), AppError> {
        let is_listing = route.method == "LIST"
            || route.action.as_str().contains(".list")
            || matches!(route.action, Action::AuditRead | Action::AccessReview);
        if is_listing && self.has_token() { self.memory.reserve_listing().await } else { Ok(()) }
    }

    /// Discards a response for which there is no room. The result of a change is always delivered, and so are metrics.
    pub(crate) fn admit_response(&self, response: Response) -> Result<Response, RequestError> {
        let bytes = exact_bytes(response.body()).unwrap_or(0);
        if !self.audit.has_record() && self.used_token.is_none() && self.audit.action() != Action::MetricsRead
        {
            self.memory.admit_response(bytes)?;
        }
        self.memory.keep_response(bytes);
        Ok(response)
    }
}

/// In HTTP/2, a large unread body fills the connection's window and would block the other uploads on it.
fn upload_wait(bytes: usize, may_block: bool) -> Duration {
    if bytes > REQUEST_BODY_BYTES_MAX {
        IMPORT_WAIT_MAX
    } else if may_block || bytes <= SMALL_BYTES_MAX {
        WAIT_MAX
    } else {
        Duration::ZERO
    }
}

/// Keeps the response's size reserved until the connection has sent or dropped it. Streams have their own small buffers.
pub(crate) async fn reserved_until_sent(response: Response, memory: Arc<RequestMemory>) -> Response {
    let Some(length @ 1..) = exact_bytes(response.body()) else { return response };
    memory.keep_response(length);
    let (head, body) = response.into_parts();
    // The connection drops a body as soon as it has taken the bytes, so they must own the reservation. Nothing is copied.
    let body = match to_bytes(body, length).await {
        Ok(bytes) => Body::from(Bytes::from_owner(Reserved { bytes, memory })),
        Err(error) => Body::from_stream(futures::stream::iter([Err::<Bytes, _>(error)])),
    };
    Response::from_parts(head, body)
}

fn exact_bytes(body: &Body) -> Option<usize> {
    body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX))
}

struct Reserved {
    bytes: Bytes,
    memory: Arc<RequestMemory>,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        if self.bytes.len() > INLINE_BYTES_MAX
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let parts = (std::mem::take(&mut self.bytes), Arc::clone(&self.memory));
            runtime.spawn_blocking(|| drop(parts));
        }
    }
}
