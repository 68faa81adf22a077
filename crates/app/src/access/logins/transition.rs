//! The period after a migration in which passwords and secret IDs are checked at the source, and then stored here.

mod adopt;
mod ending;
mod source;
mod status;

use std::sync::Arc;

use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_auth::form::Submission;
use hyperion_vault_auth::{AuthError, Request, Response, invalid, required};
use hyperion_vault_core::auth::{
    AuthName, ClusterSetting, FallbackId, GuardedBytes, MethodData, SettingKind,
};
use hyperion_vault_core::policy::call::SecretIdSelector;
use hyperion_vault_core::server_url;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::CallOutcome;
use hyperion_vault_engine::fields::Fields;
use zeroize::Zeroizing;

use crate::access::logins::Logins;
use crate::cluster_settings::{ClusterSettings, auth_name};
use crate::error::AppError;

pub use adopt::UnknownSecretId;
pub use source::{
    MigrationSource, SourceAnswer, SourceError, SourceLogin, SourceSecretId, SourceServer, parse_accessor,
};

/// The name of the mount's row, which holds the ID, the end in Unix milliseconds, and the JSON of the source.
const ROW: &str = "transition";
const PERIOD_DAYS_MAX: u64 = 366;
const PROBED_ROLES_MAX: usize = 32;

struct Transition {
    id: FallbackId,
    until: Timestamp,
    server: SourceServer,
}

impl Transition {
    fn decode(row: &MethodData) -> Option<Transition> {
        let (id, rest) = row.data.as_bytes().split_first_chunk()?;
        let (until, json) = rest.split_first_chunk()?;
        Some(Transition {
            id: FallbackId(*id),
            until: Timestamp::from_unix_ms(u64::from_be_bytes(*until)),
            server: serde_json::from_slice(json).ok()?,
        })
    }
}

/// Only the client certificate is optional.
pub(super) fn has_credential(row: &ClusterSetting, field: &str) -> bool {
    let (ClusterSetting::MethodData(row), "client_pem") = (row, field) else { return true };
    Transition::decode(row).is_none_or(|transition| transition.server.client_pem.is_some())
}

impl ClusterSettings {
    /// Returns a mount's transition unless it was ended. It may have expired.
    fn transition(&self, mount: &AuthName) -> Result<Option<Transition>, AppError> {
        let row = self.find::<MethodData>(mount, &auth_name(ROW)?)?;
        let Some(transition) = row.as_ref().and_then(Transition::decode) else { return Ok(None) };
        Ok((!self.has_ended(transition.id, &[])?).then_some(transition))
    }
}

impl Logins {
    #[must_use]
    pub fn with_migration_source(self, source: Arc<dyn MigrationSource>) -> Logins {
        Logins { source: Some(source), ..self }
    }

    fn source(&self) -> Result<&dyn MigrationSource, AppError> {
        self.source
            .as_deref()
            .ok_or_else(|| AppError::internal("no client for a migration's source is configured"))
    }

    fn active_transition(&self, mount: &AuthName) -> Result<Option<Transition>, AppError> {
        let Some(transition) = self.settings.transition(mount)? else { return Ok(None) };
        Ok((self.replica.present_time() < transition.until).then_some(transition))
    }

    pub(super) fn has_active_transition(&self, mount: &AuthName) -> Result<bool, AppError> {
        Ok(self.active_transition(mount)?.is_some())
    }

    pub(super) async fn probe_source(&self, mount: &AuthName) -> Result<CallOutcome, AppError> {
        let Some(transition) = self.active_transition(mount)? else { return Ok(CallOutcome::Worked) };
        if let Err(error) = self.source()?.token_ttl(&transition.server).await {
            return Ok(CallOutcome::Unavailable(error.to_string()));
        }
        let answer = self.check_lookups(mount, &transition.server).await;
        Ok(answer.map_or_else(|error| CallOutcome::Unavailable(error.to_string()), |()| CallOutcome::Worked))
    }

    /// Detects a wrong policy before the clients switch over. One role suffices, because a policy may leave out others.
    async fn check_lookups(&self, mount: &AuthName, server: &SourceServer) -> Result<(), AuthError> {
        let roles = self
            .settings
            .filter_map(mount, SettingKind::AppRole, |row| row.setting.fallback().map(|_| row.name))?;
        let mut refusal = None;
        for role in roles.iter().take(PROBED_ROLES_MAX) {
            match self.source()?.secret_id(server, role.as_str(), SecretIdSelector::SecretId("probe")).await {
                Ok(_) => return Ok(()),
                Err(error) => refusal = Some(error),
            }
        }
        refusal.map_or(Ok(()), |error| Err(AuthError::invalid(error)))
    }

    /// Starts a transition or replaces its settings, if the source accepts the token for the whole period.
    pub(super) async fn write_transition(&self, request: &mut Request<'_>) -> Result<Response, AuthError> {
        let mount = request.host.mount();
        let now = request.host.now()?;
        let until = parse_rfc3339(&required(request.fields.text("until")?, "until")?).ok();
        let latest = now.plus(Seconds::new(PERIOD_DAYS_MAX * 86_400));
        let until = until.filter(|until| now < *until && *until <= latest).ok_or_else(|| {
            invalid("until", format_args!("must be an RFC 3339 time within the next {PERIOD_DAYS_MAX} days"))
        })?;
        // A move in this vault does not change the method's path at the source.
        let at_source = self.settings.transition(mount)?.map(|old| old.server.mount);
        let at_source = at_source.as_deref().unwrap_or(mount.as_str());
        let json = source_fields(request.fields)?.with("mount", at_source).to_json()?;
        request.target.check_fields()?;
        let server = serde_json::from_slice(&json).map_err(AuthError::internal)?;
        let ttl = self.source()?.token_ttl(&server).await.map_err(AuthError::invalid)?;
        if let Some(expiry) = ttl.map(|ttl| now.plus(ttl)).filter(|expiry| *expiry < until) {
            let rule = format!(
                "expires at {}, before the transition ends; issue one with a longer TTL",
                rfc3339(expiry)
            );
            return Err(invalid("the source's token", rule));
        }
        self.check_lookups(mount, &server).await?;
        // Keeping the ID lets one revocation cover the settings in every backup.
        let id = self.settings.transition(mount)?.map_or_else(|| self.random(), |old| old.id.0);
        let data = GuardedBytes::new([&id[..], &until.as_unix_ms().to_be_bytes(), &json].concat());
        request.change(|_| Ok(MethodData { data: data.clone() })).await
    }
}

fn source_fields(fields: &Fields<'_>) -> Result<Submission, AuthError> {
    let text = |name| fields.text(name).map(|text| text.filter(|text| !text.is_empty()));
    let address = required(text("address")?, "address")?;
    if server_url::parse(&address, &["https"]).is_none_or(|url| url.query().is_some()) {
        return Err(invalid("address", "must be an https:// URL, because credentials are sent to it"));
    }
    Ok(Submission::default()
        .with("address", address.trim_end_matches('/'))
        .with("ca_pem", text("ca_pem")?)
        .with("namespace", text("namespace")?)
        .with_secret("client_pem", text("client_pem")?.map(Zeroizing::new))
        .with_secret("token", Some(Zeroizing::new(required(text("token")?, "token")?))))
}
