//! The problems of all secrets engines, found through their deadlines, routes and issuers.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_core::state::table::engine_due::DueRow;
use hyperion_vault_core::state::table::{engine_rows, engine_state, meta};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{Table, Verb};
use parking_lot::Mutex;

use super::host::MountHost;
use super::overdue::{OVERDUE_AFTER, REPORTED_ROWS_MAX, scan_due};
use super::store::LEASES;
use super::{EngineMount, Engines};
use crate::error::AppError;
use crate::problem::{Code, Problem, Scope, Source, Subject};
use crate::state::pause::Pause;
use crate::state::scan::Extent;

const FAILURES_MAX: usize = 1_024;
const HOUR_MS: u64 = 3_600_000;
const NO_KNOWN_CAUSE: &str =
    "it was not done on schedule, and the leader's other problems or its log say why";

/// A mount, a table and a key.
type RowId = ([u8; 16], u8, String);

/// The time and cause of the last failure of the scheduled work that this node has attempted.
pub(super) type Failures = Mutex<BTreeMap<RowId, (Timestamp, String)>>;

impl Engines {
    #[must_use]
    pub fn problem_sources(self: &Arc<Self>) -> Vec<Arc<dyn Source>> {
        vec![
            Arc::new(Deadlines(Arc::clone(self))),
            Arc::new(PostponedWork { engines: Arc::clone(self), known: Mutex::default() }),
            Arc::new(Issuers { engines: Arc::clone(self), checked: Mutex::default() }),
        ]
    }

    pub(super) fn record_failure(&self, row: RowId, error: &AppError) {
        let failure = (self.replica.present_time(), error.cause());
        let mut failures = self.failures.lock();
        if failures.len() >= FAILURES_MAX {
            let oldest = failures.values().map(|(at, _)| *at).min();
            failures.retain(|_, (at, _)| Some(*at) != oldest);
        }
        failures.insert(row, failure);
    }

    /// Returns why the work that was due at `due_at` is late, or `None` if it is not late yet.
    fn lateness(&self, row: &RowId, due_at: Timestamp, now: Timestamp) -> Option<String> {
        let failure = self.failures.lock().get(row).filter(|(at, _)| due_at <= now.min(*at)).cloned();
        failure
            .map(|(_, cause)| cause)
            .or_else(|| (due_at.plus(OVERDUE_AFTER) <= now).then(|| NO_KNOWN_CAUSE.to_owned()))
    }

    /// The engine's routes name the item and the way to rotate it. Other work, such as a CRL, is named by its table.
    fn overdue(
        &self,
        mount: &EngineMount,
        table: &Table,
        key: &str,
        since: Timestamp,
        cause: &str,
    ) -> Problem {
        let routes = self.of_kind(mount.kind).map(|engine| engine.routes()).unwrap_or_default();
        let own = || {
            routes.iter().filter(|route| route.resource.is_some_and(|resource| resource.table.id == table.id))
        };
        let subject = |path| Subject::EngineItem { mount: mount.path.clone(), path };
        let declared = own().find(|route| route.rotates).map(|route| route.path(|_| key.to_owned()));
        let Some(rotation) = declared.or_else(|| own().find_map(|route| route.remedy()?.rotation_path(key)))
        else {
            let fix = "Remove the cause. The vault keeps trying.";
            return Problem::new(Code::JobFailing, subject(table.name.to_owned()), since, cause, fix);
        };
        let described = own().find(|route| route.verb == Verb::Read && !route.discloses());
        let path = described
            .map_or_else(|| format!("{}/{key}", table.name), |route| route.pattern.replacen("{}", key, 1));
        let fix = "Remove the cause. The vault keeps trying, or you can rotate it now.";
        Problem::new(Code::RotationOverdue, subject(path), since, cause, fix)
            .with_command(&["write", &format!("{}/{rotation}", mount.path)])
    }
}

/// Reads only the index of deadlines, so it needs no key.
struct Deadlines(Arc<Engines>);

#[async_trait]
impl Source for Deadlines {
    fn name(&self) -> &'static str {
        "leases and engine deadlines"
    }

    fn scope(&self) -> Scope {
        Scope::State
    }

    async fn check(&self, now: Timestamp) -> Result<Vec<Problem>, AppError> {
        let engines = &*self.0;
        let view = engines.replica.view();
        let pause = engines.pause()?;
        let paused_since = engine_state::paused_since(&*view)?.unwrap_or(now);
        let mut found = Vec::from_iter(pause.map(|pause| paused(pause, paused_since)));
        let mut revocations = BTreeMap::new();
        let visit = |due: DueRow| -> Result<(), AppError> {
            if pause.is_some() && due.is_external {
                return Ok(());
            }
            let Some(cause) = engines.lateness(&(due.mount, due.table, due.key.clone()), due.at, now) else {
                return Ok(());
            };
            if due.table == LEASES.id {
                revocations.entry(due.mount).or_insert((0, due.at, cause)).0 += 1;
            } else if engines.is_enabled(&due.mount)?
                && !engines.is_early(&due)
                && let Some((table, _)) = engines.table_of(&due)?
            {
                found.push(engines.overdue(&engines.mount(&due.mount)?, table, &due.key, due.at, &cause));
            }
            Ok(())
        };
        let scan = scan_due(|| Arc::clone(&view), Seconds::new(0), now);
        let extent = scan.visit_yielding(REPORTED_ROWS_MAX, visit).await?;
        extent.warn_if_truncated("engine deadlines that are due", REPORTED_ROWS_MAX);
        for (mount, (count, since, cause)) in revocations {
            found.push(unrevoked(&engines.mount(&mount)?.path, count, since, &cause));
        }
        Ok(found)
    }
}

fn paused(pause: Pause, since: Timestamp) -> Problem {
    let problem = |cause: &str, fix: &str| {
        let cause = format!(
            "{cause}, so database accounts and IAM users are neither rotated nor removed when their leases end"
        );
        Problem::new(Code::EnginesPaused, Subject::Cluster, since, cause, fix)
    };
    match pause {
        Pause::Configured => problem(
            "VAULT_ROTATION_ENABLED is false",
            "Unless this vault is a copy of another, remove the setting from every node.",
        ),
        Pause::Restored => problem(
            "this cluster was restored from the backup of another",
            "Shut down the original cluster, then resume.",
        )
        .with_command(&["lease", "resume"]),
    }
}

fn unrevoked(mount: &str, count: u64, since: Timestamp, cause: &str) -> Problem {
    let subject = Subject::EngineItem { mount: mount.to_owned(), path: String::new() };
    let cause = format!("ended leases whose credentials may still work: {count}. The oldest: {cause}");
    Problem::new(Code::RevocationOverdue, subject, since, cause, "Remove the cause. The vault keeps trying.")
        .with_command(&["lease", "status"])
}

/// Finds the work whose deadline an engine has moved to schedule a retry.
struct PostponedWork {
    engines: Arc<Engines>,
    /// The revision of each row, and since when its work is due. Only a changed row is decrypted again.
    known: Mutex<BTreeMap<RowId, (u64, Option<Timestamp>)>>,
}

#[async_trait]
impl Source for PostponedWork {
    fn name(&self) -> &'static str {
        "engine rotations"
    }

    fn scope(&self) -> Scope {
        Scope::State
    }

    async fn check(&self, now: Timestamp) -> Result<Vec<Problem>, AppError> {
        let engines = &*self.engines;
        let is_paused = engines.is_paused()?;
        let mut found = Vec::new();
        let mut seen = BTreeMap::new();
        for record in engines.secret_mounts.all_enabled()? {
            let Some(mount) = engines.describe(&record) else { continue };
            let tables =
                engines.of_kind(mount.kind).map(|engine| engine.postponing_tables()).unwrap_or_default();
            for table in tables.iter().filter(|table| !(is_paused && table.is_external)) {
                let keys = engine_rows::keys(
                    &*engines.replica.view(),
                    (&mount.id, table.id),
                    "",
                    None,
                    REPORTED_ROWS_MAX + 1,
                )?;
                if keys.len() > REPORTED_ROWS_MAX {
                    Extent::Truncated
                        .warn_if_truncated(&format!("rotations of {}", mount.path), REPORTED_ROWS_MAX);
                }
                for key in keys.into_iter().take(REPORTED_ROWS_MAX) {
                    let row = (mount.id, table.id, key);
                    let Some((revision, due_at)) = self.read(&mount, table, &row).await? else { continue };
                    if let Some(due_at) = due_at
                        && let Some(cause) = engines.lateness(&row, due_at, now)
                    {
                        found.push(engines.overdue(&mount, table, &row.2, due_at, &cause));
                    }
                    seen.insert(row, (revision, due_at));
                }
            }
        }
        *self.known.lock() = seen;
        Ok(found)
    }
}

impl PostponedWork {
    async fn read(
        &self,
        mount: &EngineMount,
        table: &Table,
        row: &RowId,
    ) -> Result<Option<(u64, Option<Timestamp>)>, AppError> {
        let (_, _, key) = row;
        let stored = engine_rows::get(&*self.engines.replica.view(), &mount.id, table.id, key)?;
        let Some(stored) = stored.filter(|stored| stored.due_at().is_some()) else { return Ok(None) };
        let known = self.known.lock().get(row).copied().filter(|(revision, _)| *revision == stored.revision);
        if known.is_some() {
            return Ok(known);
        }
        let mut audit = self.engines.upkeep_audit(mount);
        let host = MountHost::open(&self.engines, mount, None, &mut audit).await?;
        let due_at = host.engine.due_since(&host, table, key).map_err(|error| host.app_error(error))?;
        // Stored at once, so that a check which times out has still made progress.
        self.known.lock().insert(row.clone(), (stored.revision, due_at));
        Ok(Some((stored.revision, due_at)))
    }
}

/// [`AuthorityUpkeep`](super::AuthorityUpkeep) checks the issuers every minute. This also checks them after a change.
struct Issuers {
    engines: Arc<Engines>,
    /// The revisions of the engine rows and the settings, and the hour.
    checked: Mutex<[u64; 3]>,
}

#[async_trait]
impl Source for Issuers {
    fn name(&self) -> &'static str {
        "certificate issuers"
    }

    fn scope(&self) -> Scope {
        Scope::State
    }

    async fn check(&self, now: Timestamp) -> Result<Vec<Problem>, AppError> {
        let engines = &*self.engines;
        let view = engines.replica.view();
        let occasion =
            [engine_state::revision(&*view)?, meta::settings_revision(&*view)?, now.as_unix_ms() / HOUR_MS];
        let is_current = *self.checked.lock() == occasion && engines.unchecked_issuers.lock().is_empty();
        if !is_current && engines.replica.can_use_kms() {
            engines.expiring_issuers().await?;
            *self.checked.lock() = occasion;
        }
        let expiring = engines.known_expiring_issuers().into_iter().map(|issuer| {
            let subject = Subject::EngineItem {
                mount: issuer.mount.clone(),
                path: format!("issuer/{}", issuer.validity.name),
            };
            let fix =
                "Its certificates end with it. Create a new issuer, and use it as the default and in roles.";
            let code = if issuer.is_invalid() { Code::IssuerInvalid } else { Code::IssuerExpiring };
            Problem::new(code, subject, now, format!("the {issuer}"), fix)
        });
        let unchecked = engines.unchecked_issuers.lock().clone().into_iter().map(|(mount, cause)| {
            let subject = Subject::EngineItem { mount, path: String::new() };
            Problem::new(
                Code::NotChecked,
                subject,
                now,
                format!("failed to check issuers: {cause}"),
                "Remove the cause.",
            )
        });
        Ok(expiring.chain(unchecked).collect())
    }
}
