//! The unacknowledged appends of one stream, which decide when it may send and when it times out.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::limits::{
    APPEND_BURST_MAX, APPEND_SPACING, APPENDS_IN_FLIGHT_MAX, LINK_BYTES_PER_MS_MIN, STREAM_WINDOW_BYTES,
};

pub(super) struct AppendWindow {
    /// The size of each append, oldest first.
    sizes: VecDeque<u64>,
    last_sent_at: Instant,
    /// When the oldest append became the oldest.
    waiting_since: Instant,
    /// The timeout for an empty append.
    base_timeout: Duration,
}

impl AppendWindow {
    pub(super) fn new(base_timeout: Duration) -> AppendWindow {
        let now = Instant::now();
        AppendWindow { sizes: VecDeque::new(), last_sent_at: now, waiting_since: now, base_timeout }
    }

    pub(super) fn note_sent(&mut self, bytes: usize) {
        self.last_sent_at = Instant::now();
        if self.is_empty() {
            self.waiting_since = self.last_sent_at;
        }
        self.sizes.push_back(bytes as u64);
    }

    pub(super) fn note_response(&mut self) {
        self.sizes.pop_front();
        self.waiting_since = Instant::now();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sizes.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.sizes.len() >= APPENDS_IN_FLIGHT_MAX
            || self.sizes.iter().sum::<u64>() >= u64::from(STREAM_WINDOW_BYTES)
    }

    /// The earliest time for the next append, or `None` if it need not wait.
    pub(super) fn paced_until(&self) -> Option<Instant> {
        (self.sizes.len() >= APPEND_BURST_MAX).then(|| self.last_sent_at + APPEND_SPACING)
    }

    /// How long the next response may take, including the transmission of its append.
    pub(super) fn timeout(&self) -> Duration {
        let bytes = self.sizes.front().copied().unwrap_or(0);
        self.base_timeout + Duration::from_millis(bytes / LINK_BYTES_PER_MS_MIN)
    }

    pub(super) fn deadline(&self) -> Instant {
        self.waiting_since + self.timeout()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn deadline_allows_for_size_of_oldest_append() {
        let mut window = AppendWindow::new(Duration::from_secs(1));
        [1_250_000, 10, 1_000_000].into_iter().for_each(|bytes| window.note_sent(bytes));
        assert_eq!((window.deadline() - Instant::now(), window.is_full()), (Duration::from_secs(11), true));
        tokio::time::advance(Duration::from_secs(5)).await;
        window.note_response();
        assert_eq!((window.deadline() - Instant::now(), window.is_full()), (Duration::from_secs(1), false));
    }
}
