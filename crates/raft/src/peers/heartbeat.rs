//! Asks every other node for a heartbeat, several times a second.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use super::peer::PeerLink;
use super::table::PeerTable;
use crate::executor::TaskSet;
use crate::transport::connection::Connection;

/// Between two heartbeats of one peer.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// Within this, a peer that can be reached answers, however busy it is.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// The task that asks one peer.
struct HeartbeatTask {
    connection: Arc<Connection>,
    handle: AbortHandle,
}

/// Keeps asking every node in the table. Ends when it is dropped.
pub(crate) async fn run(peers: Arc<PeerTable>) {
    let mut changes = peers.changes();
    let mut tasks = TaskSet::default();
    let mut running: BTreeMap<u64, HeartbeatTask> = BTreeMap::new();
    loop {
        changes.mark_unchanged();
        let links = peers.links();
        running.retain(|id, task| {
            let stays = links.get(id).is_some_and(|link| Arc::ptr_eq(&link.connection, &task.connection));
            if !stays {
                task.handle.abort();
            }
            stays
        });
        for (id, link) in links {
            running.entry(id).or_insert_with(|| HeartbeatTask {
                connection: Arc::clone(&link.connection),
                handle: tasks.spawn(keep_asking(Arc::clone(&peers), id, link)),
            });
        }
        tasks.remove_finished();
        // It can't fail: the table, which this task holds, has the sender.
        let _ = changes.changed().await;
    }
}

async fn keep_asking(peers: Arc<PeerTable>, id: u64, link: PeerLink) {
    loop {
        let asked_at = Instant::now();
        let next = asked_at + HEARTBEAT_INTERVAL;
        let caller = peers.caller(id, None);
        if let Ok(heartbeat) = link.connection.heartbeat(caller, HEARTBEAT_TIMEOUT).await {
            peers.observe(id, heartbeat, asked_at);
        }
        // Woken or due: either way it is asked again.
        let _ = timeout(next.saturating_duration_since(Instant::now()), link.wake.notified()).await;
    }
}
