//! The parts of the benchmark. Each starts and stops its own servers.

pub(crate) mod builds;
pub(crate) mod certificates;
pub(crate) mod company;
pub(crate) mod connections;
pub(crate) mod counts;
pub(crate) mod features;
pub(crate) mod greedy;
pub(crate) mod growth;
pub(crate) mod headline;
pub(crate) mod key_modes;
pub(crate) mod leases;
pub(crate) mod mixed;
pub(crate) mod one_node;
pub(crate) mod remote_kms;
pub(crate) mod three_nodes;
pub(crate) mod training;
pub(crate) mod transit;
pub(crate) mod watch;
