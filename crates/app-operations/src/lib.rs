//! The operations layer of the use cases: startup, backups, key upkeep, audit searches, membership, the list of problems
//! and notifications.

pub mod admin_recovery;
pub mod audit;
pub mod backup;
pub mod bootstrap;
pub mod cluster;
pub mod cluster_time;
pub mod grant_check;
pub mod keys;
pub mod notifications;
pub mod problems;
pub mod quotas;
pub mod readiness;
