//! Lists identity groups and the group mappings of auth methods together, as far as the caller may see them.

use std::collections::BTreeMap;

use hyperion_vault_core::auth::{AuthName, ClusterSetting, Group, SettingKind};
use hyperion_vault_core::identity::IdentityKind;
use hyperion_vault_core::limits::IDENTITY_LIST_MAX;
use hyperion_vault_core::policy::call::{self, IdentityPath, Selector};
use hyperion_vault_core::policy::{Capability, Principal, Requirement, canonical, fold_case};

use super::groups::collision;
use super::{Logins, MountedAuthMethod};
use crate::access::identity::Page;
use crate::error::AppError;

#[derive(Default)]
pub struct GroupList {
    pub groups: Vec<ListedGroup>,
    pub warnings: Vec<String>,
}

/// The details are `None` if the caller may list the group but not read it.
pub struct ListedGroup {
    /// `METHOD/NAME` for a mapping.
    pub name: String,
    /// `internal`, `external` or `mapping`.
    pub kind: Option<&'static str>,
    pub rights: Option<Group>,
    /// Only the provider knows the members of a mapping.
    pub member_count: Option<usize>,
    /// The auth method, and the name of the group at its provider.
    pub source: Option<(AuthName, String)>,
}

impl Logins {
    /// Needs `list` on the identity groups or on the mappings of some auth method, and `read` for the details.
    pub fn groups(&self, caller: &Principal) -> Result<GroupList, AppError> {
        let mut mounts = Vec::new();
        for row in self.settings.mounts()? {
            mounts.extend(self.mounted(row.mount.as_str())?);
        }
        let mut list = GroupList::default();
        let mut mappings = Vec::new();
        for mounted in &mounts {
            mappings.push(self.listed_mappings(caller, mounted)?);
        }
        match self.listed_identity_groups(caller, &mounts) {
            Err(AppError::Denied { .. }) if mappings.iter().flatten().any(|found| !found.is_empty()) => {
                list.warnings.push(
                    "identity groups are not shown, because the token lacks list on identity/group/name"
                        .to_owned(),
                );
            }
            groups => list.groups = groups?,
        }
        list.warnings.extend(collisions(&list.groups));
        if mappings.iter().any(Option::is_none) {
            list.warnings
                .push("some group mappings are not shown, because the token lacks list on them".to_owned());
        }
        list.groups.extend(mappings.into_iter().flatten().flatten());
        let hidden = list.groups.iter().filter(|group| group.rights.is_none()).count();
        if hidden > 0 {
            list.warnings.push(format!(
                "the token may not read the details of {hidden} of {} entries",
                list.groups.len()
            ));
        }
        Ok(list)
    }

    fn listed_identity_groups(
        &self,
        caller: &Principal,
        mounts: &[MountedAuthMethod],
    ) -> Result<Vec<ListedGroup>, AppError> {
        let path = |name: &str| IdentityPath {
            kind: IdentityKind::Group,
            selector: Selector::Name(name.to_owned()),
        };
        let permit = caller.permit(call::ListIdentities(path("")))?;
        let listing = self.identities().list(&permit, &Page { after: None, limit: IDENTITY_LIST_MAX })?;
        let groups = listing.items.into_iter().map(|item| {
            let group = item.identity;
            let is_readable = caller.permit(call::ReadIdentity(path(group.name.as_str()))).is_ok();
            let source = mounts.iter().find_map(|mounted| {
                Some((
                    mounted.name().clone(),
                    group.alias_at(&mounted.mount().api_accessor())?.name.to_string(),
                ))
            });
            ListedGroup {
                name: group.name.to_string(),
                kind: is_readable.then_some(if group.is_external { "external" } else { "internal" }),
                rights: is_readable.then(|| Group {
                    policies: group.policies.clone(),
                    roles: group.roles().to_vec(),
                    policy_roles: None,
                }),
                member_count: is_readable.then_some(item.member_entities),
                source: source.filter(|_| is_readable),
            }
        });
        Ok(groups.collect())
    }

    /// Returns `None` if the caller may not list them.
    fn listed_mappings(
        &self,
        caller: &Principal,
        mounted: &MountedAuthMethod,
    ) -> Result<Option<Vec<ListedGroup>>, AppError> {
        let Some(route) = self.declaration(mounted.method()).route_for(SettingKind::Group) else {
            return Ok(Some(Vec::new()));
        };
        let mount = mounted.name();
        let may = |capability, path: &str| {
            let path = canonical(&format!("auth/{mount}/{path}")).into_owned();
            caller.permit(call::CallAuthMethod((path, Requirement::Only(capability)))).is_ok()
        };
        if !may(Capability::List, route.path("").trim_end_matches('/')) {
            return Ok(None);
        }
        let listed = self.settings.filter_map(mount, SettingKind::Group, |row| {
            let ClusterSetting::Group(rights) = row.setting else { return None };
            Some(ListedGroup {
                name: format!("{mount}/{}", row.name),
                kind: Some("mapping"),
                rights: may(Capability::Read, &route.path(row.name.as_str())).then_some(rights),
                member_count: None,
                source: Some((mount.clone(), row.name.to_string())),
            })
        });
        listed.map(Some)
    }
}

fn collisions(groups: &[ListedGroup]) -> Vec<String> {
    let mut counts = BTreeMap::<_, usize>::new();
    for (mount, name) in groups.iter().filter_map(|group| group.source.as_ref()) {
        *counts.entry((mount, fold_case(name))).or_default() += 1;
    }
    let shared = counts.into_iter().filter(|(_, count)| *count > 1);
    shared.map(|((mount, name), _)| collision(mount.as_str(), &name)).collect()
}
