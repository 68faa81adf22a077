//! Replicates the leader's quotas, reclaims the tokens of deleted login roles and entities, and gives an owner to what
//! earlier versions stored without one.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::jobs::{Agenda, Job, RunsOn, report};
use hyperion_vault_app::limits::removal::SMALL_BATCH_ITEMS;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::UsageCommand;
use hyperion_vault_core::state::held::{self, Item};
use hyperion_vault_core::state::table::restore::{self, RestoreId};
use hyperion_vault_core::state::table::{holdings, meta};
use hyperion_vault_core::usage::{Quotas, Resource};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Delay when nothing is due. The supervisor caps it.
const IDLE_DELAY: Duration = Duration::from_secs(3_600);
/// How soon a pass is repeated if part of it failed.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The resources whose older items can be given an owner. Nothing tells who created the others.
const SCANNED: [Resource; 3] = [Resource::Tokens, Resource::OneTime, Resource::Cubbyhole];

pub struct QuotaUpkeep {
    replica: Arc<Replica>,
    quotas: Quotas,
    pass: Mutex<Pass>,
}

/// One scan of those resources, a page per round.
#[derive(Default)]
struct Pass {
    /// The number of source removals and the last restore when the pass began. A change calls for another pass.
    covers: Option<(u64, Option<RestoreId>)>,
    /// The resources that remain. The last one is being scanned.
    resources: Vec<Resource>,
    last: Option<Item>,
    retry_at: Option<Instant>,
}

impl Job for QuotaUpkeep {
    fn name(&self) -> &'static str {
        "usage upkeep"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            let mut pass = self.pass.lock().await;
            let stepped = self.step(&mut pass).await;
            if stepped.is_err() {
                pass.retry_at.get_or_insert(Instant::now() + RETRY_DELAY);
            }
            // A failure lasts until a whole pass has succeeded.
            if stepped.is_err() || (pass.retry_at.is_none() && pass.resources.is_empty()) {
                report("failed to update the usage of quotas", stepped);
            }
            match pass.retry_at {
                _ if !pass.resources.is_empty() => Duration::ZERO,
                Some(_) => RETRY_DELAY,
                None => IDLE_DELAY,
            }
        })
    }

    fn agenda(&self, view: &View) -> Result<Agenda, AppError> {
        Ok(vec![meta::source_removals(&**view)?, (holdings::quotas(&**view)? == self.quotas).into()])
    }
}

impl QuotaUpkeep {
    #[must_use]
    pub fn new(replica: Arc<Replica>, quotas: Quotas) -> QuotaUpkeep {
        QuotaUpkeep { replica, quotas, pass: Mutex::default() }
    }

    async fn step(&self, pass: &mut Pass) -> Result<(), AppError> {
        if !holdings::are_kept(&*self.replica.view())? {
            return Ok(());
        }
        let quotas = holdings::storable(&*self.replica.view(), self.quotas)?;
        if holdings::quotas(&*self.replica.view())? != quotas {
            self.propose(UsageCommand::SetQuotas(quotas)).await?;
        }
        let (dead, unowned) = self.next_page(pass)?;
        if !dead.is_empty() {
            self.reclaim(&dead).await?;
        }
        if unowned.is_empty() { Ok(()) } else { self.propose(UsageCommand::Assign(unowned)).await }
    }

    /// Advances the pass, and returns the dead tokens and the items without an owner that it found.
    fn next_page(&self, pass: &mut Pass) -> Result<(Vec<Item>, Vec<Item>), AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut dead = Vec::new();
        let mut unowned = Vec::new();
        let covers = Some((meta::source_removals(&*view)?, restore::get(&*view)?.last.map(|last| last.id)));
        let is_due = pass.covers != covers || pass.retry_at.is_some_and(|at| at <= Instant::now());
        if is_due && pass.resources.is_empty() {
            *pass = Pass { covers, resources: SCANNED.into_iter().rev().collect(), ..Pass::default() };
        }
        let Some(resource) = pass.resources.pop() else { return Ok((dead, unowned)) };
        let page = held::page(&*view, resource, pass.last.take().as_ref())?;
        pass.last = page.last().map(|(item, _)| item.clone());
        // Continue with this resource, or check at once whether the pass missed a change.
        pass.resources.extend(pass.last.is_some().then_some(resource));
        if pass.resources.is_empty() && is_due {
            return self.next_page(pass);
        }
        for (item, owner) in page {
            if held::dead_token(&*view, &item, now)?.is_some() {
                dead.push(item);
            } else if owner.is_none() {
                unowned.push(item);
            }
        }
        Ok((dead, unowned))
    }

    async fn reclaim(&self, tokens: &[Item]) -> Result<(), AppError> {
        let whole = self.propose(UsageCommand::Reclaim(tokens.to_vec())).await;
        if !whole.as_ref().is_err_and(AppError::is_disk_full) {
            return whole;
        }
        for batch in tokens.chunks(SMALL_BATCH_ITEMS.into()) {
            self.propose(UsageCommand::Reclaim(batch.to_vec())).await?;
        }
        Ok(())
    }

    async fn propose(&self, command: UsageCommand) -> Result<(), AppError> {
        self.replica.propose_recorded(InternalCall, Command::Usage(command)).await.map(drop)
    }
}
