//! MFA methods and enforcements. They share one row, so a login needs one lookup and no enforcement can lose its method.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName, ClusterSetting, MethodData, SettingKind};
use hyperion_vault_core::identity::{Identity, IdentityId};
use hyperion_vault_core::policy::fold_case;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use minicbor::{Decode, Encode};

use super::{Factors, invalid};
use crate::access::identity::{IdentityReader, ResolveError};
use crate::error::AppError;
use crate::ports::View;
use crate::reused_names::INVITED;
use crate::state::grants::GrantVerifier;

pub type MethodId = IdentityId;

/// The parameters of new keys, and the rules for checking codes. The fields are named as in the Vault API.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TotpMethod {
    #[n(0)]
    pub id: MethodId,
    /// Unique unless it is empty.
    #[n(1)]
    pub name: String,
    #[n(2)]
    pub issuer: String,
    #[n(3)]
    pub algorithm: String,
    #[n(4)]
    pub digits: u32,
    /// In seconds.
    #[n(5)]
    pub period: u64,
    /// In bytes.
    #[n(6)]
    pub key_size: u32,
    /// In pixels. 0 means no image.
    #[n(7)]
    pub qr_size: u32,
    #[n(8)]
    pub skew: u32,
    #[n(9)]
    pub max_validation_attempts: u32,
    #[n(10)]
    pub enable_self_enrollment: bool,
}

impl TotpMethod {
    /// Whether `text` is the method's ID or name.
    pub(super) fn is_named(&self, text: &str) -> bool {
        MethodId::parse(text) == Some(self.id) || (!text.is_empty() && text == self.name)
    }
}

/// Requires one of `methods` from each login that matches any of the other sets.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Enforcement {
    #[n(0)]
    pub id: IdentityId,
    #[n(1)]
    pub methods: BTreeSet<MethodId>,
    #[n(2)]
    pub accessors: BTreeSet<String>,
    #[n(3)]
    pub types: BTreeSet<String>,
    #[n(4)]
    pub groups: BTreeSet<IdentityId>,
    #[n(5)]
    pub entities: BTreeSet<IdentityId>,
    /// The groups of providers, as `ACCESSOR/NAME`. `None` instead of an empty set, which older members can store.
    #[n(6)]
    pub mappings: Option<BTreeSet<String>>,
}

impl Enforcement {
    fn covers_mount(&self, mount: &AuthMount) -> bool {
        self.types.contains(mount.type_name()) || self.accessors.contains(&mount.api_accessor())
    }

    pub(super) fn has_identities(&self) -> bool {
        !self.groups.is_empty() || !self.entities.is_empty() || self.mappings.is_some()
    }

    /// Whether the login uses a password, and the entity has a factor for one of the methods. The enforcement of invited
    /// users covers those logins too, so that leaving its group does not switch off a factor.
    fn covers_enrolled(&self, mount: &AuthMount, entity: &Identity) -> bool {
        // Unreadable factors must not waive the requirement.
        mount.method == AuthMethod::UserPass
            && Factors::of(entity)
                .ok()
                .is_none_or(|factors| self.methods.iter().any(|id| factors.was_enrolled_for(id)))
    }

    fn covers_entity(&self, entity: &Identity, groups: &[Identity]) -> bool {
        self.entities.contains(&entity.id)
            || !self.entities.is_disjoint(&entity.merged)
            || groups.iter().any(|group| self.groups.contains(&group.id))
            || self.mappings.iter().flatten().any(|mapping| is_in_mapped_group(entity, mapping))
    }
}

/// Goes by the entity's latest login at the mapping's auth method.
fn is_in_mapped_group(entity: &Identity, mapping: &str) -> bool {
    let Some((accessor, name)) = mapping.split_once('/') else { return false };
    let Some(alias) = entity.alias_at(accessor) else { return false };
    let name = fold_case(name);
    let mapped = alias.mapped_groups.iter().flatten().map(AuthName::as_str);
    alias.last_groups().into_iter().chain(mapped).any(|group| fold_case(group) == name)
}

/// The methods of each enforcement that applies to a login, by its name.
pub(crate) type Constraints = BTreeMap<String, Vec<TotpMethod>>;

#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Config {
    #[n(0)]
    pub(super) methods: Vec<TotpMethod>,
    #[n(1)]
    pub(super) enforcements: BTreeMap<String, Enforcement>,
}

impl Config {
    pub(super) fn mount() -> AuthName {
        AuthName::parse(MethodData::MFA_MOUNT).unwrap_or_default()
    }

    /// Fails if the row was altered, and so does every login.
    pub fn load(view: &View, grants: &GrantVerifier) -> Result<Config, AppError> {
        Config::from_row(grants.verified(Config::row(view)?)?.map(|found| found.setting))
    }

    pub fn is_altered(view: &View, grants: &GrantVerifier) -> Result<bool, AppError> {
        Config::row(view)?.map_or(Ok(false), |row| Ok(!grants.is_authentic(&row)?))
    }

    pub(super) fn row(view: &View) -> Result<Option<StoredSetting>, AppError> {
        Ok(cluster_settings::get(&**view, &Config::mount(), SettingKind::MethodData, &AuthName::default())?)
    }

    pub(super) fn from_row(row: Option<ClusterSetting>) -> Result<Config, AppError> {
        match row {
            None => Ok(Config::default()),
            Some(ClusterSetting::MethodData(row)) => {
                minicbor::decode(row.data.as_bytes()).map_err(AppError::internal)
            }
            Some(_) => Err(AppError::internal("the MFA settings are unreadable")),
        }
    }

    /// Looks up a method by ID or name.
    pub(super) fn method(&self, text: &str) -> Result<&TotpMethod, AppError> {
        let found = self.methods.iter().find(|method| method.is_named(text));
        found.ok_or_else(|| invalid("no MFA method has this ID"))
    }

    /// Refuses to delete a group or entity, whose logins would then need no second factor.
    pub(crate) fn check_not_named(&self, identity: &Identity) -> Result<(), AppError> {
        let ids = || identity.merged.iter().chain([&identity.id]);
        self.refuse_if_any(&format!("{} {}", identity.kind.as_str(), identity.name), |rule| {
            ids().any(|id| rule.groups.contains(id) || rule.entities.contains(id))
        })
    }

    /// Like [`Config::check_not_named`], for a group whose members need a second factor as members of `parent`.
    pub(crate) fn check_not_within(&self, group: &Identity, parent: &Identity) -> Result<(), AppError> {
        let Some((name, _)) = self.enforcements.iter().find(|(_, rule)| rule.groups.contains(&parent.id))
        else {
            return Ok(());
        };
        Err(invalid(format!(
            "the MFA enforcement {name} names the group {parent}, which contains the group {group}, so deleting that \
             would switch off a second factor; first take {group} out of {parent}",
            parent = parent.name,
            group = group.name
        )))
    }

    /// Like [`Config::check_not_named`], for the group mapping `name` of an auth method.
    pub(crate) fn check_mapping_not_named(&self, mount: &AuthMount, name: &AuthName) -> Result<(), AppError> {
        let target = format!("{}/{name}", mount.api_accessor());
        self.refuse_if_any(&format!("group mapping {name}"), |rule| {
            rule.mappings.as_ref().is_some_and(|mappings| mappings.contains(&target))
        })
    }

    fn refuse_if_any(&self, what: &str, names_it: impl Fn(&Enforcement) -> bool) -> Result<(), AppError> {
        let Some((name, _)) = self.enforcements.iter().find(|(_, rule)| names_it(rule)) else {
            return Ok(());
        };
        let command = ShellCommand::new("mfa delete").arg(name);
        Err(invalid(format!(
            "the MFA enforcement {name} names the {what}, so deleting that would switch off a second factor; first \
             remove it from the enforcement, or run `{command}`"
        )))
    }

    /// Whether some login at the mount could need a second factor.
    pub(super) fn may_cover(&self, mount: &AuthMount) -> bool {
        self.enforcements.values().any(|rule| rule.has_identities() || rule.covers_mount(mount))
    }

    pub(crate) fn constraints(
        &self,
        mount: &AuthMount,
        entity: &Identity,
        reader: &IdentityReader<'_>,
    ) -> Result<Constraints, AppError> {
        // An enforcement outlasts the rights of a group that has lapsed.
        let mut member = entity.clone();
        member.groups.extend(entity.lapsed_groups());
        let groups = reader.groups_of(&member).map_err(|error| match error {
            ResolveError::Failed(error) => error,
            ResolveError::Missing | ResolveError::Unusable(_) => {
                AppError::denied("permission denied: the entity's groups cannot be determined")
            }
        })?;
        Ok(self.applying(mount, Some((entity, &groups))))
    }

    pub fn applying(&self, mount: &AuthMount, member: Option<(&Identity, &[Identity])>) -> Constraints {
        let mut constraints = self.targeting(mount, member);
        if let Some(rule) = self.enforcements.get(INVITED)
            && member.is_some_and(|(entity, _)| rule.covers_enrolled(mount, entity))
        {
            constraints.insert(INVITED.to_owned(), self.methods_of(rule));
        }
        constraints
    }

    fn methods_of(&self, rule: &Enforcement) -> Vec<TotpMethod> {
        self.methods.iter().filter(|method| rule.methods.contains(&method.id)).cloned().collect()
    }

    /// Like [`Config::applying`], but only the enforcements that would still apply after a reset of the factors.
    pub(super) fn targeting(
        &self,
        mount: &AuthMount,
        member: Option<(&Identity, &[Identity])>,
    ) -> Constraints {
        let mut constraints = Constraints::new();
        for (name, rule) in &self.enforcements {
            if rule.covers_mount(mount)
                || member.is_some_and(|(entity, groups)| rule.covers_entity(entity, groups))
            {
                constraints.insert(name.clone(), self.methods_of(rule));
            }
        }
        constraints
    }
}
