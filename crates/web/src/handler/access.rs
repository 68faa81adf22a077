//! The Access page: people, machines and permissions. A tab shows the start of each of its lists.

mod check;
mod panels;
pub(super) mod permissions;
mod project_roles;
mod reviewer;
mod tables;
mod tokens;

use axum::http::StatusCode;
use hyperion_vault_app_governance::review::{Subject, SubjectKind};
use hyperion_vault_pipeline::Call;

pub(crate) use tokens::revoke;

use super::admin::links::{self, Area};
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::response::{render_mode, render_view};
use crate::session::User;
use crate::view::{Access, AccessCheck, Frame, Link, LinkStyle, Tab, Table};

/// The most rows of a list that shares its tab with another.
const OVERVIEW_ROWS: usize = 15;
/// The most names that the access check suggests.
const SUGGESTIONS_MAX: usize = 200;

/// What the lists of one request are built from.
struct Lists<'a> {
    ui: &'a WebUi,
    user: &'a User,
    frame: &'a Frame,
    subjects: &'a [Subject],
    /// The first row of the requested page.
    from: Option<&'a str>,
    /// The cursor in the list of tokens.
    after: Option<&'a str>,
}

impl Lists<'_> {
    /// `show` names a tab or one of its lists.
    fn select(&self, show: &str) -> Result<(Tab, Vec<Table>), HandlerError> {
        let of_kind = |kind| tables::subjects(self.ui, self.user, self.subjects, kind);
        let page = |table: Table| vec![table.paged(self.from, &links::tab_address(show))];
        if let Some(grant) = reviewer::parse_grant(show) {
            return Ok((Tab::Permissions, page(self.holders(&grant))));
        }
        Ok(match show {
            "machines" if self.from.is_some() => (Tab::Machines, page(of_kind(SubjectKind::LoginRole)?)),
            "machines" if !self.user.is_admin() => {
                let roles = start(of_kind(SubjectKind::LoginRole)?, show);
                (Tab::Machines, vec![roles, start(self.reviewed_tokens(), "tokens")])
            }
            "tokens" if !self.user.is_admin() => (Tab::Machines, page(self.reviewed_tokens())),
            "machines" => {
                (Tab::Machines, vec![start(of_kind(SubjectKind::LoginRole)?, show), self.first_tokens()?])
            }
            "tokens" | "logins" => (Tab::Machines, vec![self.tokens(show)?]),
            "methods" if self.user.manages(Area::AuthMethods) => {
                (Tab::Machines, page(tables::auth_methods(self.ui)?))
            }
            "permissions" | "roles" | "policies" => (Tab::Permissions, vec![self.permissions(show)?]),
            "mounts" if self.user.manages(Area::Mounts) => {
                (Tab::Permissions, page(tables::mounts(self.ui, self.user)?))
            }
            "groups" => (Tab::People, page(of_kind(SubjectKind::Group)?)),
            "people" if self.from.is_some() => (Tab::People, page(of_kind(SubjectKind::Person)?)),
            _ => {
                let people = start(of_kind(SubjectKind::Person)?, "people");
                (Tab::People, vec![people, start(of_kind(SubjectKind::Group)?, "groups")])
            }
        })
    }
}

/// Keeps the first rows, and links to the whole list.
fn start(mut table: Table, show: &str) -> Table {
    if table.rows.len() > OVERVIEW_ROWS {
        let address = links::address("access", &[("show", show), ("from", "0")]);
        table
            .links
            .push(Link::new(format!("Show all {}", table.rows.len()), address).styled(LinkStyle::MoreRows));
        table.rows.truncate(OVERVIEW_ROWS);
    }
    table
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let permit = user.reviewer()?;
    let [show, subject, action, mount, path, after, from, token] =
        call.query(["show", "who", "action", "mount", "path", "after", "from", "token"])?;
    let scope = reviewer::scope(&user, show.as_deref().unwrap_or_default().trim());
    let directory = ui.access_review.directory(permit, scope).await?;
    let frame = user.frame(call);
    let is_partial = directory.is_partial;
    let lists = Lists {
        ui,
        user: &user,
        frame: &frame,
        subjects: &directory.subjects,
        from: from.as_deref(),
        after: after.as_deref(),
    };
    if let Some(name) = token {
        return lists.show_token(name.trim(), call);
    }
    let [show, subject, action, mount, path] =
        [show, subject, action, mount, path].map(|text| text.unwrap_or_default().trim().to_owned());
    let (tab, tables) =
        lists.select(if subject.is_empty() && path.is_empty() { &show } else { "permissions" })?;
    let panels = lists.panels(tab)?;
    let names =
        directory.subjects.iter().map(|subject| subject.label().to_owned()).take(SUGGESTIONS_MAX).collect();
    let check = AccessCheck { subject, action, mount, path, subjects: names };
    let result = check::run(ui, &user, &check).await?;
    render_view(
        StatusCode::OK,
        &Access { frame, check, result, tab, tables, panels, is_partial },
        render_mode(&call.headers),
    )
}
