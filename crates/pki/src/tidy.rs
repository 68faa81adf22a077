//! Removes expired certificates and revocations in periodic runs, which any later leader can continue.

use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Inputs, Response, Revision, Span, Transaction, inputs};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::crl;
use crate::settings::{self, Setting};
use crate::store::{self, CERTIFICATES, ONLY_ROW, REVOCATIONS, SCAN_ROWS, TIDY};
use crate::x509::asn1::date;

/// After this many pages, a run saves its position and pauses for a second.
const PAGES_MAX: usize = 40;

inputs! {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(default)]
    pub(crate) struct TidySettings {
        /// Removes expired certificates and revocations automatically.
        enabled: bool = "true" => common,
        /// The time between two runs.
        interval_duration: Span = "12h" => common labeled("Interval"),
        /// How long a certificate and its revocation are kept after it expires.
        safety_buffer: Span = "72h" => common,
        /// Removes expired certificates.
        tidy_cert_store: bool = "true",
        /// Removes expired certificates from CRLs.
        tidy_revoked_certs: bool = "true",
    }
}

inputs! {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(default)]
    pub(crate) struct Scope {
        /// How long a certificate must have been expired. The default is that of automatic runs.
        safety_buffer: Span => common,
        /// Removes expired certificates.
        tidy_cert_store: bool = "true",
        /// Removes expired certificates from CRLs.
        tidy_revoked_certs: bool = "true",
    }
}

impl TidySettings {
    fn scope(&self) -> Scope {
        let TidySettings { safety_buffer, tidy_cert_store, tidy_revoked_certs, .. } = *self;
        Scope { safety_buffer, tidy_cert_store, tidy_revoked_certs }
    }
}

impl Setting for TidySettings {
    const ROW: &'static str = "tidy";

    fn apply(&self, host: &dyn Host) -> Result<Transaction, EngineError> {
        ensure!(self.interval_duration.0 > 0, "interval_duration must be greater than zero");
        ensure!(self.safety_buffer.0 > 0, "safety_buffer must be greater than zero");
        let (run, revision) = store::load::<Run>(host, &TIDY, ONLY_ROW)?;
        // Settings that are written more often than the interval must not postpone the run forever.
        let scheduled = host.get(&TIDY, ONLY_ROW)?.and_then(|row| row.deadline);
        let deadline = scheduled.into_iter().chain([run.deadline(host, self)]).min();
        Transaction::default().put(&TIDY, ONLY_ROW, revision, &run, deadline)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Run {
    scope: Scope,
    /// `None` unless the run is under way.
    stage: Option<Stage>,
    after: Option<String>,
    started_at: Option<u64>,
    finished_at: Option<u64>,
    certificates: usize,
    revocations: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    Certificates,
    Revocations,
}

/// The field that the rows of both stages have.
#[derive(Deserialize)]
struct Expiring {
    not_after: u64,
}

impl Run {
    fn new(host: &dyn Host, scope: Scope) -> Run {
        Run { scope, stage: Some(Stage::Certificates), started_at: Some(store::now(host)), ..Run::default() }
    }

    /// Sets a deadline even while tidying is disabled, because a restore can enable it.
    fn put(
        &self,
        host: &dyn Host,
        transaction: Transaction,
        revision: Option<Revision>,
        settings: &TidySettings,
    ) -> Result<Transaction, EngineError> {
        transaction.put(&TIDY, ONLY_ROW, revision, self, Some(self.deadline(host, settings)))
    }

    fn deadline(&self, host: &dyn Host, settings: &TidySettings) -> Timestamp {
        let pause = if self.stage.is_some() { 1 } else { settings.interval_duration.0 };
        host.present_time().plus(Seconds::new(pause))
    }

    /// Moves past one page of rows. Returns their deletions, if there are any.
    fn advance(&mut self, host: &dyn Host, stage: Stage) -> Result<Option<Transaction>, EngineError> {
        let (table, is_wanted, deleted, mut transaction) = match stage {
            Stage::Certificates => {
                (&CERTIFICATES, self.scope.tidy_cert_store, &mut self.certificates, Transaction::default())
            }
            Stage::Revocations => {
                let transaction = crl::next_period(host, &settings::load(host)?)?;
                (&REVOCATIONS, self.scope.tidy_revoked_certs, &mut self.revocations, transaction)
            }
        };
        let mut page =
            if is_wanted { host.list(table, "", self.after.as_deref(), SCAN_ROWS)? } else { Vec::new() };
        let started_at = self.started_at.unwrap_or_default().min(store::settled(host));
        let cutoff = started_at.saturating_sub(self.scope.safety_buffer.0);
        let before = *deleted;
        for key in &page {
            if let Some(row) = host.get(table, key)?
                && row.decode::<Expiring>()?.not_after < cutoff
            {
                transaction = transaction.delete(table, key, row.revision);
                *deleted += 1;
            }
        }
        self.after = page.pop();
        if self.after.is_none() {
            self.stage = (stage == Stage::Certificates).then_some(Stage::Revocations);
            self.finished_at = self.stage.is_none().then(|| store::now(host));
        }
        Ok((*deleted > before).then_some(transaction))
    }
}

pub(crate) fn ensure_scheduled(
    host: &dyn Host,
    transaction: Transaction,
) -> Result<Transaction, EngineError> {
    match host.get(&TIDY, ONLY_ROW)? {
        Some(_) => Ok(transaction),
        None => Run::default().put(host, transaction, None, &settings::load(host)?),
    }
}

pub(crate) async fn handle_deadline(host: &dyn Host) -> Result<(), EngineError> {
    let settings: TidySettings = settings::load(host)?;
    let (mut run, mut revision) = store::load::<Run>(host, &TIDY, ONLY_ROW)?;
    if run.stage.is_none() && settings.enabled {
        run = Run::new(host, settings.scope());
    }
    for _ in 0..PAGES_MAX {
        let Some(stage) = run.stage else { break };
        match run.advance(host, stage)? {
            Some(deletions) => {
                revision = Some(host.commit(run.put(host, deletions, revision, &settings)?).await?)
            }
            None => tokio::task::yield_now().await,
        }
    }
    host.commit(run.put(host, Transaction::default(), revision, &settings)?).await.map(drop)
}

/// Schedules the next run again, if it is further away than its pause.
pub(crate) async fn correct_deadline(host: &dyn Host) -> Result<(), EngineError> {
    let settings: TidySettings = settings::load(host)?;
    let Some(row) = host.get(&TIDY, ONLY_ROW)? else { return Ok(()) };
    let run: Run = row.decode()?;
    if row.deadline > Some(run.deadline(host, &settings)) {
        host.commit(run.put(host, Transaction::default(), Some(row.revision), &settings)?).await?;
    }
    Ok(())
}

/// Replaces a run that is under way.
pub(crate) async fn start(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let settings = settings::load::<TidySettings>(host)?;
    let mut scope = Scope::read(fields)?;
    scope.safety_buffer = scope.safety_buffer.given().map_or(settings.safety_buffer, Span);
    let revision = store::revision(host, &TIDY, ONLY_ROW)?;
    host.commit(Run::new(host, scope).put(host, Transaction::default(), revision, &settings)?).await?;
    status(host)
}

pub(crate) fn status(host: &dyn Host) -> Result<Response, EngineError> {
    let (run, _) = store::load::<Run>(host, &TIDY, ONLY_ROW)?;
    let idle = if run.finished_at.is_some() { "Finished" } else { "Inactive" };
    Response::json(&json!({
        "state": if run.stage.is_some() { "Running" } else { idle },
        "time_started": run.started_at.map(|at| date(at).to_string()),
        "time_finished": run.finished_at.map(|at| date(at).to_string()),
        "safety_buffer": run.scope.safety_buffer.given(),
        "tidy_cert_store": run.scope.tidy_cert_store,
        "tidy_revoked_certs": run.scope.tidy_revoked_certs,
        "cert_store_deleted_count": run.certificates,
        "revoked_cert_deleted_count": run.revocations,
    }))
}
