//! The shared config and credentials files, and the variables that select a source of credentials.

use std::collections::HashMap;

use aws_config::profile::{Profile, ProfileSet};
use aws_types::os_shim_internal::{Env, Fs};

use crate::describe;

/// A profile with one of these has a source of credentials.
const CREDENTIAL_KEYS: [&str; 4] =
    ["aws_secret_access_key", "role_arn", "credential_process", "sso_account_id"];
/// The SDK reports a loop of source profiles itself.
const SOURCE_PROFILES_MAX: usize = 16;

/// The variables that select a profile and its files.
const SELECTORS: [&str; 7] = [
    "AWS_PROFILE",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "HOME",
    "USERPROFILE",
    "HOMEDRIVE",
    "HOMEPATH",
];

/// Returns a lookup of the settings in the profile that another program's variables select. It loads no credentials.
///
/// # Errors
/// Names the file and line that cannot be parsed.
pub async fn profile_settings(
    variable: impl Fn(&str) -> Option<String>,
) -> Result<impl Fn(&str) -> Option<String>, String> {
    let selectors: HashMap<_, _> =
        SELECTORS.into_iter().filter_map(|name| Some((name.to_owned(), variable(name)?))).collect();
    let profiles = read_with(&Env::from(selectors)).await?;
    Ok(move |key: &str| profiles.get(key).map(str::to_owned))
}

/// The error names the file and line.
pub(crate) async fn read() -> Result<ProfileSet, String> {
    read_with(&Env::real()).await
}

async fn read_with(variables: &Env) -> Result<ProfileSet, String> {
    let loaded = aws_config::profile::load(&Fs::real(), variables, &Default::default(), None).await;
    loaded.map_err(|error| describe(&error))
}

/// Whether a `default` profile or a malformed file takes effect although `AWS_PROFILE` asks for none.
pub async fn has_implicit_profile() -> bool {
    variable("AWS_PROFILE").is_none()
        && !read().await.is_ok_and(|profiles| profiles.get_profile("default").is_none())
}

pub(crate) fn have_credentials(profiles: Option<&ProfileSet>) -> bool {
    profiles.is_some_and(|profiles| CREDENTIAL_KEYS.iter().any(|key| profiles.get(key).is_some()))
}

/// Returns a variable, unless it is unset or blank.
pub(crate) fn variable(name: &str) -> Option<String> {
    Env::real().get(name).ok().filter(|value| !value.trim().is_empty())
}

/// Describes a source that is only half configured. The SDK would go on to the next one, which is another identity.
pub(crate) fn skipped_source(profiles: Result<&ProfileSet, &String>) -> Option<String> {
    let lacks = |set: &str, needed: &str| {
        (variable(set).is_some() && variable(needed).is_none())
            .then(|| format!("{set} is set, but {needed} is not"))
    };
    if variable("AWS_ACCESS_KEY_ID").is_some() {
        return lacks("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
    }
    lacks("AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID")
        .or_else(|| profiles.map_or_else(|error| Some(error.clone()), incomplete_profile))
        .or_else(|| lacks("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"))
}

fn incomplete_profile(profiles: &ProfileSet) -> Option<String> {
    let mut name = profiles.selected_profile();
    if name == "default" && profiles.get_profile(name).is_none() {
        return None;
    }
    for _ in 0..SOURCE_PROFILES_MAX {
        let Some(profile) = profiles.get_profile(name) else {
            return Some(format!("the AWS profile {name:?} does not exist"));
        };
        if lacks_sso_role(profile) {
            return Some(format!("the AWS profile {name:?} needs sso_account_id and sso_role_name"));
        }
        if profile.get("login_session").is_some()
            && CREDENTIAL_KEYS.iter().all(|key| profile.get(key).is_none())
        {
            return Some(format!(
                "the AWS profile {name:?} is a session of `aws login`; select another profile that has \
                 `credential_process = aws configure export-credentials --profile {name} --format process`"
            ));
        }
        name = profile.get("role_arn").and(profile.get("source_profile"))?;
    }
    None
}

fn lacks_sso_role(profile: &Profile) -> bool {
    profile.get("sso_session").or(profile.get("sso_start_url")).is_some()
        && profile.get("credential_process").or(profile.get("aws_secret_access_key")).is_none()
        && profile.get("sso_account_id").and(profile.get("sso_role_name")).is_none()
}
