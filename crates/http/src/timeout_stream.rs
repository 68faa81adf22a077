//! A stream wrapper that adds a header timeout, a write timeout and a lingering close.
//!
//! `hyper` only pings a peer after detecting HTTP/2, and has no timeout for a peer that never reads its response. It
//! also closes the socket right after responding. If the peer is still sending, such as an oversized body, the kernel
//! then sends a reset that can discard the unread response (RFC 9112 §9.6).

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};
use zeroize::Zeroizing;

use super::header_timer::HeaderTimer;

/// Idle and total timeouts for a lingering close.
const LINGER_IDLE_MAX: Duration = Duration::from_millis(500);
const LINGER_MAX: Duration = Duration::from_secs(5);
/// Maximum bytes discarded during a lingering close, in total and per read.
const LINGER_BYTES_MAX: usize = 16 << 20;
const LINGER_CHUNK_BYTES: usize = 16 << 10;

/// Fails with [`io::ErrorKind::TimedOut`] if request headers or a write take too long.
pub(super) struct TimeoutStream<T> {
    inner: T,
    head: HeaderTimer,
    /// Runs while a write is blocked.
    stalled: Option<Pin<Box<Sleep>>>,
    stall_max: Duration,
    /// Set once the write half has been shut down.
    lingering: Option<LingeringClose>,
}

impl<T> TimeoutStream<T> {
    /// `stall_max` applies to each write separately.
    pub(super) fn new(inner: T, head: HeaderTimer, stall_max: Duration) -> TimeoutStream<T> {
        TimeoutStream { inner, head, stalled: None, stall_max, lingering: None }
    }

    /// Returns the write's result, or a timeout error if it has been pending for `stall_max`.
    fn limit_stall<R>(&mut self, cx: &mut Context<'_>, result: Poll<io::Result<R>>) -> Poll<io::Result<R>> {
        if result.is_ready() {
            self.stalled = None;
            return result;
        }
        let stall_max = self.stall_max;
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(sleep(stall_max)));
        ready!(stalled.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for TimeoutStream<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.inner).poll_read(cx, buf);
        if read.is_pending() {
            ready!(self.head.poll_timeout(cx));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        if let Some(bytes) = buf.filled().get(before..).filter(|bytes| !bytes.is_empty()) {
            self.head.record_read(bytes);
        }
        read
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TimeoutStream<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.limit_stall(cx, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.limit_stall(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.inner).poll_flush(cx);
        self.limit_stall(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.lingering.is_none() {
            let result = Pin::new(&mut self.inner).poll_shutdown(cx);
            ready!(self.limit_stall(cx, result))?;
        }
        let TimeoutStream { inner, lingering, .. } = &mut *self;
        let lingering = lingering.get_or_insert_with(LingeringClose::new);
        ready!(lingering.poll_end(inner, cx));
        Poll::Ready(Ok(()))
    }
}

/// Discards incoming data for a limited time so that the peer can read the final response.
struct LingeringClose {
    idle: Pin<Box<Sleep>>,
    total: Pin<Box<Sleep>>,
    bytes_left: usize,
    chunk: Zeroizing<Vec<u8>>,
}

impl LingeringClose {
    fn new() -> LingeringClose {
        LingeringClose {
            idle: Box::pin(sleep(LINGER_IDLE_MAX)),
            total: Box::pin(sleep(LINGER_MAX)),
            bytes_left: LINGER_BYTES_MAX,
            chunk: Zeroizing::new(vec![0; LINGER_CHUNK_BYTES]),
        }
    }

    /// Returns `Ready` on EOF, on an error, or when a time or size limit is reached.
    fn poll_end<T: AsyncRead + Unpin>(&mut self, inner: &mut T, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let mut buf = ReadBuf::new(&mut self.chunk);
            let read = Pin::new(&mut *inner).poll_read(cx, &mut buf);
            let bytes = buf.filled().len();
            match read {
                Poll::Pending if self.idle.as_mut().poll(cx).is_ready() => return Poll::Ready(()),
                Poll::Pending => return self.total.as_mut().poll(cx),
                Poll::Ready(Err(_)) => return Poll::Ready(()),
                Poll::Ready(Ok(())) if bytes == 0 || bytes > self.bytes_left => return Poll::Ready(()),
                Poll::Ready(Ok(())) => {
                    self.bytes_left -= bytes;
                    self.idle.as_mut().reset(Instant::now() + LINGER_IDLE_MAX);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::Instant;

    use super::super::idle::Activity;
    use super::*;

    const HTTP_2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

    fn stream_pair(pipe_bytes: usize) -> (TimeoutStream<DuplexStream>, DuplexStream) {
        stream_pair_with(pipe_bytes, Activity::start())
    }

    fn stream_pair_with(
        pipe_bytes: usize,
        activity: Activity,
    ) -> (TimeoutStream<DuplexStream>, DuplexStream) {
        let (server, client) = duplex(pipe_bytes);
        let head = HeaderTimer::start(Duration::from_secs(10), activity);
        (TimeoutStream::new(server, head, Duration::from_secs(30)), client)
    }

    /// Reads for up to `wait_secs` and returns the error, if one occurs.
    async fn read_for(server: &mut TimeoutStream<DuplexStream>, wait_secs: u64) -> Option<io::ErrorKind> {
        let mut read = Vec::new();
        let reading = server.read_to_end(&mut read);
        let read = tokio::time::timeout(Duration::from_secs(wait_secs), reading).await;
        read.ok().map(|read| read.unwrap_err().kind())
    }

    #[tokio::test(start_paused = true)]
    async fn times_out_incomplete_first_request() {
        let head = b"GET / HTTP/1.1\r\nHost: vault\r\nX-Slow: ";
        for opening in [&b""[..], b"P", &HTTP_2[..HTTP_2.len() - 1], head] {
            let (mut server, mut client) = stream_pair(1_024);
            client.write_all(opening).await.unwrap();
            let start = Instant::now();
            assert_eq!(read_for(&mut server, 3_600).await, Some(io::ErrorKind::TimedOut));
            assert_eq!(start.elapsed().as_secs(), 10);
        }
    }

    /// Regression test: idle time counted toward the header timeout, so load balancers reused closed connections.
    #[tokio::test(start_paused = true)]
    async fn header_timeout_excludes_idle_time() {
        let activity = Activity::start();
        let (mut server, mut client) = stream_pair_with(1_024, activity.clone());
        for _ in 0..2 {
            client.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
            assert_eq!(read_for(&mut server, 9).await, None);
            client.write_all(b"\r\n").await.unwrap();
            assert_eq!(read_for(&mut server, 0).await, None);
            // Complete the request, then leave the connection idle.
            drop(activity.open());
            assert_eq!(read_for(&mut server, 3_600).await, None);
        }
        let open = activity.open();
        client.write_all(b"a body").await.unwrap();
        assert_eq!(read_for(&mut server, 3_600).await, None);
        drop(open);
        client.write_all(b"G").await.unwrap();
        assert_eq!(read_for(&mut server, 3_600).await, Some(io::ErrorKind::TimedOut));
    }

    #[tokio::test(start_paused = true)]
    async fn header_timeout_does_not_apply_to_http2() {
        let (mut server, mut client) = stream_pair(1_024);
        for part in [&HTTP_2[..7], &HTTP_2[7..], b"a frame"] {
            client.write_all(part).await.unwrap();
            assert_eq!(read_for(&mut server, 9).await, None);
        }
        assert_eq!(read_for(&mut server, 3_600).await, None);
    }

    /// Regression test: closing during an 8 MiB upload caused a reset that discarded the response.
    #[tokio::test(start_paused = true)]
    async fn lingering_close_is_bounded() {
        // Delay between 1 KiB chunks, number of chunks, and expected time until the stream closes.
        for (pause_ms, chunks, closed_after_ms) in
            [(0, 0, 0), (0, 1_000, 0), (400, 5, 2_000), (400, 60, 5_000), (600, 60, 500), (0, 20_000, 0)]
        {
            let (mut server, mut client) = stream_pair(1_024);
            let sending = tokio::spawn(async move {
                for _ in 0..chunks {
                    sleep(Duration::from_millis(pause_ms)).await;
                    if client.write_all(&[b'x'; 1_024]).await.is_err() {
                        return;
                    }
                }
            });
            let start = Instant::now();
            server.shutdown().await.unwrap();
            assert_eq!(start.elapsed().as_millis(), closed_after_ms, "{chunks} each {pause_ms} ms");
            drop(server);
            sending.await.unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn times_out_stalled_reader_but_not_slow_reader() {
        let (mut server, mut client) = stream_pair(16);
        let slow = tokio::spawn(async move {
            for _ in 0..4 {
                sleep(Duration::from_secs(29)).await;
                client.read_exact(&mut [0; 16]).await.unwrap();
            }
            client
        });
        server.write_all(&[b'x'; 80]).await.unwrap();
        let _client = slow.await.unwrap();
        let start = Instant::now();
        let error = server.write_all(b"y").await.unwrap_err();
        assert_eq!((error.kind(), start.elapsed().as_secs()), (io::ErrorKind::TimedOut, 30));
    }
}
