//! Tests for the cluster clock.
#![allow(clippy::unwrap_used, clippy::panic)]

use hyperion_vault_fixtures::clock::MockClock;
use proptest::prelude::*;
use tokio::time::{advance, timeout};

use super::*;
use crate::message::fixture::members;

const NOON_MS: u64 = 1_800_000_000_000;
const HOUR_MS: u64 = 3_600_000;

/// The clock of node 1, whose own wall clock shows `own_ms`.
fn clock(own_ms: u64, voters: &[u64]) -> (ClusterClock, Arc<MockClock>) {
    let wall = MockClock::at(own_ms);
    let clock = ClusterClock::new(1, Arc::clone(&wall) as Arc<dyn Clock>);
    clock.set_membership(&members(voters, &[]));
    (clock, wall)
}

fn receive_heartbeat(clock: &ClusterClock, peer: u64, reading_ms: u64) {
    let now = Instant::now();
    clock.add_sample(peer, Timestamp::from_unix_ms(reading_ms), now, now);
}

fn now_ms(clock: &ClusterClock) -> u64 {
    clock.now().as_unix_ms()
}

#[tokio::test(start_paused = true)]
async fn single_node_uses_local_clock() {
    let (clock, wall) = clock(NOON_MS, &[1]);
    assert!(clock.knows_majority());
    assert_eq!(now_ms(&clock), NOON_MS);
    wall.set(NOON_MS + 5);
    advance(Duration::from_secs(70)).await;
    assert_eq!(now_ms(&clock), NOON_MS + 5, "should follow the wall clock, not the monotonic clock");
    assert_eq!(clock.skew_ms(1), Some(0));
}

#[tokio::test(start_paused = true)]
async fn ignores_one_skewed_clock() {
    for wrong in [NOON_MS + HOUR_MS, NOON_MS - HOUR_MS] {
        let (own_wrong, _) = clock(wrong, &[1, 2, 3]);
        receive_heartbeat(&own_wrong, 2, NOON_MS);
        receive_heartbeat(&own_wrong, 3, NOON_MS + 20);
        assert!((NOON_MS..=NOON_MS + 20).contains(&now_ms(&own_wrong)));

        let (others_wrong, _) = clock(NOON_MS, &[1, 2, 3]);
        receive_heartbeat(&others_wrong, 2, wrong);
        receive_heartbeat(&others_wrong, 3, NOON_MS + 20);
        assert!((NOON_MS..=NOON_MS + 20).contains(&now_ms(&others_wrong)));
        assert!(
            others_wrong.skew_ms(2).unwrap().unsigned_abs() > HOUR_MS - 100,
            "the skew should be reported"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn uses_earlier_of_two_clocks() {
    let (clock, _) = clock(NOON_MS + HOUR_MS, &[1, 2, 3]);
    receive_heartbeat(&clock, 2, NOON_MS);
    assert_eq!(now_ms(&clock), NOON_MS);
    assert_eq!((clock.skew_ms(1), clock.skew_ms(2)), (Some(3_600_000), Some(0)));
}

#[tokio::test(start_paused = true)]
async fn requires_samples_from_majority() {
    let (clock, _) = clock(NOON_MS, &[1, 2, 3, 4, 5]);
    assert!(!clock.knows_majority());
    receive_heartbeat(&clock, 9, NOON_MS);
    receive_heartbeat(&clock, 2, NOON_MS);
    assert!(!clock.knows_majority(), "non-members should not count");
    let clock = Arc::new(clock);
    let waiting = tokio::spawn({
        let clock = Arc::clone(&clock);
        async move { clock.wait_for_majority().await }
    });
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished());
    receive_heartbeat(&clock, 3, NOON_MS);
    timeout(Duration::from_secs(1), waiting).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn ignores_non_member_clocks() {
    let (clock, _) = clock(NOON_MS, &[1, 2, 3]);
    receive_heartbeat(&clock, 2, NOON_MS + 10);
    receive_heartbeat(&clock, 8, 0);
    receive_heartbeat(&clock, 9, 0);
    assert_eq!(now_ms(&clock), NOON_MS);
    assert_eq!(clock.skew_ms(9), None);
}

#[tokio::test(start_paused = true)]
async fn compensates_for_round_trip_time() {
    let (clock, wall) = clock(0, &[1, 2]);
    let sent_at = Instant::now();
    advance(Duration::from_millis(80)).await;
    // The reading is dated to the midpoint of the round trip, 40 ms ago.
    clock.add_sample(2, Timestamp::from_unix_ms(NOON_MS), sent_at, Instant::now());
    wall.set(NOON_MS + HOUR_MS);
    assert_eq!(now_ms(&clock), NOON_MS + 40);
}

#[tokio::test(start_paused = true)]
async fn extrapolates_until_samples_expire() {
    let (clock, _) = clock(NOON_MS + HOUR_MS, &[1, 2]);
    receive_heartbeat(&clock, 2, NOON_MS);
    advance(Duration::from_secs(60)).await;
    assert_eq!(now_ms(&clock), NOON_MS + 60_000);
    advance(CLOCK_SAMPLE_TTL).await;
    assert_eq!(clock.skew_ms(2), None);
    assert!(!clock.knows_majority());
}

proptest! {
    /// The median stays within the majority's range, however large the minority's skew.
    #[test]
    fn tolerates_minority_of_wrong_clocks(
        right in prop::collection::vec(-50_i64..50, 3..6),
        wrong in prop::collection::vec(any::<i32>(), 0..3),
    ) {
        let all = right.iter().copied().chain(wrong.iter().map(|&ms| i64::from(ms)));
        let mut offsets: Vec<_> = (1..).zip(all).collect();
        prop_assert!((-50..50).contains(&lower_median(&mut offsets).unwrap()));
    }
}
