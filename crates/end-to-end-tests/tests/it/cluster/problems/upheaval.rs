//! What a problem must outlast while its cause remains. Only `cargo xtask soak problems` carries it out.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_app::problem::Code;
use hyperion_vault_core::time::Timestamp;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::stage::Stage;
use crate::backup::{backup, restore};
use crate::cluster::{terminal, until};
use crate::test_env::long;

/// Enough for the leader to look for news twice, and to deliver them.
const WATCH_TIME: Duration = Duration::from_secs(3);
/// The node that records a problem can see it one check later than another. A date that was reset is off by at least
/// [`WATCH_TIME`].
const DATE_SLACK_MS: u64 = 2_500;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Upheaval {
    Restart,
    LeaderChange,
    Restore,
}

impl Upheaval {
    const ALL: &[Upheaval] = &[Upheaval::Restart, Upheaval::LeaderChange, Upheaval::Restore];

    /// Returns those that are possible while the cause of the problem remains.
    pub(super) fn required_for(code: Code) -> &'static [Upheaval] {
        use Upheaval::{LeaderChange, Restart, Restore};
        match code {
            // The first leaves no leader, and the second lasts only until the node has caught up.
            Code::CommitsFailing | Code::NodeLagging => &[],
            // The other steps need an admin.
            Code::NoAdmin => &[Restart],
            // The node could not start.
            Code::NodeImpaired | Code::AuditFailing | Code::ReloadFailing => &[LeaderChange, Restore],
            // Taking a backup ends the first, and the backup of the others would be refused.
            Code::NoBackup | Code::KeyUnreadable | Code::GrantsAltered | Code::NotChecked => {
                &[Restart, LeaderChange]
            }
            _ => Upheaval::ALL,
        }
    }
}

/// The problems that must not end.
struct Watch {
    /// By code and subject.
    since: BTreeMap<(String, String), Timestamp>,
    /// How many messages the webhook had before.
    messages: usize,
}

impl Stage {
    /// Asserts that the problems stay listed with their dates, and that the webhook never hears of their end, through
    /// each upheaval that all of them allow.
    pub(super) async fn outlasts(&mut self, codes: &[Code]) {
        let mut since = self.listed().await;
        since.retain(|(listed, _), _| codes.iter().any(|code| code.as_str() == listed));
        for code in codes {
            assert!(since.keys().any(|(listed, _)| listed == code.as_str()), "{code} is not listed");
        }
        let watch = Watch { since, messages: self.webhook.requests().len() };
        if long() {
            self.expect_open(&watch).await;
        }
        let is_possible =
            |step: &&Upheaval| codes.iter().all(|code| Upheaval::required_for(*code).contains(step));
        for step in Upheaval::ALL.iter().filter(is_possible) {
            self.outlasted.extend(codes.iter().map(|code| (*code, *step)));
            if long() {
                println!("{step:?} with {codes:?}");
                match step {
                    Upheaval::Restart => Box::pin(self.restart_each(&watch)).await,
                    Upheaval::LeaderChange => Box::pin(self.change_leader(&watch)).await,
                    Upheaval::Restore => Box::pin(self.restore_backup(&watch)).await,
                }
            }
        }
    }

    /// Makes the next restore go back to this moment, before the failure.
    pub(super) async fn keep_backup(&mut self) {
        if long() {
            self.earlier_backup = Some(backup(self.vault()).await);
        }
    }

    async fn restart_each(&mut self, watch: &Watch) {
        for id in self.cluster.running() {
            let before = self.listed().await;
            self.cluster.terminate(id).await;
            if id != 1 {
                self.expect_open(watch).await;
            }
            self.cluster.spawn(id);
            // A node with a problem need not become ready, and one with TLS cannot be asked.
            let absent = [Code::NodeUnreachable, Code::NodeImpaired, Code::NotChecked];
            until(&format!("node {id} is back"), async || {
                let listed = self.listed().await;
                let absent = absent.map(|code| (code.to_string(), format!("node {id}")));
                let is_absent =
                    absent.iter().any(|key| listed.contains_key(key) && !before.contains_key(key));
                (!is_absent).then_some(())
            })
            .await;
            self.expect_open(watch).await;
        }
    }

    /// A single node gets a second one for the time.
    async fn change_leader(&mut self, watch: &Watch) {
        if self.cluster.nodes.len() > 1 {
            return self.step_down(watch).await;
        }
        self.last_guest += 1;
        let id = self.last_guest;
        self.cluster.prepare_node(id, &[1, id]);
        let mut settings = self.vault().settings.clone();
        let guest = self.cluster.node(id);
        for name in ["NODE_ID", "VAULT_PEERS", "VAULT_API_LISTEN"] {
            settings.extend(guest.settings.remove_entry(name));
        }
        guest.settings = settings;
        self.cluster.spawn(id);
        self.cluster.wait_alive(id).await;
        self.change_members(&["cluster", "add", &id.to_string(), &self.cluster.raft_address(id)]).await;
        self.change_members(&["cluster", "promote", &id.to_string()]).await;
        self.step_down(watch).await;
        self.change_members(&["cluster", "remove", &id.to_string(), "--yes"]).await;
        self.cluster.nodes.remove(&id);
        self.expect_open(watch).await;
    }

    async fn change_members(&self, words: &[&str]) {
        until(&words.join(" "), async || {
            let (code, output) = terminal::run_at(&self.cluster, &[1], words);
            println!("{output}");
            (code == Some(0)).then_some(())
        })
        .await;
    }

    async fn step_down(&self, watch: &Watch) {
        let leader = async || self.cluster.status(1).await?.leader();
        let before = until("there is a leader", &leader).await;
        self.change_members(&["cluster", "step-down"]).await;
        until("another node leads", async || leader().await.filter(|id| *id != before)).await;
        self.expect_open(watch).await;
    }

    async fn restore_backup(&mut self, watch: &Watch) {
        let file = match self.earlier_backup.take() {
            Some(file) => file,
            None => backup(self.vault()).await,
        };
        let response = restore(self.vault(), "", file).await;
        let status = response.status();
        assert!(status.is_success(), "{status}: {:?}", response.text().await);
        self.issue_token().await;
        self.expect_open(watch).await;
    }

    async fn expect_open(&self, watch: &Watch) {
        let started = Instant::now();
        while started.elapsed() < WATCH_TIME {
            let listed = self.listed().await;
            for (problem, since) in &watch.since {
                assert!(
                    listed.get(problem).is_some_and(|now| now.ms_since(*since) <= DATE_SLACK_MS),
                    "{problem:?} of {since:?}: {listed:#?}"
                );
            }
            sleep(POLL_INTERVAL).await;
        }
        for request in self.webhook.requests().iter().skip(watch.messages) {
            let event: Value = serde_json::from_str(&request.body).unwrap();
            assert!(
                event["type"] != "problem.ended" || !watch.since.contains_key(&key(&event["data"])),
                "{event}"
            );
        }
    }

    /// Returns the date of each problem, as soon as node 1 answers.
    async fn listed(&self) -> BTreeMap<(String, String), Timestamp> {
        let list: Value = until("node 1 lists the problems", async || {
            let request = self.cluster.request(1, reqwest::Method::GET, "/v1/admin/problems");
            request.bearer_auth(&self.token).send().await.ok()?.error_for_status().ok()?.json().await.ok()
        })
        .await;
        let problems = list["problems"].as_array().unwrap().iter();
        problems
            .map(|problem| (key(problem), parse_rfc3339(problem["since"].as_str().unwrap()).unwrap()))
            .collect()
    }
}

fn key(problem: &Value) -> (String, String) {
    ["code", "subject"].map(|field| problem[field].as_str().unwrap().to_owned()).into()
}
