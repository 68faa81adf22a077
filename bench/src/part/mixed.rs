//! Measures the latency of reads in a company's ordinary traffic, alone and during maintenance, and the memory that it
//! takes. The servers run one after another, because tokens expire whether or not it is their server's turn.

mod expiry;
mod subject;
mod traffic;

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, ensure};
use tokio::time::sleep;

use self::subject::Subject;
use self::traffic::CYCLES_PER_SECOND;
use crate::aim::Verdict;
use crate::company::Host;
use crate::deployment::VAULT;
use crate::peers::{Peer, Product};
use crate::process::IDLE;
use crate::report::Part;
use crate::rounds::Schedule;
use crate::servers::{Environment, Tls, Vault};

/// The quiet traffic, with `/healthz` in place of each read. At this rate, most of the time is that of waking threads.
const FLOOR: &str = "of /healthz";
const QUIET: &str = "quiet";
const BACKUP: &str = "backups";
const EXPIRY: &str = "token expiry";
const OFFBOARDING: &str = "offboardings";
const SEARCH: &str = "audit searches";

const EXPIRING_TOKENS_PER_PERCENT: u32 = 300;
/// A p99 needs more requests than a round of the usual length has at this rate.
const ROUND_FACTOR: u32 = 2;

const P99_TO_PEER_MAX: f64 = 0.2;
const P99_TO_FLOOR_MAX: f64 = 2.0;
const P99_TO_QUIET_MAX: f64 = 3.0;
const MEMORY_TO_OPENBAO_MAX: f64 = 0.5;

pub(crate) async fn run(
    environment: &Environment,
    products: &[Product<'_>],
    percent: u32,
    schedule: Schedule,
) -> anyhow::Result<Part> {
    ensure!(!products.is_empty(), "pass --openbao, --hashicorp-vault or both");
    let home = environment.home()?;
    let tls = Tls::generate(home.path()).await?;
    let schedule = Schedule { seconds: schedule.seconds * ROUND_FACTOR, ..schedule };
    let plan = Plan { environment, tls, percent, schedule };
    let mut peers = Vec::new();
    for product in products {
        peers.push(plan.measure_peer(*product).await.context(product.name())?);
    }
    let (own, removed_tokens) = plan.measure_own().await.context(VAULT)?;
    let mut aims = vec![
        Verdict::at_most("failed requests", own.failures(), 0.0),
        Verdict::at_least("expired tokens that were removed", removed_tokens, plan.expiring_tokens().into()),
        Verdict::at_most("p99 of reads, quiet / /healthz", own.p99(QUIET) / own.p99(FLOOR), P99_TO_FLOOR_MAX),
    ];
    for phase in [BACKUP, EXPIRY, OFFBOARDING, SEARCH] {
        let what = format!("p99 of reads, {phase} / {QUIET}");
        aims.push(Verdict::at_most(&what, own.p99(phase) / own.p99(QUIET), P99_TO_QUIET_MAX));
    }
    for (product, peer) in products.iter().zip(&peers) {
        if let Product::OpenBao(_) = product {
            let ratio = own.peak_bytes() / peer.peak_bytes();
            aims.push(Verdict::at_most("peak anonymous memory / OpenBao", ratio, MEMORY_TO_OPENBAO_MAX));
        }
    }
    for phase in [BACKUP, EXPIRY] {
        let fastest = peers.iter().map(|peer| peer.p99(phase)).fold(f64::INFINITY, f64::min);
        let what = format!("p99 of reads, {phase} / the faster peer");
        aims.push(Verdict::at_most(&what, own.p99(phase) / fastest, P99_TO_PEER_MAX));
    }
    let (rows, facts): (Vec<_>, Vec<_>) = [own].into_iter().chain(peers).map(Subject::into_results).unzip();
    Ok(Part::new("mixed", rows.into_iter().flatten().collect(), aims)
        .with(facts.into_iter().flatten().collect()))
}

struct Plan<'a> {
    environment: &'a Environment,
    tls: Tls,
    percent: u32,
    schedule: Schedule,
}

impl Plan<'_> {
    fn expiring_tokens(&self) -> u32 {
        self.percent * EXPIRING_TOKENS_PER_PERCENT
    }

    fn expiry_seconds(&self) -> u32 {
        self.schedule.rounds * self.schedule.seconds
    }

    /// Also returns the number of tokens that the server removed.
    async fn measure_own(&self) -> anyhow::Result<(Subject, f64)> {
        let mut vault = Vault::start(self.environment, 1, &self.tls.settings()).await?;
        let server = (vault.api().await?, vault.node(0)?.pid()?);
        let mut subject = Subject::prepare((VAULT, Host::Own), server, self.percent, self.schedule).await?;
        let company = Arc::clone(&subject.traffic.company);
        let mut people = company.people().cycle();
        let mut run_for_next_person = async |command: &str| {
            let command = command.replace('@', &people.next().context("the company has no people")?);
            let mut cli = vault.cli(self.environment)?;
            let output = cli.args(command.split(' ')).stdin(Stdio::null()).output().await?;
            ensure!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
            Ok(())
        };
        for _ in 0..self.schedule.rounds {
            subject.measure(FLOOR, 1).await?;
            subject.measure_quiet_and_backups().await?;
            for (phase, command) in [
                (OFFBOARDING, "user offboard @ --yes"),
                (SEARCH, "audit search --person @ --since 30d --all"),
            ] {
                subject.measure_during(phase, async || run_for_next_person(command).await).await?;
            }
        }
        let admin = subject.admin.clone();
        let stored_tokens = async || admin.metric("hyperion_vault_service_tokens").await;
        let begin = expiry::create_tokens(&admin, self.expiring_tokens(), self.expiry_seconds()).await?;
        let before = stored_tokens().await?;
        subject.measure_expiry(begin).await?;
        sleep(IDLE).await;
        let logins = f64::from(CYCLES_PER_SECOND * self.expiry_seconds());
        Ok((subject, before + logins - stored_tokens().await?))
    }

    async fn measure_peer(&self, product: Product<'_>) -> anyhow::Result<Subject> {
        let peer = Peer::start(self.environment, product, 1, Some(&self.tls), None).await?;
        let server = (peer.api.clone(), peer.pids()?.pop().context("the peer has no node")?);
        let mut subject =
            Subject::prepare((product.name(), Host::Peer), server, self.percent, self.schedule).await?;
        for _ in 0..self.schedule.rounds {
            subject.measure_quiet_and_backups().await?;
        }
        let begin = expiry::create_tokens(&peer.api, self.expiring_tokens(), self.expiry_seconds()).await?;
        subject.measure_expiry(begin).await?;
        Ok(subject)
    }
}
