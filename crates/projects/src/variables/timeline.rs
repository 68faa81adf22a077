//! Groups the versions of several maps into changes, without decrypting any.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::secrets::resolved::Form;
use hyperion_vault_app::state::scan::scan_secrets;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::history::VersionMetadata;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_core::variable_change::ChangeId;

use super::versions::StoredMap;
use super::{Located, Scope, Variables};

/// The most maps whose histories one request merges.
const MAPS_MAX: usize = 1_000;
/// The most secrets among which a request looks for them.
const SCANNED_MAX: usize = 20_000;

/// A map whose history the caller may see.
pub(super) struct ScopeMap {
    pub(super) at: Located,
    pub(super) stored: StoredMap,
    pub(super) is_layer: bool,
}

pub(super) struct Change<'m> {
    pub(super) id: ChangeId,
    /// Never empty.
    pub(super) parts: Vec<(&'m ScopeMap, &'m VersionMetadata)>,
}

/// Returns the maps below a folder, whoever may read them.
pub(super) fn maps_below(view: &View, folder: &SecretName) -> Result<Vec<Secret>, AppError> {
    let prefix = format!("{folder}/");
    let mut maps = Vec::new();
    let scan = scan_secrets(&**view, secrets::Scope { mount: folder.mount(), prefix: &prefix });
    for (scanned, secret) in scan.enumerate() {
        let secret = secret?;
        if scanned == SCANNED_MAX || maps.len() == MAPS_MAX {
            let message = format!("the folder has more than {MAPS_MAX} maps or {SCANNED_MAX} secrets");
            return Err(AppError::Invalid(message));
        }
        if secret.format == SecretFormat::Map {
            maps.push(secret);
        }
    }
    Ok(maps)
}

impl Variables<'_> {
    pub(super) fn may_see_history(&self, map: &Located) -> bool {
        self.may_read(&map.caller, &map.name) && map.caller.may(Operation::ReadMetadata, &map.name)
    }

    /// Returns the maps of a scope, after the layers that they inherit.
    pub(super) fn maps_of(
        &self,
        view: &View,
        caller: &Principal,
        scope: &Scope,
        audit: &mut AuditContext,
    ) -> Result<Vec<ScopeMap>, AppError> {
        let now = self.projects.replica.now(view)?;
        let own = self.own_maps(view, caller, scope, audit)?;
        let mut layers = BTreeMap::new();
        let mut projects = BTreeSet::new();
        for map in own.values() {
            let Some(project) = self.project_of(view, &map.name)?.filter(|it| projects.insert(it.id)) else {
                continue;
            };
            for stack in self.projects.stacks(view, &project)? {
                let inherited = stack.sources.iter().filter(|source| {
                    own.contains_key(&stack.name)
                        && source.form == Form::Map
                        && !own.contains_key(&source.path)
                });
                layers.extend(inherited.map(|source| (source.path.clone(), map.at(&source.path))));
            }
        }
        let mut maps = Vec::new();
        for at in layers.into_values().filter(|layer| self.may_see_history(layer)) {
            if let Some(secret) = secrets::get(&**view, &at.name)?.filter(|it| it.format == SecretFormat::Map)
            {
                maps.push(ScopeMap { stored: StoredMap::of(view, secret, now)?, at, is_layer: true });
            }
        }
        for at in own.into_values() {
            maps.push(ScopeMap { stored: StoredMap::find(view, &at.name, now)?, at, is_layer: false });
        }
        Ok(maps)
    }

    fn own_maps(
        &self,
        view: &View,
        caller: &Principal,
        scope: &Scope,
        audit: &mut AuditContext,
    ) -> Result<BTreeMap<SecretName, Located>, AppError> {
        let mut maps = BTreeMap::new();
        match scope {
            Scope::Maps(names) if names.is_empty() || names.len() > MAPS_MAX => {
                return Err(AppError::Invalid(format!("name 1 to {MAPS_MAX} environments")));
            }
            Scope::Maps(names) => {
                for name in names {
                    let map = self.locate(caller, name)?;
                    map.name_in(audit);
                    self.authorize_read(&map)?;
                    map.caller.authorize(Operation::ReadMetadata, &map.name)?;
                    maps.insert(map.name.clone(), map);
                }
            }
            Scope::Project(name) => {
                let folder = self.locate(caller, name)?;
                folder.name_in(audit);
                let all = maps_below(view, &folder.name)?.into_iter().map(|secret| folder.at(&secret.name));
                maps.extend(all.filter(|map| self.may_see_history(map)).map(|map| (map.name.clone(), map)));
                if maps.is_empty() {
                    return Err(AppError::NO_SUCH_PROJECT);
                }
            }
        }
        Ok(maps)
    }
}

/// Yields the changes, newest first. Times can be equal, so it merges the maps' histories instead of sorting them.
pub(super) fn changes(maps: &[ScopeMap]) -> impl Iterator<Item = Change<'_>> + Send {
    let mut unlisted: BTreeMap<ChangeId, Vec<_>> = BTreeMap::new();
    let mut queues = Vec::new();
    for map in maps {
        let mut queue = Vec::new();
        for version in &map.stored.history.versions {
            let id = ChangeId::of(&map.stored.secret.id, version);
            unlisted.entry(id).or_default().push((map, version));
            queue.push((version.created_at, id));
        }
        queues.push(queue);
    }
    std::iter::from_fn(move || {
        for queue in &mut queues {
            while queue.pop_if(|(_, id)| !unlisted.contains_key(id)).is_some() {}
        }
        let heads = || queues.iter().filter_map(|queue| queue.last());
        let (newest, _) = heads().max()?;
        let is_newest_everywhere = |id: &ChangeId| {
            heads().filter(|(_, head)| head == id).count() == unlisted.get(id).map_or(0, Vec::len)
        };
        let id =
            heads().filter(|(at, _)| at == newest).map(|(_, id)| *id).max_by_key(is_newest_everywhere)?;
        Some(Change { id, parts: unlisted.remove(&id)? })
    })
}
