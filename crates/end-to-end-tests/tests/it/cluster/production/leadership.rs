//! Observes the terms of the nodes, to tell afterwards whether the cluster had a leader during a request.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use reqwest::{Method, RequestBuilder};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::history::Period;
use crate::cluster::status::Status;
use crate::cluster::{Cluster, STATUS_MAX};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Leadership {
    samples: Arc<Mutex<Vec<Sample>>>,
    _polling: JoinSet<()>,
}

struct Sample {
    period: Period,
    /// The highest term of any node.
    term: u64,
    /// Whether a node said that it leads in that term.
    has_leader: bool,
}

impl Leadership {
    pub(super) fn watch(cluster: &Cluster) -> Leadership {
        let request =
            |id: &u64| (*id, cluster.admin(*id, Method::GET, "/v1/admin/cluster").timeout(STATUS_MAX));
        let requests: Vec<_> = cluster.nodes.keys().map(request).collect();
        let samples = Arc::new(Mutex::new(Vec::new()));
        let taken = Arc::clone(&samples);
        let mut polling = JoinSet::new();
        polling.spawn(async move {
            loop {
                let sample = Sample::take(&requests).await;
                taken.lock().push(sample);
                sleep(POLL_INTERVAL).await;
            }
        });
        Leadership { samples, _polling: polling }
    }

    pub(super) fn term(&self) -> u64 {
        self.samples.lock().iter().map(|sample| sample.term).max().unwrap_or_default()
    }

    /// Whether all samples from the last before `period` to the first after it saw a leader in the same term.
    pub(super) fn was_stable(&self, period: &Period) -> bool {
        let samples = self.samples.lock();
        let first = samples.partition_point(|sample| sample.period.end < period.start).saturating_sub(1);
        let last = samples.partition_point(|sample| sample.period.start < period.end);
        let mut around = samples.iter().take(last + 1).skip(first);
        around.all(|sample| sample.has_leader && sample.term == samples[first].term)
    }
}

impl Sample {
    async fn take(requests: &[(u64, RequestBuilder)]) -> Sample {
        let started = Instant::now();
        let responses =
            join_all(requests.iter().map(|(_, request)| Status::fetch(request.try_clone().unwrap()))).await;
        let term = responses.iter().flatten().map(Status::term).max().unwrap_or_default();
        let has_leader = requests.iter().zip(&responses).any(|((id, _), status)| {
            status.as_ref().is_some_and(|status| status.term() == term && status.leader() == Some(*id))
        });
        Sample { period: started..Instant::now(), term, has_leader }
    }
}
