//! The one list of a cluster's problems, which every frontend, the metric and the notifications show (ADR 0067).
//!
//! Each node asks its [`Source`]s, merges the reports of its peers and applies the admins' silences.

mod access;
mod backups;
mod keys;
mod list;
mod members;
mod monitor;
mod node;
mod project;
mod report;
mod rotations;
mod settings;
mod silences;
mod tracker;
mod traffic;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{join, join_all};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::{MemberStatus, Membership, Peers};
use hyperion_vault_app::problem::{Code, Problem, Scope, Source, Subject};
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_core::policy::MonitorPermit;
use hyperion_vault_core::state::table::health;
pub use hyperion_vault_core::state::table::health::Silence;
use hyperion_vault_core::time::Timestamp;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

pub use self::access::{AccessProblems, QuotaProblems, TokenlessReads};
pub use self::backups::BackupProblems;
pub use self::keys::KeyProblems;
pub use self::list::{LISTED_PER_CODE_MAX, ProblemList};
pub use self::members::MemberProblems;
pub use self::monitor::ProblemMonitor;
pub use self::node::{Machine, NodeProblems};
use self::report::Report;
pub use self::rotations::RotationProblems;
pub use self::settings::SharedSettings;
pub use self::silences::NewSilence;
use self::tracker::Tracker;
pub use self::traffic::{Traffic, TrafficProblems};

/// Keeps a source that waits for the KMS from holding up the list.
const CHECK_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Longer than a peer's own checks can take. A caller may wait for two refreshes, and clients give up after 5 s.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// Lists and silences problems.
pub struct Problems {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    peers: Arc<dyn Peers>,
    membership: Arc<dyn Membership>,
    sources: OnceLock<Vec<Registered>>,
    /// Locked for a whole refresh, so that an older list never replaces a newer one.
    tracker: tokio::sync::Mutex<Tracker>,
    /// With the start of the refresh that produced it.
    latest: Mutex<Option<(Instant, Arc<ProblemList>)>>,
}

struct Registered {
    source: Arc<dyn Source>,
    /// The result of the last check that succeeded, by ID.
    found: Mutex<BTreeMap<String, Problem>>,
}

impl Problems {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        peers: Arc<dyn Peers>,
        membership: Arc<dyn Membership>,
    ) -> Problems {
        Problems {
            replica,
            grants,
            peers,
            membership,
            sources: OnceLock::new(),
            tracker: tokio::sync::Mutex::default(),
            latest: Mutex::default(),
        }
    }

    /// Sets the sources, before the node serves requests. None may hold this value, which would then never be dropped.
    pub fn register(&self, sources: Vec<Arc<dyn Source>>) {
        self.sources.get_or_init(|| {
            sources.into_iter().map(|source| Registered { source, found: Mutex::default() }).collect()
        });
    }

    /// Checks the whole cluster now. What can't be checked is itself listed, so this doesn't fail.
    pub async fn list(&self, _: MonitorPermit) -> Arc<ProblemList> {
        self.refresh().await
    }

    /// Returns the result of the latest check, which is at most a few seconds old.
    #[must_use]
    pub fn latest(&self) -> Option<Arc<ProblemList>> {
        self.latest.lock().as_ref().map(|(_, list)| Arc::clone(list))
    }

    /// Like [`Problems::list`], for workers. Callers that wait at the same time share one check.
    pub async fn refresh(&self) -> Arc<ProblemList> {
        let asked_at = Instant::now();
        let mut tracker = self.tracker.lock().await;
        let shared = self.latest.lock().clone().filter(|(began_at, _)| *began_at > asked_at);
        if let Some((_, list)) = shared {
            return list;
        }
        let began_at = Instant::now();
        let now = self.now();
        let mut findings = self.check_cluster(now).await;
        let silences = health::silences(&*self.replica.view()).unwrap_or_else(|fault| {
            findings.push(self.not_checked("silences", &fault.into(), now));
            Vec::new()
        });
        tracker.backdate(&mut findings, now);
        let list = Arc::new(ProblemList::new(findings, silences, now));
        tracker.log_changes(&list);
        *self.latest.lock() = Some((began_at, Arc::clone(&list)));
        list
    }

    /// Returns `None` for any other request than that for this node's report.
    pub async fn handle_peer_request(&self, request: &[u8]) -> Option<Vec<u8>> {
        if request != report::REQUEST {
            return None;
        }
        // The leader has the newest state, and knows why its work fails.
        let problems = self.check_node(self.replica.is_leader(), self.now()).await;
        let facts = self.registered().map(|each| (each.source.name().to_owned(), each.source.facts()));
        Report { problems, facts: facts.filter(|(_, facts)| !facts.is_empty()).collect() }.encode()
    }

    /// The leader's findings come first, so that the list prefers them.
    async fn check_cluster(&self, now: Timestamp) -> Vec<Problem> {
        let status = self.membership.status();
        let others =
            status.members.iter().filter(|member| member.reachable && member.node_id != self.peers.own_id());
        let asked = join_all(others.map(|member| self.ask(member, now)));
        let (mut findings, mut reports) = join(self.check_node(true, now), asked).await;
        for (node, report) in &mut reports {
            if status.leader == Some(*node) {
                std::mem::swap(&mut findings, &mut report.problems);
            }
            findings.append(&mut report.problems);
        }
        for Registered { source, .. } in self.registered() {
            let facts = reports
                .iter_mut()
                .filter_map(|(node, report)| Some((*node, report.facts.remove(source.name())?)));
            findings.extend(source.compare(&facts.collect(), now));
        }
        findings
    }

    async fn ask(&self, member: &MemberStatus, now: Timestamp) -> (u64, Report) {
        let response = self.peers.request(member.node_id, report::REQUEST.to_vec(), PEER_TIMEOUT).await;
        let report =
            response.and_then(|bytes| Report::decode(&bytes, member.node_id, now)).unwrap_or_else(|cause| {
                Report { problems: members::without_report(member, &cause, now), facts: BTreeMap::new() }
            });
        (member.node_id, report)
    }

    async fn check_node(&self, includes_state: bool, now: Timestamp) -> Vec<Problem> {
        let includes_state = includes_state && self.has_started();
        let selected = self.registered().filter(|each| includes_state || each.source.scope() == Scope::Node);
        let checks = join_all(selected.map(|each| self.check_source(each, now)));
        checks.await.into_iter().flatten().collect()
    }

    async fn check_source(&self, registered: &Registered, now: Timestamp) -> Vec<Problem> {
        let checked = timeout(CHECK_TIMEOUT, registered.source.check(now)).await;
        let mut found = registered.found.lock();
        let mut failure = None;
        match checked.unwrap_or_else(|_| Err(AppError::internal("the check timed out"))) {
            Ok(problems) => {
                let before = std::mem::take(&mut *found);
                for problem in problems {
                    let id = problem.id();
                    let since = before.get(&id).map_or(now, |known| known.since).min(problem.since);
                    found.entry(id).or_insert(Problem { since, ..problem });
                }
            }
            Err(error) => failure = Some(self.not_checked(registered.source.name(), &error, now)),
        }
        found.values().cloned().chain(failure).collect()
    }

    fn not_checked(&self, name: &str, error: &AppError, now: Timestamp) -> Problem {
        let cause = format!("node {} could not check the {name}: {}", self.peers.own_id(), error.cause());
        let fix = "Fix the other problems first. If this one remains, see the node's log.";
        Problem::new(Code::NotChecked, Subject::Check(name.to_owned()), now, cause, fix)
    }

    fn registered(&self) -> std::slice::Iter<'_, Registered> {
        self.sources.get().map(|sources| sources.iter()).unwrap_or_default()
    }

    /// Until then, this node's state may be old or incomplete, and [`NodeProblems`] says why.
    fn has_started(&self) -> bool {
        self.replica.check_prepared().is_ok() && self.grants.accepts_tokens()
    }

    /// A node whose state can't be read must still report, and its sources name that fault.
    fn now(&self) -> Timestamp {
        self.replica.now(&self.replica.view()).unwrap_or_else(|_| self.replica.present_time())
    }
}

/// Returns the time that lies `elapsed` before `now`.
fn before(now: Timestamp, elapsed: Duration) -> Timestamp {
    now.minus_ms(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}
