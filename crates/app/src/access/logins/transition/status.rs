//! Lists who has moved. Secret IDs are listed by the source, so that those that were never used here appear too.

use std::time::Duration;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_auth::Response;
use hyperion_vault_core::auth::{
    AppRoleId, AuthName, ClusterSetting, Fallback, FallbackProgress, SettingKind,
};
use hyperion_vault_core::policy::call::SecretIdSelector;
use hyperion_vault_core::state::table::secret_ids;
use serde::Serialize;
use tokio::time::Instant;

use super::{SourceError, SourceServer, Transition, parse_accessor};
use crate::access::logins::Logins;
use crate::error::AppError;

/// After this long, the status stops asking the source.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(10);
const ENTRIES_MAX: usize = 50_000;

#[derive(Serialize)]
struct Status<'a> {
    address: &'a str,
    until: String,
    active: bool,
    credentials: Vec<Entry>,
}

#[derive(Serialize)]
struct Entry {
    /// The user or role.
    name: String,
    /// The source's accessor, if the entry is about one secret ID.
    accessor: Option<String>,
    state: State,
    /// Why the state is unknown.
    reason: Option<String>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "kebab-case")]
enum State {
    Pending,
    Moved,
    Ended,
    Expired,
    OtherCluster,
    UseLimited,
    NeedsMfa,
    Refused,
    Unknown,
}

impl From<FallbackProgress> for State {
    fn from(progress: FallbackProgress) -> State {
        match progress {
            FallbackProgress::Pending => State::Pending,
            FallbackProgress::Moved => State::Moved,
            FallbackProgress::NeedsMfa => State::NeedsMfa,
            FallbackProgress::Refused => State::Refused,
        }
    }
}

impl Status<'_> {
    fn add(&mut self, name: &AuthName, accessor: Option<String>, state: Result<State, String>) {
        let (state, reason) = match state {
            Ok(state) => (state, None),
            Err(reason) => (State::Unknown, Some(reason)),
        };
        self.credentials.push(Entry { name: name.to_string(), accessor, state, reason });
    }
}

impl Logins {
    pub(in crate::access::logins) async fn transition_status(
        &self,
        mount: &AuthName,
    ) -> Result<Response, AppError> {
        let Some(Transition { until, server, .. }) = &self.settings.transition(mount)? else {
            return Ok(Response::NotFound);
        };
        let active = self.replica.present_time() < *until;
        let mut status =
            Status { address: &server.address, until: rfc3339(*until), active, credentials: Vec::new() };
        let deadline = Instant::now() + LOOKUP_TIME_MAX;
        let cluster = self.settings.cluster_id()?;
        for kind in [SettingKind::User, SettingKind::AppRole] {
            for row in self.settings.filter_map(mount, kind, |row| row.setting.fallback().map(|_| row))? {
                match (self.settings.open(row.setting.fallback())?, &row.setting) {
                    (_, ClusterSetting::AppRole(role)) if !role.needs_secret_id => {}
                    (None, setting)
                        if setting.fallback().is_some_and(|own| {
                            own.cluster != cluster && own.progress != FallbackProgress::Moved
                        }) =>
                    {
                        status.add(&row.name, None, Ok(State::OtherCluster))
                    }
                    (None, _) => status.add(&row.name, None, Ok(State::Ended)),
                    (Some(fallback), ClusterSetting::AppRole(role)) => {
                        let listing = self
                            .add_secret_ids(server, (&row.name, role.id, fallback), deadline, &mut status)
                            .await;
                        if let Err(error) = listing {
                            status.add(&row.name, None, Err(error.to_string()));
                        }
                    }
                    (Some(fallback), _) => status.add(&row.name, None, Ok(fallback.progress.into())),
                }
            }
        }
        Ok(Response::json(&status)?)
    }

    async fn add_secret_ids(
        &self,
        server: &SourceServer,
        (name, role, fallback): (&AuthName, AppRoleId, Fallback),
        deadline: Instant,
        status: &mut Status<'_>,
    ) -> Result<(), AppError> {
        let source = self.source()?;
        let now = self.replica.now(&self.replica.view())?;
        for text in before(deadline, source.accessors(server, name.as_str())).await? {
            if status.credentials.len() >= ENTRIES_MAX {
                return Err(SourceError("has too many secret IDs to list".to_owned()).into());
            }
            let accessor = parse_accessor(&text)
                .ok_or_else(|| SourceError("returned an invalid accessor".to_owned()))?;
            let state = if self.settings.has_ended(fallback.id, accessor.as_bytes())? {
                Ok(State::Ended)
            } else if secret_ids::get(&*self.replica.view(), role, &accessor)?.is_some() {
                Ok(State::Moved)
            } else {
                let found = before(
                    deadline,
                    source.secret_id(server, name.as_str(), SecretIdSelector::Accessor(&text)),
                )
                .await;
                found.map(|found| match found.filter(|found| found.expires_at.is_none_or(|end| now < end)) {
                    None => State::Expired,
                    Some(found) if found.is_use_limited => State::UseLimited,
                    Some(_) => fallback.progress.into(),
                })
            };
            status.add(name, Some(text), state.map_err(|error| error.to_string()));
        }
        Ok(())
    }
}

async fn before<T>(
    deadline: Instant,
    request: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    if Instant::now() >= deadline {
        return Err(SourceError("was not asked, because the status took too long".to_owned()));
    }
    request.await
}
