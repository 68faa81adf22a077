//! Words the roles of projects as the access that they give, such as "shop: writes dev, reads prod".

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app_governance::projects::RoleAccess;
use hyperion_vault_app_governance::review::{Grant, Subject};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::project::AccessLevel;

use crate::frontend::WebUi;
use crate::handler::admin::{links, project};
use crate::listing::stage_order;
use crate::session::User;
use crate::view::{Link, LinkStyle};

pub(super) struct ProjectRoles(BTreeMap<RoleName, RoleAccess>);

impl ProjectRoles {
    pub(super) fn held_by(ui: &WebUi, user: &User, subjects: &[&Subject]) -> Result<ProjectRoles, AppError> {
        let roles = subjects.iter().flat_map(|subject| subject.grants()).filter_map(|grant| match grant {
            Grant::Role(name) => Some(name),
            Grant::Policy(_) => None,
        });
        Ok(ProjectRoles(ui.projects.access_of_roles(user.reviewer()?, &BTreeSet::from_iter(roles))?))
    }

    /// Returns a line for each of the subject's projects, followed by its other roles and policies.
    pub(super) fn describe(&self, user: &User, subject: &Subject, all: &[Subject]) -> Vec<Link> {
        let mut projects = BTreeMap::<String, BTreeMap<&str, AccessLevel>>::new();
        let mut others = subject.grants();
        others.retain(|grant| {
            let Grant::Role(name) = grant else { return true };
            let Some(access) = self.0.get(name) else { return true };
            let levels = projects.entry(project::path_of(&access.mount, &access.project)).or_default();
            let level = levels.entry(&access.environment).or_insert(access.level);
            *level = access.level.max(*level);
            false
        });
        let lines = projects.iter().map(|(path, levels)| {
            let address =
                user.is_admin().then(|| links::address("project", &[("path", path), ("show", "access")]));
            Link::optional(format!("{path}: {}", summary(levels)), address).styled(LinkStyle::Line)
        });
        lines.chain(links::existing(user, &others, all)).collect()
    }
}

fn summary(levels: &BTreeMap<&str, AccessLevel>) -> String {
    let clauses = [("writes", AccessLevel::Write), ("reads", AccessLevel::Read)].map(|(verb, wanted)| {
        let mut names =
            Vec::from_iter(levels.iter().filter(|(_, level)| **level == wanted).map(|(name, _)| *name));
        names.sort_by_key(|name| stage_order(name));
        Some(match names.split_last()? {
            (only, []) => format!("{verb} {only}"),
            (last, earlier) => format!("{verb} {} and {last}", earlier.join(", ")),
        })
    });
    Vec::from_iter(clauses.into_iter().flatten()).join(", ")
}
