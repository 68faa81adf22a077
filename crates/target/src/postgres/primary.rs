//! Primary discovery and password verification across a target's hosts.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_core::target::{DatabaseHost, Target};
use tokio::time::timeout;

use super::CONNECT_SECONDS_MAX;
use super::fault::PostgresError;
use super::session::{Account, Session, SessionError};
use super::tls::TlsModes;
use crate::Proof;

/// A server with an authenticated session.
pub(super) struct Server {
    session: Session,
    in_recovery: bool,
    /// Server start time in fractional Unix seconds, used to detect two host names for the same server. The system
    /// identifier is unsuitable because replicas share it.
    started_at: String,
}

type HostAnswer = Result<Server, SessionError>;

const WHAT_IT_IS: &str = "SELECT pg_catalog.pg_is_in_recovery(), \
     pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time())";

/// Probes all hosts concurrently. Returns one result per host, in order.
pub(super) async fn survey(target: &Target, account: Account<'_>, tls: &TlsModes) -> Vec<HostAnswer> {
    join_all(target.hosts.iter().map(|host| async move {
        let limit = Duration::from_secs(CONNECT_SECONDS_MAX);
        let answer = timeout(limit, ask(host, target, account, tls)).await;
        answer.unwrap_or_else(|_| {
            Err(SessionError::PostgresError(PostgresError::Unreachable { host: host.clone() }))
        })
    }))
    .await
}

/// What a host is, in the transaction in which the password is then changed if it is the primary.
async fn ask(host: &DatabaseHost, target: &Target, account: Account<'_>, tls: &TlsModes) -> HostAnswer {
    let mut session = Session::open(host, target, account, tls).await?;
    let fields = session.begin(WHAT_IT_IS).await.map_err(SessionError::after_login)?;
    let [Some(in_recovery), Some(started_at)] = fields.as_slice() else {
        return Err(SessionError::RightPassword(PostgresError::Protocol { host: host.clone() }));
    };
    Ok(Server { session, in_recovery: in_recovery != "f", started_at: started_at.clone() })
}

/// Returns the primary's session and closes the others.
///
/// Fails with [`PostgresError::SplitBrain`] if there are several primaries, or with the most relevant host error if
/// there is none.
pub(super) async fn primary(
    hosts: &[DatabaseHost],
    answers: Vec<HostAnswer>,
) -> Result<Session, PostgresError> {
    let HostAnswers { primaries, standbys, others } = sort(hosts, answers);
    let has_standby = !standbys.is_empty();
    let split_brain = split_brain(&primaries);
    let mut primaries = primaries.into_iter();
    let primary = primaries.next();
    close(primaries.chain(standbys)).await;
    match (primary, split_brain) {
        (Some(primary), None) => Ok(primary.session),
        (Some(primary), Some(fault)) => {
            primary.session.close().await;
            Err(fault)
        }
        (None, _) => Err(worst(others.into_iter().map(|(host, other)| other.into_fault(&host)), has_standby)),
    }
}

/// Determines from the role's login results whether its password is valid on the primary. Returns an error if the
/// results are inconclusive.
pub(super) async fn proof(hosts: &[DatabaseHost], answers: Vec<HostAnswer>) -> Result<Proof, PostgresError> {
    let HostAnswers { primaries, standbys, others } = sort(hosts, answers);
    let (is_at_primary, is_at_standby) = (!primaries.is_empty(), !standbys.is_empty());
    let split_brain = split_brain(&primaries);
    close(primaries.into_iter().chain(standbys)).await;
    let all = |is: fn(&SessionError) -> bool| others.iter().all(|(_, other)| is(other));
    match split_brain {
        Some(fault) => Err(fault),
        None if is_at_primary => Ok(Proof::Accepted),
        // Every host rejected the password, including the primary if there is one.
        None if !is_at_standby && all(|other| matches!(other, SessionError::WrongPassword)) => {
            Ok(Proof::Refused)
        }
        None if !others.is_empty() && all(|other| matches!(other, SessionError::RightPassword(_))) => {
            Ok(Proof::Accepted)
        }
        None => {
            let some_answered =
                is_at_standby || !all(|other| matches!(other, SessionError::PostgresError(_)));
            // A rejection by only some hosts is inconclusive.
            let faults = others.into_iter().filter_map(|(_, other)| match other {
                SessionError::PostgresError(fault) | SessionError::RightPassword(fault) => Some(fault),
                SessionError::WrongPassword => None,
            });
            Err(worst(faults, some_answered))
        }
    }
}

/// Probe results, grouped by server role.
#[derive(Default)]
struct HostAnswers {
    primaries: Vec<Server>,
    standbys: Vec<Server>,
    others: Vec<(DatabaseHost, SessionError)>,
}

fn sort(hosts: &[DatabaseHost], answers: Vec<HostAnswer>) -> HostAnswers {
    let mut sorted = HostAnswers::default();
    for (host, answer) in hosts.iter().zip(answers) {
        match answer {
            Ok(server) if server.in_recovery => sorted.standbys.push(server),
            Ok(server) => sorted.primaries.push(server),
            Err(other) => sorted.others.push((host.clone(), other)),
        }
    }
    sorted
}

fn split_brain(primaries: &[Server]) -> Option<PostgresError> {
    let (first, rest) = primaries.split_first()?;
    let second = rest.iter().find(|other| other.started_at != first.started_at)?;
    Some(PostgresError::SplitBrain { first: first.session.host.clone(), second: second.session.host.clone() })
}

impl SessionError {
    fn into_fault(self, host: &DatabaseHost) -> PostgresError {
        match self {
            SessionError::WrongPassword => PostgresError::LoginRefused { host: host.clone() },
            SessionError::RightPassword(fault) | SessionError::PostgresError(fault) => fault,
        }
    }
}

/// Returns the first non-transient error. Falls back to `NoPrimary` if any host responded, or else to the first error.
fn worst(faults: impl Iterator<Item = PostgresError>, some_answered: bool) -> PostgresError {
    let faults: Vec<PostgresError> = faults.collect();
    let lasting = faults
        .iter()
        .find(|fault| !matches!(fault, PostgresError::Unreachable { .. } | PostgresError::Busy { .. }));
    match lasting.or(if some_answered { None } else { faults.first() }) {
        Some(fault) => fault.clone(),
        None => PostgresError::NoPrimary,
    }
}

async fn close(servers: impl IntoIterator<Item = Server>) {
    join_all(servers.into_iter().map(|server| server.session.close())).await;
}
