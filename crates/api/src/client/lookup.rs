//! Looks up the names of the nodes before a request's timeouts start.

use std::time::Duration;

use futures::FutureExt;
use tokio::time::timeout;

use super::Client;

/// After this long, the other nodes are looked up too, so that a failover does not wait for each name in turn.
const SLOW_LOOKUP: Duration = Duration::from_millis(250);

impl Client {
    pub(super) async fn look_up(&self, address: &str) {
        let http = &self.shared.http;
        if timeout(SLOW_LOOKUP, http.look_up(address)).await.is_err() {
            for other in &self.shared.addresses {
                // A lookup continues without its caller.
                http.look_up(other).now_or_never();
            }
            http.look_up(address).await;
        }
    }
}
