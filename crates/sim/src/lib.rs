//! Deterministic simulation of a cluster (ADR 0031). A seed decides the configuration, the requests, the faults and the
//! order of all tasks.
//!
//! ```text
//! tests      the CI sample, the soak and the replay of one seed
//! failover   scenarios that time elections, or expect none
//! disk_loss  a scenario in which a follower is readmitted under write load
//! kms_loss   scenarios in which one node or all of them lose the KMS
//! early_unwrapping  scenarios in which the KMS fails after a change or a restart
//! sick_node  scenarios in which nodes have a slow or hung disk, are starved, cut off or removed
//! scenario   what those three observe
//! slow_links scenarios that time writes and catch-up under lasting latency and limited bandwidth
//! upgrade    a scenario in which the nodes move from the previous release's feature level to the newest
//! run        the phases of one run
//! faults     which faults are injected, and when
//! workload   clients, and the history of their requests
//! check      properties of a history and of the replicas
//! cluster    machines that run the real node, use cases and frontends
//! world      the simulated scheduler, network, disks, clocks, database and KMS
//! ```
#![cfg(test)]

mod check;
mod cluster;
mod disk_loss;
mod early_unwrapping;
mod failover;
mod faults;
mod kms_loss;
mod run;
mod scenario;
mod sick_node;
mod slow_links;
mod tests;
mod upgrade;
mod workload;
mod world;
