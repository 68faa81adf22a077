//! Size limits, connection limits and timeouts for the Raft port.

use std::time::Duration;

use crate::limits::PROPOSAL_BYTES_MAX;
use crate::message::Call;

/// Maximum append size: the 2 MiB that older releases send, doubled to allow for encoding overhead.
pub(super) const APPEND_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum unary message size: a forwarded command plus overhead.
pub(super) const CALL_BYTES_MAX: usize = PROPOSAL_BYTES_MAX + 64 * 1024;
pub(super) const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// Chunks buffered ahead of the network.
pub(super) const SNAPSHOT_CHUNKS_AHEAD: usize = 4;

pub(super) const fn frame_bytes_max(call: Call) -> usize {
    match call {
        Call::Append => APPEND_BYTES_MAX,
        // The header also fits within this limit.
        Call::Snapshot => SNAPSHOT_CHUNK_BYTES,
        _ => CALL_BYTES_MAX,
    }
}

/// A larger unary request uses the bulk connection.
pub(super) const CONTROL_BYTES_MAX: usize = 8 * 1024;

/// Maximum unacknowledged appends per stream.
pub(super) const APPENDS_IN_FLIGHT_MAX: usize = 64;
/// With this many in flight, further appends are [`APPEND_SPACING`] apart. Entries then accumulate into batches for a
/// busy follower, and the window lasts for the whole round trip to a distant one.
pub(super) const APPEND_BURST_MAX: usize = 8;
pub(super) const APPEND_SPACING: Duration = Duration::from_millis(5);
/// The slowest link on which an append does not time out: 1 Mbit/s.
pub(super) const LINK_BYTES_PER_MS_MIN: u64 = 125;
/// A stream ends if the follower's backlog has grown over this period.
pub(super) const BACKLOG_PERIOD: Duration = Duration::from_secs(30);

/// Maximum concurrent connections, including handshakes. Each member needs two.
pub(super) const CONNECTIONS_MAX: usize = 256;
/// Stops one unauthenticated peer from using all connection slots.
pub(super) const HANDSHAKES_PER_ADDRESS_MAX: usize = 32;
/// Timeout for the TLS handshake, on both sides.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// A connection without a call for this long is closed. Members call several times a second.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a call's first message after its headers.
pub(super) const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for each snapshot chunk.
pub(super) const SNAPSHOT_STALL_MAX: Duration = Duration::from_secs(10);
/// Server-side timeout for unary calls. Must exceed the timeout for membership changes.
pub(super) const UNARY_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for establishing a TCP connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Minimum delay after a failed connection attempt.
pub(super) const REDIAL_PAUSE: Duration = Duration::from_millis(100);
/// openraft's backoff for an unreachable peer.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Minimum timeout for a response to a Raft request. openraft suggests a fraction of the heartbeat interval or election
/// timeout, which a distant peer or a sync on a busy disk exceeds.
pub(super) const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// HTTP/2 keep-alive interval and timeout.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// A ping on a bulk connection can wait behind a whole stream window on the slowest link. The listener uses this timeout
/// too, because it can't tell the connections apart.
pub(super) const BULK_PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum concurrent calls per connection. Each forwarded proposal uses one.
pub(super) const STREAMS_MAX: u32 = 256;
/// Limits streams that are reset before being accepted (CVE-2023-44487, "rapid reset"). Heartbeats to a paused node
/// cause legitimate resets.
pub(super) const RESETS_PENDING_MAX: usize = 128;
/// Flow control windows, sized for a snapshot at 100 MB/s with a 20 ms round trip, plus concurrent appends.
pub(super) const STREAM_WINDOW_BYTES: u32 = 2 * 1024 * 1024;
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// `TCP_NOTSENT_LOWAT`. A larger kernel queue would delay each call behind the others on its connection.
#[cfg(target_os = "linux")]
pub(super) const UNSENT_BYTES_MAX: u32 = 128 * 1024;
/// Maximum total header size per call.
pub(super) const HEADER_BYTES_MAX: u32 = 16 * 1024;
