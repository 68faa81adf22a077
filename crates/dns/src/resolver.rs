//! Shares one lookup of a name between callers, and decides how long each waits for it.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::{FIRST_LOOKUP_MAX, LookupError};

/// A burst of connections shares one result for this long.
const REUSE_TIME: Duration = Duration::from_millis(250);
/// For this long after a lookup, callers wait only [`BRIEF_WAIT`] for the next.
const RECENT_TIME: Duration = Duration::from_secs(30);
/// Long enough for a healthy name server.
const BRIEF_WAIT: Duration = Duration::from_millis(200);
/// A lookup that takes longer is logged.
const SLOW_LOOKUP: Duration = Duration::from_secs(2);
/// Also limits the number of concurrent lookups.
const NAMES_MAX: usize = 1_024;

type Addresses = Result<Vec<SocketAddr>, LookupError>;
/// Starts a lookup without waiting for it.
type Source = Box<dyn Fn(Lookup) -> io::Result<()> + Send + Sync>;

pub(crate) struct Resolver {
    source: Source,
    names: Mutex<HashMap<String, watch::Sender<Name>>>,
}

struct Name {
    addresses: Addresses,
    finished_at: Option<Instant>,
    running_since: Option<Instant>,
    /// Whether the latest lookup was slow or found no name server.
    is_degraded: bool,
}

impl Name {
    fn has_finished_within(&self, time: Duration) -> bool {
        self.finished_at.is_some_and(|at| at.elapsed() < time)
    }
}

/// A running lookup.
#[derive(Clone)]
pub(crate) struct Lookup {
    pub(crate) host: String,
    name: watch::Sender<Name>,
}

impl Lookup {
    pub(crate) fn finish(self, found: Addresses) {
        let is_outage = matches!(found, Err(LookupError::Unavailable(_)));
        let mut has_degraded = false;
        self.name.send_modify(|name| {
            let is_slow = name.running_since.take().is_some_and(|since| since.elapsed() >= SLOW_LOOKUP);
            has_degraded = (is_slow || is_outage) && !name.is_degraded;
            name.is_degraded = is_slow || is_outage;
            name.finished_at = Some(Instant::now());
            if !is_outage || name.addresses.is_err() {
                name.addresses = found;
            }
        });
        if has_degraded {
            tracing::warn!(
                host = self.host,
                "a name server is slow or failing; any known addresses remain in use"
            );
        }
    }
}

impl Resolver {
    pub(crate) fn new(source: Source) -> Resolver {
        Resolver { source, names: Mutex::default() }
    }

    pub(crate) async fn resolve(&self, host: &str, port: u16, patience: Duration) -> Addresses {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }
        let name = self.name(host)?;
        let is_recent = name.borrow().has_finished_within(RECENT_TIME);
        self.start(host, &name);
        wait(&name, if is_recent { patience.min(BRIEF_WAIT) } else { patience }).await;
        let mut addresses = name.borrow().addresses.clone()?;
        addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(addresses)
    }

    pub(crate) async fn prepare(&self, host: &str) {
        if host.parse::<IpAddr>().is_ok() {
            return;
        }
        let Ok(name) = self.name(host) else { return };
        let is_new = |name: &Name| name.addresses.is_err() && !name.has_finished_within(RECENT_TIME);
        if is_new(&name.borrow()) {
            self.start(host, &name);
            wait(&name, FIRST_LOOKUP_MAX).await;
        }
    }

    /// Waits for the names whose first lookup is running, and returns whether any of them now has addresses.
    pub(crate) async fn finish_first_lookups(&self) -> bool {
        let names =
            Vec::from_iter(self.names().values().filter(|name| name.borrow().finished_at.is_none()).cloned());
        for name in &names {
            wait(name, FIRST_LOOKUP_MAX).await;
        }
        names.iter().any(|name| name.borrow().addresses.is_ok())
    }

    fn start(&self, host: &str, name: &watch::Sender<Name>) {
        let is_due = name.send_if_modified(|name| {
            let is_due = name.running_since.is_none() && !name.has_finished_within(REUSE_TIME);
            if is_due {
                name.running_since = Some(Instant::now());
            }
            is_due
        });
        if is_due {
            let lookup = Lookup { host: host.to_owned(), name: name.clone() };
            if let Err(error) = (self.source)(lookup.clone()) {
                lookup
                    .finish(Err(LookupError::Unavailable(format!("cannot look up the host name: {error}"))));
            }
        }
    }

    fn name(&self, host: &str) -> Result<watch::Sender<Name>, LookupError> {
        let mut names = self.names();
        if let Some(name) = names.get(host) {
            return Ok(name.clone());
        }
        if names.len() >= NAMES_MAX {
            // Names that do not resolve go first, so that they cannot displace those of peers or the KMS.
            let worth = |name: &Name| (name.addresses.is_ok(), name.finished_at);
            let idle = names.iter().filter(|(_, name)| name.borrow().running_since.is_none());
            let evicted = idle.min_by_key(|(_, name)| worth(&name.borrow())).map(|(host, _)| host.clone());
            let busy = || LookupError::Unavailable("too many host names are being looked up".to_owned());
            names.remove(&evicted.ok_or_else(busy)?);
        }
        let name = watch::Sender::new(Name {
            addresses: Err(LookupError::TimedOut),
            finished_at: None,
            running_since: None,
            is_degraded: false,
        });
        names.insert(host.to_owned(), name.clone());
        Ok(name)
    }

    fn names(&self) -> MutexGuard<'_, HashMap<String, watch::Sender<Name>>> {
        self.names.lock()
    }
}

/// `limit` counts from the start of the lookup, so nobody waits for one that is already known to be slow.
async fn wait(name: &watch::Sender<Name>, limit: Duration) {
    let Some(since) = name.borrow().running_since else { return };
    let mut changes = name.subscribe();
    let _ = timeout_at(since + limit, changes.wait_for(|name| name.running_since != Some(since))).await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::CURRENT_LOOKUP_MAX;

    const HEALTHY: Duration = Duration::from_millis(10);
    const ONE_SILENT: Duration = Duration::from_secs(5);
    const PATIENCE: Duration = Duration::from_secs(1);

    /// Each lookup takes the next latency and answer, which is the last byte of an address.
    fn scripted(script: Vec<(Duration, Result<u8, LookupError>)>) -> Resolver {
        let script = Arc::new(Mutex::new(script.into_iter()));
        Resolver::new(Box::new(move |lookup| {
            let (latency, answer) = script.lock().next().expect("too many lookups");
            tokio::spawn(async move {
                sleep(latency).await;
                lookup.finish(answer.map(|byte| vec![address(byte)]));
            });
            Ok(())
        }))
    }

    fn address(byte: u8) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, byte], 0))
    }

    async fn timed(resolver: &Resolver, patience: Duration) -> (Result<SocketAddr, LookupError>, Duration) {
        let started = Instant::now();
        resolver.prepare("db").await;
        let found = resolver.resolve("db", 0, patience).await;
        (found.map(|addresses| addresses[0]), started.elapsed())
    }

    /// Regression test: every attempt to connect began a lookup, and gave up before the second name server was asked.
    #[tokio::test(start_paused = true)]
    async fn a_first_lookup_outlasts_its_caller_and_a_silent_name_server() {
        let resolver = scripted(vec![(ONE_SILENT, Ok(1))]);
        timeout(PATIENCE, resolver.prepare("db")).await.unwrap_err();
        let (found, has_finished) = tokio::join!(timed(&resolver, PATIENCE), resolver.finish_first_lookups());
        assert_eq!(found, (Ok(address(1)), ONE_SILENT - PATIENCE));
        assert!(has_finished && !resolver.finish_first_lookups().await);
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_connection_follows_a_changed_address() {
        let resolver = scripted(vec![(HEALTHY, Ok(1)), (HEALTHY, Ok(2))]);
        for byte in [1, 2] {
            assert_eq!(timed(&resolver, PATIENCE).await, (Ok(address(byte)), HEALTHY));
            sleep(REUSE_TIME).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn known_addresses_serve_until_a_slow_lookup_replaces_them() {
        let resolver = scripted(vec![(HEALTHY, Ok(1)), (ONE_SILENT, Ok(2)), (ONE_SILENT, Ok(2))]);
        resolver.prepare("db").await;
        sleep(RECENT_TIME).await;
        assert_eq!(timed(&resolver, PATIENCE).await, (Ok(address(1)), PATIENCE));
        assert_eq!(timed(&resolver, PATIENCE).await, (Ok(address(1)), Duration::ZERO));
        sleep(ONE_SILENT).await;
        assert_eq!(timed(&resolver, CURRENT_LOOKUP_MAX).await, (Ok(address(2)), BRIEF_WAIT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_patient_caller_prefers_a_slow_answer_to_old_addresses() {
        let resolver = scripted(vec![(HEALTHY, Ok(1)), (ONE_SILENT, Ok(2))]);
        resolver.prepare("db").await;
        sleep(RECENT_TIME).await;
        assert_eq!(timed(&resolver, CURRENT_LOOKUP_MAX).await, (Ok(address(2)), ONE_SILENT));
    }

    #[tokio::test(start_paused = true)]
    async fn addresses_outlast_an_outage_but_not_the_removal_of_their_name() {
        let outage = LookupError::Unavailable("silent".to_owned());
        let removed = LookupError::Unknown("removed".to_owned());
        let answers = [Ok(1), Err(outage.clone()), Err(removed.clone()), Err(outage.clone()), Ok(2)];
        let resolver = scripted(answers.map(|answer| (HEALTHY, answer)).into());
        for expected in [Ok(1), Ok(1), Err(removed), Err(outage), Ok(2)] {
            assert_eq!(timed(&resolver, PATIENCE).await.0, expected.map(address));
            sleep(REUSE_TIME).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_names_are_bounded_and_displace_no_addresses() {
        let unknown = (HEALTHY, Err(LookupError::Unknown(String::new())));
        let resolver = scripted([vec![(HEALTHY, Ok(1))], vec![unknown; NAMES_MAX]].concat());
        for number in 0..=NAMES_MAX {
            resolver.prepare(&format!("host-{number}")).await;
        }
        assert_eq!(resolver.names().len(), NAMES_MAX);
        assert!(resolver.names().contains_key("host-0"));
    }

    #[tokio::test]
    async fn an_ip_address_needs_no_lookup() {
        let resolver = scripted(Vec::new());
        resolver.prepare("::1").await;
        assert_eq!(resolver.resolve("::1", 7, PATIENCE).await, Ok(vec!["[::1]:7".parse().unwrap()]));
    }
}
