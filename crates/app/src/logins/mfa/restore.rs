//! Keeps a restore from reviving a used code or a lost device, and from removing a factor that was enrolled since.

use std::collections::BTreeSet;

use hyperion_vault_core::auth::AuthSetting;
use hyperion_vault_core::identity::{
    Alias, Identity, IdentityId, IdentityKind, IdentityName, StoredIdentity,
};
use hyperion_vault_core::service_token::TokenMetadata;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::state::{AccessRecord, Rows};

use super::{Config, Factors};
use crate::access_review::scan;
use crate::error::AppError;
use crate::grants::GrantVerifier;

/// Sees the records of a backup in their order, in which settings precede entities.
#[derive(Default)]
pub(crate) struct LiveFactors {
    /// The backup's MFA settings, and the accessors of its auth methods.
    config: Config,
    accessors: BTreeSet<String>,
    /// The IDs of the backup's entities and aliases, and of the live aliases whose names it uses.
    taken: BTreeSet<IdentityId>,
}

impl LiveFactors {
    /// Gives an adopted entity the factors that it has in `live`. It keeps those for which `live` has no entry.
    pub(crate) fn keep(
        &mut self,
        record: &mut ContentRecord,
        live: &dyn Rows,
        grants: &GrantVerifier,
    ) -> Result<(), AppError> {
        let ContentRecord::Access(record) = record else { return Ok(()) };
        match &mut **record {
            AccessRecord::AuthSetting(stored) => match &stored.setting {
                AuthSetting::Mount(mount) => {
                    self.accessors.insert(mount.api_accessor());
                }
                setting if stored.mount == Config::mount() => {
                    self.config = Config::from_row(Some(setting.clone())).unwrap_or_default();
                }
                _ => {}
            },
            AccessRecord::Identity(restored) if restored.identity.kind == IdentityKind::Entity => {
                let successor = self.claim(&restored.identity, live)?;
                let same = identities::find(live, IdentityKind::Entity, UniqueKey::Id(restored.identity.id))?;
                if let Some(current) = same.or(successor).filter(|found| found.identity.factors.is_some()) {
                    copy_factors(current, restored, grants)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Notes what a restored entity takes, and returns a live entity that has factors and one of its logins.
    fn claim(&mut self, restored: &Identity, live: &dyn Rows) -> Result<Option<StoredIdentity>, AppError> {
        if self.config.methods.is_empty() {
            return Ok(None);
        }
        let mut successor = None;
        self.taken.extend(restored.merged.iter().copied().chain([restored.id]));
        for alias in &restored.aliases {
            self.taken.insert(alias.id);
            let (mount_accessor, name) = (alias.mount_accessor.as_str(), alias.name.as_str());
            let owner =
                identities::find(live, IdentityKind::Entity, UniqueKey::AliasName { mount_accessor, name })?;
            if let Some(owner) = owner.filter(|owner| owner.identity.factors.is_some()) {
                self.taken.extend(owner.identity.alias_at(mount_accessor).map(|alias| alias.id));
                successor = Some(owner);
            }
        }
        Ok(successor)
    }

    /// Returns the enrolled entities that the backup lacks. Without them, a password alone could enroll again.
    pub(crate) fn newer_entities(
        &self,
        live: &dyn Rows,
        grants: &GrantVerifier,
    ) -> Result<Vec<ContentRecord>, AppError> {
        let mut records = Vec::new();
        if self.config.methods.is_empty() {
            return Ok(records);
        }
        let page = |last: Option<&StoredIdentity>, limit| identities::page_all(live, last, limit);
        scan(usize::MAX, page, |stored: StoredIdentity| {
            let is_newer = stored.identity.factors.is_some() && !self.taken.contains(&stored.identity.id);
            if is_newer
                && grants.is_authentic(&stored)?
                && Factors::of(&stored.identity)?.has_any(&self.config.methods)
            {
                let identity = self.without_rights(stored.identity)?;
                if !identity.aliases.is_empty() {
                    let kept = StoredIdentity { mac: grants.mac(&identity.mac_input()?)?, identity };
                    records.push(ContentRecord::Access(Box::new(AccessRecord::Identity(kept))));
                }
            }
            Ok(())
        })?;
        Ok(records)
    }

    /// Drops what operators gave the entity. Its name and metadata can grant rights too, through policy templates.
    fn without_rights(&self, entity: Identity) -> Result<Identity, AppError> {
        let name = IdentityName::parse(&format!("entity_{}", entity.id)).map_err(AppError::internal)?;
        let is_free = |alias: &Alias| {
            self.accessors.contains(alias.mount_accessor.as_str()) && !self.taken.contains(&alias.id)
        };
        let blank = Identity::new(IdentityKind::Entity, entity.id, name, entity.created_at);
        let aliases = entity.aliases.into_iter().filter(is_free);
        Ok(Identity {
            aliases: aliases
                .map(|alias| Alias { custom_metadata: TokenMetadata::default(), ..alias })
                .collect(),
            factors: entity.factors,
            revision: entity.revision.saturating_add(1),
            ..blank
        })
    }
}

fn copy_factors(
    current: StoredIdentity,
    restored: &mut StoredIdentity,
    grants: &GrantVerifier,
) -> Result<(), AppError> {
    if !grants.is_authentic(&current)? || !grants.is_authentic(&*restored)? {
        return Ok(());
    }
    let (mut factors, mut newer) = (Factors::of(&restored.identity)?, Factors::of(&current.identity)?);
    if current.identity.merged.contains(&restored.identity.id) {
        // The restore undoes a merge, and the other entity's factors may be another person's.
        newer.by_method.retain(|method, new| {
            let old = factors.by_method.get(method).and_then(Option::as_ref);
            old.is_some_and(|old| new.as_ref().is_none_or(|new| new.key.has_seed_of(&old.key)))
        });
    }
    factors.by_method.extend(newer.by_method);
    factors.answered = newer.answered;
    factors.store(&mut restored.identity)?;
    restored.mac = grants.mac(&restored.identity.mac_input()?)?;
    Ok(())
}
