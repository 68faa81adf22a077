//! Reads the secrets in a project's folder, to find which environments exist and which secrets a change must move, copy
//! or delete.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::state::scan::Extent;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::project::{Environment, EnvironmentName, Project};
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_core::state::table::roles;
use hyperion_vault_core::state::table::secrets::{self, Scope};

use super::plan::parse_environment;

/// The most secrets that one change writes. A move writes two rows.
pub(super) const SECRETS_MAX: usize = COMMAND_ITEMS_MAX / 2;
/// The most entries of a folder that are examined.
const ENTRIES_MAX: usize = 1_000;

/// A map or subfolder that could be an environment.
pub struct Child {
    pub name: EnvironmentName,
    pub is_folder: bool,
}

pub(super) fn children(view: &View, folder: &SecretName) -> Result<Vec<Child>, AppError> {
    let prefix = format!("{folder}/");
    let mut children = Vec::<Child>::new();
    let mut last = None::<String>;
    for examined in 0..=ENTRIES_MAX {
        let scope = Scope { mount: folder.mount(), prefix: &prefix };
        let Some(secret) = secrets::page(&**view, scope, last.as_deref(), 1)?.pop() else { break };
        if examined == ENTRIES_MAX {
            Extent::Truncated.warn_if_truncated(&format!("entries of the project {folder}"), ENTRIES_MAX);
            break;
        }
        let rest = secret.name.as_str().strip_prefix(&prefix).unwrap_or_default();
        let (name, is_folder) = rest.split_once('/').map_or((rest, false), |(name, _)| (name, true));
        last =
            Some(if is_folder { format!("{prefix}{name}/{}", char::MAX) } else { secret.name.to_string() });
        if let Ok(name) = EnvironmentName::parse(name)
            && (is_folder || secret.format == SecretFormat::Map)
        {
            children.retain(|child| child.name != name);
            children.push(Child { name, is_folder });
        }
    }
    Ok(children)
}

/// Returns the maps and subfolders that the project's record does not list as environments yet.
pub fn unadopted(view: &View, project: &Project) -> Result<Vec<Child>, AppError> {
    let mut found = children(view, &project.folder)?;
    found.retain(|child| project.environment(child.name.as_str()).is_none());
    Ok(found)
}

/// Whether the map or folder of a recorded environment exists. This is computed and never stored, because any command
/// on secrets can change it. An empty folder counts as existing while the environment's write role exists.
pub(super) fn exists(view: &View, project: &Project, environment: &Environment) -> Result<bool, AppError> {
    let (_, path) = parse_environment(project, environment.name.as_str())?;
    Ok(secrets::exists(&**view, &path)?
        || (environment.is_folder
            && (roles::get(&**view, &environment.write_role)?.is_some() || !below(view, &path)?.is_empty())))
}

/// Returns the secrets below `folder`. If it returns more than [`SECRETS_MAX`], the list may be incomplete.
pub(super) fn below(view: &View, folder: &SecretName) -> Result<Vec<Secret>, AppError> {
    let prefix = format!("{folder}/");
    Ok(secrets::page(&**view, Scope { mount: folder.mount(), prefix: &prefix }, None, SECRETS_MAX + 1)?)
}

/// Like [`below`], with the secret `path` itself.
pub(super) fn at_or_below(view: &View, path: &SecretName) -> Result<Vec<Secret>, AppError> {
    Ok(secrets::get(&**view, path)?.into_iter().chain(below(view, path)?).collect())
}

/// Replaces the prefix `from` of a secret's name with `to`.
pub(super) fn relocated(
    name: &SecretName,
    from: &SecretName,
    to: &SecretName,
) -> Result<SecretName, AppError> {
    let rest = name.as_str().strip_prefix(from.as_str()).unwrap_or_default();
    let moved = SecretName::parse(&format!("{to}{rest}"));
    Ok(moved
        .map_err(|rule| AppError::Invalid(format!("the new name of {name} {rule}")))?
        .in_mount(to.mount()))
}

pub(super) fn too_many_secrets() -> AppError {
    AppError::Invalid(format!(
        "one call can change at most {SECRETS_MAX} secrets; move, copy or delete some of them separately"
    ))
}
