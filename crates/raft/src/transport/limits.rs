//! Size limits, connection limits and timeouts for the Raft port.

use std::time::Duration;

use crate::limits::PROPOSAL_BYTES_MAX;
use crate::message::Call;

/// Maximum append size: one log read of 2 MiB, doubled to allow for encoding overhead.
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

/// Maximum unacknowledged appends per stream.
pub(super) const APPENDS_IN_FLIGHT_MAX: usize = 8;

/// Maximum concurrent connections, including handshakes. Each member needs one or two.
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
/// Minimum interval between warnings about refused connections and calls.
pub(super) const REFUSALS_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Timeout for establishing a TCP connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Minimum delay after a failed connection attempt.
pub(super) const REDIAL_PAUSE: Duration = Duration::from_millis(100);
/// openraft's backoff for an unreachable peer.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Minimum timeout for an append response. openraft's default is the heartbeat interval, which a sync on a busy disk
/// can exceed.
pub(super) const APPEND_STALL_MIN: Duration = Duration::from_secs(1);

/// HTTP/2 keep-alive interval and timeout.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum concurrent calls per connection. Each forwarded proposal uses one.
pub(super) const STREAMS_MAX: u32 = 256;
/// Limits streams that are reset before being accepted (CVE-2023-44487, "rapid reset"). Heartbeats to a paused node
/// cause legitimate resets.
pub(super) const RESETS_PENDING_MAX: usize = 128;
/// Flow control windows, sized for a snapshot at 100 MB/s with a 20 ms round trip, plus concurrent appends.
pub(super) const STREAM_WINDOW_BYTES: u32 = 2 * 1024 * 1024;
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// `TCP_NOTSENT_LOWAT`. A larger kernel queue would delay heartbeats behind large entries.
pub(super) const UNSENT_BYTES_MAX: u32 = 128 * 1024;
/// Maximum total header size per call.
pub(super) const HEADER_BYTES_MAX: u32 = 16 * 1024;
