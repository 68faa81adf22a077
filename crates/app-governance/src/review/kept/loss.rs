//! Describes lost access as ACLs, with which everything that someone still holds is compared.

use std::sync::Arc;

use hyperion_vault_app::access::layers::reach;
use hyperion_vault_app::access::roles::mounts_of;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::served_version;
use hyperion_vault_core::mount::{KvVersion, Mount};
use hyperion_vault_core::policy::{Acl, AclMounts, Action, Capability, Role};
use hyperion_vault_core::project::{AccessLevel, Environment, Place, Project};
use hyperion_vault_core::state::table::kv_mounts;
use hyperion_vault_core::time::Timestamp;

use super::IssuedTokens;
use crate::projects::roles::invalid_rule;
use crate::review::reasons::alone;
use crate::review::subject::Rights;
use crate::review::{AccessReview, Grant, Subject};

#[derive(Default)]
pub(crate) struct Loss {
    parts: Vec<Part>,
    /// Ending something that stays within these affects no other access.
    scopes: Vec<Arc<Acl>>,
    /// The projects whose ownership and credentials count.
    pub(super) projects: Arc<Vec<Project>>,
    /// Whether the subject was removed as an owner, or is about to be.
    pub is_ownership: bool,
    /// The names of the roles and policies that the same change gave in its place.
    pub given: Vec<String>,
    pub issued: Option<IssuedTokens>,
    /// The roles and policies that were named as lost.
    pub(super) grants: Vec<Grant>,
    /// The groups that were named as left.
    pub(super) groups: Vec<Subject>,
}

struct Part {
    label: String,
    acl: Arc<Acl>,
    /// For an environment, the start of the API paths of its values. Access to metadata does not count.
    values: Option<String>,
}

impl Loss {
    /// Names the parts that `source` gives to a token whose combined rights are `effective`.
    pub(super) fn given_by(&self, source: &Acl, effective: &Acl, is_default: bool) -> Vec<String> {
        let is_given = |part: &&Part| {
            // Every right is a part of an admin's, but those of every login are not worth listing.
            if is_default && part.acl.is_admin() && !source.is_admin() {
                return false;
            }
            source.overlaps(&part.acl, |path, capability| {
                let is_value = |start: &String| path.starts_with(start) && capability != Capability::List;
                part.values.as_ref().is_none_or(is_value) && effective.may_permit(path, capability)
            })
        };
        let label = |part: &Part| match part.acl.is_admin() && !source.is_admin() {
            true => format!("some {}", part.label),
            false => part.label.clone(),
        };
        self.parts.iter().filter(is_given).map(label).collect()
    }

    /// A former admin is meant to keep ordinary rights, so losing admin rights includes only other admin rights.
    pub(super) fn includes(&self, source: &Acl) -> bool {
        let scopes = self.scopes.iter().filter(|scope| source.is_admin() || !scope.is_admin());
        source.is_within(&Vec::from_iter(scopes.map(|scope| &**scope)))
    }

    fn add(&mut self, label: String, acl: Arc<Acl>) {
        self.scopes.push(Arc::clone(&acl));
        self.parts.push(Part { label, acl, values: None });
    }
}

impl AccessReview {
    /// Everything in these environments beyond the level that is left. It does not depend on the project's roles, which
    /// an admin may have changed.
    pub(crate) fn loss_in_project(
        &self,
        project: &Project,
        mount: &Mount,
        left: &[(&Environment, Option<AccessLevel>)],
    ) -> Result<Loss, AppError> {
        let version = if mount.is_built_in() { self.built_in_version()? } else { mount.version() };
        let values = format!("{}/{}", mount.path(), if version == KvVersion::V2 { "data/" } else { "" });
        // An owner who chooses to read only is still meant to manage the project and its credentials.
        let is_shut_out = left.iter().any(|(_, left)| left.is_none());
        let mut loss = Loss {
            projects: Arc::new(Vec::from_iter(is_shut_out.then(|| project.clone()))),
            ..Loss::default()
        };
        for (environment, left) in left.iter().filter(|(_, left)| *left != Some(AccessLevel::Write)) {
            let reach = reach(&self.replica.view(), &self.grants, project, environment)?;
            let path = &reach.own.path;
            let acl = |action| self.environment_acl(mount, &reach.own, action);
            for layer in &reach.layers {
                loss.scopes.push(self.environment_acl(mount, layer, Action::Read)?);
            }
            loss.scopes.push(acl(Action::Any)?);
            let read = left.is_none().then_some(("read", Action::Read));
            for (level, action) in read.into_iter().chain([("write", Action::Update)]) {
                let label = format!("{level} access to {}", path.as_str());
                loss.parts.push(Part { label, acl: acl(action)?, values: Some(values.clone()) });
            }
        }
        Ok(loss)
    }

    /// What `grants` and the membership of `groups` would give to `subject`.
    pub(crate) fn loss_of(
        &self,
        subject: Option<&Subject>,
        mut grants: Vec<Grant>,
        groups: &[Subject],
    ) -> Result<Loss, AppError> {
        let mut loss = Loss { grants: grants.clone(), groups: groups.to_vec(), ..Loss::default() };
        grants.extend(groups.iter().flat_map(Subject::grants));
        grants.sort_unstable();
        grants.dedup();
        let own = subject.and_then(|subject| subject.rights.first()).cloned().unwrap_or_default();
        for grant in grants {
            let Some(acl) = self.acl(&alone(&grant, &own))? else { continue };
            loss.add(format!("rights of the {} {}", grant.kind().as_str(), grant.name()), acl);
        }
        let projects = self.projects()?;
        for project in projects.iter().filter(|project| groups.iter().any(|group| group.owns(project))) {
            let Some(acl) = self.project_acl(project)? else { continue };
            loss.add(format!("access to the project {}", project.folder), acl);
        }
        Ok(Loss { projects, ..loss })
    }

    /// What a project's owners can give themselves.
    pub(super) fn project_acl(&self, project: &Project) -> Result<Option<Arc<Acl>>, AppError> {
        self.acl(&Rights { roles: project.roles().cloned().collect(), ..Rights::default() })
    }

    fn environment_acl(&self, mount: &Mount, place: &Place, action: Action) -> Result<Arc<Acl>, AppError> {
        let rules = place.rules(mount, &[action]).map_err(|error| invalid_rule(&error))?;
        let additional = mounts_of(&rules, &self.replica.view(), &self.grants)?;
        let mounts = AclMounts { built_in: self.built_in_version()?, additional: &additional };
        let any = Role::built_in(Timestamp::EPOCH).ok_or_else(|| AppError::internal("no built-in role"))?;
        let role = Role { rules, is_admin: false, ..any };
        Ok(Arc::new(Acl::of_role_alone(&role, mounts)))
    }

    fn built_in_version(&self) -> Result<KvVersion, AppError> {
        Ok(served_version(self.grants.verified(kv_mounts::built_in(&*self.replica.view())?)?.as_ref()))
    }
}
