//! Removes idle keys from the memory of the host and of every engine.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use super::Engines;
use crate::jobs::{Job, RunsOn};

/// A key stays in memory for at most two intervals after its last use.
const INTERVAL: Duration = Duration::from_secs(1);

pub struct KeyEviction(pub Arc<Engines>);

impl Job for KeyEviction {
    fn name(&self) -> &'static str {
        "engine keys"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            self.0.store.evict_idle();
            self.0.registered.iter().for_each(|engine| engine.evict_idle());
            INTERVAL
        })
    }
}
