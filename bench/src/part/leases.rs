//! Measures a node's memory and restart time when it holds many database leases.

use std::ops::Range;

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::aim::Verdict;
use crate::postgres::Postgres;
use crate::process::{IDLE, MIB, peak_resident_bytes};
use crate::report::{Measurement, Part};
use crate::rounds::Schedule;
use crate::servers::{Environment, Vault};
use crate::vault_api::{VaultApi, text};

const LEASES_PER_TOKEN: u32 = 10;
const CONCURRENCY: usize = 16;
const READY_SECS_MAX: f64 = 2.0;
const MEMORY_MIB_MAX: f64 = 300.0;

pub(crate) async fn run(environment: &Environment, leases: u32, schedule: Schedule) -> anyhow::Result<Part> {
    let postgres = Postgres::start()?;
    let mut vault = Vault::start(environment, 1, &[]).await?;
    let admin = vault.api().await?;
    configure(&admin, &postgres).await?;
    let mut facts = Vec::new();
    let mut note = |what: &str, value: f64, unit| {
        facts.push(Measurement { what: format!("{leases} leases: {what}"), value, unit });
        value
    };

    let start = Instant::now();
    let batches = (0..leases).step_by(LEASES_PER_TOKEN as usize);
    let batches = batches.map(|first| issue(&admin, first..leases.min(first + LEASES_PER_TOKEN)));
    let samples: Vec<String> = stream::iter(batches).buffer_unordered(CONCURRENCY).try_collect().await?;
    note("issued", f64::from(leases) / start.elapsed().as_secs_f64(), "per second");
    let issuing = note("peak memory while issuing", peak_mib(&vault)?, "MiB");

    // The first restart also replays the part of the log that was not yet flushed.
    let mut ready: f64 = 0.0;
    for _ in 0..schedule.rounds {
        let start = Instant::now();
        vault.restart(environment).await?;
        ready = ready.max(note("ready after kill -9", start.elapsed().as_secs_f64(), "s"));
    }
    let admin = vault.api().await?;
    for id in samples {
        admin.post("sys/leases/lookup", &json!({"lease_id": id})).await.context("a lease was lost")?;
    }
    sleep(IDLE).await;
    let restarted = note("peak memory after a restart and lookups", peak_mib(&vault)?, "MiB");
    let aims = vec![
        Verdict::at_most("seconds until ready after kill -9", ready, READY_SECS_MAX),
        Verdict::at_most("MiB of memory", issuing.max(restarted), MEMORY_MIB_MAX),
    ];
    Ok(Part::new("leases", Vec::new(), aims).with(facts))
}

/// The role creates no account, because PostgreSQL would then dominate the time that this part takes.
async fn configure(admin: &VaultApi, postgres: &Postgres) -> anyhow::Result<()> {
    postgres.mount(admin, "SELECT 1").await?;
    admin.write_policy("app", &[("database/creds/app", &["read"])]).await
}

/// Takes leases with a new token, and returns the ID of the last one.
async fn issue(admin: &VaultApi, numbers: Range<u32>) -> anyhow::Result<String> {
    let app = admin.limited_to("app").await?;
    let mut id = String::new();
    for _ in numbers {
        id = text(&app.get("database/creds/app").await?, "/lease_id")?;
    }
    Ok(id)
}

fn peak_mib(vault: &Vault) -> anyhow::Result<f64> {
    Ok(vault.pids()?.into_iter().map(peak_resident_bytes).sum::<anyhow::Result<f64>>()? / MIB)
}
