//! Sets how long a login lasts in a setup for people, which is LDAP or single sign-on, and describes that limit in the
//! instructions. The default is a working day.

use hyperion_vault_app::access::logins::{LoginLifetime, MountedAuthMethod, WORKING_DAY};
use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::auth::TokenSettings;
use hyperion_vault_core::setup::MAX_TTL;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::MountLimits;
use hyperion_vault_engine::duration;

use super::recipe::{PEOPLE_ROLE, Recipe};
use super::{Answers, Provider, Run};

impl Run<'_> {
    /// Adds the limit to the recipe. All groups of an auth method share one limit, so a later setup keeps the existing
    /// one, and fails if its answers ask for another.
    pub(super) fn limit_logins(
        &self,
        mounted: &MountedAuthMethod,
        recipe: &mut Recipe,
        answers: &Answers,
    ) -> Result<(), AppError> {
        if token_settings_row(answers.provider()).is_none() {
            return Ok(());
        }
        let wanted = answers.optional(MAX_TTL.key).map(|text| parse_limit(&text, mounted)).transpose()?;
        let limits = match (self.lifetime(answers)?, wanted) {
            (Some(existing), Some(wanted)) if existing.total != Some(wanted) => {
                return Err(AppError::Conflict(format!(
                    "a login at {} lasts {}, for every group; choose another path, or change it for all of them: {}",
                    self.path,
                    existing.describe(),
                    existing.command_for(wanted)
                )));
            }
            (Some(existing), _) => existing.token,
            (None, _) => TokenSettings { max_ttl: wanted.or(Some(WORKING_DAY)), ..TokenSettings::default() },
        };
        let fields = recipe.role.as_mut().unwrap_or(&mut recipe.config);
        *fields = std::mem::take(fields)
            .with("token_ttl", limits.ttl.map(Seconds::get))
            .with("token_max_ttl", limits.max_ttl.map(Seconds::get))
            .with("token_explicit_max_ttl", limits.explicit_max_ttl.map(Seconds::get))
            .with("token_period", limits.period.map(Seconds::get));
        Ok(())
    }

    /// Returns the sentences that precede the instructions.
    pub(super) fn describe_limit(&self, answers: &Answers) -> Result<String, AppError> {
        let Some(lifetime) = self.lifetime(answers)? else { return Ok(String::new()) };
        let time = lifetime.describe();
        Ok(if lifetime.is_risky() {
            format!(
                "A login lasts {time}, even after its account is disabled. To limit it to a working day, run `{}`. ",
                lifetime.command_for(WORKING_DAY)
            )
        } else if lifetime.total == Some(WORKING_DAY) {
            format!("A login lasts {time}, a working day; token_max_ttl changes that. ")
        } else {
            format!("A login lasts {time}. ")
        })
    }

    fn lifetime(&self, answers: &Answers) -> Result<Option<LoginLifetime>, AppError> {
        let logins = &self.setup.logins;
        let found = logins.mounted(self.path.as_str())?.zip(token_settings_row(answers.provider()));
        found.map_or(Ok(None), |(mounted, role)| logins.lifetime(&mounted, &auth_name(role)?))
    }
}

/// Returns the name of the row that holds the token settings, or `None` if the setup is not for people.
const fn token_settings_row(provider: Provider) -> Option<&'static str> {
    match provider {
        Provider::SingleSignOn => Some(PEOPLE_ROLE),
        Provider::Ldap => Some("config"),
        Provider::GitHub | Provider::GitLab | Provider::Kubernetes => None,
    }
}

fn parse_limit(text: &str, mounted: &MountedAuthMethod) -> Result<Seconds, AppError> {
    let limit = duration::parse(text).map_err(|error| AppError::Invalid(format!("longest login {error}")))?;
    let max = MountLimits::from(mounted.mount()).effective_max_ttl();
    if limit == Seconds::ZERO || limit > max {
        let max = duration::format_secs(max.get());
        return Err(AppError::Invalid(format!(
            "longest login must be above 0, and at most the auth method's {max}"
        )));
    }
    Ok(limit)
}
