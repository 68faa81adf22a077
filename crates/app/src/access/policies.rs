//! Manages ACL policies written in Vault's policy language.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::policy::{Permit, Policy, call};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::state::command::{DeletePolicy, PutPolicy};
use hyperion_vault_core::state::table::policies;
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::{Command, Effect, Refusal};

use crate::access::tokenless_reads;
use crate::error::AppError;
use crate::ports::View;
use crate::reused_names::Name;
use crate::state::grants::GrantVerifier;
use crate::state::replica::{ChangeError, Replica, request};
use crate::state::revision;
use crate::state::scan::scan_table;

const CHANGED: &str = "someone else has changed or deleted the policy since you opened it";

pub struct Policies {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
}

impl Policies {
    #[must_use]
    pub fn new(replica: Arc<Replica>, grants: Arc<GrantVerifier>) -> Policies {
        Policies { replica, grants }
    }

    /// Returns all policy names, with the built-in policies last.
    pub fn list(&self, _: &Permit<call::ListPolicies>) -> Result<Vec<String>, AppError> {
        let view = self.replica.view();
        let mut names = Vec::new();
        for policy in scan_table::<StoredPolicy>(&*view) {
            let name = policy?.name;
            if !name.is_built_in() {
                names.push(name.to_string());
            }
        }
        names.extend(PolicyName::BUILT_IN.map(str::to_owned));
        Ok(names)
    }

    /// Returns the policy's original text, or `None` if it does not exist.
    ///
    /// # Errors
    /// [`AppError::Internal`] if the row was altered. Its text is withheld, because saving an edit would sign it.
    pub fn read(&self, permit: &Permit<call::ReadPolicy>) -> Result<Option<String>, AppError> {
        self.text(&self.replica.view(), &permit.target().name)
    }

    /// Returns whether the policy allows slashes in the values of its templates.
    pub fn allows_slashes(&self, permit: &Permit<call::ReadPolicy>) -> Result<bool, AppError> {
        self.stored_slashes(&permit.target().name)
    }

    /// False for an altered row, so that a write can replace it.
    fn stored_slashes(&self, name: &PolicyName) -> Result<bool, AppError> {
        let stored =
            policies::get(&*self.replica.view(), name)?.filter(|stored| stored.allows_slashes == Some(true));
        stored.map_or(Ok(false), |stored| self.grants.is_authentic(&stored))
    }

    /// An existing policy keeps its setting, so writing it again gives its holders nothing new.
    fn default_slashes(&self, name: &PolicyName, policy: &Policy, is_new: bool) -> Result<bool, AppError> {
        if !is_new {
            return self.stored_slashes(name);
        }
        Ok(policy.expects_slashes())
    }

    /// Whether slashes, which may have been a default for the stored text, would now apply to other claims.
    fn extends_slashes(&self, name: &PolicyName, new: &Policy) -> Result<bool, AppError> {
        let old = self.text(&self.replica.view(), name)?.and_then(|text| Policy::parse(&text).ok());
        Ok(old.is_some_and(|old| old.expects_slashes()) && !new.expects_slashes())
    }

    fn text(&self, view: &View, name: &PolicyName) -> Result<Option<String>, AppError> {
        if name.is_root() {
            return Ok(Some(String::new()));
        }
        let stored = self.grants.verified(policies::get(&**view, name)?)?;
        let text = stored.map(|policy| policy.text);
        Ok(text.or_else(|| name.is_default().then(|| Policy::built_in_default().text().to_owned())))
    }

    /// Creates or replaces a policy. The change applies to existing tokens immediately. Logs a warning if this node
    /// serves `reads_without_token`, which bypass policies. Without `allows_slashes`, that setting is unchanged.
    ///
    /// # Errors
    /// [`AppError::Invalid`] with the line number if the policy is invalid or unsupported, or if a new policy's
    /// name is ambiguous in a URL. [`AppError::Conflict`] unless the current text has the `expected` [`revision`].
    pub async fn write(
        &self,
        permit: &Permit<call::WritePolicy>,
        (text, expected): (&str, Option<&str>),
        allows_slashes: Option<bool>,
        reads_without_token: bool,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let policy = Policy::parse(text).map_err(|error| AppError::Invalid(error.to_string()))?;
        let name = permit.target().name.clone();
        let is_new = !name.is_built_in() && policies::get(&*self.replica.view(), &name)?.is_none();
        if is_new && !name.is_normalized_path() {
            let message = "policy name must not start or end with `/`, or have an empty, `.` or `..` segment";
            return Err(AppError::Invalid(message.to_owned()));
        }
        let has_slashes = allows_slashes.map_or_else(|| self.default_slashes(&name, &policy, is_new), Ok)?;
        let must_warn = policy.warning().is_some()
            || (has_slashes && allows_slashes.is_none() && self.extends_slashes(&name, &policy)?);
        if must_warn {
            audit.set_success_status(200);
        }
        let mut put = PutPolicy {
            sealed: None,
            allows_slashes: has_slashes.then_some(true),
            name,
            text: policy.text().to_owned(),
            mac: GrantMac::from_bytes([0; 32]),
        };
        put.mac = self.grants.mac(&put.mac_input())?;
        let check = |view: &View| {
            let current = self.text(view, &permit.target().name)?.map(|text| revision::of(text.as_bytes()));
            match (expected, current.as_deref().unwrap_or(revision::ABSENT)) {
                (Some(revision::ABSENT), current) if current != revision::ABSENT => {
                    Err(AppError::Conflict("a policy with this name already exists".to_owned()))
                }
                (Some(expected), current) if expected != current => {
                    Err(AppError::Conflict(CHANGED.to_owned()))
                }
                _ => Ok(()),
            }
        };
        let command = Command::PutPolicy(put);
        let lock = self.replica.lock_grants().await;
        changed(match expected {
            Some(_) => self.replica.change_if(command, check, audit).await,
            None => self.replica.change(command, audit).await,
        })?;
        drop(lock);
        policy.warning().into_iter().for_each(request::notify);
        if allows_slashes.is_none() && has_slashes != policy.expects_slashes() {
            let effect = if has_slashes { "fills several path segments" } else { "grants nothing" };
            request::notify(format!(
                "in this policy, a claim with a slash {effect}; set allow_slashes_in_identity_templates to change that"
            ));
        }
        if is_new {
            Name::Policy(permit.target().name.clone()).announce_taken(&self.replica, audit).await;
        }
        if reads_without_token {
            tracing::warn!(policy = permit.target().name.as_str(), "{}", tokenless_reads::WARNING);
        }
        Ok(())
    }

    /// Deletes a policy if it exists.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for a built-in policy.
    pub async fn delete(
        &self,
        permit: &Permit<call::DeletePolicy>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.target().name.clone();
        let lock = self.replica.lock_grants().await;
        match changed(self.replica.change(Command::DeletePolicy(DeletePolicy { name }), audit).await) {
            Err(AppError::NotFound(_)) => return Ok(()),
            other => other?,
        }
        drop(lock);
        Name::Policy(permit.target().name.clone()).announce_freed(&self.replica, audit).await;
        Ok(())
    }
}

fn changed(result: Result<Effect, ChangeError>) -> Result<(), AppError> {
    match result {
        Ok(_) => Ok(()),
        Err(ChangeError::Refused(Refusal::PolicyNotFound)) => Err(AppError::NotFound("no such policy")),
        Err(ChangeError::Refused(refusal @ Refusal::PolicyBuiltIn)) => {
            Err(AppError::Invalid(refusal.to_string()))
        }
        Err(other) => Err(other.into()),
    }
}
