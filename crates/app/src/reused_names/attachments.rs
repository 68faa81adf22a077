//! Lists what is attached to an entity or group, and so passes to whoever gets a login that selects it.

use hyperion_vault_core::identity::{Identity, IdentityKind};
use hyperion_vault_core::name::{RoleName, SecretName};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::project_credential::ProjectCredential;
use hyperion_vault_core::state::table::identities;
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::time::Timestamp;

use crate::state::holders::{is_owner, referenced_roles};

/// The name of the group of all invited users, and of the enforcement that requires their second factor.
pub const INVITED: &str = "invited-users";

pub(crate) enum Attachment<'a> {
    /// The folder of the project.
    Ownership(&'a SecretName),
    Group(Box<Identity>),
    /// Lasting, or from a temporary grant that is still running.
    Role(RoleName),
    Policy(&'a PolicyName),
    /// A token or CI login that they created in a project.
    Credential(&'a ProjectCredential),
    LinkedLogin,
    /// Templates in policies can use it.
    Metadata,
    SecondFactor,
    Disabled,
}

/// The most powerful come first, because a notice names only a few.
pub(crate) fn attachments<'a>(
    rows: &dyn Rows,
    identity: &'a Identity,
    projects: &'a [Project],
    now: Timestamp,
) -> Result<Vec<Attachment<'a>>, StateFault> {
    // There is no `..`, so that a new field does not compile until it is listed or ignored here.
    let Identity {
        id,
        merged,
        groups,
        policies,
        aliases,
        metadata,
        factors,
        is_disabled,
        // `referenced_roles` reads these two.
        roles: _,
        temporary: _,
        requests: _,
        policy_roles: _,
        kind: _,
        name: _,
        created_at: _,
        updated_at: _,
        revision: _,
        expires: _,
        is_external: _,
        sealed: _,
        is_paused: _,
        distinct_from: _,
        is_offboarded: _,
    } = identity;
    let owned = projects.iter().filter(|project| is_owner(project, identity));
    let mut found = Vec::from_iter(owned.map(|project| Attachment::Ownership(&project.folder)));
    for id in groups {
        let group = identities::get(rows, IdentityKind::Group, *id)?;
        found.extend(group.map(|group| Attachment::Group(Box::new(group.identity))));
    }
    found.extend(referenced_roles(identity, now).into_iter().map(Attachment::Role));
    found.extend(policies.iter().map(Attachment::Policy));
    let credentials = projects.iter().flat_map(|project| &project.credentials);
    let created = credentials.filter(|it| it.creator.is_some_and(|by| by == *id || merged.contains(&by)));
    found.extend(created.map(Attachment::Credential));
    found.extend(aliases.iter().skip(1).map(|_| Attachment::LinkedLogin));
    let has_metadata = metadata.iter().next().is_some()
        || aliases.iter().any(|alias| alias.custom_metadata.iter().next().is_some());
    found.extend(has_metadata.then_some(Attachment::Metadata));
    found.extend(factors.is_some().then_some(Attachment::SecondFactor));
    found.extend(is_disabled.then_some(Attachment::Disabled));
    Ok(found)
}
