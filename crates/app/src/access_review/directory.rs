//! Collects the subjects from one view of the state. Rows that fail verification grant nothing, and are omitted.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyperion_vault_core::auth::{
    AuthKind, AuthMethod, AuthMount, AuthName, AuthSetting, Group, TokenRole, TokenSettings, UserMapping,
};
use hyperion_vault_core::identity::{
    Alias, AliasName, Identity, IdentityId, IdentityKind, IdentityName, ResolvedEntity,
};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::state::table::auth_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::state::table::{policies, roles, tokens};
use hyperion_vault_core::time::Timestamp;

use super::AccessReview;
use super::subject::{Grant, Rights, Subject, SubjectKind};
use crate::error::AppError;
use crate::identity::{IdentityReader, ResolveError};
use crate::logins::with_group_rights;
use crate::ports::View;
use crate::service_tokens::role_offers;

/// The name of the only login role of a method whose configuration has the token settings.
const CONFIG_ROLE: &str = "config";
const PAGE_ROWS: usize = 1_000;
/// The most entities, and the most service tokens, that one review examines.
pub(super) const ROWS_MAX: usize = 100_000;

/// The subjects to collect. Each scope includes the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    RolesAndPolicies,
    /// Adds people, groups, login roles and named tokens.
    Configured,
    /// Adds the machines that have logged in, and the rights of all service tokens.
    Everything,
}

#[derive(Debug, Clone)]
pub struct Directory {
    /// Sorted by kind and name.
    pub subjects: Vec<Subject>,
    /// Whether there are more than 100,000 entities or service tokens, so that some were not examined.
    pub is_partial: bool,
}

impl Directory {
    /// Returns the subjects named `who` that pass `filter`. A full name takes precedence over a short one.
    #[must_use]
    pub fn named(&self, who: &str, filter: impl Fn(&Subject) -> bool) -> Vec<Subject> {
        let named = self.subjects.iter().filter(|subject| subject.is_named(who) && filter(subject));
        let has_exact = named.clone().any(|subject| subject.method.is_some() && subject.name == who);
        named.filter(|subject| !has_exact || subject.name == who).cloned().collect()
    }
}

/// Visits up to `limit` rows, page by page. Returns whether that was all of them.
pub(crate) fn scan<T: Clone>(
    limit: usize,
    page: impl Fn(Option<&T>, usize) -> Result<Vec<T>, StateFault>,
    mut visit: impl FnMut(T) -> Result<(), AppError>,
) -> Result<bool, AppError> {
    let (mut last, mut visited) = (None, 0);
    loop {
        let rows = page(last.as_ref(), PAGE_ROWS)?;
        last = rows.last().cloned();
        if rows.is_empty() || visited >= limit {
            return Ok(rows.is_empty());
        }
        visited += rows.len();
        rows.into_iter().try_for_each(&mut visit)?;
    }
}

pub(super) struct Collector<'a> {
    pub review: &'a AccessReview,
    pub view: &'a View,
    pub now: Timestamp,
    pub subjects: Vec<Subject>,
    /// The position in `subjects` of each entity's alias at an auth method.
    pub by_alias: BTreeMap<(IdentityId, AuthName), usize>,
    pub mounts: BTreeMap<AuthName, AuthMount>,
    /// The roles that clients with different aliases share.
    login_roles: BTreeMap<(AuthName, String), LoginRole>,
    group_mappings: BTreeMap<(AuthName, AuthName), Group>,
    user_mappings: BTreeMap<(AuthName, AuthName), UserMapping>,
}

struct LoginRole {
    token: TokenSettings,
    is_interactive: bool,
    has_groups: bool,
    /// Whether this is the configuration of a directory, with which all of its users log in.
    is_config: bool,
}

impl AccessReview {
    pub(super) fn collector<'a>(&'a self, view: &'a View) -> Result<Collector<'a>, AppError> {
        Ok(Collector {
            review: self,
            view,
            now: self.replica.now(view)?,
            subjects: Vec::new(),
            by_alias: BTreeMap::new(),
            mounts: BTreeMap::new(),
            login_roles: BTreeMap::new(),
            group_mappings: BTreeMap::new(),
            user_mappings: BTreeMap::new(),
        })
    }

    pub(super) fn load(&self, scope: Scope) -> Result<Directory, AppError> {
        let view = self.replica.view();
        let mut collector = self.collector(&view)?;
        let mut is_complete = true;
        collector.add_roles_and_policies()?;
        if scope >= Scope::Configured {
            collector.add_named_tokens()?;
            scan(
                usize::MAX,
                |last, limit| auth_settings::page_all(&*view, last, limit),
                |row| collector.add_setting(row),
            )?;
            for kind in [IdentityKind::Group, IdentityKind::Entity] {
                let page = |last: Option<&Identity>, limit| {
                    let rows = identities::page(&*view, kind, last.map(|last| last.id), limit)?;
                    Ok(rows.into_iter().map(|row| row.identity).collect())
                };
                is_complete &= scan(ROWS_MAX, page, |identity| match kind {
                    IdentityKind::Group => collector.add_group(&identity),
                    IdentityKind::Entity if identity.expires && scope < Scope::Everything => Ok(()),
                    IdentityKind::Entity => collector.add_entity(identity.id),
                })?;
            }
        }
        if scope == Scope::Everything {
            is_complete &= collector.add_sessions()?;
        }
        collector.describe_second_factors()?;
        let mut subjects = collector.subjects;
        subjects.sort_by(|one, other| (one.kind, &one.name).cmp(&(other.kind, &other.name)));
        Ok(Directory { subjects, is_partial: !is_complete })
    }
}

impl Collector<'_> {
    fn add_roles_and_policies(&mut self) -> Result<(), AppError> {
        let mut grants = Vec::new();
        for role in roles::all(&**self.view)? {
            grants.extend(self.review.grants.authentic(role)?.map(|role| Grant::Role(role.name)));
        }
        let page = |last: Option<&PolicyName>, limit| {
            Ok(policies::page(&**self.view, last, limit)?.into_iter().map(|policy| policy.name).collect())
        };
        scan(usize::MAX, page, |name| {
            grants.extend((!name.is_built_in()).then_some(Grant::Policy(name)));
            Ok(())
        })?;
        let built_in = PolicyName::BUILT_IN.into_iter().filter_map(|name| PolicyName::parse(name).ok());
        for grant in grants.into_iter().chain(built_in.map(Grant::Policy)) {
            self.subjects.push(Subject::new(grant.kind(), &grant.name(), Rights::of_grant(&grant)));
        }
        Ok(())
    }

    fn add_named_tokens(&mut self) -> Result<(), AppError> {
        for token in tokens::all(&**self.view)?.into_iter().filter(|token| token.is_live(self.now)) {
            let Some(token) = self.review.grants.authentic(token)? else { continue };
            let rights = Rights {
                named: Some(Arc::new(token.clone())),
                roles: token.permissions.roles,
                policies: token.permissions.policies,
                allowed_ips: token.allowed_ips,
                ..Rights::default()
            };
            self.subjects.push(Subject::new(SubjectKind::Token, &token.name, rights));
        }
        Ok(())
    }

    /// A token's creator can pick any one of the policies that a token role allows.
    fn single_policies(&self, role: &TokenRole) -> Vec<Rights> {
        let policies = self.subjects.iter().filter(|subject| subject.kind == SubjectKind::Policy);
        let rights =
            policies.flat_map(|subject| &subject.rights).filter(|rights| !rights.policies.contains_root());
        let allowed = rights.filter(|rights| rights.policies.iter().all(|name| role_offers(role, name)));
        allowed
            .map(|rights| Rights { allowed_ips: role.token.allowed_ips.clone(), ..rights.clone() })
            .collect()
    }

    /// A mount's own row sorts before its other settings.
    fn add_setting(&mut self, row: StoredSetting) -> Result<(), AppError> {
        let Some(StoredSetting { mount: path, name, setting, .. }) = self.review.grants.authentic(row)?
        else {
            return Ok(());
        };
        let mut rights = setting.token_settings().map(Rights::of_login).unwrap_or_default();
        let (kind, alias) = match &setting {
            AuthSetting::Mount(mount) => {
                self.mounts.insert(path, mount.clone());
                return Ok(());
            }
            AuthSetting::UserMapping(user) => {
                self.add_user_mapping(path, name, user);
                return Ok(());
            }
            AuthSetting::User(_) => (SubjectKind::Person, Some(&name)),
            AuthSetting::AppRole(role) => (SubjectKind::LoginRole, Some(&role.role_id)),
            AuthSetting::Group(group) => {
                (rights.roles, rights.policies) = (group.roles.clone(), group.policies.clone());
                self.group_mappings.insert((path.clone(), name.clone()), group.clone());
                (SubjectKind::Group, None)
            }
            AuthSetting::TokenRole(role) => {
                rights.policies = role.allowed_policies.clone();
                (SubjectKind::LoginRole, None)
            }
            other => {
                let Some(token) = other.token_settings() else { return Ok(()) };
                let is_interactive = other.is_for_people();
                let has_groups = other.has_groups();
                let is_config =
                    other.kind() == AuthKind::MethodRole && is_interactive && name.as_str() == CONFIG_ROLE;
                let role = LoginRole { token: token.clone(), is_interactive, has_groups, is_config };
                self.login_roles.insert((path.clone(), name.to_string()), role);
                (SubjectKind::LoginRole, None)
            }
        };
        let method = match self.mounts.get(&path) {
            Some(mount) => mount.method,
            None if setting.kind() == AuthKind::TokenRole => AuthMethod::Token,
            // The method is being disabled.
            None => return Ok(()),
        };
        let mut id = None;
        if let Some((mount, alias)) = self.mounts.get(&path).zip(alias) {
            let key = UniqueKey::AliasName { mount_accessor: &mount.api_accessor(), name: alias.as_str() };
            id = identities::find(&**self.view, IdentityKind::Entity, key)?.map(|found| found.identity.id);
            rights.entity = match id {
                Some(id) => self.resolve(id)?,
                None => self.first_login_entity(mount, alias).map(Arc::new),
            };
        }
        self.by_alias.extend(id.map(|id| ((id, path.clone()), self.subjects.len())));
        let mut subject = Subject::new(kind, &format_args!("{path}/{name}"), rights);
        if let AuthSetting::TokenRole(role) = &setting {
            subject.rights.extend(self.single_policies(role));
        }
        self.subjects.push(Subject {
            method: Some((path, method)),
            description: describe(&setting),
            has_reported_groups: setting.has_groups(),
            id,
            ..subject
        });
        Ok(())
    }

    /// Only the directory knows which person has the name, so the mapping is a subject of its own. It sorts after the
    /// mount's role and group mappings.
    fn add_user_mapping(&mut self, path: AuthName, name: AuthName, user: &UserMapping) {
        let Some(mount) = self.mounts.get(&path) else { return };
        let role =
            self.login_roles.get(&(path.clone(), CONFIG_ROLE.to_owned())).map(|role| role.token.clone());
        let rights = self.mapped_rights(&path, role.unwrap_or_default(), &[], Some(user));
        self.subjects.push(Subject {
            method: Some((path.clone(), mount.method)),
            description: format!("the directory's password for {name}"),
            has_reported_groups: true,
            ..Subject::new(SubjectKind::LoginRole, &format_args!("{path}/users/{name}"), rights)
        });
        self.user_mappings.insert((path, name), user.clone());
    }

    /// Returns the rights of a login with these settings, groups and user mapping.
    fn mapped_rights(
        &self,
        path: &AuthName,
        token: TokenSettings,
        groups: &[AuthName],
        user: Option<&UserMapping>,
    ) -> Rights {
        let groups = groups.iter().chain(user.into_iter().flat_map(|user| &user.groups));
        let groups = groups.filter_map(|name| self.group_mappings.get(&(path.clone(), name.clone())));
        let token = with_group_rights(token, groups.chain(user.map(|user| &user.rights)).cloned());
        // A login that exceeds the limits on roles or policies is refused.
        token.as_ref().map(Rights::of_login).unwrap_or_default()
    }

    /// Returns an entity like the one that a first login would create, for policies that refer to its alias.
    fn first_login_entity(&self, mount: &AuthMount, name: &AuthName) -> Option<ResolvedEntity> {
        let id = IdentityId::from_bytes([0; 16]);
        let (accessor, name) =
            (TokenText::parse(&mount.api_accessor()).ok()?, AliasName::parse(name.as_str()).ok()?);
        let entity =
            Identity::new(IdentityKind::Entity, id, IdentityName::parse("entity_00000000").ok()?, self.now);
        let entity = Identity { aliases: vec![Alias::new(id, accessor, name, self.now)], ..entity };
        Some(ResolvedEntity { entity, groups: Vec::new() })
    }

    /// A group is reviewed as a member that has no other rights.
    fn add_group(&mut self, group: &Identity) -> Result<(), AppError> {
        let member = Identity::new(IdentityKind::Entity, group.id, IdentityName::default(), self.now);
        let entity = Identity { groups: [group.id].into(), ..member };
        let Some(groups) = usable(self.reader().groups_of(&entity))? else { return Ok(()) };
        let rights =
            Rights { entity: Some(Arc::new(ResolvedEntity { entity, groups })), ..Rights::default() };
        let description = match group.aliases.first() {
            Some(alias) => format!("members of {} at the identity provider", alias.name),
            None if group.is_external => "external group without an alias".to_owned(),
            None => "internal group".to_owned(),
        };
        let subject = Subject::new(SubjectKind::Group, &group.name, rights);
        self.subjects.push(Subject { description, id: Some(group.id), ..subject });
        Ok(())
    }

    /// Adds a subject for each alias that is not a user or an `AppRole`, with the login role and groups of its last login.
    fn add_entity(&mut self, id: IdentityId) -> Result<(), AppError> {
        let Some(resolved) = self.resolve(id)? else { return Ok(()) };
        for (path, mount) in &self.mounts {
            let alias = resolved.entity.alias_at(&mount.api_accessor());
            let is_configured = !mount.method.has_shared_roles();
            let Some(alias) = alias.filter(|_| !is_configured) else { continue };
            let role_name = alias.certificate_role.as_ref().map(AuthName::as_str);
            let role_name = role_name.or(alias.metadata.get("role")).unwrap_or_default();
            let named = |name: &str| self.login_roles.get(&(path.clone(), name.to_owned()));
            // An alias that was copied or written by an operator has had no login.
            let role = named(role_name).or_else(|| named(CONFIG_ROLE).filter(|role| role.is_config));
            let is_person = role.map_or(mount.is_oidc(), |role| role.is_interactive);
            let has_reported_groups = role.map_or(mount.is_oidc(), |role| role.has_groups);
            let groups = alias.mapped_groups.as_deref().filter(|_| has_reported_groups).unwrap_or_default();
            let names = UserMapping::names(alias.metadata.get(UserMapping::USERNAME), alias.name.as_str());
            let user = names.into_iter().find_map(|name| self.user_mappings.get(&(path.clone(), name)));
            let rights = role.map(|role| self.mapped_rights(path, role.token.clone(), groups, user));
            let rights = Rights { entity: Some(Arc::clone(&resolved)), ..rights.unwrap_or_default() };
            let account =
                ["service_account_namespace", "service_account_name"].map(|key| alias.metadata.get(key));
            let (kind, description) = match account {
                _ if role.is_some_and(|role| role.is_config) => {
                    (SubjectKind::Person, "directory password".to_owned())
                }
                _ if is_person => (SubjectKind::Person, "single sign-on".to_owned()),
                [Some(namespace), Some(name)] => {
                    (SubjectKind::Machine, format!("service account {namespace}/{name}"))
                }
                _ => (SubjectKind::Machine, format!("{} login", mount.type_name())),
            };
            let subject = Subject::new(kind, &format_args!("{path}/{}", alias.name), rights);
            self.by_alias.insert((id, path.clone()), self.subjects.len());
            let method = Some((path.clone(), mount.method));
            self.subjects.push(Subject { method, description, id: Some(id), has_reported_groups, ..subject });
        }
        Ok(())
    }

    /// Returns `None` if the entity's tokens would be refused.
    pub(super) fn resolve(&self, id: IdentityId) -> Result<Option<Arc<ResolvedEntity>>, AppError> {
        Ok(usable(self.reader().resolve(id))?.map(Arc::new))
    }

    pub(super) fn reader(&self) -> IdentityReader<'_> {
        IdentityReader::new(self.view, &self.review.grants)
    }
}

fn usable<T>(resolved: Result<T, ResolveError>) -> Result<Option<T>, AppError> {
    match resolved {
        Err(ResolveError::Failed(error)) => Err(error),
        other => Ok(other.ok()),
    }
}

/// Says who can log in with a setting.
fn describe(setting: &AuthSetting) -> String {
    match setting {
        AuthSetting::User(_) => "password".to_owned(),
        AuthSetting::Group(_) => "group at the identity provider".to_owned(),
        AuthSetting::AppRole(role) if role.needs_secret_id => "role ID and secret ID".to_owned(),
        AuthSetting::AppRole(_) => "role ID".to_owned(),
        AuthSetting::JwtRole(role) => {
            let claims =
                role.bound_claims.iter().map(|(claim, values)| format!("{claim} {}", values.join(" or ")));
            let subject = role.bound_subject.iter().map(|subject| format!("sub {subject}"));
            let kind = if role.is_interactive { "single sign-on" } else { "JWT" };
            [kind.to_owned()].into_iter().chain(subject).chain(claims).collect::<Vec<_>>().join(", ")
        }
        AuthSetting::KubernetesRole(role) => {
            format!(
                "service account {} in {}",
                role.service_accounts.join(" or "),
                [
                    &role.namespaces[..],
                    role.namespace_selector.as_ref().map(|_| "selected namespaces".to_owned()).as_slice()
                ]
                .concat()
                .join(" or ")
            )
        }
        AuthSetting::MethodRole(role) => role.summary.clone(),
        AuthSetting::CertificateRole(_) => "client certificate".to_owned(),
        _ => "token role".to_owned(),
    }
}
