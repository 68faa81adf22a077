//! Compares the README's `--release` build with the `dist` build and OpenBao, using identical KV v2 requests.

use std::path::Path;

use tokio::time::sleep;

use super::peer::{OpenBao, kv2_load};
use crate::aim::{Verdict, per_second};
use crate::process::{IDLE, MIB, anonymous_bytes, resident_bytes};
use crate::report::{Measurement, Part};
use crate::rounds::{Case, Schedule, measure};
use crate::servers::{Environment, Operation, TOKEN, UPDATED_SECRETS, Vault};

/// The fraction of `dist`'s throughput that `--release` must reach.
const RATIO_MIN: f64 = 0.85;
const OPERATIONS: [(&str, Operation); 2] =
    [("read", Operation::ReadWithToken), ("update", Operation::Update(UPDATED_SECRETS))];

pub(crate) async fn run(
    dist: &Environment,
    release: &Path,
    openbao: Option<&Path>,
    schedule: Schedule,
) -> anyhow::Result<Part> {
    let release = Environment::new(release.to_owned(), dist.folder.clone())?;
    let vaults =
        [("release", Vault::start(&release, 1, &[]).await?), ("dist", Vault::start(dist, 1, &[]).await?)];
    let peer = match openbao {
        Some(program) => Some(OpenBao::start(dist, program, 1).await?),
        None => None,
    };
    sleep(IDLE).await;
    let mut facts = Vec::new();
    for (build, vault) in &vaults {
        facts.extend(idle_memory(build, &vault.pids()?)?);
        vault.fill(0..UPDATED_SECRETS).await?;
    }
    if let Some(peer) = &peer {
        facts.extend(idle_memory("OpenBao", &peer.pids()?)?);
    }
    let mut cases = Vec::new();
    for (name, operation) in OPERATIONS {
        for (build, vault) in &vaults {
            let (node, _) = vault.leader_and_follower().await?;
            let load = kv2_load(operation, &node.address, TOKEN)?;
            cases.push(Case::new(&format!("{build} {name}"), load, vault.pids()?));
        }
        if let Some(peer) = &peer {
            cases.push(Case::new(&format!("OpenBao {name}"), peer.load(operation)?, peer.pids()?));
        }
    }
    // A discarded round warms the caches and creates OpenBao's secrets.
    measure(&cases, &dist.script, Schedule { rounds: 1, ..schedule }).await?;
    let rows = measure(&cases, &dist.script, schedule).await?;
    let aims = [("release read, 64", "dist read, 64"), ("release update, 64", "dist update, 64")].map(
        |(release, dist)| {
            Verdict::ratio_at_least(&rows, RATIO_MIN, (release, per_second), (dist, per_second))
        },
    );
    Ok(Part::new("builds, KV v2", rows, aims.into()).with(facts))
}

fn idle_memory(server: &str, pids: &[u32]) -> anyhow::Result<[Measurement; 2]> {
    let fact = |kind: &str, bytes: fn(u32) -> anyhow::Result<f64>| {
        let value = pids.iter().copied().map(bytes).sum::<anyhow::Result<f64>>()? / MIB;
        anyhow::Ok(Measurement { what: format!("{server}: idle memory, {kind}"), value, unit: "MiB" })
    };
    Ok([fact("resident", resident_bytes)?, fact("anonymous", anonymous_bytes)?])
}
