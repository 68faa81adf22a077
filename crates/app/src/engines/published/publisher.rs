//! Renews the kept responses after each change, so that a node has them even if no client has asked it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_core::auth::KvMount;
use hyperion_vault_engine::{Authority, Host, Request, Verb};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::is_kept;
use super::sources::Sources;
use crate::engines::host::MountHost;
use crate::engines::{EngineMount, Engines};
use crate::error::AppError;
use crate::jobs::{Job, RunsOn, report};

const ROUND_PAUSE: Duration = Duration::from_secs(1);
const ROUND_PAUSE_MAX: Duration = Duration::from_secs(30);
/// A pause lasts this many times as long as the round before, so that large CRLs don't keep a core busy.
const PAUSE_FACTOR: u32 = 20;

pub struct Publisher {
    engines: Arc<Engines>,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// The log index at which all mounts were last up to date.
    complete_at: Option<u64>,
    /// The sources of all kept responses of each mount.
    mounts: BTreeMap<[u8; 16], Sources>,
}

impl Job for Publisher {
    fn name(&self) -> &'static str {
        "public CA material"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            let started = Instant::now();
            if self.engines.replica.check_prepared().is_ok() {
                report("failed to prepare CRLs and KRLs for a KMS outage", self.run().await);
            }
            (started.elapsed() * PAUSE_FACTOR).clamp(ROUND_PAUSE, ROUND_PAUSE_MAX)
        })
    }
}

impl Publisher {
    #[must_use]
    pub fn new(engines: Arc<Engines>) -> Publisher {
        Publisher { engines, progress: Mutex::default() }
    }

    /// A mount that fails does not stop the others.
    async fn run(&self) -> Result<(), AppError> {
        let engines = &*self.engines;
        let mut progress = self.progress.lock().await;
        let index = engines.replica.applied_index();
        if progress.complete_at == Some(index) {
            return Ok(());
        }
        let mut earlier = std::mem::take(&mut progress.mounts);
        let mut enabled = BTreeSet::new();
        let mut result = Ok(());
        for (mount, authority) in engines.authorities(KvMount::is_enabled)? {
            enabled.insert(mount.id);
            match engines.renew_kept(&mount, authority, earlier.remove(&mount.id)).await {
                Ok(sources) => drop(progress.mounts.insert(mount.id, sources)),
                Err(error) => result = Err(error),
            }
            tokio::task::yield_now().await;
        }
        engines.kept.retain_mounts(|id| enabled.contains(id));
        progress.complete_at = result.is_ok().then_some(index);
        result
    }
}

impl Engines {
    /// Computes the responses of a mount, unless `earlier` shows that they are current.
    async fn renew_kept(
        &self,
        mount: &EngineMount,
        authority: &dyn Authority,
        earlier: Option<Sources>,
    ) -> Result<Sources, AppError> {
        if let Some(earlier) = earlier
            && earlier.are_unchanged(&*self.replica.view())?
        {
            return Ok(earlier);
        }
        // Nothing is changed or disclosed, so no record is written.
        let log = Arc::clone(&self.audit_log);
        let mut audit =
            AuditContext::for_worker(log, self.request_ids.next(), "engines", Action::EngineDeadline);
        let host = MountHost::open(self, mount, None, &mut audit).await?;
        let all = Sources::at(&*host.view(), host.present_time())?;
        let (referenced, mut all) = all.record(async { authority.referenced_paths(&host) }).await;
        let mut paths = BTreeSet::from_iter(referenced.map_err(|error| host.app_error(error))?);
        paths.extend(self.kept.paths_in(mount.id));
        let fixed =
            host.engine.routes().iter().filter(|route| is_kept(route, &[]) && route.path_fields().is_empty());
        paths.extend(fixed.map(|route| route.pattern.to_owned()));
        for path in &paths {
            let (route, parameters) = self.resolve(mount, Verb::Read, path)?;
            if !is_kept(route, &[]) {
                return Err(AppError::internal(format!("the route {} is not kept", route.pattern)));
            }
            let (fields, raw_body) = route.parse_body(&[]).map_err(AppError::internal)?;
            let request = Request {
                route,
                parameters: &parameters,
                fields: &fields,
                raw_body,
                display_name: "",
                client: None,
            };
            let (result, sources) = self.handle_and_keep(&host, &request, path).await;
            match result {
                // For example, an issuer without its key has no CRL.
                Ok(_) | Err(AppError::Invalid(_) | AppError::Rejected(..) | AppError::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
            sources.iter().for_each(|sources| all.include(sources));
        }
        Ok(all)
    }
}
