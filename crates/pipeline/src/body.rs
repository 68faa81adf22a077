//! Reads request bodies with size and time limits.

use std::pin::pin;
use std::time::Duration;

use axum::body::HttpBody;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyperion_vault_api::wiped::{append, wipe};
use hyperion_vault_core::secret_buffer::SecretBuffer;
use tokio::time::timeout;
use zeroize::Zeroizing;

/// Maximum request body size: twice the largest secret value, to allow for escaping.
pub const REQUEST_BODY_BYTES_MAX: usize = 2 << 20;

/// Maximum memory preallocated for a body, regardless of its declared length.
const RESERVED_BYTES_MAX: usize = 64 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BodyLimits {
    pub bytes_max: usize,
    /// Maximum time between two chunks.
    pub idle_max: Duration,
    /// Maximum time to read the entire body.
    pub total_max: Duration,
}

impl BodyLimits {
    /// Limits for discarding an unread body that arrived together with its headers.
    pub(crate) const DRAIN: BodyLimits = BodyLimits {
        bytes_max: RESERVED_BYTES_MAX,
        idle_max: Duration::from_millis(100),
        total_max: Duration::from_millis(100),
    };
}

impl Default for BodyLimits {
    fn default() -> BodyLimits {
        BodyLimits {
            bytes_max: REQUEST_BODY_BYTES_MAX,
            idle_max: Duration::from_secs(10),
            total_max: Duration::from_secs(30),
        }
    }
}

/// A failure to read a request body. Any partial data is zeroized.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    #[error("the body is larger than {bytes_max} bytes")]
    TooLarge { bytes_max: usize },
    #[error("timed out reading the request body")]
    TooSlow,
    #[error("the request body is incomplete or its framing is invalid")]
    Broken,
}

/// Reads the entire body into a buffer that is zeroized on drop. Chunks are also zeroized unless they are shared
/// with the connection's buffer.
///
/// # Errors
/// [`BodyError::TooLarge`] as soon as the declared or received length exceeds the limit.
pub async fn read_body<B>(body: B, limits: BodyLimits) -> Result<Zeroizing<Vec<u8>>, BodyError>
where
    B: HttpBody<Data = Bytes>,
{
    let declared_len = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if declared_len > limits.bytes_max {
        return Err(BodyError::TooLarge { bytes_max: limits.bytes_max });
    }
    let buffer = SecretBuffer::with_capacity(declared_len.min(RESERVED_BYTES_MAX));
    timeout(limits.total_max, collect(body, buffer, limits)).await.unwrap_or(Err(BodyError::TooSlow))
}

async fn collect<B>(
    body: B,
    mut buffer: SecretBuffer,
    limits: BodyLimits,
) -> Result<Zeroizing<Vec<u8>>, BodyError>
where
    B: HttpBody<Data = Bytes>,
{
    let mut body = pin!(body);
    loop {
        let next = timeout(limits.idle_max, body.frame()).await.map_err(|_| BodyError::TooSlow)?;
        let Some(frame) = next else { return Ok(buffer.finish()) };
        // Trailers are ignored.
        let Ok(chunk) = frame.map_err(|_| BodyError::Broken)?.into_data() else { continue };
        if buffer.len() + chunk.len() > limits.bytes_max {
            wipe(chunk);
            return Err(BodyError::TooLarge { bytes_max: limits.bytes_max });
        }
        append(&mut buffer, chunk);
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::body::Body;
    use futures::stream;

    use super::*;

    const LIMITS: BodyLimits =
        BodyLimits { bytes_max: 10, idle_max: Duration::from_secs(10), total_max: Duration::from_secs(30) };

    fn chunked(chunks: &[&'static str]) -> Body {
        let chunks: Vec<_> = chunks.iter().map(|chunk| Ok::<_, Infallible>(Bytes::from(*chunk))).collect();
        Body::from_stream(stream::iter(chunks))
    }

    #[tokio::test]
    async fn reads_body_at_size_limit() {
        for body in [Body::from("0123456789"), chunked(&["01234", "", "56789"])] {
            assert_eq!(read_body(body, LIMITS).await.unwrap().as_slice(), b"0123456789");
        }
        assert!(read_body(Body::empty(), LIMITS).await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn rejects_oversized_body() {
        for body in [Body::from("0123456789x"), chunked(&["01234", "56789", "x"])] {
            assert_eq!(read_body(body, LIMITS).await.unwrap_err(), BodyError::TooLarge { bytes_max: 10 });
        }
    }

    #[tokio::test]
    async fn rejects_interrupted_body() {
        let chunks = [Ok(Bytes::from("0123")), Err("reset")];
        let body = Body::from_stream(stream::iter(chunks));
        assert_eq!(read_body(body, LIMITS).await.unwrap_err(), BodyError::Broken);
    }

    /// Returns an endless body that yields one byte after each `pause`.
    fn slow_body(pause: Duration) -> Body {
        Body::from_stream(stream::unfold((), move |()| async move {
            tokio::time::sleep(pause).await;
            Some((Ok::<_, Infallible>(Bytes::from_static(b"x")), ()))
        }))
    }

    #[tokio::test(start_paused = true)]
    async fn enforces_idle_and_total_timeouts() {
        for (pause_secs, timeout_secs) in [(11, 10), (4, 30)] {
            let start = tokio::time::Instant::now();
            let read = read_body(slow_body(Duration::from_secs(pause_secs)), LIMITS).await;
            assert_eq!(read.unwrap_err(), BodyError::TooSlow);
            assert_eq!(start.elapsed().as_secs(), timeout_secs);
        }
    }
}
