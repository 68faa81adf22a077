//! openraft configuration.

use openraft::SnapshotPolicy;

use super::error::StartError;
use crate::config::NodeConfig;
use crate::limits::{LEADER_LEASE_MS, MESSAGE_ENTRIES_MAX};

/// openraft's default of 50 ms is too short for a busy machine.
const HEARTBEAT_INTERVAL_MS: u64 = 75;
/// A follower starts an election after the leader lease (the maximum) plus a random timeout in this range. A silent
/// leader is replaced within a second, and a pause under 500 ms causes no election. `membership::failover` replaces a
/// leader sooner if its process has exited.
const ELECTION_TIMEOUT_MIN_MS: u64 = 225;
const ELECTION_TIMEOUT_MAX_MS: u64 = LEADER_LEASE_MS;
/// openraft's default of 200 ms is too short to install a large snapshot.
const INSTALL_SNAPSHOT_TIMEOUT_MS: u64 = 60_000;
/// Capacity of openraft's request queue, in which a group of proposals counts once. Callers wait when it is full.
const WAITING_REQUESTS_MAX: u64 = 128;
/// Maximum entries per append to the local log.
const APPEND_ENTRIES_MAX: u64 = 1_024;

pub(super) fn consensus_config(config: &NodeConfig) -> Result<openraft::Config, StartError> {
    let config = openraft::Config {
        cluster_name: "hyperion-vault".to_owned(),
        heartbeat_interval: HEARTBEAT_INTERVAL_MS,
        election_timeout_min: ELECTION_TIMEOUT_MIN_MS,
        election_timeout_max: ELECTION_TIMEOUT_MAX_MS,
        install_snapshot_timeout: INSTALL_SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: MESSAGE_ENTRIES_MAX,
        max_append_entries: Some(APPEND_ENTRIES_MAX),
        api_channel_size: Some(WAITING_REQUESTS_MAX),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_every_entries),
        max_in_snapshot_log_to_keep: config.log_entries_kept,
        // Send a snapshot only if the entries that a member needs have been purged.
        replication_lag_threshold: config.snapshot_every_entries.saturating_add(config.log_entries_kept),
        // A restarted leader must be re-elected, because its state may lack acknowledged changes.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // Enabled once the membership is confirmed to record this node's disk.
        enable_elect: false,
        // A member whose log shrank gets no appends until it is readmitted. openraft must then reset its progress,
        // possibly several times, because a rejection of the old position can arrive late (ADR 0009).
        allow_log_reversion: Some(true),
        ..openraft::Config::default()
    };
    config.validate().map_err(|error| StartError::Config(error.to_string()))
}
