//! Decides which due item runs next. Items wait in lanes that take turns, so a failing system delays only its own lane.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use tokio::time::Instant;

const RUNNING_MAX: usize = 128;
/// Items beyond these limits stay in the due index until a later scan.
const ITEMS_MAX: usize = 200_000;
const LANE_ITEMS_MAX: usize = ITEMS_MAX / 2;
/// More than a lane finishes between two scans. A backlog then takes little memory, however large it is.
const LANE_FRESH_ITEMS_MAX: usize = 4_096;
const RESOURCE_RUNNING_MAX: usize = 4;
const DEADLINES_RUNNING_MAX: usize = 32;
const ITEM_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
const RESOURCE_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));

/// A lease, or a row with a deadline.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    pub mount: [u8; 16],
    pub table: u8,
    pub key: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    /// Leases that depend on one resource. While it fails, it is probed with one lease at a time.
    Leases { mount: [u8; 16], resource: String },
    /// The other rows of a mount. Only its encrypted value says which connection a row needs, so a row that needs one
    /// moves on when its task has found that out.
    Deadlines { mount: [u8; 16] },
    /// Rows whose work goes through one connection, such as static roles.
    Connection { mount: [u8; 16], name: String },
}

pub(super) struct Task {
    pub item: Arc<Item>,
    pub failures: u32,
    /// When the item was added.
    pub added_at: Instant,
    lane: Lane,
    is_retry: bool,
}

impl Task {
    /// Identifies the tasks that succeed or fail together.
    pub(super) fn work(&self) -> String {
        match &self.lane {
            Lane::Leases { mount, resource } => format!("leases {} {resource}", u128::from_be_bytes(*mount)),
            Lane::Deadlines { mount } | Lane::Connection { mount, .. } => {
                format!("deadline {} {}", u128::from_be_bytes(*mount), self.item.key)
            }
        }
    }

    pub(super) fn is_in(&self, lane: &Lane) -> bool {
        self.lane == *lane
    }
}

#[derive(Default)]
struct Queue {
    /// Items that have not been tried.
    fresh: VecDeque<Arc<Item>>,
    /// The failure count of other items, by the time of their next attempt.
    retries: BTreeMap<(Instant, Arc<Item>), u32>,
    running: usize,
    running_retries: usize,
    /// Consecutive failures of any items.
    failures: u32,
    not_before: Option<Instant>,
    /// Whether the last failure lay with its item. Only retries are slowed then, so that new leases are locked at once.
    is_reachable: bool,
}

impl Queue {
    fn len(&self) -> usize {
        self.fresh.len() + self.retries.len() + self.running
    }

    fn is_ready(&self, lane: &Lane, now: Instant) -> bool {
        let has_capacity = match lane {
            Lane::Deadlines { .. } => self.running < DEADLINES_RUNNING_MAX,
            Lane::Connection { .. } => self.running < RESOURCE_RUNNING_MAX,
            Lane::Leases { .. } if self.failures == 0 || (self.is_reachable && !self.fresh.is_empty()) => {
                self.running < RESOURCE_RUNNING_MAX
            }
            Lane::Leases { .. } => self.running == 0 && self.not_before <= Some(now),
        };
        has_capacity && (!self.fresh.is_empty() || self.has_due_retry(now))
    }

    fn has_due_retry(&self, now: Instant) -> bool {
        self.retries.keys().next().is_some_and(|(at, _)| *at <= now)
    }

    /// While fresh items wait and succeed, retries get one of the running tasks. So neither a backlog nor items that
    /// always fail can block the other kind.
    fn is_turn_of_retry(&self, now: Instant) -> bool {
        let has_place = self.failures == 0 && self.running_retries == 0 && self.not_before <= Some(now);
        self.has_due_retry(now) && (self.fresh.is_empty() || has_place)
    }

    fn release(&mut self, task: &Task) {
        self.running -= 1;
        self.running_retries -= usize::from(task.is_retry);
    }
}

#[derive(Default)]
pub(super) struct Schedule {
    /// Every waiting or running item, with the time at which it was added.
    items: BTreeMap<Arc<Item>, Instant>,
    lanes: BTreeMap<Lane, Queue>,
    last_served: Option<Lane>,
    running: usize,
}

impl Schedule {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub(super) fn contains(&self, item: &Item) -> bool {
        self.items.contains_key(item)
    }

    pub(super) fn add(&mut self, lane: Lane, item: Item) {
        if self.items.len() >= ITEMS_MAX {
            return;
        }
        let queue = self.lanes.entry(lane).or_default();
        let item = Arc::new(item);
        let has_room = queue.fresh.len() < LANE_FRESH_ITEMS_MAX && queue.len() < LANE_ITEMS_MAX;
        if has_room && !self.items.contains_key(&item) {
            self.items.insert(Arc::clone(&item), Instant::now());
            queue.fresh.push_back(item);
        }
    }

    /// Returns the next task that may run. The caller must hand it back, for example to [`Schedule::finish`].
    pub(super) fn start(&mut self, now: Instant) -> Option<Task> {
        if self.running >= RUNNING_MAX {
            return None;
        }
        let from = self.last_served.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut lanes = self.lanes.range((from, Bound::Unbounded)).chain(&self.lanes);
        let lane = lanes.find(|(lane, queue)| queue.is_ready(lane, now))?.0.clone();
        let queue = self.lanes.get_mut(&lane)?;
        let is_retry = queue.is_turn_of_retry(now);
        let (item, failures) = if is_retry {
            queue.retries.pop_first().map(|((_, item), failures)| (item, failures))?
        } else {
            (queue.fresh.pop_front()?, 0)
        };
        queue.running += 1;
        queue.running_retries += usize::from(is_retry);
        self.running += 1;
        self.last_served = Some(lane.clone());
        let added_at = self.items.get(&item).copied().unwrap_or(now);
        Some(Task { item, failures, added_at, lane, is_retry })
    }

    /// Runs a task that succeeded again at `at`.
    pub(super) fn repeat(&mut self, task: Task, at: Instant) {
        let Some(queue) = self.lanes.get_mut(&task.lane) else { return };
        queue.release(&task);
        queue.failures = 0;
        self.running -= 1;
        queue.retries.insert((at, task.item), task.failures);
    }

    /// Queues a task that has done nothing in another lane.
    pub(super) fn transfer(&mut self, task: Task, lane: Lane) {
        let Some(queue) = self.lanes.get_mut(&task.lane) else { return };
        queue.release(&task);
        self.running -= 1;
        if queue.len() == 0 {
            self.lanes.remove(&task.lane);
        }
        let queue = self.lanes.entry(lane).or_default();
        if queue.len() < LANE_ITEMS_MAX {
            queue.fresh.push_back(task.item);
        } else {
            self.items.remove(&task.item);
        }
    }

    /// Finishes a task that failed although its resource works.
    pub(super) fn postpone(&mut self, task: Task, now: Instant) {
        let lane = task.lane.clone();
        self.finish(task, false, now);
        if let Some(queue) = self.lanes.get_mut(&lane) {
            queue.is_reachable = true;
        }
    }

    pub(super) fn finish(&mut self, task: Task, is_done: bool, now: Instant) {
        let Some(queue) = self.lanes.get_mut(&task.lane) else { return };
        queue.release(&task);
        self.running -= 1;
        if is_done {
            queue.failures = 0;
            self.items.remove(&task.item);
        } else {
            let failures = task.failures.saturating_add(1);
            queue.retries.insert((now + ITEM_BACKOFF.pause(failures), task.item), failures);
            (queue.failures, queue.is_reachable) = (queue.failures.saturating_add(1), false);
            queue.not_before = Some(now + RESOURCE_BACKOFF.pause(queue.failures));
        }
        if queue.len() == 0 {
            self.lanes.remove(&task.lane);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn add(schedule: &mut Schedule, resource: &str, names: impl Iterator<Item = impl ToString>) {
        for name in names {
            let lane = Lane::Leases { mount: [0; 16], resource: resource.to_owned() };
            schedule.add(
                lane,
                Item { mount: [0; 16], table: 128, key: format!("{resource}/{}", name.to_string()) },
            );
        }
    }

    /// Runs tasks for `seconds`, and returns the keys in order of their attempts.
    fn run(
        schedule: &mut Schedule,
        now: &mut Instant,
        seconds: u32,
        succeeds: fn(&str) -> bool,
    ) -> Vec<String> {
        let mut attempts = Vec::new();
        for _ in 0..seconds * 10 {
            for task in Vec::from_iter(std::iter::from_fn(|| schedule.start(*now))) {
                attempts.push(task.item.key.clone());
                let is_done = succeeds(&task.item.key);
                schedule.finish(task, is_done, *now);
            }
            *now += Duration::from_millis(100);
        }
        attempts
    }

    #[test]
    fn dead_resource_is_probed_slowly_and_delays_no_other() {
        let mut schedule = Schedule::default();
        let mut now = Instant::now();
        add(&mut schedule, "dead", 0..1_000);
        add(&mut schedule, "live", 0..40);
        let first = run(&mut schedule, &mut now, 1, |key| key.starts_with("live"));
        assert_eq!(first.iter().filter(|key| key.starts_with("live")).count(), 40);
        let probes = run(&mut schedule, &mut now, 600, |_| false).len();
        assert!((100..=125).contains(&probes), "{probes}");
        assert_eq!(run(&mut schedule, &mut now, 60, |_| true).len(), 1_000);
        assert!(schedule.items.is_empty() && schedule.lanes.is_empty());
    }

    /// Regression test: the static roles of a database that hung took all tasks of their mount.
    #[test]
    fn hung_connection_delays_no_other_of_its_mount() {
        let mut schedule = Schedule::default();
        let mount = [0; 16];
        for key in (0..500).map(|number| format!("hung/{number}")).chain(["live/0".to_owned()]) {
            schedule.add(Lane::Deadlines { mount }, Item { mount, table: 1, key });
        }
        let mut running = Vec::new();
        while let Some(task) = schedule.start(Instant::now()) {
            let lane = Lane::Connection { mount, name: task.item.key[..4].to_owned() };
            if task.is_in(&lane) {
                running.push(task.item.key.clone())
            } else {
                schedule.transfer(task, lane)
            }
        }
        assert_eq!(running, ["hung/0", "hung/1", "hung/2", "hung/3", "live/0"]);
        assert_eq!((schedule.items.len(), schedule.lanes.len()), (501, 2));
    }

    #[test]
    fn items_that_always_fail_do_not_block_new_ones() {
        let mut schedule = Schedule::default();
        let mut now = Instant::now();
        add(&mut schedule, "db", 0..50);
        run(&mut schedule, &mut now, 600, |_| false);
        add(&mut schedule, "db", ["new"].iter());
        assert!(run(&mut schedule, &mut now, 6, |key| key == "db/new").contains(&"db/new".to_owned()));
        assert_eq!(schedule.items.len(), 50);
    }

    #[test]
    fn backlog_does_not_block_retries() {
        let mut schedule = Schedule::default();
        let mut now = Instant::now();
        add(&mut schedule, "db", 0..10);
        run(&mut schedule, &mut now, 20, |_| false);
        add(&mut schedule, "db", 10..4_000);
        let attempts = run(&mut schedule, &mut now, 40, |_| true);
        assert!((0..10).all(|name| attempts.contains(&format!("db/{name}"))));
        assert!(!schedule.items.is_empty(), "the backlog must outlast the retries");
    }

    #[test]
    fn retries_leave_the_other_tasks_to_a_backlog() {
        let mut schedule = Schedule::default();
        let mut now = Instant::now();
        add(&mut schedule, "db", 0..10);
        run(&mut schedule, &mut now, 60, |_| false);
        add(&mut schedule, "db", 10..20);
        now += Duration::from_secs(60);
        let probe = schedule.start(now).unwrap();
        schedule.finish(probe, true, now);
        let started = Vec::from_iter(std::iter::from_fn(|| schedule.start(now)).map(|task| task.is_retry));
        assert_eq!(started, [true, false, false, false]);
    }

    #[test]
    fn unfinished_items_slow_only_retries() {
        let mut schedule = Schedule::default();
        let now = Instant::now();
        add(&mut schedule, "db", 0..50);
        let mut attempts_at =
            |now| std::iter::from_fn(|| schedule.start(now).map(|task| schedule.postpone(task, now))).count();
        assert_eq!((attempts_at(now), attempts_at(now + Duration::from_secs(60))), (50, 1));
    }

    #[test]
    fn backlog_stays_in_the_index() {
        let mut schedule = Schedule::default();
        add(&mut schedule, "backlog", 0..2 * LANE_FRESH_ITEMS_MAX);
        add(&mut schedule, "other", 0..1);
        assert_eq!(schedule.items.len(), LANE_FRESH_ITEMS_MAX + 1);
    }

    #[test]
    fn repeated_item_waits_and_keeps_its_age() {
        let mut schedule = Schedule::default();
        add(&mut schedule, "db", 0..1);
        let task = schedule.start(Instant::now()).unwrap();
        let added_at = task.added_at;
        let at = task.added_at + Duration::from_secs(35);
        schedule.repeat(task, at);
        add(&mut schedule, "db", 0..1);
        assert!(schedule.start(at - Duration::from_millis(1)).is_none());
        assert_eq!(schedule.start(at).map(|task| task.added_at), Some(added_at));
    }

    #[test]
    fn lanes_share_the_concurrency_limit_equally() {
        let mut schedule = Schedule::default();
        for resource in 0..RUNNING_MAX {
            add(&mut schedule, &resource.to_string(), 0..10);
        }
        assert_eq!(std::iter::from_fn(|| schedule.start(Instant::now())).count(), RUNNING_MAX);
        assert!(schedule.lanes.values().all(|queue| queue.running == 1));
    }
}
