//! A project's first tab: its problems and environments.

use hyperion_vault_app::error::AppError;
use hyperion_vault_projects::EnvironmentSummary;

use super::{Request, environment_address};
use crate::response::secret_url;
use crate::view::{AdminPage, Alert, Block, Link, LinkStyle, Row, Table};

/// Returns tasks with their labels. Copying counts as reading.
fn changes(may_copy: bool) -> impl Iterator<Item = (&'static str, &'static str)> {
    may_copy.then_some(("copy", "Copy")).into_iter().chain([("rename", "Rename"), ("delete", "Delete")])
}

pub(super) async fn fill(
    request: &Request<'_>,
    page: &mut AdminPage,
    may_copy: bool,
) -> Result<(), AppError> {
    let problems = request.ui.problems.of_project(&request.permit).await;
    if !problems.is_empty() {
        page.blocks.push(Block::Alerts(problems.into_iter().map(|problem| Alert { problem }).collect()));
    }
    if request.permit.is_admin() {
        page.links.extend(
            changes(may_copy).map(|(task, label)| request.link(&format!("{label} project"), &[("do", task)])),
        );
    }
    page.blocks.push(Block::Table(Table {
        title: "Environments",
        columns: &["Name", "Your access", "Roles", "Actions"],
        rows: request
            .project
            .environments
            .iter()
            .map(|environment| row(request, environment, may_copy))
            .collect(),
        empty: "This project has no environments yet.",
        links: vec![request.link("New environment", &[("do", "new-environment")])],
    }));
    let deleted = request.ui.projects.undeletable(&request.permit)?;
    let rows = Vec::from_iter(deleted.iter().rev().map(|deleted| {
        let mut row = Row::new(Link::plain(&deleted.name), [page.frame.at(&deleted.deleted_at)]);
        let link = request.link("Restore", &[("do", "undelete"), ("name", &deleted.id.to_string())]);
        row.cells.push(vec![link.styled(LinkStyle::Button)]);
        row
    }));
    if !rows.is_empty() {
        page.blocks.push(Block::Table(Table {
            title: "Deleted environments",
            columns: &["Name", "Deleted", "Actions"],
            rows,
            ..Table::default()
        }));
    }
    Ok(())
}

fn row(request: &Request<'_>, environment: &EnvironmentSummary, may_copy: bool) -> Row {
    let address = environment.can_read.then(|| {
        // A folder can be empty, or hold secrets that the editor cannot change.
        if environment.is_folder && !environment.has_previews {
            secret_url(&request.project.mount, &environment.path) + "/"
        } else {
            environment_address(&request.project, &environment.path)
        }
    });
    let access = match (environment.can_read, environment.can_write) {
        (true, true) => "read and write",
        (true, false) => "read",
        (false, true) => "write",
        (false, false) => "no access",
    };
    let mut row = Row::new(Link::optional(&environment.name, address), [access.to_owned()]);
    let button = |(task, label): (&str, &str)| {
        request.link(label, &[("do", task), ("environment", &environment.name)]).styled(LinkStyle::Button)
    };
    row.cells.extend(match (&environment.read_role, &environment.write_role) {
        (Some(read), Some(write)) => {
            [Vec::from([read, write].map(Link::plain)), Vec::from_iter(changes(may_copy).map(button))]
        }
        _ => [vec![Link::plain("not adopted")], vec![button(("adopt", "Adopt"))]],
    });
    row
}
