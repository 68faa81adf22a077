//! Checks that a kill or power failure at any point loses no acknowledged command and applies none partially.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::Command;

use crate::fixture::*;
use crate::recording_disk::{Event, Image, RecordingDisk};

const PROPOSERS: u64 = 8;
const PROPOSALS_EACH: u64 = 60;
/// Crash points per test. The ignored tests cover all of them.
const SAMPLE: usize = 100;
const SEED: u64 = 0x5EED;

/// A recorded workload: the initial disk image, the I/O events, and the commands by log index.
struct Run {
    base: Image,
    events: Vec<Event>,
    commands: BTreeMap<u64, Command>,
}

async fn run_under_load() -> Run {
    let disk = RecordingDisk::new();
    let node = Arc::new(disk.start(busy_config()).await);
    disk.record();
    let proposers: Vec<_> = (0..PROPOSERS)
        .map(|proposer| {
            let (node, disk) = (Arc::clone(&node), disk.clone());
            tokio::spawn(async move {
                let mut proposals = Vec::new();
                for number in 0..PROPOSALS_EACH {
                    let command = command(proposer * PROPOSALS_EACH + number);
                    let applied = node.propose(command.clone()).await.unwrap();
                    disk.acknowledge(applied.log_index);
                    proposals.push((applied.log_index, command));
                }
                proposals
            })
        })
        .collect();
    let mut commands = BTreeMap::new();
    for proposer in proposers {
        commands.extend(proposer.await.unwrap());
    }
    while node.status().purged_index.is_none() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    node.shutdown().await.unwrap();
    let (base, events) = disk.recorded();
    Run { base, events, commands }
}

fn command(number: u64) -> Command {
    match number % 4 {
        3 => delete(number - 1),
        _ => create(number, 32 * usize::try_from(number % 9).unwrap()),
    }
}

impl Run {
    /// Starts a node on the `image` left by a crash after `event_count` events, and checks its rows.
    async fn check(&self, image: Image, event_count: usize) {
        let mut config = busy_config();
        config.snapshot_every_entries = 1_000_000;
        let node = RecordingDisk::with_contents(image).start(config).await;
        // The log ends with the new term's blank entry, possibly followed by the membership entry that records this
        // boot.
        let end = node.status().last_log_index.unwrap();
        let acknowledged = self.events[..event_count].iter().filter_map(|event| match event {
            Event::Acknowledged { log_index } => Some(*log_index),
            _ => None,
        });
        let last = acknowledged.max();
        let rows = rows(&node.view());
        let is_consistent = |blank: u64| {
            let expected = apply_all(self.commands.range(..blank).map(|(_, command)| command));
            last < Some(blank) && rows == expected
        };
        assert!(
            is_consistent(end) || is_consistent(end - 1),
            "state mismatch after {event_count} events: acknowledged {last:?}, log end {end}, keys {:?}, first command {:?}",
            rows.keys().collect::<Vec<_>>(),
            self.commands.keys().next()
        );
        node.shutdown().await.unwrap();
    }

    /// Returns about `sample` evenly spaced crash points.
    fn crash_points(&self, sample: usize) -> impl Iterator<Item = usize> + use<> {
        let count = self.events.len();
        (0..=count).step_by((count / sample).max(1))
    }

    async fn check_kills(&self, crash_points: impl Iterator<Item = usize>) {
        let (mut image, mut performed) = (self.base.clone(), 0);
        for crash_point in crash_points {
            for event in &self.events[performed..crash_point] {
                image.perform(event);
            }
            performed = crash_point;
            self.check(image.clone(), crash_point).await;
        }
    }

    async fn check_power_cuts(&self, crash_points: impl Iterator<Item = usize>) {
        for (seed, crash_point) in (SEED..).zip(crash_points) {
            let image = self.base.clone().after_power_cut(&self.events[..crash_point], &mut seeded_rng(seed));
            self.check(image, crash_point).await;
        }
    }
}

/// A deterministic xorshift64 generator.
fn seeded_rng(seed: u64) -> impl FnMut(usize) -> usize {
    let mut state = seed | 1;
    move |below| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        usize::try_from(state % below as u64).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_kill_at_sampled_moments() {
    let run = run_under_load().await;
    run.check_kills(run.crash_points(SAMPLE)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_power_cut_at_sampled_moments() {
    let run = run_under_load().await;
    run.check_power_cuts(run.crash_points(SAMPLE)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes"]
async fn survives_kill_at_every_moment() {
    let run = run_under_load().await;
    run.check_kills(run.crash_points(usize::MAX)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes"]
async fn survives_power_cut_at_every_moment() {
    let run = run_under_load().await;
    run.check_power_cuts(run.crash_points(usize::MAX)).await;
}

#[tokio::test]
async fn checker_detects_lost_writes() {
    // Validates the harness: the check must fail on a disk that ignores syncs.
    let run = run_under_load().await;
    let written = run.events.iter().filter(|event| !matches!(event, Event::Sync { .. }));
    let lossy: Vec<Event> = written.cloned().collect();
    let image = run.base.clone().after_power_cut(&lossy, &mut |_| 0);
    assert_eq!(image, run.base);
    let checked = tokio::spawn(async move { run.check(image, run.events.len()).await });
    assert!(tokio::time::timeout(Duration::from_secs(5), checked).await.unwrap().is_err());
}
