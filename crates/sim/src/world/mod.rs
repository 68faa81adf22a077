//! Simulated implementations of the ports. Time is tokio's paused clock, which advances only when every task waits.

pub(crate) mod aws;
pub(crate) mod blocking_pool;
pub(crate) mod clock;
pub(crate) mod database;
pub(crate) mod directory;
pub(crate) mod disk;
pub(crate) mod issuer;
pub(crate) mod kms;
pub(crate) mod link;
pub(crate) mod network;
pub(crate) mod process;
pub(crate) mod random;
pub(crate) mod receiver;
pub(crate) mod scheduler;
pub(crate) mod trace;

use std::sync::Arc;

/// Shared by everything in one run.
pub(crate) struct World {
    pub(crate) random: random::Random,
    pub(crate) trace: trace::Trace,
    pub(crate) receiver: Arc<receiver::Receiver>,
    scheduler: scheduler::Scheduler,
}

impl World {
    pub(crate) fn new(seed: u64) -> Arc<World> {
        Arc::new(World {
            random: random::Random::new(seed),
            trace: trace::Trace::new(),
            receiver: Arc::new(receiver::Receiver::new(seed)),
            scheduler: scheduler::Scheduler::default(),
        })
    }
}
