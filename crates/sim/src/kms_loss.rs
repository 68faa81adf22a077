//! Scenarios in which nodes lose the KMS. Leadership and `/servingz` must change only for a node that is worse off than
//! its peers (ADR 0051).

use std::time::Duration;

use crate::run::{lose_the_kms, with_cluster};
use crate::scenario::{SECOND, Scenario};
use crate::workload::Workload;
use crate::world::kms::KmsFault;

/// The limits that the manual states.
const REMOVAL_MAX: Duration = Duration::from_secs(15);
const QUIET_REMOVAL_MAX: Duration = Duration::from_secs(45);
const RETURN_MAX: Duration = Duration::from_secs(10);
const LASTING: Duration = Duration::from_secs(3_600);

#[test]
fn leader_without_the_kms_hands_over_once() {
    for (seed, fault) in (1..).zip(KmsFault::LOSSES) {
        with_cluster(seed, 3, move |cluster| async move {
            let scenario = Scenario::new(cluster);
            scenario.keep_leader_busy();
            for _ in 0..2 {
                scenario.cluster.kms.inject(scenario.leader, fault, LASTING);
                scenario.expect_removed(&[scenario.leader], REMOVAL_MAX).await?;
                scenario.cluster.kms.heal(scenario.leader);
                scenario.expect_removed(&[], RETURN_MAX).await?;
            }
            Ok(())
        });
    }
}

#[test]
fn quiet_leader_notices_the_loss() {
    with_cluster(4, 3, |cluster| async move {
        let scenario = Scenario::new(cluster);
        scenario.cluster.kms.inject(scenario.leader, KmsFault::Refusal, LASTING);
        scenario.expect_removed(&[scenario.leader], QUIET_REMOVAL_MAX).await
    });
}

#[test]
fn outage_of_all_nodes_changes_nothing() {
    for (seed, fault) in (5..).zip(KmsFault::LOSSES) {
        with_cluster(seed, 3, move |cluster| async move {
            let scenario = Scenario::new(cluster);
            scenario.keep_leader_busy();
            // Too short for a quiet node to notice, long, and then coming and going.
            for (down_secs, up_secs) in [(3, 6), (12, 12), (4, 3), (2, 5)] {
                scenario.fail_all(fault, down_secs * SECOND);
                scenario.expect_no_change((down_secs + up_secs) * SECOND).await?;
            }
            Ok(())
        });
    }
}

#[test]
fn throttled_leader_stays() {
    with_cluster(8, 3, |cluster| async move {
        let scenario = Scenario::new(cluster);
        scenario.keep_leader_busy();
        scenario.cluster.kms.inject(scenario.leader, KmsFault::Throttling { percent: 100 }, LASTING);
        scenario.expect_no_change(REMOVAL_MAX + RETURN_MAX).await
    });
}

/// Only some random runs have this phase.
#[test]
fn due_work_gets_done_while_one_node_has_the_kms() {
    with_cluster(9, 3, |cluster| async move {
        let workload = Workload::new(&cluster);
        workload.mount_engines().await;
        lose_the_kms(&cluster, &workload).await
    });
}
