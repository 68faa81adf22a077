//! Tracks how long a connection has had no request in flight.
//!
//! Pings do not count as activity. Otherwise an HTTP/2 peer could keep an unused connection open indefinitely.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// Shared handle to the request counters of one connection.
#[derive(Clone)]
pub(super) struct Activity(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// Notified on the first request.
    first: Notify,
}

struct State {
    /// Total number of requests started.
    started: u64,
    open: usize,
    /// Time of the last completed request or streamed frame. Initially the time the connection was opened.
    idle_since: Instant,
}

impl Activity {
    pub(super) fn start() -> Activity {
        let state = State { started: 0, open: 0, idle_since: Instant::now() };
        Activity(Arc::new(Shared { state: Mutex::new(state), first: Notify::new() }))
    }

    /// Counts a request as in flight until the returned guard is dropped.
    pub(super) fn open(&self) -> OpenRequest {
        let mut state = self.state();
        state.open += 1;
        state.started += 1;
        if state.started == 1 {
            self.0.first.notify_one();
        }
        drop(state);
        OpenRequest(self.clone())
    }

    /// Waits until the connection has received at least one request.
    pub(super) async fn started(&self) {
        if self.state().started == 0 {
            self.0.first.notified().await;
        }
    }

    /// Returns the total request count and whether any request is in flight.
    pub(super) fn requests(&self) -> (u64, bool) {
        let state = self.state();
        (state.started, state.open > 0)
    }

    /// Resets the idle timer. Called for each frame of a streaming response.
    pub(super) fn touch(&self) {
        self.state().idle_since = Instant::now();
    }

    /// Waits until the connection has been idle for `idle_max`. Idle time before the call is ignored.
    pub(super) async fn idle_for(&self, idle_max: Duration) {
        let from = Instant::now();
        loop {
            let due = self.idle_since().max(from) + idle_max;
            if due <= Instant::now() {
                return;
            }
            sleep_until(due).await;
        }
    }

    fn idle_since(&self) -> Instant {
        let state = self.state();
        if state.open > 0 { Instant::now() } else { state.idle_since }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}

/// Guard for an in-flight request, held from the end of its headers until its response is ready.
pub(super) struct OpenRequest(Activity);

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.open -= 1;
        state.idle_since = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const IDLE_MAX: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn idle_time_starts_after_last_request() {
        let activity = Activity::start();
        let start = Instant::now();
        let requests = activity.clone();
        tokio::spawn(async move {
            let (first, second) = (requests.open(), requests.open());
            advance(Duration::from_secs(100)).await;
            drop(first);
            advance(Duration::from_secs(100)).await;
            drop(second);
        });
        activity.idle_for(IDLE_MAX).await;
        assert_eq!(start.elapsed().as_secs(), 260);
    }

    #[tokio::test(start_paused = true)]
    async fn ignores_idle_time_before_call() {
        let activity = Activity::start();
        advance(Duration::from_secs(100)).await;
        let start = Instant::now();
        activity.idle_for(IDLE_MAX).await;
        assert_eq!(start.elapsed(), IDLE_MAX);
    }
}
