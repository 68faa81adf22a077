//! Chooses the secret or folder that a setup's role may read and that its snippet passes to `run`.
//!
//! That is the folder in the answers, if there is one. Otherwise it is the environment of an existing role, the only
//! path that it can read, or else the path with the role's name.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, PathPattern, Role};
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_core::state::table::secrets;

use super::{Answers, Provider};

const NAMES_SHOWN_MAX: usize = 8;
const SECRETS_SCANNED_MAX: usize = 1_000;

pub(super) struct Source {
    pub name: String,
    /// Sentences that say why the snippet cannot run yet. Empty if it can.
    pub warning: String,
}

pub(super) fn starts_program(answers: &Answers) -> bool {
    !matches!(answers.provider(), Provider::Ldap | Provider::SingleSignOn)
}

/// `role` is the role to grant, if it already exists, and `its_environment` the environment that has that role.
pub(super) fn choose(
    view: &View,
    answers: &Answers,
    role: Option<&Role>,
    its_environment: Option<String>,
) -> Result<Source, AppError> {
    let named = answers.get("folder");
    let starts_program = starts_program(answers);
    let must_infer_folder = starts_program && !answers.is_given("folder");
    let name = match role {
        Some(role) if must_infer_folder => {
            its_environment.map_or_else(|| from_role(view, role, named), Ok)?
        }
        Some(role) if answers.is_given("folder") && !can_read(view, role, named)? => {
            return Err(AppError::Conflict(format!(
                "the role {} exists and cannot read {named}; edit it, or choose another name",
                role.name
            )));
        }
        _ => named.to_owned(),
    };
    if !starts_program {
        return Ok(Source { name, warning: String::new() });
    }
    // If secrets are named after the repository and none after the role, only suggest them. Granting them all could
    // include production.
    let workload = ["repository", "project", "service_account"].map(|key| answers.get(key)).concat();
    let likely = names(view, workload.rsplit('/').next().unwrap_or_default())?;
    if must_infer_folder && role.is_none() && !likely.is_empty() && names(view, &name)?.is_empty() {
        let cause = format!("There is no secret or folder {name} yet. Unless you create it, delete the role");
        return Ok(Source { warning: format!("{}. ", ask_for_folder(&cause, &likely)), name });
    }
    Ok(Source { warning: warning(view, role, &name)?, name })
}

fn warning(view: &View, role: Option<&Role>, name: &str) -> Result<String, AppError> {
    if let Some(role) = role
        && !can_read(view, role, name)?
    {
        return Ok(format!("The role {} cannot read {name}. Allow that before the first run. ", role.name));
    }
    let found = contents(view, name)?;
    let maps = found.iter().filter(|secret| secret.format == SecretFormat::Map).count();
    Ok(match found.first() {
        // A full path may be the route of an engine.
        None if !name.starts_with('/') => {
            format!("There is no secret or folder {name} yet. Create it before the first run. ")
        }
        Some(first) if first.name.as_str() != name && maps > 1 => format!(
            "The folder {name} holds several maps, which `run` refuses if they share a key. If they are environments, \
             delete this role and repeat the setup with a folder such as {}. ",
            first.name
        ),
        _ => String::new(),
    })
}

/// Returns the only path that the role's rules name. If they name none, or several and the role can read `named`,
/// returns `named`.
fn from_role(view: &View, role: &Role, named: &str) -> Result<String, AppError> {
    let is_readable = can_read(view, role, named)?;
    let paths = readable(role).map(|path| path.within(BUILT_IN_MOUNT).unwrap_or(path.as_str()));
    let names = paths.map(|path| path.trim_end_matches(['*', '/']).to_owned());
    let mut names: Vec<_> = names.filter(|name| !name.is_empty() && super::answers::is_word(name)).collect();
    names.sort();
    names.dedup();
    match names.as_slice() {
        [only] => Ok(only.clone()),
        _ if is_readable => Ok(named.to_owned()),
        [] => Ok(named.to_owned()),
        _ => Err(AppError::Invalid(ask_for_folder(
            &format!("the role {} can read several paths", role.name),
            &names,
        ))),
    }
}

fn ask_for_folder(cause: &str, names: &[String]) -> String {
    let shown: Vec<_> = names.iter().take(NAMES_SHOWN_MAX).map(String::as_str).collect();
    format!("{cause}; set the folder (--folder) to the one to use: {}", shown.join(", "))
}

fn readable(role: &Role) -> impl Iterator<Item = &PathPattern> {
    role.rules.iter().filter(|rule| matches!(rule.action, Action::Read | Action::Any)).map(|rule| &rule.path)
}

/// Whether `run --all NAME` gets a value with this role. If nothing has that name yet, it may become a secret or a folder.
fn can_read(view: &View, role: &Role, name: &str) -> Result<bool, AppError> {
    if name.starts_with('/') {
        let covers = |path: &str| {
            path.strip_suffix('*').map_or(path == name, |prefix| format!("{name}/").starts_with(prefix))
        };
        return Ok(role.is_admin || readable(role).any(|path| path.is_full() && covers(path.as_str())));
    }
    let mut names = names(view, name)?;
    if names.is_empty() {
        names = vec![name.to_owned(), format!("{name}/x")];
    }
    Ok(role.is_admin || readable(role).any(|path| names.iter().any(|name| path.covers(BUILT_IN_MOUNT, name))))
}

fn names(view: &View, name: &str) -> Result<Vec<String>, AppError> {
    Ok(contents(view, name)?.iter().map(|secret| secret.name.to_string()).collect())
}

/// Returns the secret of this name, and the first secrets in the folder of this name.
fn contents(view: &View, name: &str) -> Result<Vec<Secret>, AppError> {
    let Ok(exact) = SecretName::parse(name) else { return Ok(Vec::new()) };
    let inside = secrets::page_visible(&**view, &format!("{name}/"), None, SECRETS_SCANNED_MAX)?;
    Ok(secrets::get(&**view, &exact)?.into_iter().chain(inside).collect())
}
