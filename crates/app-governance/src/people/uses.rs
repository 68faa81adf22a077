//! Reports who reads a secret, what nobody uses, and who has not fetched a current version.

mod credentials;

use std::cell::RefCell;
use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::Resolved;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::state::scan::scan_secrets;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, KvMount, SettingKind};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::identity::{IdentityId, IdentityKind};
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::policy::{AdminPermit, ProjectPermit};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::state::table::{cluster_settings, secrets, versions};
use hyperion_vault_core::time::{Seconds, Timestamp};

use super::People;
use super::credentials::live_token;
use super::exposure::{Place, coverage_gaps};
use crate::record::{PAGE_WAIT, REPORT_WAIT, Reader, Reading, Recorded, TransferKind};

const FOLDER_SECRETS_MAX: usize = 2_000;

pub enum UseQuery {
    /// The readers of a secret, given by its name in the mount or by a full path.
    Secret(Mount, String),
    /// The secrets and credentials that are at least this old, and have no recorded use in that time.
    UnusedFor(Seconds),
    /// The readers whose last read of a secret was not of its current version.
    Outdated,
}

pub struct Uses {
    /// Sorted by place.
    pub items: Vec<UsedItem>,
    /// Why uses may be missing.
    pub gaps: Vec<String>,
}

pub struct UsedItem {
    pub place: Place,
    pub kind: String,
    pub state: UseState,
    pub created_at: Timestamp,
    pub last_used_at: Option<Timestamp>,
    /// The current version of a secret.
    pub version: Option<u64>,
    /// The latest first.
    pub readers: Vec<SecretReader>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UseState {
    Used,
    Unused,
    /// No use is known, but the record does not cover the whole time.
    NotRecorded,
}

pub struct SecretReader {
    pub name: String,
    pub kind: &'static str,
    /// The version of their last read, unless another value now has its number.
    pub version: Option<u64>,
    /// Whether they still exist, and that is not the current version.
    pub is_outdated: bool,
    pub at: Timestamp,
}

impl UseState {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            UseState::Used => "used",
            UseState::Unused => "unused",
            UseState::NotRecorded => "not_recorded",
        }
    }
}

impl UsedItem {
    fn new(place: Place, kind: &str, created_at: Timestamp, last_used_at: Option<Timestamp>) -> UsedItem {
        let kind = kind.to_owned();
        UsedItem {
            place,
            kind,
            state: UseState::Used,
            created_at,
            last_used_at,
            version: None,
            readers: Vec::new(),
        }
    }
}

impl People {
    /// # Errors
    /// [`AppError::NotFound`] if the query names a secret that does not exist.
    pub async fn uses(&self, _: AdminPermit, mut query: UseQuery) -> Result<Uses, AppError> {
        if let UseQuery::Secret(_, text) = &query
            && FullPath::is_full(text)
        {
            let path =
                FullPath::parse(text).map_err(|error| AppError::Invalid(format!("a full path {error}")))?;
            let Resolved::Kv { mount, name } = self.secret_mounts.resolve(&path)? else {
                return Err(AppError::Invalid(format!("no KV mount contains {path}")));
            };
            query = UseQuery::Secret(mount, name.to_owned());
        }
        let limit = if matches!(query, UseQuery::Secret(..)) { PAGE_WAIT } else { REPORT_WAIT };
        let survey = self.survey(self.record.current(limit).await?)?;
        let answer = move || match query {
            UseQuery::Secret(mount, name) => survey.of_secret(&mount, &name),
            UseQuery::UnusedFor(period) => {
                survey.unused_since(survey.now.minus_ms(period.get().saturating_mul(1_000)))
            }
            UseQuery::Outdated => survey.outdated(),
        };
        let mut uses = tokio::task::spawn_blocking(answer).await.map_err(AppError::internal)??;
        uses.items.sort_by(|one, other| one.place.cmp(&other.place));
        Ok(uses)
    }

    /// Returns the readers of each secret in a project's folder.
    pub async fn project_readers(&self, permit: &ProjectPermit) -> Result<Uses, AppError> {
        let survey = self.survey(self.record.current(PAGE_WAIT).await?)?;
        let mount = permit.caller().mount.clone();
        let prefix = format!("{}/", permit.folder().as_str());
        tokio::task::spawn_blocking(move || survey.of_folder(&mount, &prefix))
            .await
            .map_err(AppError::internal)?
    }

    pub(super) fn kv_mounts(&self) -> Result<Vec<Mount>, AppError> {
        Ok(self.secret_mounts.enabled()?.iter().map(KvMount::mount).chain([Mount::default()]).collect())
    }

    fn survey(&self, recorded: Recorded) -> Result<Survey, AppError> {
        let view = self.replica.view();
        Ok(Survey {
            now: self.replica.now(&view)?,
            view,
            restored_at: recorded.restores()?.iter().map(|at| at.time).max(),
            recorded,
            mounts: self.kv_mounts()?,
            logins: RefCell::default(),
        })
    }
}

struct Survey {
    view: View,
    now: Timestamp,
    recorded: Recorded,
    mounts: Vec<Mount>,
    restored_at: Option<Timestamp>,
    /// Whether each reader that was looked up can still log in.
    logins: RefCell<BTreeMap<Reader, bool>>,
}

impl Survey {
    fn of_secret(&self, mount: &Mount, name: &str) -> Result<Uses, AppError> {
        let name = mount.name(name).map_err(|error| AppError::Invalid(format!("name {error}")))?;
        let secret = match secrets::get(&*self.view, &name)? {
            Some(secret) => Some(secret),
            None => secrets::deleted_by_name(&*self.view, &name, None, 1)?.pop(),
        };
        let secret = Secret { name, ..secret.ok_or(AppError::NotFound("secret not found"))? };
        let mut item = self.secret_item(mount, &secret)?;
        item.readers = self.readers(&item.place.id(), &secret, secret.created_at)?;
        let gaps = self.gaps(secret.created_at);
        if item.last_used_at.is_none() {
            item.state = without_use(&gaps);
        }
        Ok(Uses { items: vec![item], gaps })
    }

    fn of_folder(&self, mount: &Mount, prefix: &str) -> Result<Uses, AppError> {
        let scope = secrets::Scope { mount: mount.id(), prefix };
        let mut items = Vec::new();
        let extent = scan_secrets(&*self.view, scope).visit_up_to(FOLDER_SECRETS_MAX, |secret| {
            if secret.is_readable(self.now) {
                items.extend(self.of_secret(mount, secret.name.as_str())?.items);
            }
            Ok(())
        })?;
        let mut gaps = self.gaps(items.iter().map(|item| item.created_at).min().unwrap_or(self.now));
        gaps.extend(
            (!extent.is_complete())
                .then(|| format!("only the first {FOLDER_SECRETS_MAX} secrets were examined")),
        );
        Ok(Uses { items, gaps })
    }

    fn unused_since(&self, start: Timestamp) -> Result<Uses, AppError> {
        let mut items = self.credentials(start)?;
        self.each_secret(|mount, secret| {
            if secret.created_at <= start {
                items.push(self.secret_item(mount, secret)?);
            }
            Ok(())
        })?;
        items.retain(|item| item.last_used_at.is_none_or(|at| at <= start));
        // A missing use could only shorten the list.
        let gaps = if items.is_empty() { Vec::new() } else { self.gaps(start) };
        for item in &mut items {
            item.state = without_use(&gaps);
        }
        Ok(Uses { items, gaps })
    }

    fn outdated(&self) -> Result<Uses, AppError> {
        let moves = self.recorded.transfers()?.into_iter().filter(|moved| moved.kind == TransferKind::Move);
        let vacated: BTreeMap<_, _> = moves.map(|moved| (moved.from, moved.at.time)).collect();
        let mut items = Vec::new();
        let mut oldest = self.now;
        self.each_secret(|mount, secret| {
            let path = FullPath::of(mount.path(), secret.name.as_str()).to_string();
            // The readers of a deleted secret of this name have an old value too, unlike those of one that moved away.
            let first =
                self.recorded.first_read(&path)?.map(|at| at.max(vacated.get(&path).copied().unwrap_or(at)));
            let since = first.map_or(secret.created_at, |at| at.min(secret.created_at));
            if secret.current.get() > 1 || since < secret.created_at || self.was_restored(secret) {
                oldest = oldest.min(since);
                let mut readers = self.readers(&path, secret, since)?;
                readers.retain(|reader| reader.is_outdated);
                if !readers.is_empty() {
                    items.push(UsedItem { readers, ..self.secret_item(mount, secret)? });
                }
            }
            Ok(())
        })?;
        Ok(Uses { items, gaps: self.gaps(oldest) })
    }

    fn was_restored(&self, secret: &Secret) -> bool {
        self.restored_at.is_some_and(|at| at >= secret.created_at)
    }

    fn each_secret(
        &self,
        mut visit: impl FnMut(&Mount, &Secret) -> Result<(), AppError>,
    ) -> Result<(), AppError> {
        for mount in &self.mounts {
            let scope = secrets::Scope { mount: mount.id(), prefix: "" };
            for secret in scan_secrets(&*self.view, scope) {
                let secret = secret?;
                if secret.is_readable(self.now) {
                    visit(mount, &secret)?;
                }
            }
        }
        Ok(())
    }

    fn secret_item(&self, mount: &Mount, secret: &Secret) -> Result<UsedItem, AppError> {
        let place = Place::Secret { mount: mount.path().to_owned(), name: secret.name.as_str().to_owned() };
        let last = self.recorded.last_read(&place.id(), secret.created_at)?;
        Ok(UsedItem {
            version: Some(secret.current.get()),
            ..UsedItem::new(place, "secret", secret.created_at, last)
        })
    }

    fn readers(&self, path: &str, secret: &Secret, since: Timestamp) -> Result<Vec<SecretReader>, AppError> {
        let mut written_at = secret.created_at;
        // After a restore, another value can get the number of the version that they read.
        if self.was_restored(secret) && secret.hidden.is_none() && secret.current.get() > 1 {
            let all = versions::history(&*self.view, secret, self.now)?.versions;
            let current = all.iter().find(|version| version.number == secret.current);
            written_at = current.map_or(written_at, |version| version.created_at);
        }
        let mut readers = Vec::new();
        for Reading { reader, version, span, .. } in self.recorded.readers(path, since)? {
            let at = span.last.time;
            let is_current = version == secret.current.get();
            let is_lost = is_current && self.recorded.is_before(at, written_at);
            let is_outdated = (is_lost || !is_current) && self.exists(&reader, at)?;
            let version = Some(version).filter(|_| !is_lost);
            readers.push(SecretReader {
                name: reader.to_string(),
                kind: kind_of(&reader),
                version,
                is_outdated,
                at,
            });
        }
        Ok(readers)
    }

    fn exists(&self, reader: &Reader, read_at: Timestamp) -> Result<bool, AppError> {
        if let Some(known) = self.logins.borrow().get(reader) {
            return Ok(*known);
        }
        let exists = match reader {
            Reader::Token(name) => return Ok(live_token(&*self.view, name, read_at, self.now)?.is_some()),
            Reader::EndedTokens => false,
            Reader::Login { name, entity } => !self.is_disabled(*entity)? && self.has_setting(name, false)?,
            Reader::Role(name) => self.has_setting(name, true)?,
            Reader::SecretId(_) | Reader::Tokenless(_) => true,
        };
        self.logins.borrow_mut().insert(reader.clone(), exists);
        Ok(exists)
    }

    fn is_disabled(&self, entity: Option<IdentityId>) -> Result<bool, AppError> {
        let Some(id) = entity else { return Ok(false) };
        let stored = identities::find(&*self.view, IdentityKind::Entity, UniqueKey::Id(id))?;
        Ok(stored.is_some_and(|stored| stored.identity.is_disabled))
    }

    /// Whether the auth method of `METHOD/NAME` exists, and the user or login role if that is what it names. Both parts
    /// can contain slashes.
    fn has_setting(&self, login: &str, is_role: bool) -> Result<bool, AppError> {
        for (at, _) in login.match_indices('/') {
            let (path, name) = login.split_at(at);
            let Ok(path) = AuthName::parse(path) else { continue };
            let stored = cluster_settings::get(&*self.view, &path, SettingKind::Mount, &AuthName::default())?;
            let Some(ClusterSetting::Mount(mount)) = stored.map(|stored| stored.setting) else { continue };
            let kind = mount.method.role_kind().filter(|_| is_role || !mount.method.has_shared_roles());
            let Some(((kind, _), name)) = kind.zip(AuthName::parse(name.trim_start_matches('/')).ok()) else {
                return Ok(true);
            };
            return Ok(cluster_settings::get(&*self.view, &path, kind, &name)?.is_some());
        }
        Ok(false)
    }

    fn gaps(&self, since: Timestamp) -> Vec<String> {
        coverage_gaps(&self.recorded.coverage, Some(since))
    }
}

/// Missing evidence never makes an item unused.
fn without_use(gaps: &[String]) -> UseState {
    if gaps.is_empty() { UseState::Unused } else { UseState::NotRecorded }
}

fn kind_of(reader: &Reader) -> &'static str {
    match reader {
        Reader::Login { .. } => "login",
        Reader::Role(_) => "login role",
        Reader::Token(_) | Reader::EndedTokens => "token",
        Reader::SecretId(_) => "secret ID",
        Reader::Tokenless(_) => "without a token",
    }
}
