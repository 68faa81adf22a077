//! Finds who holds each role: people, groups, users, login roles and tokens.
//!
//! These refer to a role by name, even if no such role exists. A project that created a role of that name would give
//! them access by accident, so a change looks here before it chooses a name. It also uses the holders in its warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use std::sync::OnceLock;

use hyperion_vault_app::access::identity::{IdentityReader, RightsReader};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::holders::{self, Holder, Order};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::identity::{Identity, IdentityId, IdentityKind};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::state::sealed::AsStored;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::token_index::TokenGroups;
use hyperion_vault_core::time::Timestamp;

const NAMED_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Holders {
    by_role: BTreeMap<RoleName, RoleHolders>,
    /// See [`Holders::grants`]. It lacks those of service tokens.
    configured_grants: BTreeSet<Vec<Grant>>,
    tokens: Option<ServiceTokens>,
    settings_revision: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grant {
    Role(RoleName),
    Policy(PolicyName),
}

fn grants_of(roles: &[RoleName], policies: &PolicyNames) -> Vec<Grant> {
    roles.iter().cloned().map(Grant::Role).chain(policies.iter().cloned().map(Grant::Policy)).collect()
}

fn grants_of_setting(setting: &ClusterSetting) -> Vec<Grant> {
    match setting {
        ClusterSetting::Group(group) => grants_of(&group.roles, &group.policies),
        ClusterSetting::UserMapping(user) => grants_of(&user.rights.roles, &user.rights.policies),
        other => {
            other.token_settings().map(|token| grants_of(&token.roles, &token.policies)).unwrap_or_default()
        }
    }
}

/// The service tokens. There can be many, so they are read only for the roles that a change asks about.
struct ServiceTokens {
    view: View,
    now: Timestamp,
    groups: TokenGroups,
    /// For each role that a service token has, all its holders, including those that are not tokens. Filled on first
    /// use.
    by_role: BTreeMap<RoleName, OnceLock<RoleHolders>>,
}

#[derive(Clone, Default)]
pub(super) struct RoleHolders {
    pub count: usize,
    pub identities: Vec<(IdentityKind, IdentityId)>,
    /// When the oldest holder was created.
    pub oldest: Option<Timestamp>,
    named: Vec<String>,
}

impl RoleHolders {
    fn add(&mut self, created_at: Timestamp, holder: Arguments<'_>) {
        self.count += 1;
        self.oldest = Some(self.oldest.map_or(created_at, |oldest| oldest.min(created_at)));
        if self.named.len() < NAMED_MAX {
            self.named.push(holder.to_string());
            self.named.dedup();
        }
    }
}

impl ServiceTokens {
    fn new(view: &View, now: Timestamp) -> Result<ServiceTokens, AppError> {
        let groups = TokenGroups::read(&**view)?;
        let roles = groups.iter().flat_map(|group| &group.profile.roles);
        let by_role = roles.map(|role| (role.clone(), OnceLock::new())).collect();
        Ok(ServiceTokens { view: View::clone(view), now, groups, by_role })
    }

    /// Adds the live service tokens that have `role`. An unreadable token counts as a holder from the earliest time, so
    /// that no new role gets this name.
    fn added_to(&self, mut holders: RoleHolders, role: &RoleName) -> RoleHolders {
        let rows = AsStored(&*self.view);
        for token in self.groups.tokens(&rows, |profile| profile.roles.contains(role)) {
            match token {
                Ok(token) if !token.is_live(self.now) => {}
                Ok(token) => holders.add(token.grant.created_at, format_args!("a service token")),
                Err(_) => holders.add(Timestamp::EPOCH, format_args!("an unreadable service token")),
            }
        }
        holders
    }
}

impl Holders {
    /// Finds the holders of all roles. It does not verify their rows, because being listed here grants nothing.
    pub(super) async fn scan(replica: &Replica, grants: &GrantVerifier) -> Result<Holders, AppError> {
        let view = replica.view();
        let now = replica.now(&view)?;
        let tokens = Some(ServiceTokens::new(&view, now)?);
        let mounts = RightsReader::new(IdentityReader::new(&view, grants))?.mounts().clone();
        let mut found = Holders { settings_revision: meta::settings_revision(&*view)?, ..Holders::default() };
        let mut visit = |holder: Holder<'_>| match holder {
            Holder::Identity(identity) => {
                let kind = if identity.kind == IdentityKind::Group { "group" } else { "person" };
                let roles = holders::referenced_roles(identity, now);
                found.configured_grants.insert(grants_of(&roles, &identity.policies));
                if roles.is_empty() {
                    return;
                }
                found.add(
                    &roles,
                    identity.created_at,
                    format_args!("{kind} {}", display_name(identity, &mounts)),
                );
                for role in roles {
                    found.by_role.entry(role).or_default().identities.push((identity.kind, identity.id));
                }
            }
            Holder::Setting(row) => {
                found.configured_grants.insert(grants_of_setting(&row.setting));
                let kind = match row.setting.kind() {
                    SettingKind::User | SettingKind::UserMapping => "user",
                    SettingKind::Group => "group mapping",
                    _ => "login role",
                };
                found.add(
                    row.setting.roles(),
                    row.created_at,
                    format_args!("{kind} {}/{}", row.mount, row.name),
                );
            }
            Holder::Token(token) => {
                found
                    .configured_grants
                    .insert(grants_of(&token.permissions.roles, &token.permissions.policies));
                found.add(&token.permissions.roles, token.created_at, format_args!("token {}", token.name))
            }
            Holder::ServiceToken(_) => {}
        };
        let _ = holders::visit_configured(&view, now, Order::IdentitiesFirst, usize::MAX, &mut visit).await?;
        Ok(Holders { tokens, ..found })
    }

    fn add(&mut self, roles: &[RoleName], created_at: Timestamp, holder: Arguments<'_>) {
        for role in roles {
            self.by_role.entry(role.clone()).or_default().add(created_at, holder);
        }
    }

    /// Whether no rights have changed between the scan and `view`.
    pub(super) fn are_current(&self, view: &View) -> Result<bool, AppError> {
        Ok(meta::settings_revision(&**view)? == self.settings_revision)
    }

    pub(super) fn of(&self, role: &RoleName) -> Option<&RoleHolders> {
        let configured = self.by_role.get(role);
        let Some(tokens) = &self.tokens else { return configured };
        let Some(all) = tokens.by_role.get(role) else { return configured };
        let all = all.get_or_init(|| tokens.added_to(configured.cloned().unwrap_or_default(), role));
        (all.count > 0).then_some(all)
    }

    /// Returns each combination of roles and policies that a person, group, login role or live token has.
    pub(super) fn grants(&self) -> BTreeSet<Vec<Grant>> {
        let mut all = self.configured_grants.clone();
        let Some(ServiceTokens { view, now, groups, .. }) = &self.tokens else { return all };
        let rows = AsStored(&**view);
        for group in groups.iter() {
            let grants = grants_of(&group.profile.roles, &group.profile.policies);
            if !all.contains(&grants) && group.tokens(&rows).flatten().any(|token| token.is_live(*now)) {
                all.insert(grants);
            }
        }
        all
    }

    pub(super) fn describe(&self, role: &RoleName) -> String {
        let Some(holders) = self.of(role) else { return "none".to_owned() };
        match holders.count - holders.named.len() {
            0 => holders.named.join(", "),
            more => format!("{} and {more} more", holders.named.join(", ")),
        }
    }
}

/// Returns the identity's logins, each as the path of an auth method and the name there.
pub(super) fn logins_of<'a>(
    identity: &'a Identity,
    mounts: &'a BTreeMap<AuthName, AuthMount>,
) -> impl Iterator<Item = (&'a AuthName, &'a str)> {
    mounts
        .iter()
        .filter_map(move |(path, mount)| Some((path, identity.alias_at(&mount.api_accessor())?.known_name())))
}

/// If the identity has a generated name, returns one of its logins to show instead. `AppRole` logins are skipped,
/// because their name is the role ID, which must stay private.
pub(super) fn shown_login<'a>(
    identity: &'a Identity,
    mounts: &'a BTreeMap<AuthName, AuthMount>,
) -> Option<(&'a AuthName, &'a str)> {
    let is_generated = identity.name.as_str().starts_with(&format!("{}_", identity.kind.as_str()));
    let is_public =
        |path: &AuthName| mounts.get(path).is_some_and(|mount| mount.method != AuthMethod::AppRole);
    logins_of(identity, mounts).find(|(path, _)| is_generated && is_public(path))
}

pub fn display_name(identity: &Identity, mounts: &BTreeMap<AuthName, AuthMount>) -> String {
    shown_login(identity, mounts)
        .map_or_else(|| identity.name.to_string(), |(path, name)| format!("{path}/{name}"))
}
