//! Refuses a move, a rename or the copy of an environment that would take secrets out from under a policy's restriction.

use std::borrow::Borrow;

use hyperion_vault_core::mount::{KvVersion, Mount, MountId};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Acl, Policy};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::state::table::kv_mounts;
use hyperion_vault_core::state::table::policies::StoredPolicy;

use crate::error::AppError;
use crate::mounts::served_version;
use crate::ports::View;
use crate::state::derived::DerivedCache;
use crate::state::scan::scan_table;

/// The most policies that a refusal names.
const NAMED_MAX: usize = 8;

/// What gets a new name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Renamed {
    /// Only a denial stops its move. It leaves its roles behind, so other changes of access are the purpose.
    Secret,
    /// A secret's value, which stays under its old name too. Only a denial of reading it stops the copy.
    Copy,
    /// The secret of that name, and everything below it.
    Environment,
    /// Everything below that name.
    Project,
}

/// The policies that can stop the move of a secret. A folder's move would otherwise parse all of them for each secret.
pub(in crate::secrets) struct DenyingPolicies(DerivedCache<(), Vec<(PolicyName, Acl)>>);

impl Default for DenyingPolicies {
    fn default() -> DenyingPolicies {
        DenyingPolicies(DerivedCache::unbounded())
    }
}

impl DenyingPolicies {
    /// Like [`check_restrictions`] for [`Renamed::Secret`] and [`Renamed::Copy`].
    pub(super) fn check(
        &self,
        view: &View,
        renamed: Renamed,
        from: &SecretName,
        to: &SecretName,
    ) -> Result<(), AppError> {
        let policies =
            self.0.get_or_derive((), view, |view| compile(view, Policy::has_denials)?.collect())?;
        check(view, renamed, from, to, policies.iter().map(Ok))
    }
}

/// # Errors
/// [`AppError::Conflict`] with the policies that restrict `from` and not `to`.
pub fn check_restrictions(
    view: &View,
    renamed: Renamed,
    from: &SecretName,
    to: &SecretName,
) -> Result<(), AppError> {
    check(view, renamed, from, to, compile(view, |_| true)?)
}

/// Compiles each relevant policy alone. Rows are not verified, because they can only cause a refusal here.
fn compile(
    view: &View,
    is_relevant: fn(&Policy) -> bool,
) -> Result<impl Iterator<Item = Result<(PolicyName, Acl), AppError>>, AppError> {
    let built_in = served_version(kv_mounts::built_in(&**view)?.as_ref());
    let compile = move |stored: Result<StoredPolicy, StateFault>| {
        let StoredPolicy { name, text, sealed, .. } = stored?;
        if sealed.is_some() {
            let message = format!("this node cannot decrypt the policy {name}, which may forbid the rename");
            return Err(AppError::Conflict(message));
        }
        let policy = Policy::parse(&text).ok().filter(is_relevant);
        Ok(policy.map(|policy| (name, Acl::of_policy_alone(&policy, built_in))))
    };
    Ok(scan_table::<StoredPolicy>(&**view).small_pages().map(compile).filter_map(Result::transpose))
}

fn check(
    view: &View,
    renamed: Renamed,
    from: &SecretName,
    to: &SecretName,
    policies: impl Iterator<Item = Result<impl Borrow<(PolicyName, Acl)>, AppError>>,
) -> Result<(), AppError> {
    let built_in = served_version(kv_mounts::built_in(&**view)?.as_ref());
    let from_mount = mount_of(view, from, built_in)?;
    let to_mount = mount_of(view, to, built_in)?;
    let suffixes: &[&str] = match renamed {
        Renamed::Secret | Renamed::Copy => &[""],
        Renamed::Environment => &["", "/"],
        Renamed::Project => &["/"],
    };
    let version = from_mount.version();
    let values = format!("{}/{}", from_mount.path(), if version == KvVersion::V2 { "data/" } else { "" });
    let mut causes = Vec::new();
    for policy in policies {
        let policy = policy?;
        let (name, acl) = policy.borrow();
        let mut lifted = suffixes.iter().flat_map(|suffix| {
            let [from, to] = [from, to].map(|name| [name.as_str(), suffix].concat());
            acl.lifted_by_move((&from_mount, &from), (&to_mount, &to))
        });
        let found = lifted.find(|rule| match renamed {
            Renamed::Secret => rule.is_denial,
            Renamed::Copy => rule.is_denial && rule.old_path.starts_with(&values),
            Renamed::Environment | Renamed::Project => true,
        });
        if let Some(rule) = found {
            let verb = if rule.is_denial { "denies" } else { "restricts" };
            causes.push(format!("the policy {name} {verb} {} but not {}", rule.old_path, rule.new_path));
        }
        if causes.len() == NAMED_MAX {
            break;
        }
    }
    if causes.is_empty() {
        return Ok(());
    }
    let done = if renamed == Renamed::Copy { "copied" } else { "renamed" };
    Err(AppError::Conflict(format!(
        "{from} was not {done}, because {}; an admin must first repeat the rule for the new path in the same policy, \
         or remove it",
        causes.join(", and ")
    )))
}

fn mount_of(view: &View, name: &SecretName, built_in: KvVersion) -> Result<Mount, AppError> {
    match name.mount() {
        None => Ok(Mount::built_in(built_in)),
        Some(MountId::Cubbyhole(owner)) => Ok(Mount::cubbyhole(owner)),
        Some(MountId::Kv(id)) => kv_mounts::get(&**view, &id)?
            .and_then(|row| Some(row.kv_mount()?.mount()))
            .ok_or(AppError::NotFound("no such mount")),
    }
}
