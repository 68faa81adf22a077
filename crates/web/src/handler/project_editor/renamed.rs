//! Notices an environment or project that is renamed or deleted while its page is open. The address names the
//! environments, so the form also carries their IDs, which survive a rename.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::VersionTag;
use hyperion_vault_projects::ProjectSummary;

use crate::form::Form;
use crate::frontend::WebUi;
use crate::listing::{join, relative_name};
use crate::session::User;
use crate::view::{Compare, Place};

/// Updates the values of the field `environment`, which are `ID,NAME`. Those of environments that are gone stay.
pub(super) fn remember(project: &ProjectSummary, known: &mut Vec<String>) {
    let is_current = |(id, name): (&str, &str)| {
        name_of(project, id).is_some()
            || project.environments.iter().any(|environment| environment.name == name)
    };
    known.retain(|text| !text.split_once(',').is_none_or(is_current));
    known.extend(project.environments.iter().filter_map(|it| Some(format!("{},{}", it.id?, it.name))));
}

/// Whether `path` is in an environment that the page knew, and that no project has any more.
pub(super) fn is_deleted(ui: &WebUi, page: &Compare, path: &str) -> Result<bool, AppError> {
    let name = relative_name(path, page.project.trim_end_matches('/')).and_then(|it| it.split('/').next());
    let mut known = page.editor.environments.iter().filter_map(|text| text.split_once(','));
    let Some((id, _)) = known.find(|(_, known)| Some(*known) == name) else { return Ok(false) };
    let all = ui.projects.all(&ui.projects.replica.view())?;
    let mut ids = all.iter().flat_map(|project| project.environments.iter().map(|it| project.id_of(it)));
    Ok(ids.all(|existing| existing.to_string() != id))
}

/// Gives the page's sides their current names, and says so in a note. Returns the indexes of those that changed.
pub(super) fn follow(
    ui: &WebUi,
    user: &User,
    form: &Form,
    page: &mut Compare,
) -> Result<Vec<usize>, AppError> {
    page.editor.environments = form.all("environment").map(str::to_owned).collect();
    let known = Vec::from_iter(form.all("environment").filter_map(|text| text.split_once(',')));
    let old_project = page.project.trim_end_matches('/').to_owned();
    let Some((project, new_project)) = find(ui, user, &old_project, &known)? else { return Ok(Vec::new()) };
    let mut notes = Vec::new();
    let mut moved = Vec::new();
    let paths = page.sides.iter_mut().map(|side| &mut side.value).chain(&mut page.editor.further);
    for (side, path) in paths.enumerate() {
        let Some(relative) = relative_name(path, &old_project) else { continue };
        let (name, rest) = relative.split_once('/').unwrap_or((relative, ""));
        let id = known.iter().find(|(_, known)| *known == name).map(|(id, _)| *id);
        let name = id.and_then(|id| name_of(&project, id)).unwrap_or(name);
        let new_path = join(&join(&new_project, name), rest);
        if new_path != *path {
            notes.push(format!("{path} was renamed to {new_path}, and your changes apply there."));
            *path = new_path;
            moved.push(side);
        }
    }
    page.project = new_project;
    remember(&project, &mut page.editor.environments);
    page.editor.notes.append(&mut notes);
    Ok(moved)
}

/// A renamed secret keeps the numbers of its versions but not its ID, so the tags of the `moved` sides lose the ID.
pub(super) fn retag<'a>(moved: &[usize], tags: impl Iterator<Item = (&'a Place, &'a mut String)>) {
    for (_, tag) in tags.filter(|(place, _)| moved.contains(&place.side)) {
        if let Some(parsed) = VersionTag::parse(tag) {
            *tag = VersionTag::from(parsed.number()).to_string();
        }
    }
}

fn name_of<'a>(project: &'a ProjectSummary, id: &str) -> Option<&'a str> {
    let found = project.environments.iter().find(|it| it.id.is_some_and(|own| own.to_string() == id));
    found.map(|environment| environment.name.as_str())
}

/// Returns the project that has the `known` environments, and its path, which is written like `path`.
fn find(
    ui: &WebUi,
    user: &User,
    path: &str,
    known: &[(&str, &str)],
) -> Result<Option<(ProjectSummary, String)>, AppError> {
    if known.is_empty() {
        return Ok(None);
    }
    let at = ui.locate(user, path)?;
    let is_same = |project: &ProjectSummary| {
        project.mount == at.mount() && known.iter().any(|(id, _)| name_of(project, id).is_some())
    };
    let mut found = ui.visible_project(&at.user, &at.name)?.filter(is_same);
    if found.is_none() {
        found = ui.projects.list(&user.principal)?.into_iter().find(is_same);
    }
    let mount = path.strip_suffix(&at.name).unwrap_or_default();
    Ok(found.map(|project| {
        let path = format!("{mount}{}", project.name);
        (project, path)
    }))
}
