//! Renames a project or an environment. Its secrets move with their history, and the rules of all roles are rewritten
//! to the new paths. Policies are not rewritten: one whose restriction would be lifted refuses the rename, and the caller
//! gets a warning about those whose grants are affected.

mod carry;
mod history;

use std::collections::BTreeSet;

use hyperion_vault_app::access::identity::Revised;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::steps::SecretStep;
use hyperion_vault_app::secrets::{Renamed, check_restrictions};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Role, Rule};
use hyperion_vault_core::project::Project;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::table::{restore, roles};

use super::plan::{Planner, name_conflict, parse_environment};
use super::roles::pattern;
use super::{folder, no_such_environment};

impl Planner<'_, '_> {
    pub(super) fn rename_project(&mut self, mut project: Project, to: &str) -> Result<Project, AppError> {
        // This needs an admin, because it gives the owners control of a folder that was not theirs.
        self.require_admin()?;
        self.check_adopted(&project, None)?;
        let to = self.parse_in_same_mount(to)?;
        self.check_folder(&to)?;
        if !folder::below(self.view, &to)?.is_empty() {
            return Err(name_conflict(format_args!("{to} is already a folder")));
        }
        check_restrictions(self.view, Renamed::Project, &project.folder, &to)?;
        self.add_step("rename", format_args!("project {} to {to}", project.folder));
        self.move_all(folder::below(self.view, &project.folder)?, &project.folder, &to)?;
        self.record_rename(&mut project, self.permit.folder(), &to)?;
        Ok(Project { folder: to, ..project })
    }

    pub(super) fn rename_environment(
        &mut self,
        mut project: Project,
        name: &str,
        to: &str,
    ) -> Result<Project, AppError> {
        let (old_name, from) = parse_environment(&project, name)?;
        let (new_name, to) = parse_environment(&project, to)?;
        self.check_adopted(&project, Some(name))?;
        let moved = folder::at_or_below(self.view, &from)?;
        if moved.is_empty() && project.environment(name).is_none() {
            return Err(no_such_environment(&project, name));
        }
        if !folder::at_or_below(self.view, &to)?.is_empty() {
            return Err(name_conflict(format_args!("{to} already exists")));
        }
        // A map that is not adopted may be renamed to an environment whose own map is gone. That undoes a `secret mv`.
        if let Some(other) = project.environment(new_name.as_str())
            && (project.environment(name).is_some() || folder::exists(self.view, &project, other)?)
        {
            let command =
                ShellCommand::new("env delete").option("--in", self.argument()).operands([&new_name]);
            return Err(name_conflict(format_args!(
                "{to} has no secret, but keeps its roles until you run `{command}`"
            )));
        }
        if !name.eq_ignore_ascii_case(new_name.as_str()) {
            self.check_case_conflict(&project, &new_name)?;
        }
        check_restrictions(self.view, Renamed::Environment, &from, &to)?;
        self.add_step("rename", format_args!("environment {from} to {to}"));
        self.move_all(moved, &from, &to)?;
        self.record_rename(&mut project, &from, &to)?;
        if let Some(renamed) = project.environments.iter_mut().find(|found| found.name == old_name) {
            renamed.name = new_name;
        }
        project.environments.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(project)
    }

    /// Refuses to rename an environment that an older CLI created and that is not adopted yet. Its role is recognized
    /// only by its name, which would no longer match.
    fn check_adopted(&self, project: &Project, only: Option<&str>) -> Result<(), AppError> {
        let folder = &project.folder;
        match self
            .legacy_environments(project)?
            .iter()
            .find(|(name, _)| only.is_none_or(|only| name.as_str() == only))
        {
            Some((name, _)) => Err(AppError::Conflict(format!(
                "{folder}/{name} is not adopted yet; run `{}` first",
                ShellCommand::new("project create").arg(self.argument())
            ))),
            None => Ok(()),
        }
    }

    fn move_all(&mut self, moved: Vec<Secret>, from: &SecretName, to: &SecretName) -> Result<(), AppError> {
        // A running restore has already checked which environment each name stands for, and cannot check again when it
        // finishes.
        if restore::get(&**self.view)?.staging.is_some_and(|staging| staging.prefix.is_some()) {
            return Err(AppError::Conflict("a restore is running; rename when it has ended".to_owned()));
        }
        self.move_deleted_secrets(&moved, from, to)?;
        self.move_subscriptions(from, to)?;
        let mut names = Vec::new();
        for secret in moved {
            let to = folder::relocated(&secret.name, from, to)?;
            names.push((Some(secret.name.clone()), to.clone()));
            self.plan.secrets.push(SecretStep::Move { from: secret.name, id: secret.id, to });
        }
        let mut updated = Vec::new();
        for role in roles::all(&**self.view)? {
            let rules = role
                .rules
                .iter()
                .map(|rule| self.renamed_rule(rule, from, to))
                .collect::<Result<Vec<_>, _>>()?;
            if rules != role.rules
                && let Some(mut role) = self.projects.grants.authentic(role)?
            {
                self.add_step(
                    "update",
                    format_args!("role {}, which keeps its name and its holders", role.name),
                );
                self.set_rules(&role, rules.clone())?;
                role.rules = rules;
                updated.push(role);
            }
        }
        self.warn(format!("project files, jobs and references that name {from} must be changed to {to}"));
        self.rename_in_grants(&updated, from, to)?;
        self.warn_about_readers(&names, &updated)
    }

    /// Adds the new path to the running temporary grants of these roles, so that their later reads can be found in the
    /// audit log.
    fn rename_in_grants(
        &mut self,
        roles: &[Role],
        from: &SecretName,
        to: &SecretName,
    ) -> Result<(), AppError> {
        let assignments = self.assignments()?;
        let now = assignments.now;
        let [from, to] = [from, to].map(|name| FullPath::of(self.mount().path(), name.as_str()));
        let holders = roles.iter().filter_map(|role| self.holders.of(&role.name));
        let mut records = Vec::new();
        for (kind, id) in BTreeSet::from_iter(holders.flat_map(|holders| &holders.identities)) {
            let Some(mut record) = assignments.reader.get(*kind, *id)?.map(Revised::from) else { continue };
            for grant in
                record.new.temporary.iter_mut().flatten().filter(|it| !it.is_ended && now < it.ends_at)
            {
                grant.follow_rename(from.as_str(), to.as_str(), now);
            }
            records.push(record);
        }
        self.plan.commands.extend(assignments.command(records, false)?);
        Ok(())
    }

    /// Returns the rule with its path changed to `to`, if it is at or below `from`.
    fn renamed_rule(&self, rule: &Rule, from: &SecretName, to: &SecretName) -> Result<Rule, AppError> {
        // A secret with the name of the project itself is outside its folder.
        let is_moved =
            |rest: &&str| rest.starts_with('/') || (rest.is_empty() && from != self.permit.folder());
        let rest = rule.path.within(self.mount().path()).and_then(|path| path.strip_prefix(from.as_str()));
        Ok(match rest.filter(is_moved) {
            Some(rest) => Rule { action: rule.action, path: pattern(self.mount(), &format!("{to}{rest}"))? },
            None => rule.clone(),
        })
    }
}
