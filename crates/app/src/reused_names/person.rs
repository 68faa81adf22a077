//! Finds what the next holder of a person's name would get.

use hyperion_vault_core::auth::{AuthMount, AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::identity::{Identity, IdentityKind};
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, KvVersion, Mount};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::project::{PROJECTS_MAX, Project};
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::table::secrets::{self, Scope};
use hyperion_vault_core::state::table::{cluster_settings, kv_mounts, meta};
use hyperion_vault_core::state::token_index::{TokenGroup, TokenGroups};
use hyperion_vault_core::state::{Bearer, Rows, StateFault, has_valid_login_chain, service_token_live};
use hyperion_vault_core::time::Timestamp;

use super::attachments::{Attachment, INVITED, attachments};
use super::{References, quotes_path};
use crate::error::AppError;
use crate::ports::View;
use crate::state::scan::scan_table;

/// The most tokens of one entity that are examined.
const TOKENS_MAX: usize = 1_000;

/// Refuses a username that a template in a policy turns into the path of existing secrets.
pub(crate) fn check_personal_paths(
    view: &View,
    caller: &Principal,
    (path, mount): (&AuthName, &AuthMount),
    name: &AuthName,
) -> Result<(), AppError> {
    let mut found = References { shows_names: caller.acl.is_admin(), ..References::default() };
    found.add_alias_name(view, [path.as_str(), &mount.api_accessor()], name.as_str())?;
    let Some(paths) = found.describe() else { return Ok(()) };
    Err(AppError::Conflict(format!(
        "a new user named {name} would get the secrets that are already under that name ({paths}); if they are \
         meant for this person, move them away with `secret mv`, create the user and move them back; otherwise delete \
         them or choose another name"
    )))
}

impl References {
    /// Adds what belongs to the login with this `alias`.
    pub(super) async fn add_login(
        &mut self,
        view: &View,
        mount: &AuthName,
        alias: &AuthName,
    ) -> Result<(), AppError> {
        let row = cluster_settings::get(&**view, mount, SettingKind::Mount, &AuthName::default())?;
        let Some(ClusterSetting::Mount(method)) = row.map(|row| row.setting) else { return Ok(()) };
        let accessor = method.api_accessor();
        let key = UniqueKey::AliasName { mount_accessor: &accessor, name: alias.as_str() };
        let entity = identities::find(&**view, IdentityKind::Entity, key)?.map(|stored| stored.identity);
        let now = meta::clock(&**view)?;
        let places = [mount.as_str(), accessor.as_str()];
        if let Some(entity) = entity {
            self.add_tokens(&**view, &entity, now)?;
            self.add_attachments(&**view, &entity, now)?;
            self.alias = entity.alias_at(&accessor).map(|alias| alias.id).filter(|_| !self.is_empty());
            let fields = ["id", "name"].map(str::to_owned);
            let of_alias = places.map(|at| format!("aliases.{at}."));
            self.add_templates(view, &[fields, of_alias].concat()).await?;
        } else {
            self.add_alias_name(view, places, alias.as_str())?;
        }
        Ok(())
    }

    /// `places` are the path and the accessor of the auth method. A template can use either.
    pub(super) fn add_alias_name(
        &mut self,
        view: &View,
        places: [&str; 2],
        name: &str,
    ) -> Result<(), AppError> {
        self.add_used_templates(view, &places.map(|at| format!("aliases.{at}.name")), name)
    }

    /// Also adds the rules that let others manage this user.
    pub(super) async fn add_user(
        &mut self,
        view: &View,
        mount: &AuthName,
        name: &AuthName,
    ) -> Result<(), AppError> {
        self.add_login(view, mount, name).await?;
        let path = format!("auth/{mount}/users/{name}");
        self.visit_policies(view, |found, policy| {
            if quotes_path(&policy.text, &path) {
                found.add("management rule", &format_args!("in policy {}", policy.name));
            }
        })
        .await
    }

    fn add_attachments(
        &mut self,
        rows: &dyn Rows,
        entity: &Identity,
        now: Timestamp,
    ) -> Result<(), StateFault> {
        let stored =
            cluster_settings::page(rows, &Project::namespace(), SettingKind::Project, None, PROJECTS_MAX)?;
        let projects = Vec::from_iter(stored.into_iter().filter_map(|row| {
            if let ClusterSetting::Project(project) = row.setting { Some(*project) } else { None }
        }));
        for attachment in attachments(rows, entity, &projects, now)? {
            match attachment {
                Attachment::Ownership(folder) => self.add("owned project", &folder),
                // A withdrawn invitation leaves this membership behind.
                Attachment::Group(group)
                    if group.name.as_str() == INVITED
                        && attachments(rows, &group, &projects, now)?.is_empty() => {}
                Attachment::Group(group) => self.add("group", &group.name),
                Attachment::Role(name) if entity.roles().contains(&name) => self.add("role", &name),
                Attachment::Role(name) => self.add("temporary role", &name),
                Attachment::Policy(name) => self.add("policy", &name),
                Attachment::Credential(credential) => self.add("project credential", &credential.name),
                Attachment::LinkedLogin => self.count("linked login"),
                Attachment::Metadata => self.named.push("metadata".to_owned()),
                Attachment::SecondFactor => self.named.push("second-factor enrollment".to_owned()),
                Attachment::Disabled => self.named.push("disabled".to_owned()),
            }
        }
        Ok(())
    }

    /// A token that outlives its user gets whatever the entity is given later.
    fn add_tokens(&mut self, rows: &dyn Rows, entity: &Identity, now: Timestamp) -> Result<(), StateFault> {
        let groups = TokenGroups::read(rows)?;
        let is_theirs = |group: &&TokenGroup| {
            group.profile.entity.is_some_and(|id| id == entity.id || entity.merged.contains(&id))
        };
        let mut accessors = groups.iter().filter(is_theirs).flat_map(TokenGroup::accessors);
        for accessor in accessors.by_ref().take(TOKENS_MAX) {
            if let Some(token) = service_token_live(rows, &accessor, now)?
                && has_valid_login_chain(rows, &Bearer::Service(Box::new(token)), now)?
            {
                self.count("valid token");
            }
        }
        self.is_partial |= accessors.next().is_some();
        Ok(())
    }

    /// Adds the policies whose paths depend on one of these fields of an entity, as those of personal folders do.
    pub(super) async fn add_templates(&mut self, view: &View, fields: &[String]) -> Result<(), AppError> {
        let placeholders = placeholders(fields);
        self.visit_policies(view, |found, StoredPolicy { name, text, .. }| {
            // Vault's default policy lets each entity read its own record.
            let mut paths = text.split('"').filter(|quoted| !quoted.starts_with("identity/"));
            if paths.any(|path| placeholders.iter().any(|placeholder| path.contains(placeholder))) {
                found.add("personal path", &format_args!("in policy {name}"));
            }
        })
        .await
    }

    /// Like [`References::add_templates`] for fields with this `value`, but only if a path already has secrets. Nothing else
    /// shows that a name without an entity was in use.
    pub(super) fn add_used_templates(
        &mut self,
        view: &View,
        fields: &[String],
        value: &str,
    ) -> Result<(), AppError> {
        let placeholders = placeholders(fields);
        for policy in scan_table::<StoredPolicy>(&**view).small_pages() {
            let StoredPolicy { name, text, .. } = policy?;
            for path in text.split('"').filter_map(|quoted| fill(quoted, &placeholders, value)) {
                if has_secrets(&**view, &path)? {
                    self.add("personal path", &format_args!("in policy {name}"));
                    break;
                }
            }
        }
        Ok(())
    }
}

fn placeholders(fields: &[String]) -> Vec<String> {
    fields.iter().map(|field| format!("identity.entity.{field}")).collect()
}

/// Fills in the first placeholder of a rule's path, if it is one of these. Ends the path with `*` at any later wildcard.
fn fill(path: &str, placeholders: &[String], value: &str) -> Option<String> {
    let (before, rest) = path.split_once("{{")?;
    let (placeholder, after) = rest.split_once("}}")?;
    placeholders.iter().find(|known| *known == placeholder.trim())?;
    let before = before.trim_start_matches('/');
    Some(match after.split_once(['*', '+', '{']) {
        Some((literal, _)) => format!("{before}{value}{literal}*"),
        None => format!("{before}{value}{after}"),
    })
}

/// `path` is one of the Vault API, and may end in `*`.
fn has_secrets(rows: &dyn Rows, path: &str) -> Result<bool, StateFault> {
    let row = kv_mounts::containing(rows, path)?;
    let stored = row.as_ref().and_then(|row| row.kv_mount());
    let mount = stored.map_or(Mount::built_in(KvVersion::V2), |stored| stored.mount());
    let rest = path.strip_prefix(stored.map_or(BUILT_IN_MOUNT, |stored| stored.path.as_str()));
    let Some(rest) = rest.and_then(|rest| rest.strip_prefix('/')) else { return Ok(false) };
    let name = match rest.split_once('/') {
        Some(("data" | "metadata" | "+", name)) if mount.version() == KvVersion::V2 => name,
        _ => rest,
    };
    let scope = Scope { mount: mount.id(), prefix: name.trim_end_matches('*') };
    let first = secrets::names_from(rows, scope, scope.prefix, 1)?;
    Ok(first.first().is_some_and(|first| name.ends_with('*') || first == name))
}
