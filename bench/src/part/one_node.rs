//! One node beside the machine's limits: a bare route, and appends that are synced.

use tokio::time::sleep;

use crate::aim::{Verdict, cpu_us, p50_us, p99_us, p999_us, per_second, written_bytes};
use crate::process::{IDLE, MIB, own_bytes};
use crate::report::{Fact, Part};
use crate::rounds::{Case, Pace, Row, measure};
use crate::servers::{BareRoute, Means, Operation, UPDATED_SECRETS, Vault, tls};

const CONNECTIONS: [u32; 3] = [1, 16, 64];
/// Names that reads are spread over.
const NAMES: u32 = 100_000;
/// Connections that read while as many write.
const READERS: u32 = 16;

const OPERATIONS: [(&str, Operation); 7] = [
    ("read", Operation::Read(1)),
    ("read spread", Operation::Read(NAMES)),
    ("batch of 50", Operation::Batch),
    ("verify", Operation::Verify),
    ("create", Operation::Create),
    ("update", Operation::Update(UPDATED_SECRETS)),
    ("update spread", Operation::Update(NAMES)),
];

pub(crate) async fn run(means: &Means, pace: Pace) -> anyhow::Result<Part> {
    let home = means.home()?;
    let bare = BareRoute::start(home.path()).await?;
    let vault = Vault::start(means, 1, &[]).await?;
    sleep(IDLE).await;
    let idle_mib = vault.pids()?.into_iter().map(own_bytes).sum::<anyhow::Result<f64>>()? / MIB;
    let synced = Vault::start(means, 1, &[("VAULT_AUDIT_SYNC", "always".to_owned())]).await?;
    let with_tls = Vault::start(means, 1, &tls(home.path()).await?).await?;
    vault.fill(0..NAMES).await?;
    synced.fill(0..1).await?;
    with_tls.fill(0..1).await?;

    let mut cases = vec![Case::disk(home.path())];
    for connections in CONNECTIONS {
        cases.push(bare.case(connections)?);
        cases.push(bare.synced_case(connections)?);
        for (name, operation) in OPERATIONS {
            cases.push(vault.case(name, operation, connections)?);
        }
    }
    for (how, vault) in [("audit synced", &synced), ("TLS", &with_tls)] {
        for (work, operation) in [("read", Operation::Read(1)), ("create", Operation::Create)] {
            cases.push(vault.case(&format!("{work}, {how}"), operation, 64)?);
        }
    }
    cases.push(vault.case("read with a token", Operation::ReadWithToken, 64)?);
    cases.push(bare.mixed_case(READERS)?);
    cases.push(vault.case("read alone", Operation::Read(1), READERS)?);
    let [node] = vault.nodes.as_slice() else { anyhow::bail!("one node is measured") };
    let writes = Operation::Create.load(node, READERS);
    cases.push(vault.case("read beside writes", Operation::Read(1), READERS)?.beside(writes));
    let rows = measure(&cases, &means.script, pace).await?;
    let aims = aims(&rows);
    let memory = Fact { what: "own memory of an empty, idle vault".to_owned(), value: idle_mib, unit: "MiB" };
    Ok(Part::new("one node", rows, aims).with(vec![memory]))
}

fn aims(rows: &[Row]) -> Vec<Verdict> {
    vec![
        Verdict::ratio_at_least(rows, 0.5, ("read, 64", per_second), ("bare route, 64", per_second)),
        Verdict::ratio_at_least(rows, 0.9, ("read spread, 64", per_second), ("read, 64", per_second)),
        Verdict::ratio_at_least(rows, 1.0 / 6.0, ("batch of 50, 64", per_second), ("read, 64", per_second)),
        Verdict::ratio_at_least(rows, 0.8, ("verify, 64", per_second), ("read, 64", per_second)),
        Verdict::ratio_at_least(rows, 2.0, ("create, 64", per_second), (Case::DISK, per_second)),
        Verdict::ratio_at_most(rows, 2.5, ("create, 1", p50_us), (Case::DISK, p50_us)),
        Verdict::ratio_at_most(rows, 5.0, ("update spread, 1", p999_us), ("update spread, 1", p50_us)),
        Verdict::ratio_at_most(rows, 3.0, ("update, 64", p99_us), ("update, 64", p50_us)),
        Verdict::ratio_at_most(rows, 1.2, ("update, 64", cpu_us), ("create, 64", cpu_us)),
        Verdict::ratio_at_most(rows, 2.0, ("create, 1", written_bytes), (Case::DISK, written_bytes)),
        Verdict::ratio_at_least(
            rows,
            0.7,
            ("read beside writes, 16", per_second),
            ("read alone, 16", per_second),
        ),
        Verdict::ratio_at_most(rows, 3.0, ("read beside writes, 16", p99_us), ("read alone, 16", p99_us)),
    ]
}
