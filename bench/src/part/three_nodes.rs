//! Measures the leader and a follower of a three-node cluster on one machine.

use crate::aim::{Verdict, per_second};
use crate::report::Part;
use crate::rounds::{Case, Schedule, measure};
use crate::servers::{Environment, Operation, UPDATED_SECRETS, Vault};

const CONNECTIONS: [u32; 3] = [1, 16, 64];
/// Number of distinct secrets in the spread cases.
const NAMES: u32 = 100_000;

pub(crate) async fn run(environment: &Environment, schedule: Schedule) -> anyhow::Result<Part> {
    let home = environment.home()?;
    let vault = Vault::start(environment, 3, &[]).await?;
    vault.fill(0..NAMES).await?;
    let (leader, follower) = vault.leader_and_follower().await?;
    let mut cases = vec![Case::disk(home.path())];
    for connections in CONNECTIONS {
        for (name, operation, node) in [
            ("create at the leader", Operation::Create, leader),
            ("create at a follower", Operation::Create, follower),
            ("update at the leader", Operation::Update(UPDATED_SECRETS), leader),
            ("update at a follower", Operation::Update(UPDATED_SECRETS), follower),
            ("read at a follower", Operation::Read(1), follower),
            ("read spread at a follower", Operation::Read(NAMES), follower),
            ("batch of 50 at a follower", Operation::Batch, follower),
            ("verify at a follower", Operation::Verify, follower),
            ("linearizable read at a follower", Operation::ReadLinearizable, follower),
            ("linearizable read at the leader", Operation::ReadLinearizable, leader),
        ] {
            cases.push(Case::new(name, operation.load(node, connections), vault.pids()?));
        }
    }
    let rows = measure(&cases, &environment.script, schedule).await?;
    let aims = [
        Verdict::ratio_at_least(
            &rows,
            0.8,
            ("create at the leader, 64", per_second),
            (Case::DISK, per_second),
        ),
        Verdict::ratio_at_least(
            &rows,
            0.5,
            ("linearizable read at a follower, 64", per_second),
            ("read at a follower, 64", per_second),
        ),
    ];
    Ok(Part::new("three nodes", rows, aims.into()))
}
