//! Creates, updates and deletes roles.

pub mod assignment;
pub(crate) mod policy_roles;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::KvMount;
use hyperion_vault_core::limits::ROLE_RULES_MAX;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{AdminPermit, ReviewPermit, Role, Rule};
use hyperion_vault_core::secret::Description;
use hyperion_vault_core::state::command::{CreateRole, DeleteRole, SetRules};
use hyperion_vault_core::state::table::{kv_mounts, roles};
use hyperion_vault_core::state::{Command, Effect, Refusal};

use crate::error::AppError;
use crate::ports::View;
use crate::reused_names::{Name, check_role_name};
use crate::state::grants::GrantVerifier;
use crate::state::replica::{ChangeError, Replica};
use crate::state::revision;

/// Maximum attempts to set rules while other nodes replace the role concurrently.
const SET_RULES_TRIES_MAX: usize = 5;

pub struct Roles {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
}

/// A role to be created.
pub struct NewRole {
    pub name: RoleName,
    pub description: Option<Description>,
    pub is_admin: bool,
    pub rules: Vec<Rule>,
}

impl Roles {
    #[must_use]
    pub fn new(replica: Arc<Replica>, grants: Arc<GrantVerifier>) -> Roles {
        Roles { replica, grants }
    }

    /// # Errors
    /// [`AppError::Conflict`] when the name is taken, or still held from a deleted role; [`AppError::Invalid`] for too many rules.
    pub async fn create(
        &self,
        permit: AdminPermit,
        new: NewRole,
        audit: &mut AuditContext,
    ) -> Result<Role, AppError> {
        let role = self.create_unannounced(permit, new, audit).await?;
        Name::Role(role.name.clone()).announce_taken(&self.replica, audit).await;
        Ok(role)
    }

    /// The caller must report who already names the role.
    pub async fn create_unannounced(
        &self,
        _: AdminPermit,
        new: NewRole,
        audit: &mut AuditContext,
    ) -> Result<Role, AppError> {
        let mut create = CreateRole {
            name: new.name,
            description: new.description,
            is_admin: new.is_admin,
            rules: limited(new.rules)?,
            mac: None,
        };
        create.mac = Some(self.grants.mac(&create.mac_input())?);
        let _lock = self.replica.lock_grants().await;
        Box::pin(check_role_name(&self.replica, &create.name)).await?;
        changed_role(self.replica.change(Command::CreateRole(create), audit).await?)
    }

    /// Returns all roles sorted by name, omitting those that fail MAC verification.
    pub fn list(&self, permit: impl Into<ReviewPermit>) -> Result<Vec<Role>, AppError> {
        self.list_where(permit, |_| true)
    }

    /// Returns the roles with these names, omitting those that are missing or fail MAC verification.
    pub fn list_named<'a>(
        &self,
        _: impl Into<ReviewPermit>,
        names: impl Iterator<Item = &'a RoleName>,
    ) -> Result<Vec<Role>, AppError> {
        let view = self.replica.view();
        let mut found = Vec::new();
        for name in names {
            if let Some(role) = roles::get(&*view, name)? {
                found.extend(self.grants.authentic(role)?);
            }
        }
        Ok(found)
    }

    /// Like [`Roles::list`], but verifies and returns only the roles that `is_wanted` selects.
    pub fn list_where(
        &self,
        _: impl Into<ReviewPermit>,
        is_wanted: impl Fn(&Role) -> bool,
    ) -> Result<Vec<Role>, AppError> {
        let roles = roles::all(&*self.replica.view())?.into_iter().filter(is_wanted);
        roles.filter_map(|role| self.grants.authentic(role).transpose()).collect()
    }

    /// # Errors
    /// [`AppError::NotFound`] if the role does not exist, or [`AppError::Internal`] if its row was altered.
    pub fn read(
        &self,
        _: impl Into<ReviewPermit>,
        name: &RoleName,
        audit: &mut AuditContext,
    ) -> Result<Role, AppError> {
        let role = roles::get(&*self.replica.view(), name)?.ok_or(Refusal::RoleNotFound)?;
        self.authentic(role, audit)
    }

    /// Describes each rule that currently grants nothing.
    pub fn warnings(&self, role: &Role) -> Result<Vec<String>, AppError> {
        let mounts = mounts_of(&role.rules, &self.replica.view(), &self.grants)?;
        let warning = |rule: &Rule| {
            let reason = rule.why_ineffective(&mounts)?;
            Some(format!(
                "the rule {}:{} grants nothing, because {reason}",
                rule.action.as_str(),
                rule.path.as_str()
            ))
        };
        Ok(role.rules.iter().filter_map(warning).collect())
    }

    /// Replaces a role's rules. The change applies to its tokens immediately.
    ///
    /// # Errors
    /// [`AppError::Conflict`] for the built-in role, or [`AppError::Internal`] if the row was altered and must not be
    /// re-signed.
    pub async fn set_rules(
        &self,
        _: AdminPermit,
        name: RoleName,
        rules: Vec<Rule>,
        audit: &mut AuditContext,
    ) -> Result<Role, AppError> {
        let rules = limited(rules)?;
        let _lock = self.replica.lock_grants().await;
        for _ in 0..SET_RULES_TRIES_MAX {
            let role = self.replica.check_state(|view| found(view, &name)).await?;
            let set_rules = self.sign_rules(role, rules.clone(), audit)?;
            match self.replica.change(Command::SetRules(set_rules), audit).await {
                // The role was replaced or deleted concurrently. This node has now applied that change, so retry.
                Err(ChangeError::Refused(Refusal::RoleNotFound)) => {}
                other => return changed_role(other?),
            }
        }
        Err(AppError::unavailable(
            "too many concurrent changes to this role; try again",
            "repeated write conflicts",
        ))
    }

    /// Like [`Roles::set_rules`], if the role still has the `expected` [`revision_of`].
    ///
    /// # Errors
    /// [`AppError::Conflict`] if it doesn't.
    pub async fn edit_rules(
        &self,
        _: AdminPermit,
        name: RoleName,
        (rules, expected): (Vec<Rule>, &str),
        audit: &mut AuditContext,
    ) -> Result<Role, AppError> {
        let _lock = self.replica.lock_grants().await;
        let role = self.replica.check_state(|view| found(view, &name)).await?;
        let command = Command::SetRules(self.sign_rules(role, limited(rules)?, audit)?);
        let check = |view: &View| match revision_of(&found(view, &name)?) == expected {
            true => Ok(()),
            false => {
                Err(AppError::Conflict("someone else has changed the role since you opened it".to_owned()))
            }
        };
        changed_role(self.replica.change_if(command, check, audit).await?)
    }

    /// # Errors
    /// [`AppError::Conflict`] if the role is built in or has unrevoked tokens.
    pub async fn delete(
        &self,
        _: AdminPermit,
        name: RoleName,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_grants().await;
        changed_role(self.replica.change(Command::DeleteRole(DeleteRole { name }), audit).await?).map(drop)
    }

    /// Builds the signed command. The MAC covers the whole role, so the existing row is verified first.
    fn sign_rules(
        &self,
        role: Role,
        rules: Vec<Rule>,
        audit: &mut AuditContext,
    ) -> Result<SetRules, AppError> {
        let role = self.authentic(role, audit)?;
        let name = role.name.clone();
        let created_at = Some(role.created_at);
        let mut set_rules = SetRules { name, rules, mac: None, created_at };
        if !role.is_built_in() {
            set_rules.mac = Some(self.grants.mac(&set_rules.mac_input(&role))?);
        }
        Ok(set_rules)
    }

    fn authentic(&self, role: Role, audit: &mut AuditContext) -> Result<Role, AppError> {
        self.grants.authentic(role)?.ok_or_else(|| {
            audit.detail("altered role row");
            AppError::internal("the row was altered")
        })
    }
}

/// Returns the enabled mounts that the full paths of `rules` are in. A mount whose row was altered is omitted.
pub fn mounts_of<'a>(
    rules: impl IntoIterator<Item = &'a Rule>,
    view: &View,
    grants: &GrantVerifier,
) -> Result<Vec<KvMount>, AppError> {
    let mut mounts = Vec::<KvMount>::new();
    for Rule { path, .. } in rules.into_iter().filter(|rule| rule.path.is_full()) {
        if !mounts.iter().any(|mount| path.within(mount.path.as_str()).is_some())
            && let Some(stored) = kv_mounts::containing(&**view, path.as_str().trim_start_matches('/'))?
            && grants.is_authentic(&stored)?
        {
            mounts.extend(stored.kv_mount().cloned());
        }
    }
    Ok(mounts)
}

/// Identifies the content of a role.
#[must_use]
pub fn revision_of(role: &Role) -> String {
    revision::of(&role.mac_input())
}

fn found(view: &View, name: &RoleName) -> Result<Role, ChangeError> {
    Ok(roles::get(&**view, name)?.ok_or(Refusal::RoleNotFound)?)
}

/// Extracts the created, updated or deleted role from a command's effect.
fn changed_role(effect: Effect) -> Result<Role, AppError> {
    match effect {
        Effect::Role(role) => Ok(*role),
        _ => Err(AppError::internal("unexpected result from role command")),
    }
}

fn limited(rules: Vec<Rule>) -> Result<Vec<Rule>, AppError> {
    if rules.len() > ROLE_RULES_MAX {
        return Err(AppError::Invalid(format!("a role can have at most {ROLE_RULES_MAX} permissions")));
    }
    Ok(rules)
}
