//! Restores the secrets of one folder or mount, or one secret, and erases nothing.
//!
//! A secret that both states have gets the backup's value as a new version. A live secret that the backup lacks is
//! soft-deleted. The backup is read one secret at a time, and the limits apply only to what the restore writes.

mod merge;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use hyperion_vault_api::backup::Difference;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::failpoint::reached;
use hyperion_vault_app::keys::envelope::Envelopes;
use hyperion_vault_app::limits::rate_limits::meter;
use hyperion_vault_app::progress;
use hyperion_vault_app::state::grants::KeySet;
use hyperion_vault_app::state::replica::ChangeError;
use hyperion_vault_app::state::replica::protection_check::{Exposure, was_deleted_from_project};
use hyperion_vault_app::state::replica::request::{insists, notify};
use hyperion_vault_app::state::scan::{Scan, scan_secrets};
use hyperion_vault_audit::AuditContext;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::limits::{MOVED_BYTES_MAX, PREFIX_RESTORE_BYTES_MAX, PREFIX_RESTORE_SECRETS_MAX};
use hyperion_vault_core::name::{Author, SecretName};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::secret::{Secret, SecretId};
use hyperion_vault_core::state::command::SwitchRestore;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_core::state::{Command, Refusal, Rows};

use self::merge::{BackedUpSecret, Merger};
use super::Backups;
use super::check::CheckedBackup;
use super::grants::open_and_sign;
use super::leavers::shortened;
use super::plan::{use_mount_paths, with_mount_path};
use super::staging::{Output, STAGING, Staging};

/// How often a restore is planned while its secrets keep changing.
const ROUNDS_MAX: usize = 3;
/// How often its environments are checked while other nodes keep changing settings or environments.
const SWITCH_TRIES_MAX: usize = 16;
const CONCURRENT_SECRETS: usize = 8;
const COMPARING: &str = "comparing secrets";

/// What a partial restore changes.
#[derive(Default)]
struct PartialPlan {
    secrets: Difference,
    records: Vec<ContentRecord>,
    size: WriteSize,
    /// See [`SwitchRestore::merges_with`].
    merges_with: [u8; 32],
}

/// The work of the one command that activates a partial restore, and blocks all other changes meanwhile.
#[derive(Default)]
struct WriteSize {
    secrets: usize,
    /// The ciphertext of the new versions.
    added_bytes: usize,
    /// The ciphertext of the secrets that are deleted or undeleted, whose versions move to another name.
    moved_bytes: u64,
}

impl WriteSize {
    fn check(&self) -> Result<(), AppError> {
        let excess = if self.secrets > PREFIX_RESTORE_SECRETS_MAX {
            format!("change more than {PREFIX_RESTORE_SECRETS_MAX} secrets")
        } else if self.added_bytes > PREFIX_RESTORE_BYTES_MAX {
            format!("write more than {} MiB", PREFIX_RESTORE_BYTES_MAX >> 20)
        } else if self.moved_bytes > MOVED_BYTES_MAX {
            format!("delete or undelete more than {} MiB", MOVED_BYTES_MAX >> 20)
        } else {
            return Ok(());
        };
        Err(AppError::Invalid(format!(
            "the restore would {excess}; use a longer prefix to restore in smaller batches"
        )))
    }
}

impl PartialPlan {
    /// Adds the records that the [`Merger`] derived for one secret. Fails once the plan is too large.
    fn add(&mut self, records: Vec<ContentRecord>, live: &dyn Rows) -> Result<(), AppError> {
        let mut is_moved = false;
        for record in &records {
            if let ContentRecord::Secret(secret) = record {
                self.size.secrets += 1;
                let was_deleted = secrets::get(live, &secret.name.hidden(secret.id.as_bytes()))?.is_some();
                is_moved = was_deleted || secret.hidden.is_some();
                if secret.hidden.is_none() {
                    let Difference { added, changed, .. } = &mut self.secrets;
                    let names = if secrets::get(live, &secret.name)?.is_some() { changed } else { added };
                    names.add(secret.name.as_qualified());
                }
            } else if let ContentRecord::Version(stored) = record {
                self.size.added_bytes += stored.version.sealed.ciphertext.len();
            } else if is_moved && let ContentRecord::History(history) = record {
                self.size.moved_bytes += history.ciphertext_bytes();
            }
        }
        self.records.extend(records);
        self.size.check()
    }

    fn names(&self) -> Vec<SecretName> {
        self.records.iter().filter_map(as_secret).map(|secret| secret.name.visible()).collect()
    }
}

impl Backups {
    /// Returns what a restore would change, or fails as it would.
    pub(crate) async fn preview_part(
        &self,
        checked: &CheckedBackup,
        caller: &Principal,
    ) -> Result<Difference, AppError> {
        let plan = self.plan_part(checked, None).await?;
        let names = plan.names();
        let mut commands = Vec::new();
        let mut staging = Staging::begin(self, checked, Output::List(&mut commands)).await?;
        staging.stage_part(plan.records).await?;
        let switch = staging.switch(caller, Some(plan.merges_with));
        commands.push(Command::SwitchRestore(switch));
        match self.dependencies.replica.check_write(&commands, &names).await {
            Ok(_) => {}
            Err(ChangeError::Failed(refusal @ AppError::Rejected(..))) => return Err(refusal),
            Err(_) => notify(
                "cannot tell whether every environment could still start; the restore checks that again",
            ),
        }
        Ok(plan.secrets)
    }

    pub(crate) async fn restore_part(
        &self,
        checked: &CheckedBackup,
        caller: &Principal,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        for round in 0..ROUNDS_MAX {
            let plan = self.plan_part(checked, audit.author()).await?;
            if round == 0 {
                audit.record_before_change().await?;
            }
            let mut staging = Staging::begin(self, checked, Output::Log).await?;
            let switched = self.stage_and_merge(&mut staging, plan, caller, audit).await;
            match self.abandon_on_error(staging.id, switched).await {
                Err(error) if error == Refusal::CopyIncomplete.into() => {}
                result => return result,
            }
        }
        Err(AppError::Conflict(
            "the selected secrets kept changing during the restore, so nothing was restored; stop whatever writes them, and \
             try again"
                .to_owned(),
        ))
    }

    async fn stage_and_merge(
        &self,
        staging: &mut Staging<'_>,
        plan: PartialPlan,
        caller: &Principal,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        // No login can be shared during staging, but one may have been since the plan was made.
        self.refuse_shared_paths(&plan.records)?;
        progress::report(STAGING, 0, None);
        let names = plan.names();
        staging.stage_part(plan.records).await?;
        reached("restore", "staged").await;
        // Check the environments again. Renames are refused during staging, but one may have been under way when it began.
        self.refuse_other_environment(staging.checked)?;
        let switch = staging.switch(caller, Some(plan.merges_with));
        let replica = &self.dependencies.replica;
        replica.check_needs_no_approval(&replica.view(), &names)?;
        let _lock = replica.lock_exclusive_writes().await;
        for _ in 0..SWITCH_TRIES_MAX {
            let revision = replica.check_write(&[Command::SwitchRestore(switch.clone())], &names).await?;
            match self.switch(switch.clone(), revision.filter(|_| !insists()), audit).await {
                Err(error) if error == Refusal::SettingsChanged.into() => {}
                result => return result,
            }
        }
        Err(AppError::unavailable(
            "too many concurrent changes, so nothing was restored; try again",
            "repeated write conflicts",
        ))
    }

    async fn plan_part(
        &self,
        checked: &CheckedBackup,
        author: Option<Author>,
    ) -> Result<PartialPlan, AppError> {
        let dependencies = &self.dependencies;
        dependencies.replica.barrier().await?;
        let view = dependencies.replica.view();
        let keys = Arc::new(checked.readability.branch_keys.provider(dependencies));
        let merger = Merger {
            replica: &dependencies.replica,
            view: &view,
            projects: dependencies.grants.projects(&view)?,
            backed_up: &checked.environments,
            uncached: Envelopes::new(keys, Arc::clone(&dependencies.entropy)),
            envelopes: &self.envelopes,
            entropy: &*dependencies.entropy,
            author,
            retention: self.retention,
            restores_destroyed: checked.request().overrides.restore_destroyed,
            not_set_back: Default::default(),
            now: dependencies.replica.now(&view)?,
        };
        let own_keys = dependencies.grants.keys_for(InternalCall, &*view)?;
        // The values are not disclosed, so they count towards no rate limit.
        let mut plan = meter::scope(None, compare(&merger, checked, &own_keys)).await?;
        use_mount_paths(&mut plan.secrets, &*view, &*view)?;
        announce_not_set_back(&merger)?;
        self.refuse_shared_paths(&plan.records)?;
        dependencies.replica.check_needs_no_approval(&view, &plan.names())?;
        self.refuse_exposure(checked, &plan.records)?;
        plan.merges_with = SwitchRestore::digest(&*view, plan.records.iter().filter_map(as_secret))?;
        Ok(plan)
    }

    /// Refuses to bring back a secret that a project protected, if its name now needs no token.
    fn refuse_exposure(&self, checked: &CheckedBackup, records: &[ContentRecord]) -> Result<(), AppError> {
        let view = self.dependencies.replica.view();
        let projects = self.dependencies.grants.projects(&view)?;
        // A secret that was moved into a project has a new ID, but keeps its creation time.
        let mut in_projects = BTreeSet::new();
        for project in projects.iter().filter(|project| project.folder.mount().is_none()) {
            for secret in scan_secrets(&*view, format!("{}/", project.folder).as_str().into()) {
                in_projects.insert(secret?.created_at);
            }
        }
        let mut names = Vec::new();
        for secret in records.iter().filter_map(as_secret).filter(|secret| secret.hidden.is_none()) {
            let name = &secret.name;
            // If the secret itself is live, it has lost its protection already.
            if secrets::get(&*view, name)?.is_none_or(|live| live.id != secret.id)
                && (checked.environments.was_protected(name, &projects)
                    || in_projects.contains(&secret.created_at)
                    || was_deleted_from_project(&view, &name.hidden(secret.id.as_bytes()))?)
            {
                names.push(name.clone());
            }
        }
        self.dependencies.replica.check_protected(&view, &names, Exposure::Return)
    }

    /// Refuses to put another secret at the path of a login that is shared with a project.
    fn refuse_shared_paths(&self, records: &[ContentRecord]) -> Result<(), AppError> {
        let replica = &self.dependencies.replica;
        let view = replica.view();
        let mut restored = records.iter().filter_map(as_secret).filter(|secret| secret.hidden.is_none());
        restored.try_for_each(|secret| replica.check_path_is_unshared(&view, &secret.name, Some(secret)))
    }
}

/// Returns the changes by qualified name, and the records that make them.
async fn compare(
    merger: &Merger<'_>,
    checked: &CheckedBackup,
    own_keys: &KeySet,
) -> Result<PartialPlan, AppError> {
    let mut plan = PartialPlan::default();
    let mut restored = BTreeMap::new();
    let mut backed_up = Vec::new();
    progress::report(COMPARING, 0, Some(checked.environments.secrets() as u64));
    let mut chunks = checked.selection.chunks(|_| true)?;
    while let Some(chunk) = chunks.try_next().await? {
        for record in chunk {
            if let Some(secret) = as_secret(&record).filter(|secret| secret.hidden.is_none()) {
                restored.insert(secret.name.clone(), secret.id);
            }
            BackedUpSecret::group(&mut backed_up, open_and_sign(record, &checked.keys, own_keys)?);
        }
        // The records of the last secret may continue in the next chunk.
        let last = Vec::from_iter(backed_up.pop());
        plan_secrets(merger, std::mem::replace(&mut backed_up, last), &mut plan).await?;
    }
    plan_secrets(merger, backed_up, &mut plan).await?;
    plan_deletions(merger, checked, &restored, &mut plan).await?;
    Ok(plan)
}

async fn plan_secrets(
    merger: &Merger<'_>,
    backed_up: Vec<BackedUpSecret>,
    plan: &mut PartialPlan,
) -> Result<(), AppError> {
    // Each merge is created only when it starts, because its future is large.
    let mut merged =
        stream::iter(backed_up).map(|old| merger.restore(old)).buffered(CONCURRENT_SECRETS).boxed();
    while let Some(records) = merged.try_next().await? {
        progress::advance(COMPARING, 1);
        plan.add(records, &**merger.view)?;
    }
    Ok(())
}

/// Deletes the selected live secrets that are not among the `restored` ones.
async fn plan_deletions(
    merger: &Merger<'_>,
    checked: &CheckedBackup,
    restored: &BTreeMap<SecretName, SecretId>,
    plan: &mut PartialPlan,
) -> Result<(), AppError> {
    let request = checked.request();
    let prefix = request.prefix.as_deref().unwrap_or_default();
    let mut live = Scan::new(|last: Option<&Secret>, limit| {
        secrets::page_all(&**merger.view, prefix, last.map(|last| &last.name), limit)
    });
    while let Some(secret) = live.next_yielding().await? {
        let restored_id = restored.get(&secret.name);
        if secret.hidden.is_none() && request.covers_name(&secret.name) && restored_id != Some(&secret.id) {
            plan.add(merger.delete(&secret)?, &**merger.view)?;
            if restored_id.is_none() {
                plan.secrets.removed.add(secret.name.as_qualified());
            }
        }
    }
    Ok(())
}

fn announce_not_set_back(merger: &Merger<'_>) -> Result<(), AppError> {
    let rows = &**merger.view;
    let kept = merger.not_set_back.lock();
    let names = kept.iter().map(|name| with_mount_path(name.as_qualified(), rows, rows));
    if !kept.is_empty() {
        notify(format!(
            "these keep their values, because the backup's version has been destroyed (--restore-destroyed brings it back): {}",
            shortened(&names.collect::<Result<_, _>>()?)
        ));
    }
    Ok(())
}

fn as_secret(record: &ContentRecord) -> Option<&Secret> {
    let ContentRecord::Secret(secret) = record else { return None };
    Some(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: without a byte limit, restoring 180 MB under one prefix blocked all requests for seconds.
    #[test]
    fn rejects_an_oversized_plan() {
        let is_accepted = |secrets, added_bytes, moved_bytes| {
            WriteSize { secrets, added_bytes, moved_bytes }.check().is_ok()
        };
        assert!(is_accepted(PREFIX_RESTORE_SECRETS_MAX, PREFIX_RESTORE_BYTES_MAX, MOVED_BYTES_MAX));
        assert!(!is_accepted(PREFIX_RESTORE_SECRETS_MAX + 1, 0, 0));
        assert!(!is_accepted(1, PREFIX_RESTORE_BYTES_MAX + 1, 0));
        assert!(!is_accepted(1, 0, MOVED_BYTES_MAX + 1));
    }
}
