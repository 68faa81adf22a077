//! What the operators are told: nothing about a planned restart, and something about every lasting fault.

use std::time::Duration;

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Soak;
use super::site::Site;
use crate::cluster::problems::announced;
use crate::vault::expect;

/// A quarter of the default, so a restart that is quiet here has a wide margin in production.
const RESTART_DELAY_SECS: u64 = 30;
/// Short, so that a fault need not last for minutes.
const FAULT_DELAY_SECS: u64 = 2;
/// Longer than a change of leader interrupts the heartbeat.
const MISSED_HEARTBEAT: Duration = Duration::from_secs(20);
/// Throttling is a problem only after up to two minutes.
const ALARM_MAX: Duration = Duration::from_secs(150);
/// A node judges its traffic at the end of each half-minute, so the alarm of a fault can come this long after the fault.
/// A restart in that time would be blamed for it.
pub(super) const LATE_ALARM_MAX: Duration = Duration::from_secs(45);
const ALL_CLEAR_MAX: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Destinations {
    restarts: Receiver,
    faults: Receiver,
    heartbeat: Receiver,
}

impl Destinations {
    pub(super) async fn add(site: &Site) -> Destinations {
        // This depends on the machine that runs the test.
        site.post("admin/problems/silence", json!({"code": Code::DiskSpaceLow.as_str()})).await;
        let add = async |name: &str, mut settings: Value| {
            let receiver = Receiver::start();
            settings["url"] = receiver.url().into();
            let request = site.cluster.admin(1, Method::PUT, &format!("/v1/admin/notifications/{name}"));
            expect(request.json(&settings), 200).await;
            receiver
        };
        let webhook = |delay: u64| json!({"format": "webhook", "problems": true, "delay_secs": delay});
        let heartbeat = json!({"format": "heartbeat", "interval_secs": 1, "delay_secs": FAULT_DELAY_SECS});
        Destinations {
            restarts: add("restarts", webhook(RESTART_DELAY_SECS)).await,
            faults: add("faults", webhook(FAULT_DELAY_SECS)).await,
            heartbeat: add("heartbeat", heartbeat).await,
        }
    }

    /// Returns the problems that a destination with a realistic delay has been told about.
    pub(super) fn raised(&self) -> Vec<Value> {
        self.restarts.events("problem.started")
    }

    fn heartbeats(&self) -> usize {
        self.heartbeat.requests().len()
    }
}

impl Soak {
    /// Waits until the end of every problem has been announced, and the heartbeat is back.
    pub(super) async fn expect_all_clear(&mut self) {
        let started = Instant::now();
        let heartbeats = self.destinations.heartbeats();
        while self.destinations.heartbeats() == heartbeats || !announced(&self.destinations.faults).is_empty()
        {
            if started.elapsed() > ALL_CLEAR_MAX {
                let list = self.site.get(1, "admin/problems").await;
                let open = announced(&self.destinations.faults);
                return self.report(vec![format!("no all-clear: announced {open:?}, listed {list}")]);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits, while a fault lasts, until one of `codes` is announced or the heartbeat has stopped.
    pub(super) async fn expect_alarm(&mut self, codes: &[Code]) {
        let started = Instant::now();
        let mut heartbeats = self.destinations.heartbeats();
        let mut last_heartbeat = started;
        while started.elapsed() < ALARM_MAX {
            let open = announced(&self.destinations.faults);
            if open.iter().any(|(code, _)| codes.contains(code)) {
                return println!("  announced: {open:?}");
            }
            if self.destinations.heartbeats() > heartbeats {
                heartbeats = self.destinations.heartbeats();
                last_heartbeat = Instant::now();
            } else if last_heartbeat.elapsed() > MISSED_HEARTBEAT {
                return println!("  the heartbeat has stopped");
            }
            sleep(POLL_INTERVAL).await;
        }
        self.report(vec![format!("none of {codes:?} was announced, and the heartbeat continued")]);
    }

    /// `earlier` is the length of [`Destinations::raised`] before the restart.
    pub(super) async fn expect_quiet_restart(&mut self, earlier: usize) {
        // A problem that the restart left behind would be announced after this test has moved on.
        self.expect_all_clear().await;
        let raised = self.destinations.raised().split_off(earlier);
        self.report(raised.iter().map(|problem| format!("a planned restart raised {problem}")).collect());
    }
}
